import { createSecretKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readFileSync, writeFileSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { run } from '#cli/run.ts'
import { PROGRESS_RECORD } from '#server/features/acme/records.ts'
import { isWithdrawn, listRollbacks } from '#server/features/releases/update-records.ts'
import { getWebhookKey } from '#server/features/webhooks/webhook.ts'
import { decryptRecords } from '#server/state/records/store/sealed-records.ts'
import { formatHostPort } from '#std/host-port.ts'
import { releases } from '../../releases/releases.ts'
import {
  CLAIMED_HOST,
  expectRecords,
  expectUsage,
  MADE_UP,
  signHostToken,
  StoredState,
  TAKEN_BACK_VERSION,
  WITHDRAWN_VERSION,
} from '../../releases/stored-state.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf, startMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { dialPort, startAgent, startServer } from '../../support/piko/piko.ts'
import { makeSigningKey, signToken, type SigningKey } from '../../support/auth/token-keys.ts'
import { TestReceiver } from '../../support/admin/webhook-receiver.ts'

/** Nodes and agents that start on what another release has stored. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const UPSTREAM_KEY = `--upstream.auth.hmac-secret-key=${MADE_UP.upstreamKey}`
const acme: SigningKey = {
  algorithm: 'HS256',
  verifier: MADE_UP.tenantKey,
  privateKey: createSecretKey(MADE_UP.tenantKey, 'utf8'),
}

interface Saved {
  readonly savedAtMs: number
  readonly records: readonly object[]
}

const newFolder = () => mkdtempSync(join(tmpdir(), 'piko-state-'))
const recordsIn = (folder: string) => join(folder, 'records.json')
const savedIn = (folder: string) => JSON.parse(readFileSync(recordsIn(folder), 'utf8')) as Saved

/** Starts a node on a copy of a format, at the time of its last save: records and usage expire. */
async function openFormat(format: number, flags: readonly string[] = []) {
  const folder = newFolder()
  cpSync(`test/state-formats/${format}`, folder, { recursive: true })
  const saved = savedIn(folder)
  vi.setSystemTime(saved.savedAtMs)
  onTestFinished(() => void vi.useRealTimers())
  return { folder, saved, node: await startServer([`--state-dir=${folder}`, ...flags]) }
}

test('a format 1 state directory loads completely, and stays in format 1', async () => {
  const { folder, saved, node } = await openFormat(1)
  const api = new ApiClient(node)
  expect(await api.get('listTenants')).toMatchObject({
    tenants: [{ id: 'acme', domains: ['acme.example.com'], limits: { connections: 5 } }],
  })
  expect(await api.get('listRevocations')).toMatchObject({
    revocations: [{ id: 'jti:stolen' }, { id: 'acme/sub:lost-device' }],
  })
  expect(await api.get('listBlocks')).toMatchObject({
    blocks: [{ endpoint_id: 'shop', reason: 'abuse' }],
  })
  expect(await api.get('listCaptures')).toMatchObject({ captures: [{ endpoint_id: 'wiki' }] })
  expect(await api.get('listShares')).toMatchObject({ shares: [{ weight: 7 }] })
  expect(await api.get('getUsage')).toMatchObject({
    endpoints: [{ tenant_id: 'acme', endpoint_id: 'orders', requests: 3 }],
  })
  await node.stop()
  expect(savedIn(folder)).toMatchObject({ ...saved, format: 1, history: { sinceMs: 0 } })
})

test('a format 2 state directory loads completely, and is compacted to format 1 on shutdown', async () => {
  const { folder, node } = await openFormat(2)
  const api = new ApiClient(node)
  expect(await api.get('listRevocations')).toMatchObject({ revocations: [{ id: 'jti:stolen' }] })
  expect(await api.get('listBlocks')).toMatchObject({ blocks: [{ endpoint_id: 'shop' }] })
  await node.stop()
  expect(savedIn(folder)).toMatchObject({ format: 1, records: { length: 3 } })
  expect(readdirSync(folder)).not.toContain('records.log')
})

test('revocations stored in a format 1 state directory are enforced', async () => {
  const operator = makeSigningKey('HS256')
  const { node } = await openFormat(1, [`--upstream.auth.hmac-secret-key=${operator.verifier}`])
  const outcome = async (token: string, tenantId = '') => {
    const fields = { authorization: `Bearer ${token}`, 'x-piko-tenant-id': tenantId }
    const listener = { path: '/piko/v1/upstream/orders', upgrade: true, fields }
    const { status, body } = await tryAccess(node.addresses.upstream, listener)
    return `${status} ${body}`
  }
  const revoked = /^401 .*revoked token/
  expect(await outcome(await signToken(operator, { jti: 'stolen' }))).toMatch(revoked)
  expect(await outcome(await signToken(operator, { jti: 'other' }))).toBe('101 ')
  expect(await outcome(await signToken(acme, { sub: 'lost-device' }), 'acme')).toMatch(revoked)
  expect(await outcome(await signToken(acme, { sub: 'other' }), 'acme')).toBe('101 ')
})

test('a record of an unknown kind is replicated to a joining node and persisted there', async () => {
  const [first, second] = [newFolder(), newFolder()]
  const records = [{ kind: 'certificate', key: 'shop', counter: 1, nodeId: 'n9', value: { a: 1 } }]
  writeFileSync(recordsIn(first), JSON.stringify({ format: 1, savedAtMs: Date.now(), records }))
  const { addresses } = await startMember('n1', [SECRET, `--state-dir=${first}`])
  const joining = `--cluster.join=${formatHostPort(addresses.gossip)}`
  const node = await startMember('n2', [SECRET, `--state-dir=${second}`, joining])
  await node.stop()
  expect([savedIn(first).records, savedIn(second).records]).toEqual([records, records])
})

test('test/state-formats has a fixture for every released record kind', () => {
  const stored = StoredState.all().flatMap(({ recordsInForce }) => recordsInForce)
  const kinds = releases().flatMap(({ facts }) =>
    facts.flatMap((fact) => /^record kind (.*)$/.exec(fact)?.[1] ?? []),
  )
  expect(new Set(stored.map(({ kind }) => kind))).toEqual(new Set(kinds))
})

describe.each(StoredState.all())('state written by $version', (stored) => {
  const { expected } = stored

  test("a node's state directory loads completely, and no record is lost on shutdown", async () => {
    stored.setClock()
    const folder = stored.copyOf('node')
    const node = await startServer([`--state-dir=${folder}`])
    await expectRecords(node, expected)
    await expectUsage(node, expected)
    await node.stop()
    expect(new Set(savedIn(folder).records)).toEqual(new Set(expected.records))
  })

  test('a node delivers the queued webhook events, and remembers which endpoints were online', async () => {
    stored.setClock()
    const folder = stored.copyOf('node')
    const receiver = await TestReceiver.start()
    // Events wait under a hash of the URL, and this receiver has another port.
    const keyOf = (url: string) => getWebhookKey({ url, events: [], tenants: [] })
    const saved = stored.read('node/webhooks.json')
    const [before, now] = [expected.webhookUrl, `http://127.0.0.1:${receiver.port}/piko`].map(keyOf)
    writeFileSync(join(folder, 'webhooks.json'), saved.replace(before, now))
    await startServer([`--state-dir=${folder}`, '--events.settle=0'], receiver.yaml([]))
    for (const { id, type, subject, data, timeMs } of JSON.parse(saved).waiting[before]) {
      const event = { type, subject, data, timestamp: new Date(timeMs).toISOString() }
      expect(await receiver.event((one) => one.id === id)).toMatchObject(event)
    }
    for (const { name } of JSON.parse(stored.read('node/online-endpoints.json')).online) {
      await receiver.event(({ type, subject }) => type === 'endpoint.offline' && subject === name)
    }
  })

  test('a node serves the stored certificate while its CA is down', async () => {
    stored.setClock()
    // It speaks no TLS, so each order fails.
    const authority = await HttpService.start(() => {})
    onTestFinished(async () => authority.close())
    const servername = 'pump-1.piko.test'
    const { addresses } = await startServer([
      `--state-dir=${stored.copyOf('node')}`,
      `--acme.directory=https://127.0.0.1:${authority.port}/dir`,
      `--proxy.public-url=https://${servername}`,
      '--proxy.tls.acme=true',
    ])
    const socket = connect({ ...addresses.proxy, servername, rejectUnauthorized: false })
    onTestFinished(() => void socket.destroy())
    await once(socket, 'secureConnect')
    const { value } = expected.records.find(
      ({ kind, key }) => kind === 'acme-certificate' && key.includes(servername),
    )
    expect(socket.getPeerCertificate().raw).toEqual(new X509Certificate(value.chain).raw)
  })

  // With the real clock: an enrolled agent may return after any absence.
  test('an agent connects using only its state directory, without a join key or a name', async () => {
    const node = await startServer([`--state-dir=${stored.copyOf('node')}`, UPSTREAM_KEY])
    const service = await HttpService.start((_, response) => response.end('hello'))
    onTestFinished(async () => service.close())
    const flags = [`--state-dir=${stored.copyOf('agent')}`]
    await startAgent(node.addresses.upstream, service, { endpointId: 'pump-1', flags })
    await node.log.logged('upstream connected')
    const { body } = await send(node.addresses.proxy, { headers: { 'x-piko-endpoint': 'pump-1' } })
    expect(String(body)).toBe('hello')
  })

  test('the backup file imports completely', async () => {
    stored.setClock()
    const node = await startServer()
    const url = `--server.url=http://${formatHostPort(node.addresses.admin)}`
    const env = { PIKO_BACKUP_PASSPHRASE: MADE_UP.passphrase }
    const context = { env, print: () => {}, warn: () => {} }
    expect(await run(['backup', 'restore', stored.path('piko.backup'), url], context)).toBe(0)
    await expectRecords(node, { ...expected, records: stored.recordsInForce })
  })

  test('the API export imports completely, including its encrypted records', async () => {
    stored.setClock()
    const node = await startServer()
    const { records, sealed } = JSON.parse(stored.read('export.json'))
    const body = { records: [...records, ...decryptRecords(sealed, MADE_UP.sealKey)] }
    const result = await new ApiClient(node).get('importRecords', { body })
    expect(result).toMatchObject({ restored: body.records.length, unknown_kinds: [] })
    await expectRecords(node, { ...expected, records: stored.recordsInForce })
  })
})

test.each(StoredState.having('node/routes.json'))(
  'a node holds requests for the routes that $version saved, until their agents are back',
  async (stored) => {
    const folder = newFolder()
    cpSync(stored.path('node/routes.json'), join(folder, 'routes.json'))
    const flags = [`--state-dir=${folder}`, '--proxy.hold=1ms', UPSTREAM_KEY]
    await (await startServer(flags)).stop()
    const { routes } = JSON.parse(readFileSync(join(folder, 'routes.json'), 'utf8'))
    expect(new Set(routes)).toEqual(new Set(JSON.parse(stored.read('node/routes.json')).routes))

    const service = await HttpService.start((_, response) => response.end('hello'))
    onTestFinished(async () => service.close())
    const node = await startServer(flags)
    const client = await dialPort(node.addresses.proxy)
    client.send(`GET / HTTP/1.1\r\nHost: ${CLAIMED_HOST}\r\n\r\n`)
    await expect.poll(async () => metricOf(node, 'piko_proxy_requests_in_flight')).toBe(1)
    await startAgent(node.addresses.upstream, service, {
      endpointId: 'store',
      flags: [`--hosts=${CLAIMED_HOST}`, `--connect.token=${await signHostToken()}`],
    })
    expect(String((await client.message()).body)).toBe('hello')
  },
)

test.each(StoredState.all().filter(({ expected }) => 'rollouts' in expected.responses))(
  "a node reads the rollouts, update reports and shares' certificate quota that $version stored",
  async (stored) => {
    stored.setClock()
    const node = await startServer([`--state-dir=${stored.copyOf('node')}`])
    const api = new ApiClient(node)
    const { update } = stored.recordsInForce.find(
      ({ kind, key }) => kind === 'agent-sighting' && key.includes('pump-1'),
    ).value
    const rollout = await api.get('getRollout', { params: { group: update.group } })
    expect(rollout).toMatchObject({
      version: stored.version,
      attempt: 1,
      keys: [{ key: update.keys[0] }],
    })
    const orders = node.server.components.records.list(PROGRESS_RECORD)
    expect(orders.flatMap(({ value }) => value.account ?? [])).toEqual(['ann'])
  },
)

const havingKind = (wanted: string) =>
  StoredState.all().filter(({ recordsInForce }) =>
    recordsInForce.some(({ kind }) => kind === wanted),
  )

test.each(havingKind('tenant-deletion'))(
  'a tenant whose ID $version reused inherits no token and no access rule',
  async (stored) => {
    const flags = [`--proxy.auth.hmac-secret-key=${MADE_UP.tenantKey}`, '--proxy.hold=0']
    const node = await startServer([`--state-dir=${stored.copyOf('node')}`, ...flags])
    const { atMs } = stored.recordsInForce.find(
      ({ kind, key }) => kind === 'tenant-deletion' && key === 'reused',
    ).value
    const call = async (endpoint: string, secondsAfterDeletion: number) => {
      const iat = Math.floor(atMs / 1_000) + secondsAfterDeletion
      const token = await signToken(acme, { iat, piko: { tenant_id: 'reused' } })
      const headers = {
        'x-piko-endpoint': endpoint,
        'x-piko-tenant-id': 'reused',
        authorization: `Bearer ${token}`,
      }
      return (await send(node.addresses.proxy, { headers })).status
    }
    // No agent is connected, so an admitted request gets a 502.
    expect([await call('other', -1), await call('other', 1)]).toEqual([401, 502])
    expect([await call('old', 1), await call('new', 1)]).toEqual([403, 502])
  },
)

test.each(havingKind('release-rollback'))(
  'a node reads the rollback statement and the withdrawal that $version stored',
  async (stored) => {
    stored.setClock()
    const node = await startServer([`--state-dir=${stored.copyOf('node')}`])
    const { records } = node.server.components
    expect(listRollbacks(records)).toMatchObject([{ statement: { version: TAKEN_BACK_VERSION } }])
    expect(isWithdrawn(records, WITHDRAWN_VERSION)).toBe(true)
  },
)

test.each(havingKind('agent-removal'))(
  'a removal record written by $version overrides an agent record that says approved',
  async (stored) => {
    stored.setClock()
    const records = stored.recordsInForce.map((record) =>
      record.kind === 'agent'
        ? { ...record, value: { ...record.value, state: 'approved' } }
        : record,
    )
    const api = new ApiClient(await startServer())
    await api.get('importRecords', { body: { records } })
    const { agents } = await api.get('listAgents')
    const removed = agents.filter(({ state }) => state === 'removed')
    expect(removed).toMatchObject([{ name: 'pump-3' }])
  },
)

test.each(StoredState.having('node/members.json'))(
  'a node restarted with a new id on a $version state directory is still a voter and has quorum',
  async (stored) => {
    stored.setClock()
    const folder = stored.copyOf('node')
    const node = await startMember('renamed', [SECRET, `--state-dir=${folder}`])
    const api = new ApiClient(node)
    expect(await api.get('listMembers')).toMatchObject({ has_majority: true })
    await api.get('approveAgent', { params: { name: 'till-1' }, query: { tenant: 'acme' } })
    const before = JSON.parse(stored.read('node/members.json'))
    const after = JSON.parse(readFileSync(join(folder, 'members.json'), 'utf8'))
    expect(after.ids).toEqual([...before.ids, 'renamed', expect.stringMatching(/^renamed#/)])
    expect(after.accepted.stamp.term).toBeGreaterThan(before.accepted.stamp.term)
  },
)

test.each(StoredState.having('agent/agent.receipt'))(
  'an agent enrolled by $version presents its stored name and enrollment receipt ' +
    'to a cluster that has no record of it',
  async (stored) => {
    const node = await startServer([UPSTREAM_KEY, `--state-dir=${newFolder()}`])
    const api = new ApiClient(node)
    await api.get('createJoinKey', { body: { names: 'other' } })
    const service = await HttpService.start(() => {})
    onTestFinished(async () => service.close())
    const flags = [`--state-dir=${stored.copyOf('agent')}`]
    const agent = startAgent(node.addresses.upstream, service, { endpointId: 'pump-1', flags })
    await node.log.logged('agent waits for approval')
    const name = stored.read('agent/agent.name').trim()
    const receipt = JSON.parse(stored.read('agent/agent.receipt'))
    const { tenant_id: tenantId, join_key_names: joinKeyNames, ...terms } = receipt
    const { agents } = await api.get('listAgents')
    expect(agents).toMatchObject([
      { name, tenant_id: tenantId, enrollment: { ...terms, cause: 'forgotten' } },
    ])
    const query = { key_fingerprint: agents[0].enrollment.key_fingerprint }
    await api.get('approveAgent', { params: { name }, query })
    // The API does not show this term.
    const record = node.server.components.records.all().find(({ kind }) => kind === 'agent')
    expect(record.value.joinKeyNames).toBe(joinKeyNames)
    await agent
    await node.log.logged('upstream connected')
  },
)
