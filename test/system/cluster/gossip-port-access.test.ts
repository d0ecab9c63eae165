import { createHmac } from 'node:crypto'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { StreamKind } from '#server/cluster/membership/gossip-port.ts'
import { serverConfig } from '#server/settings.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { encodePreamble } from '#server/cluster/relay/preamble.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf, startMember, startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import {
  dialPort,
  ENDPOINT,
  pikoWithRawService,
  reload,
  startAgent,
  startProductionServer,
  startServer,
} from '../../support/piko/piko.ts'
import type { Piko } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** The gossip port of a node whose other ports ask for keys. */

const KEY = 'a key of more than thirty-two bytes, as RFC 7518 asks for'
const OPEN = ['--cluster.gossip.bind-addr', '0.0.0.0:0']
const KEYS = ['--proxy.auth.hmac-secret-key', KEY]
const FORGED = '6.6.6.6'

const token = ((): string => {
  const encode = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const signed = `${encode({ alg: 'HS256' })}.${encode({})}`
  return `${signed}.${createHmac('sha256', KEY).update(signed).digest('base64url')}`
})()

/** A relay stream as a node opens it, with a request on it. */
function relayStream(): Buffer {
  const preamble = { routeKey: asRouteKey(ENDPOINT), tenantId: '', clientAddress: FORGED }
  const head = `GET / HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: ${FORGED}\r\n\r\n`
  const payload = Buffer.concat([
    encodePreamble({ ...preamble, kind: 'request' }),
    Buffer.from(head),
  ])
  const data = Buffer.from('000000000000000100000000', 'hex')
  data.writeUInt32BE(payload.length, 8)
  const syn = Buffer.from('000100010000000100000000', 'hex')
  return Buffer.concat([Buffer.of(StreamKind.relay), syn, data, payload])
}

/** The forwarded address of the service's first request: an unknown peer's, or ours. */
async function firstForwarded({ piko, service }: { piko: Piko; service: RawService }) {
  const { port } = piko.node.addresses.gossip
  const unknownPeer = await dialPort({ host: '127.0.0.1', port })
  unknownPeer.send(relayStream())
  const reached = service.connection()
  await Promise.race([reached, unknownPeer.ending()])
  const client = await piko.dial()
  client.send(
    `GET / HTTP/1.1\r\nHost: h\r\nx-piko-endpoint: ${ENDPOINT}\r\n` +
      `Authorization: Bearer ${token}\r\n\r\n`,
  )
  const { lines } = await (await reached).head()
  return lines.find((line) => line.toLowerCase().startsWith('x-forwarded-for:'))
}

/** Everything that makes some port ask for keys. */
const KEYED: readonly (readonly [string, readonly string[], string])[] = [
  ['proxy port auth', KEYS, ''],
  ['upstream port auth', [`--upstream.auth.hmac-secret-key=${KEY}`], ''],
  ['admin port auth', [`--admin.auth.hmac-secret-key=${KEY}`], ''],
  ['tenants', [], `upstream: { tenants: [{ id: acme, auth: { hmac_secret_key: "${KEY}" } }] }`],
]

test('without a cluster secret, the gossip port rejects relayed requests if another port has auth keys', async () => {
  for (const bind of [OPEN, ['--cluster.gossip.bind-addr', '[::]:0']]) {
    const world = await pikoWithRawService({ serverFlags: [...bind, ...KEYS] })
    expect(await firstForwarded(world)).toBe('X-Forwarded-For: 127.0.0.1')
  }
})

test('with cluster.insecure, the gossip port accepts relayed requests from an untrusted peer even if auth keys are set', async () => {
  const serverFlags = [...OPEN, ...KEYS, '--cluster.insecure=true']
  const world = await pikoWithRawService({ serverFlags })
  expect(await firstForwarded(world)).toBe(`X-Forwarded-For: ${FORGED}`)
})

test.each(KEYED)(
  'with %s and no cluster secret, no other node can join',
  async (_, flags, yaml) => {
    const node = await startMember('n1', [...OPEN, ...flags, '--admin.open-metrics=true'], yaml)
    const warning =
      /the gossip port, 0\.0\.0\.0:0, is closed to other nodes: without cluster\.secret/
    expect(JSON.stringify(node.log.everything()).match(new RegExp(warning, 'g'))).toHaveLength(1)
    const { port } = node.addresses.gossip
    // The kinds of streams: each is closed without an answer.
    for (const kind of Object.values(StreamKind)) {
      const unknownPeer = await dialPort({ host: '127.0.0.1', port })
      unknownPeer.send(Buffer.of(kind, 0, 0, 0, 1, 0))
      expect(await unknownPeer.rest()).toBe('')
    }
    const join = ['--cluster.join', `127.0.0.1:${port}`, '--cluster.join-timeout', '500ms']
    const untrustedNode = await startMember('n2', [...join, '--cluster.abort-if-join-fails=false'])
    expect([node, untrustedNode].map(({ log }) => log.count('node joined'))).toEqual([0, 0])
    expect(await metricOf(node, 'piko_gossip_packets_dropped_total')).toBeGreaterThan(0)
  },
)

const JOIN = '--cluster.join=127.0.0.1:9'

test.each(KEYED.slice(0, 3))('with %s, cluster.join requires cluster.secret', (_, flags) => {
  const load = (more: readonly string[]) => () =>
    loadConfig(serverConfig, { argv: [JOIN, ...flags, ...more] })
  expect(load([])).toThrow(/^config: cluster\.join needs cluster\.secret .*cluster\.insecure/)
  for (const more of [
    [`--cluster.secret=${KEY}`],
    ['--cluster.insecure'],
    ['--cluster.gossip.bind-addr=127.0.0.1:0'],
    ['--cluster.gossip.bind-addr=[::1]:0'],
  ]) {
    expect(load(more)).not.toThrow()
  }
})

