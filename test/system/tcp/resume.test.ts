import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { describe, expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { dial } from '#sdk/index.ts'
import { buildAnnouncementHeaders } from '#sdk/tunnels/listener-announcement.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import {
  freeAddress,
  waitForEndpoint,
  metricOf,
  startBalancer,
  startCluster,
} from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import {
  dialPort,
  ENDPOINT,
  networkConfig,
  startAgent,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { StallingLink } from '../../support/network/stalling-link.ts'
import { endAt, startForward } from '../../support/piko/tcp.ts'
import { CLUSTER_SECRET_FLAG } from '../../support/tls/tls-setup.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

const KEY = makeSigningKey('ES256')
const KEYED = ['--proxy.auth.ecdsa-public-key', KEY.verifier]
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n'

async function startService() {
  const service = await RawService.start()
  cleanUp(async () => service.close())
  return service
}

/** Starts the nodes and an agent, with a link that can be cut before the agent and the clients. */
async function startFixture({
  nodeCount = 1,
  flags = [],
  yaml = '',
  agentFlags = [],
  start = startTcpAgent,
} = {}) {
  const service = await startService()
  const nodes =
    nodeCount === 1 ? [await startServer(flags, yaml)] : await startCluster(2, { flags })
  const entry = nodes.at(-1)
  const agentLink = await StallingLink.to(nodes[0].addresses.upstream)
  const clientLink = await StallingLink.to(entry.addresses.proxy)
  const agent = await start(agentLink.address, service, { flags: agentFlags })
  await (nodeCount === 1 ? entry.log.logged('upstream connected') : waitForEndpoint(entry, 'n1'))
  return { service, entry, agent, agentLink, clientLink }
}

async function connectForward({ service, clientLink }, flags = []) {
  const { address, log } = await startForward(clientLink.address, { flags })
  return { client: await dialPort(address), server: await service.connection(), log, address }
}

async function connectWebSocket({ service, entry }, headers = '') {
  const client = await dialPort(entry.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n${headers}${UPGRADE}`)
  const server = await service.connection()
  await server.head()
  server.send(`HTTP/1.1 101 Switching Protocols\r\n${UPGRADE}`)
  await client.head()
  return { client, server }
}

/** Sends data in each direction, with `interrupt` called while it is in flight. */
async function exchange({ client, server }, interrupt = () => {}, byteCount = 600_000) {
  const [up, down] = [randomBytes(byteCount), randomBytes(byteCount)]
  client.send(up)
  server.send(down)
  interrupt()
  expect((await server.bytes(byteCount)).equals(up)).toBe(true)
  expect((await client.bytes(byteCount)).equals(down)).toBe(true)
}

describe.each([1, 2])('through %d nodes', (nodeCount) => {
  test('piko forward survives the loss of either link, and sends the PROXY header once', async () => {
    const fixture = await startFixture({ nodeCount, agentFlags: ['--proxy-protocol', 'v2'] })
    const ends = await connectForward(fixture)
    await ends.server.bytes((await ends.server.bytes(16)).readUInt16BE(14))
    await exchange(ends)
    await exchange(ends, () => fixture.clientLink.cut())
    await exchange(ends, () => fixture.agentLink.cut())
    ends.client.finish()
    fixture.agentLink.cut()
    expect([await ends.server.rest(), await ends.server.ending()]).toEqual(['', 'end'])
    ends.server.send('last')
    ends.server.finish()
    expect([await ends.client.rest(), await ends.client.ending()]).toEqual(['last', 'end'])
    expect(fixture.agent.log.count('connection opened')).toBe(1)
  })

  test("a WebSocket survives the loss of the agent's tunnel", async () => {
    const { service, entry, agentLink } = await startFixture({ nodeCount, start: startAgent })
    const { client, server } = await connectWebSocket({ service, entry })
    await exchange({ client, server })
    await exchange({ client, server }, () => agentLink.cut())
    client.reset()
    expect(await server.ending()).toBe('reset')
  })
})

test('a connection resumes when both links go silent', async () => {
  const fixture = await startFixture({ nodeCount: 2 })
  const silentClient = await connectForward(fixture)
  await exchange(silentClient)
  fixture.clientLink.stall()
  // This client's link works, so only the nodes' report can make it look for a new path.
  const otherClient = await connectForward(fixture)
  await exchange(otherClient)
  fixture.agentLink.stall()
  await Promise.all([exchange(silentClient), exchange(otherClient)])
  expect(fixture.agent.log.count('connection opened')).toBe(2)
})

test('a connection to a network target resumes', async () => {
  const start = async (upstream, { port }) => startNetworkAgent(upstream, [`127.0.0.1:${port}`])
  const fixture = await startFixture({ start })
  const ends = await connectForward(fixture, ['--target', `127.0.0.1:${fixture.service.port}`])
  await exchange(ends)
  await exchange(ends, () => fixture.agentLink.cut())
  expect(fixture.agent.log.count('connection opened')).toBe(1)
})

test('a stopping node hands a connection off instead of waiting for it', async () => {
  const service = await startService()
  const nodes = await startCluster(2, { flags: ['--grace-period', '10m'] })
  let [active] = nodes
  await startTcpAgent(await startBalancer(() => [active.addresses.upstream]), service)
  await active.log.logged('upstream connected')
  const clientLink = { address: await startBalancer(() => [active.addresses.proxy]) }
  const ends = await connectForward({ service, clientLink })
  await exchange(ends)
  active = nodes[1]
  await nodes[0].stop()
  await exchange(ends)
  expect(ends.log.messages).toContain('connection resumed')
})

test('metrics count one connection, each byte once, and the resume', async () => {
  const fixture = await startFixture()
  const ends = await connectForward(fixture)
  const metric = async (name) => metricOf(fixture.entry, `piko_proxy_${name}_total`)
  await exchange(ends, undefined, 100)
  // After a second round trip, the agent knows that the client has its ticket.
  await exchange(ends, undefined, 100)
  fixture.clientLink.stall()
  ends.server.send('replayed')
  await eventually(async () => expect(await metric('tcp_sent_bytes')).toBe(208))
  fixture.clientLink.cut()
  await ends.client.until('replayed')
  await exchange(ends, undefined, 100)
  const names = ['tcp_connections', 'connection_resumes', 'tcp_received_bytes', 'tcp_sent_bytes']
  expect(await Promise.all(names.map(metric))).toEqual([1, 1, 300, 308])
})

test('the SDK replays what was written, even if the application has reused its buffer', async () => {
  const { service, clientLink } = await startFixture()
  const connection = await dial(ENDPOINT, { url: `http://127.0.0.1:${clientLink.address.port}` })
  onTestFinished(() => void connection.destroy())
  const server = await service.connection()
  server.send('hello')
  await once(connection, 'data')
  connection.write('hello')
  await server.until('hello')
  clientLink.stall()
  const buffer = Buffer.from('original')
  await new Promise((resolve) => connection.write(buffer, resolve))
  buffer.fill(0)
  clientLink.cut()
  expect(String(await server.bytes(8))).toBe('original')
})

test.each([
  ['the node', { flags: ['--stream.resume=false'] }, []],
  ['the agent', { agentFlags: ['--stream.resume=false'], nodeCount: 2 }, []],
  ['piko forward', {}, ['--stream.resume=false']],
])(
  'with stream.resume off at %s, a lost link resets the connection',
  async (_hop, options, flags) => {
    const fixture = await startFixture(options)
    const ends = await connectForward(fixture, flags)
    await exchange(ends)
    fixture.clientLink.cut()
    expect([await ends.client.ending(), await ends.server.ending()]).toEqual(['reset', 'reset'])
  },
)

describe('access', () => {
  /** Opens the TCP route as `sub`. Resolves with the status, and the ticket of a new connection. */
  async function openPath({ entry }, sub, ticket) {
    const url = `ws://127.0.0.1:${entry.addresses.proxy.port}/_piko/v1/tcp/${ENDPOINT}`
    const headers = {
      authorization: `Bearer ${await signToken(KEY, { sub })}`,
      'x-piko-resume': 'true',
      ...(ticket && { 'x-piko-resume-token': `${ticket.address}.${ticket.secret}.1` }),
    }
    const socket = new WebSocket(ticket ? `${url}~resume` : url, { headers }).on('error', () => {})
    onTestFinished(() => socket.terminate())
    return new Promise((resolve) => {
      socket.on('unexpected-response', (_request, { statusCode }) => resolve(statusCode))
      if (ticket) socket.on('open', () => resolve(101))
      else
        socket.once('message', (frame) =>
          resolve(JSON.parse(String(frame.subarray(4, 4 + frame[3])))),
        )
    })
  }

  test('a resume needs both the secret and a token of the same caller', async () => {
    const fixture = await startFixture({ flags: KEYED, nodeCount: 2 })
    const ticket = await openPath(fixture, 'ann')
    expect(await openPath(fixture, 'eve', ticket)).toBe(410)
    expect(await openPath(fixture, 'ann', { ...ticket, secret: '0'.repeat(32) })).toBe(410)
    expect(await openPath(fixture, 'ann', ticket)).toBe(101)
    expect(fixture.agent.log.count('connection opened')).toBe(1)
    expect(JSON.stringify(fixture.entry.log.everything())).not.toContain(ticket.secret)
  })

  test("an agent that copies a listener's ID and address receives nothing of a resume", async () => {
    const fixture = await startFixture({ flags: KEYED })
    const ticket = await openPath(fixture, 'ann')
    const tunnels = JSON.stringify(await new ApiClient(fixture.entry).get('listTunnels'))
    const [, listenerId] = /"listener_id":"(\w+)"/.exec(tunnels)
    const { upstream } = fixture.entry.addresses
    const url = `ws://127.0.0.1:${upstream.port}/piko/v1/upstream/${ENDPOINT}`
    const headers = {
      ...buildAnnouncementHeaders({ listenerId }),
      'x-piko-resume-secret': ticket.address,
    }
    const received = []
    const impostor = await eventually(async () => {
      const socket = new WebSocket(url, { headers }).on('message', (data) => received.push(data))
      return once(socket, 'open').then(() => socket)
    })
    await fixture.agent.stop()
    expect(await openPath(fixture, 'ann', ticket)).toBe(502)
    impostor.close()
    await once(impostor, 'close')
    expect(Buffer.concat(received).toString()).not.toContain(ticket.secret)
  })

  test.each([
    ['revokeTokens', { body: { sub: 'eve' } }],
    ['blockEndpoint', { params: { id: ENDPOINT } }],
  ])('after %s, a client that missed the reset cannot resume', async (operation, call) => {
    const fixture = await startFixture({ flags: KEYED })
    const token = await signToken(KEY, { sub: 'eve' })
    const ends = await connectForward(fixture, ['--connect.token', token])
    await exchange(ends)
    fixture.clientLink.stall()
    await new ApiClient(fixture.entry).get(operation, call)
    expect(await ends.server.ending()).toBe('reset')
    fixture.clientLink.cut()
    expect(await ends.client.ending()).toBe('reset')
    expect(ends.log.fieldsOf('connection not resumed')[0].reason).toMatch(/^40[13]: /)
  })

  test("resumes do not count against a rule's rate", async () => {
    const yaml = `proxy: { access: [{ endpoint: ${ENDPOINT}, allow: [public], rate: 1/h }] }`
    const fixture = await startFixture({ yaml })
    const ends = await connectForward(fixture)
    await exchange(ends)
    await exchange(ends, () => fixture.clientLink.cut())
    expect(await endAt(ends.address)).toBe('reset')
  })

  test('the agent resets a detached connection at the timeout', async () => {
    const fixture = await startFixture({ agentFlags: ['--stream.outage-timeout', '100ms'] })
    const ends = await connectForward(fixture)
    await exchange(ends)
    await fixture.entry.stop()
    expect([await ends.client.ending(), await ends.server.ending()]).toEqual(['reset', 'reset'])
  })
})

/** The outage timeout is longer than the test's, so the agent must be told of each ending. */
describe('a detached connection ends at the agent', () => {
  const LONG = ['--stream.outage-timeout', '10m']
  const startKeyed = async () =>
    startFixture({
      flags: [...KEYED, ...LONG, CLUSTER_SECRET_FLAG],
      agentFlags: LONG,
      nodeCount: 2,
    })
  const revoke = async ({ entry }) =>
    new ApiClient(entry).get('revokeTokens', { body: { sub: 'eve' } })

  async function connectAsEve(fixture, kind) {
    const token = await signToken(KEY, { sub: 'eve' })
    const ends = await (kind === 'a WebSocket'
      ? connectWebSocket(fixture, `Authorization: Bearer ${token}\r\n`)
      : connectForward(fixture, ['--connect.token', token]))
    await exchange(ends, undefined, 100)
    await exchange(ends, undefined, 100)
    return ends
  }

  test.each([
    ['a WebSocket', 'is revoked'],
    ['a WebSocket', 'resets'],
    ['piko forward', 'is revoked'],
    ['piko forward', 'resets'],
  ])('when its tunnel returns, if %s %s in the meantime', async (kind, event) => {
    const fixture = await startKeyed()
    const { client, server, log } = await connectAsEve(fixture, kind)
    fixture.agentLink.takeDown()
    await waitForEndpoint(fixture.entry, 'n1', { upstreams: 0 })
    await log?.logged('waiting to resume a connection')
    if (event === 'resets') client.reset()
    else await Promise.all([revoke(fixture), expect(client.ending()).resolves.toBe('reset')])
    fixture.agentLink.bringUp()
    expect(await server.ending()).toBe('reset')
  })

  test.each([
    ['a WebSocket', 'is revoked'],
    ['a WebSocket', 'resets'],
    ['piko forward', 'is revoked'],
    ['piko forward', 'resets'],
  ])('even if the abort goes into a dead tunnel, when %s %s', async (kind, event) => {
    const fixture = await startKeyed()
    const { client, server } = await connectAsEve(fixture, kind)
    fixture.agentLink.stall()
    if (event === 'resets') client.reset()
    else await revoke(fixture)
    await eventually(async () =>
      expect(await metricOf(fixture.entry, 'piko_proxy_requests_in_flight')).toBe(0),
    )
    fixture.agentLink.cut()
    expect(await server.ending()).toBe('reset')
  })

  test('if its client is revoked and never returns', async () => {
    const fixture = await startKeyed()
    const { server, log } = await connectAsEve(fixture, 'piko forward')
    fixture.clientLink.takeDown()
    await log.logged('waiting to resume a connection')
    await revoke(fixture)
    expect(await server.ending()).toBe('reset')
    expect(fixture.agent.log.fieldsOf('connection aborted')[0].reason).toMatch(
      /no longer has access/,
    )
  })

  test('if its resume is denied, although no node saw it lose its access', async () => {
    const fixture = await startKeyed()
    let token = await signToken(KEY, { sub: 'eve' })
    const url = `http://127.0.0.1:${fixture.clientLink.address.port}`
    const connection = await dial(ENDPOINT, { url, token: () => token })
    const server = await fixture.service.connection()
    server.send('hello')
    await once(connection, 'data')
    connection.write('hello')
    await server.until('hello')
    token = await signToken(KEY, { sub: 'eve', exp: 1 })
    fixture.clientLink.cut()
    await once(connection, 'error')
    expect(await server.ending()).toBe('reset')
  })
})

describe('a network agent', () => {
  async function connectToService() {
    const LONG = ['--stream.outage-timeout', '10m']
    const start = async (upstream, { port }, options) =>
      startNetworkAgent(upstream, [`127.0.0.1:${port}`], { ...options, endpointId: 'site' })
    const fixture = await startFixture({ start, flags: LONG, agentFlags: LONG })
    const api = new ApiClient(fixture.entry)
    const body = { via: 'site', target: `127.0.0.1:${fixture.service.port}`, protocol: 'tcp' }
    const call = { params: { id: ENDPOINT }, body }
    await api.get('putService', call)
    await eventually(async () =>
      expect(await metricOf(fixture.entry, 'piko_upstreams_registered_endpoints')).toBe(2),
    )
    const ends = await connectForward(fixture)
    await exchange(ends, undefined, 100)
    await exchange(ends, () => fixture.clientLink.cut())
    return { ...fixture, ...ends, api, call }
  }

  test.each(['putService', 'deleteService'])(
    'never resumes to the old target after %s',
    async (operation) => {
      const { client, server, log, clientLink, api, call } = await connectToService()
      clientLink.takeDown()
      await log.logged('waiting to resume a connection')
      const body = operation === 'putService' ? { ...call.body, target: '127.0.0.1:1' } : undefined
      await api.get(operation, { ...call, body })
      client.send('too late')
      clientLink.bringUp()
      expect([await client.ending(), await server.ending()]).toEqual(['reset', 'reset'])
      expect(server.pending).toBe('')
    },
  )

  test('tells the client that its allowlist has changed', async () => {
    const { client, log, agent, agentLink } = await connectToService()
    const options = { endpointId: 'site', flags: ['--stream.outage-timeout', '10m'] }
    agent.agent.reload(networkConfig(agentLink.address, ['127.0.0.1:1'], options))
    expect(await client.ending()).toBe('reset')
    expect(log.fieldsOf('connection aborted')[0].reason).toMatch(/allowlist/)
  })
})

test('a new connection through piko forward waits for a node that restarts', async () => {
  const [proxy, upstream, service] = [
    await freeAddress(),
    await freeAddress(),
    await startService(),
  ]
  await startTcpAgent(upstream, service)
  const { address, log } = await startForward(proxy)
  const client = await dialPort(address)
  await log.logged('waiting for the node')
  await startServer([
    `--proxy.bind-addr=127.0.0.1:${proxy.port}`,
    `--upstream.bind-addr=127.0.0.1:${upstream.port}`,
  ])
  await exchange({ client, server: await service.connection() })
  expect(log.messages).not.toContain('failed to dial endpoint')
})
