import { once } from 'node:events'
import { connect } from 'node:tls'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { cleanUp, startShared } from '../support/runner/clean-up.ts'
import { startBalancer, startNodeProcess, workersOf } from '../support/piko/cluster.ts'
import { eventually } from '../support/runner/eventually.ts'
import { beginServer, dialPort, startTcpAgent } from '../support/piko/piko.ts'
import { RawService } from '../support/http/raw-service.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { startForward } from '../support/piko/tcp.ts'
import { TlsSetup } from '../support/tls/tls-setup.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { Wire } from '../support/http/wire.ts'

/*
 * Checks the endings in docs/manage/resumable-connections.md, with TLS, tokens and workers. A row
 * opens one connection through `piko forward` and one WebSocket, and both are relayed:
 *
 *     client ── forward ── entry node ── owner ── agent ── service
 *
 * The outage timeout is longer than the test's, unless an ending is expected to wait for it.
 */

const KEY = makeSigningKey('ES256')
const LONG = '10m'
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n'

const RESUMED = { isResumed: true }
/** After SIGKILL, the kernel closes the process's sockets, usually with a FIN. */
const CLOSED = expect.stringMatching(/^(end|reset)$/)
const reset = (reason?) => ({ client: 'reset', service: 'reset', reason })
const afterTimeout = (ending) => ({ ...ending, waitsForTimeout: true })

/** The component, how it stops, and how a `piko forward` connection and a WebSocket then end. */
const ENDINGS = [
  ['client', 'closes', { service: 'end' }],
  ['client', 'resets', { service: 'reset' }],
  ['client', 'is revoked', reset(/credentials were revoked/)],
  ['endpoint', 'is blocked', reset(/no longer/)],
  ['service', 'closes', { client: 'end' }],
  ['service', 'resets', { client: 'reset', reason: /service reset/ }],
  ['forward', 'exits', reset(), null],
  ['forward', 'is forced to exit', reset(), null],
  ['forward', 'is killed', afterTimeout({ client: CLOSED, service: 'reset' }), null],
  ['forward', 'goes silent', afterTimeout({ service: 'reset' }), null],
  ['agent', 'exits', reset(/agent stopped/)],
  ['agent', 'is forced to exit', reset(/agent stopped/)],
  ['agent', 'is killed', afterTimeout({ client: 'reset', service: CLOSED })],
  ['agent', 'goes silent', afterTimeout({ client: 'reset' })],
  ['agent', 'is revoked', reset(/agent may no longer serve/)],
  ['agent with a replica', 'is killed', { client: 'reset', reason: /agent .* is gone/ }],
  ['agent with a replica', 'goes silent', { client: 'reset', reason: /agent .* is gone/ }],
  ['entry node', 'exits', RESUMED, reset()],
  ['entry node', 'is forced to exit', RESUMED, reset()],
  ['entry node', 'is killed', RESUMED, afterTimeout({ client: CLOSED, service: 'reset' })],
  ['entry node', 'goes silent', RESUMED, afterTimeout({ service: 'reset' })],
  ['owner', 'exits', RESUMED],
  ['owner', 'is forced to exit', RESUMED],
  ['owner', 'is killed', RESUMED],
  ['owner', 'goes silent', RESUMED],
].map(([component, way, forwarded, webSocket = forwarded], id) => ({
  id,
  component,
  way,
  forwarded,
  webSocket,
}))

const tls = new TlsSetup('TLS')
const NODE_FLAGS = [
  ...tls.serverFlags.filter((flag) => !flag.startsWith('--admin')),
  ...['proxy', 'upstream'].map((port) => `--${port}.auth.ecdsa-public-key=${KEY.verifier}`),
  `--stream.outage-timeout=${LONG}`,
]
const shared = {}

beforeAll(async () => {
  shared.stop = await startShared(async () => {
    const start = async (flags) => {
      const { started } = beginServer([...NODE_FLAGS, ...flags], '', 2)
      return started
    }
    shared.entry = await start([])
    shared.join = `--cluster.join=${formatHostPort(shared.entry.gossip)}`
    shared.owner = await start([shared.join])
  })
})
afterAll(async () => shared.stop())

/** Sends a signal to a program and its workers, which may have exited. */
function signal({ program, workers = [] }, name) {
  for (const pid of [...workers, program.child.pid]) {
    try {
      process.kill(pid, name)
    } catch (error) {
      if (error.code !== 'ESRCH') throw error
    }
  }
}

const WAYS = {
  exits: async ({ program }) => program.stop('SIGTERM'),
  'is forced to exit': async ({ program }) => {
    program.child.kill('SIGINT')
    // `piko forward` does not wait for its connections, so it may be gone before the second signal.
    await program.line(/received signal/)
    await program.stop('SIGINT')
  },
  'is killed': (victim) => signal(victim, 'SIGKILL'),
  'goes silent': (victim) => signal(victim, 'SIGSTOP'),
}

/** Only a forced exit needs a grace period, which the second signal then cuts short. */
const graceFlag = (way) => `--grace-period=${way === 'is forced to exit' ? LONG : '1s'}`

/** Returns the nodes of a row. A node that the row takes away is started for it. */
async function prepareNodes({ id, component, way }) {
  const nodes = { entry: shared.entry, owner: shared.owner, victims: [] }
  if (component !== 'entry node' && component !== 'owner') return nodes
  const flags = [...NODE_FLAGS, shared.join, '--workers=2', graceFlag(way)]
  const node = await startNodeProcess(`victim-${id}`, flags)
  const victim = { program: node.program, workers: await workersOf(node) }
  onTestFinished(() => signal(victim, 'SIGKILL'))
  return { ...nodes, [component === 'owner' ? 'owner' : 'entry']: node, victims: [victim] }
}

