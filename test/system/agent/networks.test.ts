import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { dial, forwardPort } from '#sdk/index.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import {
  adminPage,
  freeAddress,
  waitForEndpoint,
  metricOf,
  startCluster,
} from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import {
  ENDPOINT,
  networkConfig,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { PLACEMENTS } from '../../support/piko/tcp.ts'

/** One agent for a network, on loopback. test/infrastructure/site.test.ts has other hosts. */

const urlOf = ({ port }) => `http://127.0.0.1:${port}`

/** A service that sends back what it gets, and counts its connections. */
async function startEcho() {
  const sockets = []
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.push(socket)
    socket.on('error', () => socket.destroy()).pipe(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address()
  return { port, target: `127.0.0.1:${port}`, sockets }
}

async function echoed(connection, sent = 'hello') {
  connection.end(sent)
  return text(connection)
}

/** Nodes, and an agent at the first. Clients connect to the last. */
async function startNodes(placement, startAgent, options = {}) {
  const nodes = await startCluster(placement === 'one node' ? 1 : 2, options)
  const [owner, entry] = [nodes[0], nodes.at(-1)]
  const agent = await startAgent(owner.addresses.upstream)
  if (entry !== owner) await waitForEndpoint(entry, 'n1')
  else await owner.log.logged('upstream connected')
  const url = urlOf(entry.addresses.proxy)
  const open = async (target, more = {}) =>
    dial(ENDPOINT, { url, target, allowHalfOpen: true, ...more })
  return { owner, entry, agent, url, open }
}

async function startSite(placement, allow, options = {}) {
  return startNodes(placement, async (upstream) => startNetworkAgent(upstream, allow), options)
}

async function piko(args, input = '') {
  const child = spawn(process.execPath, [BUNDLE, ...args])
  onTestFinished(() => void child.kill('SIGKILL'))
  child.stdin.on('error', () => {}).end(input)
  const [stdout, stderr, [code]] = await Promise.all([
    buffer(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ])
  return { stdout, stderr, code }
}

describe.each(PLACEMENTS)('network agent on %s', (placement) => {
  test('an allowlisted target is reachable; any other gets a 403 that does not count as an upstream failure', async () => {
    const [listed, other] = await Promise.all([startEcho(), startEcho()])
    const { owner, agent, url, open } = await startSite(placement, [listed.target])
    await expect(open(other.target)).rejects.toMatchObject({
      code: 'rejected',
      status: 403,
      message: `403: the agent does not allow the target ${other.target}`,
    })
    expect(await echoed(await open(listed.target))).toBe('hello')
    const local = await forwardPort(ENDPOINT, { url, target: `localhost:${listed.port}` })
    onTestFinished(async () => local.close())
    expect(await echoed(connect({ ...local, allowHalfOpen: true }))).toBe('hello')
    expect(other.sockets).toEqual([])
    const asked = { target: other.target, caller: '127.0.0.1' }
    expect(await agent.log.entry('target not allowed', () => true)).toMatchObject(asked)
    expect(await metricOf(owner, 'piko_upstreams_upstream_requests_total')).toBe(3)
    expect(await metricOf(owner, 'piko_upstreams_declined_total')).toBe(0)
  })

  test('an unreachable target gets 502, and the network agent stays in rotation', async () => {
    const [up, down] = await Promise.all([startEcho(), freeAddress()])
    const { owner, open } = await startSite(placement, ['127.0.0.1:*'])
    await expect(open(`127.0.0.1:${down.port}`)).rejects.toMatchObject({ status: 502 })
    expect(await echoed(await open(up.target))).toBe('hello')
    expect(await metricOf(owner, 'piko_upstreams_upstream_requests_total')).toBe(2)
    expect(await metricOf(owner, 'piko_upstreams_declined_total')).toBe(0)
  })

  test('a network agent rejects connections and requests that specify no target address', async () => {
    const { target } = await startEcho()
    const { owner, entry, open } = await startSite(placement, [target])
    const message = expect.stringContaining('the endpoint is a network')
    await expect(open(undefined)).rejects.toMatchObject({ status: 403, message })
    const headers = { 'x-piko-endpoint': ENDPOINT, 'x-piko-target': target }
    const upgrade = { connection: 'upgrade', upgrade: 'websocket' }
    for (const more of [{}, upgrade, { authorization: 'Negotiate YQ==' }]) {
      const response = await send(entry.addresses.proxy, { headers: { ...headers, ...more } })
      expect(response.status).toBe(403)
    }
    expect(await metricOf(owner, 'piko_upstreams_upstream_requests_total')).toBe(0)
  })

  test('an ordinary listener rejects connections that name a target', async () => {
    const echo = await startEcho()
    const { open } = await startNodes(placement, async (upstream) => startTcpAgent(upstream, echo))
    const message = expect.stringContaining('the endpoint is no network')
    await expect(open(echo.target)).rejects.toMatchObject({ status: 403, message })
    expect(echo.sockets).toEqual([])
  })
})

const SECRET = ['--cluster.secret', 'a-secret-of-at-least-thirty-two-bytes']

/** Resolves when a connection has carried a text both ways. */
async function isAlive(connection) {
  connection.write('ping')
  expect(String((await once(connection, 'data'))[0])).toBe('ping')
}

test.each([
  ['alone', {}],
  ['and another setting, while the agent cannot reconnect,', { flags: ['--timeout=9s'] }],
])(
  'changing the allowlist %s closes only the connections that it no longer permits',
  async (_, options) => {
    const [kept, struck] = await Promise.all([startEcho(), startEcho()])
    const node = await startServer()
    const door = createServer((socket) =>
      pipeline(socket, connect(node.addresses.upstream), socket, () => {}),
    )
    await once(door.listen(0, '127.0.0.1'), 'listening')
    const upstream = door.address()
    const { agent } = await startNetworkAgent(upstream, [kept.target, struck.target])
    await expect.poll(async () => (await new ApiClient(node).get('listEndpoints')).total).toBe(1)
    const open = async (target) => dial(ENDPOINT, { url: urlOf(node.addresses.proxy), target })
    const [stays, ends] = await Promise.all([open(kept.target), open(struck.target)])
    onTestFinished(() => void stays.destroy())
    const ended = Promise.all([once(ends.resume(), 'error'), once(struck.sockets[0], 'error')])
    door.close()
    agent.reload(networkConfig(upstream, [kept.target], options))
    await expect(open(struck.target)).rejects.toMatchObject({ status: 403 })
    await ended
    await isAlive(stays)
    expect(struck.sockets).toHaveLength(1)
  },
)

test('removing a network from the config closes its connections immediately', async () => {
  const echo = await startEcho()
  const { owner, agent, open } = await startSite('one node', [echo.target])
  const ended = once((await open(echo.target)).resume(), 'error')
  const options = { endpointId: 'other', flags: ['--grace-period=1h'] }
  agent.agent.reload(networkConfig(owner.addresses.upstream, [echo.target], options))
  expect(await ended).toHaveLength(1)
})

describe.each([
  ['one node', 1, []],
  ['two nodes', 2, []],
  ['two nodes with workers', 2, ['--workers=2']],
])('network agent replicas on %s', (_, count, flags) => {
  /** The standby gets a connection only after the first replica. */
  async function startReplicas(allow) {
    const nodes = await startCluster(count, { flags: [...SECRET, ...flags] })
    const { upstream } = nodes[0].addresses
    const first = await startNetworkAgent(upstream, allow)
    const standby = await startNetworkAgent(upstream, ['127.0.0.1:*'], { flags: ['--priority=2'] })
    const api = new ApiClient(nodes.at(-1))
    const detail = async () => (await api.call('getEndpoint', { params: { id: ENDPOINT } })).body
    await expect.poll(detail).toMatchObject({ tunnels: 2, connected: [{}, {}] })
    const url = urlOf(nodes.at(-1).addresses.proxy)
    const open = async (target) => dial(ENDPOINT, { url, target, allowHalfOpen: true })
    return { upstream, first, standby, api, detail, open }
  }

  test('an unreachable target is retried on the other replica, but a forbidden target is not', async () => {
    const [echo, down] = await Promise.all([startEcho(), freeAddress()])
    const { first, standby, open } = await startReplicas([`127.0.0.1:${down.port}`])
    const failures = ({ log }) => log.count('service unreachable')
    await expect(open(`127.0.0.1:${down.port}`)).rejects.toMatchObject({ status: 502 })
    expect([failures(first), failures(standby)]).toEqual([1, 1])
    await expect(open(echo.target)).rejects.toMatchObject({ status: 403 })
    expect(echo.sockets).toEqual([])
  })

  test('the API shows the current allowlists, unless an agent withholds its list', async () => {
    const { upstream, first, api, detail } = await startReplicas(['db.test:1'])
    await expect
      .poll(async () => api.get('listEndpoints'))
      .toMatchObject({ endpoints: [{ network: {} }] })
    const { connected } = await detail()
    first.agent.reload(networkConfig(upstream, ['db.test:2']))
    expect((await detail()).network.allow.toSorted()).toEqual(['127.0.0.1:*', 'db.test:2'])
    first.agent.reload(networkConfig(upstream, ['db.test:2'], { flags: ['--withhold-allow=true'] }))
    const withheld = await detail()
    expect(withheld.network).toEqual({})
    expect(JSON.stringify(withheld)).not.toContain('db.test')
    const tunnels = (all) => new Set(all.map(({ id, requests }) => `${id} ${requests}`))
    expect(tunnels(withheld.connected)).toEqual(tunnels(connected))
  })
})

test("a token's target list restricts which addresses its holder can dial, with or without an access rule, and the agent logs the caller", async () => {
  const [first, second] = await Promise.all([startEcho(), startEcho()])
  const key = randomBytes(32).toString('hex')
  const grants = ['--sub', 'alice', '--connect', '*', '--targets', first.target]
  const created = ['token', 'create', '--key', key, ...grants]
  const token = String((await piko(created)).stdout).trim()
  for (const yaml of ['', "proxy: {access: [{endpoint: '*', allow: [token]}]}"]) {
    const flags = ['--proxy.auth.hmac-secret-key', key]
    const { entry, agent, open } = await startSite('one node', ['127.0.0.1:*'], { flags, yaml })
    await expect(open(first.target)).rejects.toMatchObject({ status: 401 })
    for (const target of [second.target, `localhost:${first.port}`]) {
      const message = `403: the token does not permit the target ${target}`
      await expect(open(target, { token })).rejects.toMatchObject({ message })
    }
    expect(await echoed(await open(first.target, { token }))).toBe('hello')
    await agent.log.entry('connection opened', ({ caller }) => caller === '127.0.0.1 as alice')
    expect(JSON.parse((await adminPage(entry, '/status/node')).text).open_networks).toEqual([])
  }
  expect(second.sockets).toEqual([])
})

test('server doctor warns about an agent network that requires no authentication, until an access rule protects it', async () => {
  const { target } = await startEcho()
  const { entry } = await startSite('one node', [target])
  const doctor = await piko(['server', 'doctor', '--server.url', urlOf(entry.addresses.admin)])
  expect(String(doctor.stdout)).toMatch(/networks.*anyone who can reach/)
  for (const [allow, names] of [
    ['public', [ENDPOINT]],
    ['', []],
  ]) {
    const yaml = `proxy: {access: [{endpoint: ${ENDPOINT}, allow: [${String(allow)}]}]}`
    const site = await startSite('one node', [target], { yaml })
    expect(JSON.parse((await adminPage(site.entry, '/status/node')).text).open_networks).toEqual(
      names,
    )
    if (allow === '') await expect(site.open(target)).rejects.toMatchObject({ status: 403 })
  }
})

test('dials and network agents refuse to use a server that does not support targets', async () => {
  const older = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => older.close())
  older.on('connection', (socket) => socket.on('error', () => {}))
  await once(older, 'listening')
  const dialled = dial(ENDPOINT, { url: urlOf(older.address()), target: 'db.test:1' })
  await expect(dialled).rejects.toThrow('the node does not support the target option')
  const { agent, log } = await startNetworkAgent(older.address(), ['db.test:1'])
  await log.entry('disconnected', ({ reason }) =>
    String(reason).includes('does not support the feature'),
  )
  expect(agent.isReady).toBe(false)
})

test('forward socks: data and a half-close may be pipelined directly after the SOCKS or CONNECT request', async () => {
  const [listed, other] = await Promise.all([startEcho(), startEcho()])
  const { url } = await startSite('one node', [listed.target])
  const forward = new RunningProgram([BUNDLE, 'forward', 'socks', '0', ENDPOINT], { PIKO_URL: url })
  const [, port] = await forward.line(/"forwarding","addr":"127.0.0.1:(\d+)"/)
  const ask = async (request) =>
    buffer(connect({ port: Number(port), host: '127.0.0.1', allowHalfOpen: true }).end(request))
  const socks = ({ port: to }, ...early) =>
    Buffer.of(5, 1, 0, 5, 1, 0, 1, 127, 0, 0, 1, to >> 8, to & 255, ...early)
  const reply = (code) => [5, 0, 5, code, 0, 1, 0, 0, 0, 0, 0, 0]
  expect([...(await ask(socks(listed, 7, 8)))]).toEqual([...reply(0), 7, 8])
  expect([...(await ask(socks(listed)))]).toEqual(reply(0))
  expect([...(await ask(socks(other, 7)))]).toEqual(reply(2))
  const tunnel = async ({ target }) => String(await ask(`CONNECT ${target} HTTP/1.1\r\n\r\nhello`))
  expect(await tunnel(listed)).toBe('HTTP/1.1 200 OK\r\n\r\nhello')
  expect(await tunnel(other)).toMatch(/^HTTP\/1.1 403 .*does not allow the target/s)
  expect(await ask('CONNECT ')).toHaveLength(0)
  expect(other.sockets).toEqual([])
})

test('forward stdio: relays every byte, and exits with an error when the dial or the connection fails', async () => {
  const [echo, node] = await Promise.all([startEcho(), startServer()])
  const stdio = ['forward', 'stdio', ENDPOINT, '--connect.url', urlOf(node.addresses.proxy)]
  const none = await piko(stdio)
  expect(none).toMatchObject({ code: 1, stderr: expect.stringContaining('no available upstreams') })
  await startTcpAgent(node.addresses.upstream, echo)
  const sent = randomBytes(3_000_000)
  const { stdout, stderr, code } = await piko(stdio, sent)
  expect([stdout.equals(sent), stderr, code]).toEqual([true, '', 0])

  const waiting = spawn(process.execPath, [BUNDLE, ...stdio])
  onTestFinished(() => void waiting.kill('SIGKILL'))
  waiting.stdin.write('hello')
  await once(waiting.stdout, 'data')
  echo.sockets[1].resetAndDestroy()
  expect(await once(waiting, 'exit')).toEqual([1, null])
})

test.each([
  ['agent network site-a', 'missing "allow"'],
  ['agent network site-a --allow 10.0.0.7/24:22', 'must be a network address'],
  ['forward socks 0.0.0.0:0 site-a', 'must listen on a loopback address'],
  ['forward tcp 0 site-a --target 10.7:22', 'invalid target'],
])('piko %s is rejected with exit code 2', async (line, problem) => {
  const stderr = expect.stringContaining(problem)
  expect(await piko(line.split(' '))).toMatchObject({ code: 2, stderr })
})