test('without any auth keys, cluster.join does not require cluster.secret', () => {
  expect(() => loadConfig(serverConfig, { argv: [JOIN] })).not.toThrow()
})

const RULE = { endpoint: 'private', allow: [] }
const WITH_RULE = { proxy: { access: [RULE] } }

/** Writes at run time that ask for keys: the operations, their arguments, and the words for it. */
const WRITES = [
  ['putAccessRule', 'deleteAccessRule', { name: 'a' }, RULE, 'the access rules created at runtime'],
  [
    'putTenant',
    'deleteTenant',
    { id: 'acme' },
    { auth: { hmac_secret_key: KEY } },
    'the tenants created at runtime',
  ],
] as const

/** What the doctor and the dashboard are told of the gossip port. */
async function toldOfPort({ addresses }) {
  const report = JSON.parse(String((await send(addresses.admin, { path: '/status/node' })).body))
  const { nodes } = await new ApiClient({ addresses }).get('getLimits')
  return [report.open_ports, nodes[0].ports].map((ports) =>
    ports.find(({ port }) => port === 'gossip'),
  )
}

async function dialAsUnknownPeer({ port }) {
  const unknownPeer = await dialPort({ host: '127.0.0.1', port })
  unknownPeer.send(relayStream())
  return unknownPeer
}

test.each([1, 2])(
  'with %i processes, creating a rule or tenant without a cluster secret closes the gossip ' +
    'port and its open sessions',
  async (workers) => {
    const addresses =
      workers === 1
        ? (await startServer(OPEN)).addresses
        : await startNodeProcess('n1', [
            `--workers=${workers}`,
            OPEN.join('='),
            `--state-dir=${makeStateDir()}`,
          ])
    const service = await RawService.start()
    onTestFinished(async () => service.close())
    await startAgent(addresses.upstream, service)
    const endpoints = async () => send(addresses.admin, { path: '/status/upstream/endpoints' })
    await expect.poll(async () => String((await endpoints()).body)).toContain(ENDPOINT)
    const api = new ApiClient({ addresses })
    for (const [put, remove, params, body, words] of WRITES) {
      const inside = await dialAsUnknownPeer(addresses.gossip)
      const peer = await service.connection()
      await peer.head()
      await api.get(put, { params, body })
      expect(await toldOfPort({ addresses })).toMatchObject([
        { text: expect.stringContaining(`could bypass ${words}`) },
        { open: false },
      ])
      // All workers have responded, so they have the write. Their reset may not have reached the
      // agent yet, which would then reuse this connection for the next request.
      peer.send('HTTP/1.1 200 Confidential\r\nConnection: close\r\nContent-Length: 0\r\n\r\n')
      expect(await inside.rest()).not.toContain('Confidential')
      expect(await (await dialAsUnknownPeer(addresses.gossip)).rest()).toBe('')
      await api.get(remove, { params })
      expect(await toldOfPort({ addresses })).toMatchObject([
        { text: expect.stringContaining('the gossip port is open') },
        { open: true },
      ])
    }
  },
)

test('without a cluster secret, a node that starts with a stored access rule rejects traffic on its gossip port', async () => {
  const flags = [...OPEN, `--state-dir=${makeStateDir()}`]
  const first = await startServer(flags)
  await new ApiClient(first).get('putAccessRule', { params: { name: 'a' }, body: RULE })
  await first.stop()
  const { addresses, log, server } = await startProductionServer(flags)
  expect(await (await dialAsUnknownPeer(addresses.gossip)).rest()).toBe('')
  expect(log.messages.filter((text) => text.includes('the gossip port'))).toEqual([
    expect.stringContaining('is closed to other nodes'),
  ])
  expect(await server.formatSummary()).toContain('closed: cluster.secret is not set')
})

/** Two nodes without a secret. The second one has joined the first. */
async function startPair() {
  const seed = await startMember('n1', OPEN)
  const flags = [...OPEN, `--cluster.join=127.0.0.1:${seed.addresses.gossip.port}`]
  const joiner = await startMember('n2', flags)
  await seed.log.logged('node advertised an address')
  return { seed, joiner, flags }
}

test('without a cluster secret, a reload that adds an access rule disconnects the node from its peers until the rule is removed', async () => {
  const { seed, joiner } = await startPair()
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  await startAgent(seed.addresses.upstream, service)
  await joiner.log.logged('endpoint changed')
  const relayed = send(joiner.addresses.proxy, { method: 'POST' })
  await (await service.connection()).head()

  await reload(seed, WITH_RULE, OPEN)
  expect((await relayed).status).toBe(502)
  await seed.log.mentions('could bypass proxy.access')
  await Promise.all([seed, joiner].map(async ({ log }) => log.logged('node unreachable')))

  await reload(seed, {}, OPEN)
  await Promise.all([seed, joiner].map(async ({ log }) => log.logged('node reachable')))
})

test('a clustered node rejects new access rules until a restart applies its new cluster.secret', async () => {
  const { seed, joiner, flags } = await startPair()
  const reloading = reload(joiner, { ...WITH_RULE, cluster: { secret: KEY } }, flags)
  await expect(reloading).rejects.toThrow(/cluster\.join needs cluster\.secret.*restart/)
  for (const node of [seed, joiner]) {
    const api = new ApiClient(node)
    const { body } = await api.call('putAccessRule', { params: { name: 'a' }, body: RULE })
    expect(body.error).toContain('cluster.secret')
    expect(await api.get('listAccessRules')).toEqual({ rules: [] })
  }
})