async function connectFlags(getAddress, sub) {
  const balancer = await startBalancer(() => [getAddress()])
  return [...tls.connectFlags(balancer), `--connect.token=${await signToken(KEY, { sub })}`]
}

async function startEndpoint({ component, way }, nodes, { endpointId, waitsForTimeout }) {
  const service = await RawService.start()
  cleanUp(async () => service.close())
  const flags = [
    ...(await connectFlags(() => nodes.owner.upstream, `agent-${endpointId}`)),
    `--stream.outage-timeout=${waitsForTimeout ? '1s' : LONG}`,
  ]
  if (component.startsWith('agent') && way in WAYS) {
    const args = ['agent', 'tcp', endpointId, `${service.port}`, '--connect.tunnels=1']
    const program = new RunningProgram([BUNDLE, ...args, ...flags, graceFlag(way)])
    nodes.victims.push({ program })
  } else await startTcpAgent(nodes.owner.upstream, service, { endpointId, flags })
  return { service, flags }
}

async function connectForward({ component }, nodes, endpointId) {
  const flags = await connectFlags(() => nodes.entry.proxy, `client-${endpointId}`)
  let forward
  if (component === 'forward') {
    const program = new RunningProgram([BUNDLE, 'forward', 'tcp', '0', endpointId, ...flags])
    const [, port] = await program.line(/"addr":"127\.0\.0\.1:(\d+)/)
    nodes.victims.push({ program })
    forward = { address: { host: '127.0.0.1', port: Number(port) } }
  } else forward = await startForward(nodes.entry.proxy, { endpointId, flags })
  const client = await dialPort(forward.address)
  client.send(`GET / HTTP/1.1\r\n${UPGRADE}`)
  await client.head()
  return { client, log: forward.log }
}

/** Opens a WebSocket, once the entry node knows the endpoint. */
async function connectWebSocket(nodes, endpointId) {
  const token = await signToken(KEY, { sub: `client-${endpointId}` })
  const headers = `Host: a\r\nx-piko-endpoint: ${endpointId}\r\nAuthorization: Bearer ${token}\r\n`
  return eventually(async () => {
    const tcp = (await dialPort(nodes.entry.proxy)).socket.removeAllListeners('data')
    const socket = connect({ ...tls.connectOptions, socket: tcp, host: '127.0.0.1' })
    await once(socket, 'secureConnect')
    const client = new Wire(socket)
    client.reset = () => tcp.resetAndDestroy()
    client.send(`GET / HTTP/1.1\r\n${headers}${UPGRADE}`)
    expect((await client.head()).start).toContain('101')
    return { client }
  })
}

/** Accepts every upgrade, and keeps the latest connection in `latest.server`. */
function acceptUpgrades(service) {
  const latest = {}
  void (async () => {
    for (;;) {
      const server = await service.connection()
      await server.head()
      latest.server = server
      server.send(`HTTP/1.1 101 Switching Protocols\r\n${UPGRADE}`)
    }
  })().catch(() => {})
  return latest
}

async function exchange({ client, server }) {
  client.send('ping')
  await server.until('ping')
  server.send('pong')
  await client.until('pong')
}

async function openConnection(row, nodes, kind) {
  const [ending, endpointId] = [row[kind], `${kind.toLowerCase()}-${row.id}`]
  const { service, flags } = await startEndpoint(row, nodes, { ...ending, endpointId })
  const latest = acceptUpgrades(service)
  // The WebSocket also shows that the endpoint is reachable.
  let ends = await connectWebSocket(nodes, endpointId)
  if (kind === 'forwarded') {
    ends.client.reset()
    ends = await connectForward(row, nodes, endpointId)
  }
  const connection = { ...ends, server: latest.server, ending, endpointId }
  await exchange(connection)
  if (row.component === 'agent with a replica')
    await startTcpAgent(nodes.owner.upstream, service, { endpointId, flags })
  return connection
}

async function takeAway({ component, way }, nodes, connections) {
  // Agents and `piko forward` reconnect to the nodes that remain.
  Object.assign(nodes, { entry: shared.entry, owner: shared.owner })
  await Promise.all(nodes.victims.map(async (victim) => WAYS[way](victim)))
  const api = new ApiClient({ addresses: shared.entry })
  for (const { client, server, endpointId: id } of connections) {
    const wire = component === 'client' ? client : server
    if (way === 'closes') wire.finish()
    if (way === 'resets') wire.reset()
    if (way === 'is revoked') await api.get('revokeTokens', { body: { sub: `${component}-${id}` } })
    if (way === 'is blocked') await api.get('blockEndpoint', { params: { id } })
  }
}

async function expectEnding(connection) {
  const { client, server, log, ending } = connection
  if (ending.isResumed) return exchange(connection)
  if (ending.client !== undefined) expect(await client.ending()).toEqual(ending.client)
  if (ending.service !== undefined) expect(await server.ending()).toEqual(ending.service)
  if (ending.reason === undefined || log === undefined) return
  const [{ reason }] = ['connection aborted', 'connection not resumed'].flatMap((message) =>
    log.fieldsOf(message),
  )
  expect(reason).toMatch(ending.reason)
}

test.each(ENDINGS)('both ends learn what the manual says when the $component $way', async (row) => {
  const nodes = await prepareNodes(row)
  const kinds = ['forwarded', 'webSocket'].filter((kind) => row[kind] !== null)
  const connections = await Promise.all(kinds.map(async (kind) => openConnection(row, nodes, kind)))
  await takeAway(row, nodes, connections)
  await Promise.all(connections.map(expectEnding))
})
