import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import {
  adminPage,
  waitForEndpoint,
  metricOf,
  startCluster,
  startMember,
} from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import {
  agentOfConfig,
  dialPort,
  ENDPOINT,
  reload,
  settingsFile,
  startAgentOf,
  startAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { TcpRouteClient } from '../../support/piko/tcp.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Restarts of nodes and agents that have no replacement, or whose replacement is stopping too. */

const SIGTERM = { shouldCloseIdle: true, isRestartExpected: true }
const SIGINT = { shouldCloseIdle: true }
/** Longer than the test timeout, so that a test fails if it depends on the grace period. */
const LONG_GRACE = ['--grace-period', '10m']
/** A host claim needs a token. */
const KEY = makeSigningKey('HS256')
const TOKEN = [
  '--connect.token',
  await signToken(KEY, { piko: { endpoints: ['shop', 'app'], hosts: ['app.customer.com'] } }),
]
const SHOP = { endpointId: 'shop', flags: ['--hosts', 'app.customer.com', ...TOKEN] }
/** `proxy.hold` is so short that only a restart hold can bridge a gap. */
const SHORT_HOLD = ['--proxy.hold', '1ms', '--upstream.auth.hmac-secret-key', KEY.verifier]

/** Starts a service that responds with its name. `/download` and `/events` stay open. */
async function startService(name) {
  const downloads = []
  const service = await HttpService.start(({ url }, response) => {
    if (url === '/download') downloads.push(response.setHeader('content-length', 8))
    if (url === '/') response.end(name)
    else response.write('half')
  })
  service.server.on('upgrade', (_, socket) => {
    socket
      .on('error', () => {})
      .on('end', () => socket.destroy())
      .resume()
    socket.write('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhalf')
  })
  onTestFinished(async () => service.close())
  return { port: service.port, downloads, finishDownload: () => downloads.shift().end('done') }
}

async function send(node, path, { host = `${ENDPOINT}.example.com`, headers = '' } = {}) {
  const client = await dialPort(node.addresses.proxy)
  client.send(`GET ${path} HTTP/1.1\r\nHost: ${host}\r\n${headers}\r\n`)
  return client
}

async function openStream(node, path, headers = '') {
  const client = await send(node, path, { headers })
  await client.until('half')
  return client
}

async function get(node, host?) {
  const { status, body } = await (await send(node, '/', { host })).message()
  return status === 200 ? body.toString() : status
}

/** Sends a request for the claimed host, and starts its agent only once the request is held. */
async function getAcrossRestart(node, agentNode = node) {
  const response = get(node, 'app.customer.com')
  await expect.poll(async () => metricOf(node, 'piko_proxy_requests_in_flight')).toBe(1)
  await startAgent(agentNode.addresses.upstream, await startService('shop'), SHOP)
  return response
}

test.each(['node', 'agent'])(
  'the only %s serves new requests until an earlier download completes',
  async (role) => {
    const [node, service] = [await startServer(LONG_GRACE), await startService('ok')]
    const agent = await startAgent(node.addresses.upstream, service, { flags: LONG_GRACE })
    await expect.poll(async () => get(node)).not.toBe(502)
    const download = await openStream(node, '/download')
    const stopped = { node, agent }[role].stop(SIGTERM)
    expect([await get(node), await get(node)]).toEqual(['ok', 'ok'])
    expect((await adminPage(node, '/ready')).status).toBe(200)
    const laterStream = await openStream(node, '/events')
    service.finishDownload()
    expect(await download.until('done')).toBe('done')
    await stopped
    expect(await laterStream.rest()).not.toContain('0\r\n\r\n')
  },
)

test('idle WebSockets, event streams and TCP connections do not delay a node until its grace period', async () => {
  const [node, service] = [await startServer(LONG_GRACE), await startService('ok')]
  await startTcpAgent(node.addresses.upstream, service)
  await expect.poll(async () => get(node)).not.toBe(502)
  await openStream(node, '/socket', 'Connection: Upgrade\r\nUpgrade: websocket\r\n')
  await openStream(node, '/events')
  const tcp = await new TcpRouteClient(node).opened()
  const [closeCode] = await Promise.all([tcp.closed(), node.stop(SIGTERM)])
  expect(closeCode).toBe(1006)
})

test('after SIGTERM, an agent with default settings closes idle streams, and its requests are held', async () => {
  const [node, service] = [await startServer(SHORT_HOLD), await startService('ok')]
  const url = `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`
  const agent = new RunningProgram([
    BUNDLE,
    'agent',
    'http',
    'shop',
    `${service.port}`,
    url,
    ...SHOP.flags,
  ])
  await expect.poll(async () => get(node, 'app.customer.com')).toBe('ok')
  const headers = 'x-piko-endpoint: shop\r\n'
  await openStream(node, '/socket', `${headers}Connection: Upgrade\r\nUpgrade: websocket\r\n`)
  await openStream(node, '/events', headers)
  const { code, stdout, stderr } = await agent.stop('SIGTERM')
  expect([code, /grace period is over|agent stopped/.exec(stdout + stderr)?.[0]]).toEqual([
    0,
    'agent stopped',
  ])
  await expect.poll(async () => metricOf(node, 'piko_proxy_requests_in_flight')).toBe(0)
  expect(await getAcrossRestart(node)).toBe('shop')
})

test('a stopping agent takes no more requests once a replacement has connected', async () => {
  const [node, service] = [await startServer(), await startService('old')]
  const agent = await startAgent(node.addresses.upstream, service, { flags: LONG_GRACE })
  await expect.poll(async () => get(node)).not.toBe(502)
  const download = await openStream(node, '/download')
  const stopped = agent.stop(SIGTERM)
  expect(await get(node)).toBe('old')
  await startAgent(node.addresses.upstream, await startService('new'))
  await expect.poll(async () => metricOf(node, 'piko_upstreams_connected_upstreams')).toBe(1)
  expect(await get(node)).toBe('new')
  service.finishDownload()
  expect(await download.until('done')).toBe('done')
  await stopped
})

test('a restarted node holds requests for a claimed host, and does not route them by first label', async () => {
  const flags = ['--state-dir', makeStateDir(), ...SHORT_HOLD]
  const previous = await startServer(flags)
  const agent = await startAgent(previous.addresses.upstream, await startService('shop'), SHOP)
  await expect.poll(async () => get(previous, 'app.customer.com')).toBe('shop')
  await previous.stop(SIGTERM)
  await agent.stop()
  // A second restart before the agent is back, as in a rollback.
  await (await startServer(flags)).stop(SIGTERM)
  const node = await startServer(flags)
  await startAgent(node.addresses.upstream, await startService('app'), {
    endpointId: 'app',
    flags: TOKEN,
  })
  expect(await get(node, 'unknown.example.com')).toBe(502)
  expect(await getAcrossRestart(node)).toBe('shop')
})

test.each([
  '{"routes":[{"routeKey":"shop","hosts":[],"isTlsPassthrough":false},null,{"hosts":1}]}',
  '{"routes":',
])(
  'a node starts, and checks access before it holds a request, with the saved routes %s',
  async (text) => {
    const stateDir = makeStateDir()
    writeFileSync(join(stateDir, 'routes.json'), text)
    const node = await startServer([
      '--state-dir',
      stateDir,
      '--proxy.auth.hmac-secret-key',
      'k'.repeat(32),
    ])
    expect(await get(node, 'shop.example.com')).toBe(401)
  },
)

test('every node of a cluster holds the requests of a restarting agent', async () => {
  const [edge, owner] = await startCluster(2, { flags: SHORT_HOLD })
  const agent = await startAgent(owner.addresses.upstream, await startService('shop'), SHOP)
  await waitForEndpoint(edge, owner.id, { endpointId: 'shop' })
  await agent.stop(SIGTERM)
  await waitForEndpoint(edge, owner.id, { endpointId: 'shop', upstreams: 0 })
  expect(await getAcrossRestart(edge, owner)).toBe('shop')
})

/** Starts an agent of the endpoint that carries a download, which keeps the agent from exiting. */
async function startBusyAgent(node, name, flags = LONG_GRACE) {
  const service = await startService(name)
  const agent = await startAgent(node.addresses.upstream, service, { flags })
  await expect.poll(async () => get(node)).toBe(name)
  let download
  // Another replica may get the request.
  while (service.downloads.length === 0) {
    download?.reset()
    download = await openStream(node, '/download')
  }
  const finish = async () => {
    service.finishDownload()
    await download.until('done')
  }
  return { ...agent, download, finish }
}

test.each([1, 2])('two replicas on %i nodes that stop together keep serving', async (count) => {
  const nodes = await startCluster(count)
  const [first, last] = [nodes[0], nodes.at(-1)]
  const agents = [await startBusyAgent(first, 'a'), await startBusyAgent(last, 'b')]
  if (count === 2) await Promise.all([waitForEndpoint(first, 'n2'), waitForEndpoint(last, 'n1')])
  const stopped = Promise.all(agents.map(async (agent) => agent.stop(SIGTERM)))
  for (let i = 0; i < 20; i++) expect(await get(nodes[i % count])).toMatch(/^[ab]$/)
  for (const agent of agents) await agent.finish()
  await stopped
})

test.each([
  ['restarts', async ({ stop }) => stop(SIGTERM)],
  ['crashes', async ({ agent }) => agent.abort()],
])('an agent that has handed over serves again when its replacement %s', async (_, end) => {
  const node = await startServer(['--proxy.hold', '1ms'])
  const agent = await startBusyAgent(node, 'old')
  const replacement = await startAgent(node.addresses.upstream, await startService('new'))
  const stopped = agent.stop(SIGTERM)
  await expect.poll(async () => metricOf(node, 'piko_upstreams_connected_upstreams')).toBe(1)
  await end(replacement)
  await node.log.logged('upstream disconnected')
  expect(await get(node)).toBe('old')
  await agent.finish()
  await stopped
})

test.each(['together', 'one after the other'])(
  'nodes that stop %s stay ready, and finish a relayed download',
  async (order) => {
    const [edge, owner] = await startCluster(2, {
      flags: [...LONG_GRACE, '--shutdown.delay', '5m'],
    })
    const service = await startService('ok')
    await startAgent(owner.addresses.upstream, service)
    await waitForEndpoint(edge, owner.id)
    const download = await openStream(edge, '/download')
    const edgeStopped = edge.stop(SIGINT)
    if (order !== 'together') await owner.log.logged('node is leaving')
    const ownerStopped = owner.stop(SIGINT)
    for (const node of [edge, owner]) {
      await expect.poll(async () => (await adminPage(node, '/ready')).status).toBe(200)
      expect(await get(node)).toBe('ok')
    }
    service.finishDownload()
    expect(await download.until('done')).toBe('done')
    await Promise.all([edgeStopped, ownerStopped])
  },
)

test('when all nodes restart, the one with the lowest ID serves until another is back', async () => {
  const first = await startMember('n1', LONG_GRACE)
  const flags = [...LONG_GRACE, '--cluster.join', `127.0.0.1:${first.addresses.gossip.port}`]
  const second = await startMember('n2', flags)
  const agent = await startAgent(first.addresses.upstream, await startService('ok'))
  await waitForEndpoint(second, first.id)
  const firstStopped = first.stop(SIGTERM)
  await second.stop(SIGTERM)
  await first.log.logged('still serving until another node has restarted')
  expect([(await adminPage(first, '/ready')).status, await get(first)]).toEqual([200, 'ok'])
  const restarted = await startMember('n2', flags)
  await expect.poll(async () => get(restarted)).toBe('ok')
  await agent.stop()
  await firstStopped
})

test('a node that has closed its proxy port stops waiting for idle streams when its peer stops', async () => {
  const [node, peer] = await startCluster(2, { flags: LONG_GRACE })
  await startAgent(node.addresses.upstream, await startService('ok'))
  await expect.poll(async () => get(node)).toBe('ok')
  const stream = await openStream(node, '/events')
  const idle = await dialPort(node.addresses.proxy)
  const stopped = node.stop(SIGTERM)
  await idle.ending()
  await Promise.all([stopped, peer.stop(SIGTERM)])
  expect(await stream.rest()).not.toContain('0\r\n\r\n')
})

test('after all nodes have restarted, each holds the requests of endpoints from any node', async () => {
  const flags = ['--state-dir', makeStateDir(), ...SHORT_HOLD, ...LONG_GRACE]
  const owner = await startMember('n1', [...SHORT_HOLD, ...LONG_GRACE])
  const joinFlags = ({ addresses }) => ['--cluster.join', `127.0.0.1:${addresses.gossip.port}`]
  const edge = await startMember('n2', [...flags, ...joinFlags(owner)])
  const agent = await startAgent(owner.addresses.upstream, await startService('shop'), SHOP)
  await expect.poll(async () => get(edge, 'app.customer.com')).toBe('shop')
  await Promise.all([edge.stop(SIGINT), owner.stop(SIGINT)])
  await agent.stop()
  const first = await startMember('n1', SHORT_HOLD)
  const second = await startMember('n2', [
    ...flags,
    ...SHORT_HOLD,
    '--grace-period',
    '20ms',
    ...joinFlags(first),
  ])
  expect(await getAcrossRestart(second)).toBe('shop')
})

test('after Ctrl-C, an agent refuses new requests and finishes those in flight', async () => {
  const [node, service] = [await startServer(['--proxy.hold', '1ms']), await startService('ok')]
  const url = `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`
  const agent = new RunningProgram([BUNDLE, 'agent', 'http', ENDPOINT, `${service.port}`, url])
  await expect.poll(async () => get(node)).toBe('ok')
  const download = await openStream(node, '/download')
  const stopped = agent.stop('SIGINT')
  await expect.poll(async () => get(node)).toBe(502)
  service.finishDownload()
  expect(await download.until('done')).toBe('done')
  expect((await stopped).code).toBe(0)
})

test('a stopping network agent applies a narrowed allowlist from its file', async () => {
  const [node, service] = [await startServer(), await RawService.start()]
  onTestFinished(async () => service.close())
  const target = `127.0.0.1:${service.port}`
  const toFile = (allowed) =>
    JSON.stringify({
      connect: { url: `http://127.0.0.1:${node.addresses.upstream.port}` },
      grace_period: '10m',
      listeners: [{ endpoint_id: ENDPOINT, protocol: 'network', allow: [allowed] }],
    })
  const file = settingsFile(toFile(target))
  const agent = new RunningProgram([BUNDLE, 'agent', 'start', '--config.path', file])
  await node.log.logged('upstream connected')
  await new TcpRouteClient(node, { 'x-piko-target': target }).opened()
  const peer = await service.connection()
  const stopped = agent.stop('SIGTERM')
  await agent.line(/agent shutting down/)
  writeFileSync(file, toFile('127.0.0.1:1'))
  expect(await peer.ending()).toBe('reset')
  expect((await stopped).code).toBe(0)
})

test.each([
  ['a changed timeout', [ENDPOINT, 'added'], { timeout: '1m' }, 'ok'],
  ['a new password', [ENDPOINT], { password: 'a-new-password' }, 502],
  ['a removed listener', ['added'], {}, 502],
])('a stopping agent starts no listener after %s', async (_, endpointIds, settings, expected) => {
  const [node, service] = [await startServer(['--proxy.hold', '1ms']), await startService('ok')]
  const { upstream } = node.addresses
  const options = { endpointIds: [ENDPOINT], flags: LONG_GRACE }
  const running = await startAgentOf(upstream, service, options)
  const { agent } = running
  await expect.poll(async () => get(node)).toBe('ok')
  const download = await openStream(node, '/download')
  const stopped = running.stop()
  agent.reload(agentOfConfig(upstream, service, { ...options, endpointIds, settings }))
  expect(agent.activeListeners).toHaveLength(expected === 'ok' ? 1 : 0)
  await expect.poll(async () => get(node)).toBe(expected)
  service.finishDownload()
  expect(await download.until('done')).toBe('done')
  await stopped
})

test('a stopping node applies a new access rule', async () => {
  const node = await startServer(LONG_GRACE)
  const agent = await startBusyAgent(node, 'ok', [])
  const stopped = node.stop(SIGTERM)
  const access = [{ endpoint: ENDPOINT, allow: [] }]
  await reload(node, { proxy: { access } }, LONG_GRACE)
  expect(await agent.download.rest()).toBe('')
  await stopped
})
