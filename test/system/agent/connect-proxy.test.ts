import { get } from 'node:http'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { dial, EndpointAgent } from '#sdk/index.ts'
import { startConnectProxy } from '../../support/http/connect-proxy.ts'
import type { ConnectProxy } from '../../support/http/connect-proxy.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { dialPort, ENDPOINT, startTcpAgent } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { fetchEndpoint, startListener, startNode, startServing } from '../../support/piko/sdk.ts'
import { startForward } from '../../support/piko/tcp.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** Programs that reach Piko through an HTTP proxy which wants a password. */

afterEach(() => {
  vi.unstubAllEnvs()
})

/** Where the proxy was asked to connect to. */
function asked({ requests }: ConnectProxy): (string | undefined)[] {
  return requests.map(({ url }) => url)
}

test('SDK listeners and dials connect through an HTTP CONNECT proxy', async () => {
  const { node, url, dialUrl } = await startNode()
  const proxy = await startConnectProxy()
  const listener = await startListener(url, { proxyUrl: proxy.url, allowHalfOpen: true })
  listener.on('connection', (connection) => connection.pipe(connection))
  const socket = await dial(ENDPOINT, { url: dialUrl, proxyUrl: proxy.url, allowHalfOpen: true })
  socket.end('hello')
  expect(await text(socket)).toBe('hello')
  const { upstream, proxy: edge } = node.addresses
  expect(asked(proxy)).toEqual([`127.0.0.1:${upstream.port}`, `127.0.0.1:${edge.port}`])
})

test('EndpointAgent requests connect through an HTTP CONNECT proxy', async () => {
  const { url, dialUrl } = await startNode()
  const proxy = await startConnectProxy()
  await startServing(url, (request) => new Response(new URL(request.url).pathname))
  const agent = new EndpointAgent({ url: dialUrl, proxyUrl: proxy.url })
  const [response] = (await once(get(`http://${ENDPOINT}/path`, { agent }), 'response')) as [
    IncomingMessage,
  ]
  expect(await text(response)).toBe('/path')
  expect(proxy.requests).toHaveLength(1)
})

/** An agent in front of a TCP service, and a port that leads to it, both with the proxy. */
async function startEnds(proxy: ConnectProxy) {
  const { node } = await startNode()
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const flags = ['--connect.proxy-url', proxy.url]
  const { upstream, proxy: edge } = node.addresses
  const agent = await startTcpAgent(upstream, service, { flags })
  await node.log.logged('upstream connected')
  const { address, log } = await startForward(edge, { flags })
  const client = await dialPort(address)
  client.send('hello')
  await (await service.connection()).until('hello')
  return { logs: [agent.log, log], ports: [upstream.port, edge.port] }
}

test('piko agent and piko forward connect through the proxy without logging its password', async () => {
  const proxy = await startConnectProxy()
  const { logs, ports } = await startEnds(proxy)
  expect(asked(proxy)).toEqual(ports.map((port) => `127.0.0.1:${port}`))
  for (const log of logs) expect(JSON.stringify(log.everything())).not.toMatch(/s(@|%40)cr/)
})

test('piko agent and piko forward honour NO_PROXY', async () => {
  const proxy = await startConnectProxy()
  vi.stubEnv('NO_PROXY', '127.0.0.0/8')
  await startEnds(proxy)
  expect(proxy.requests).toEqual([])
})

test('piko agent, piko forward and the SDK use the proxy from HTTP_PROXY', async () => {
  const proxy = await startConnectProxy()
  vi.stubEnv('HTTP_PROXY', proxy.url)
  const { node } = await startNode()
  const { upstream, proxy: edge } = node.addresses
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const flags = ['--connect.url', `http://piko.test:${upstream.port}`]
  await startTcpAgent(upstream, service, { flags })
  await node.log.logged('upstream connected')
  const dialUrl = `http://piko.test:${edge.port}`
  const { address } = await startForward(edge, { flags: ['--connect.url', dialUrl] })
  const client = await dialPort(address)
  client.send('hello')
  await (await service.connection()).until('hello')
  const socket = await dial(ENDPOINT, { url: dialUrl })
  socket.destroy()
  const ports = [upstream.port, edge.port, edge.port]
  expect(asked(proxy)).toEqual(ports.map((port) => `piko.test:${port}`))
})

test('proxyUrl: false makes the SDK ignore HTTP_PROXY', async () => {
  vi.stubEnv('HTTP_PROXY', 'http://127.0.0.1:1')
  const url = 'http://piko.test:8000'
  await expect(dial(ENDPOINT, { url, connectTimeoutMs: 500 })).rejects.toMatchObject({
    message: 'no answer from proxy 127.0.0.1:1 (HTTP_PROXY)',
  })
  const direct = dial(ENDPOINT, { url, proxyUrl: false, connectTimeoutMs: 500 })
  await expect(direct).rejects.toMatchObject({ message: 'no answer from ws://piko.test:8000' })
})

test('the SDK bypasses the proxy for hosts in NO_PROXY', async () => {
  const { node, url, dialUrl } = await startNode()
  const proxy = await startConnectProxy()
  vi.stubEnv('NO_PROXY', 'localhost, 127.0.0.1')
  await startServing(url, () => new Response('direct'), { proxyUrl: proxy.url })
  expect(await (await fetchEndpoint(node)).text()).toBe('direct')
  const socket = await dial(ENDPOINT, { url: dialUrl, proxyUrl: proxy.url })
  socket.destroy()
  expect(proxy.requests).toEqual([])
})

test("the SDK's error for a 407 names the proxy but not its password, and a listener retries", async () => {
  const { url, dialUrl } = await startNode()
  const proxy = await startConnectProxy()
  const proxyUrl = `http://me:wr0ng@127.0.0.1:${proxy.port}`
  const logger = new LogWatch()
  const refusal = {
    code: 'proxy-refused',
    status: 407,
    message: `proxy 127.0.0.1:${proxy.port}: 407: Proxy Authentication Required`,
  }
  await expect(dial(ENDPOINT, { url: dialUrl, proxyUrl, logger })).rejects.toMatchObject(refusal)

  // Proxies are mended: a listener tries again.
  const listening = startListener(url, { proxyUrl, logger, backoff: { minMs: 1, maxMs: 2 } })
  await logger.logged('disconnected', 2)
  vi.stubEnv('NO_PROXY', '*')
  await listening
  expect(logger.fieldsOf('disconnected')[0]).toMatchObject({
    reason: refusal.message,
    code: refusal.code,
  })
  expect(JSON.stringify(logger.everything())).not.toContain('wr0ng')
})

/** What `piko status` prints or says of the node at this URL. */
async function status(url: string) {
  const { code, stdout, stderr } = await runPiko(`status cluster nodes --server.url ${url}`)
  return { code, output: stdout + stderr }
}

test('piko status uses HTTP_PROXY, except for hosts in NO_PROXY', async () => {
  const proxy = await startConnectProxy()
  vi.stubEnv('HTTP_PROXY', proxy.url)
  const { node } = await startNode(['--admin.hosts', 'piko.test'])
  const { port } = node.addresses.admin
  const shown = await status(`http://piko.test:${port}`)
  expect(shown).toEqual({ code: 0, output: expect.stringContaining('status: active') as string })
  expect(asked(proxy)).toEqual([`piko.test:${port}`])

  vi.stubEnv('NO_PROXY', 'piko.test')
  expect((await status(`http://piko.test:${port}`)).code).toBe(1)
  expect((await status(`http://127.0.0.1:${port}`)).code).toBe(0)
  expect(proxy.requests).toHaveLength(1)
})

test('piko status tunnels TLS through the proxy from HTTPS_PROXY', async () => {
  const proxy = await startConnectProxy()
  vi.stubEnv('HTTPS_PROXY', proxy.url)
  const { node } = await startNode()
  const { port } = node.addresses.admin
  // The port speaks no TLS: what fails is the handshake behind the proxy.
  const { code, output } = await status(`https://piko.test:${port}`)
  expect(asked(proxy)).toEqual([`piko.test:${port}`])
  expect([code, output]).toEqual([1, expect.stringContaining(`https://piko.test:${port}: `)])
})

test('the piko status error for a 407 names the proxy but not its password', async () => {
  const proxy = await startConnectProxy()
  vi.stubEnv('HTTP_PROXY', `http://me:wr0ng@127.0.0.1:${proxy.port}`)
  expect(await status('http://piko.test:8002')).toEqual({
    code: 1,
    output:
      'piko: failed to get cluster nodes: request: http://piko.test:8002: ' +
      `proxy 127.0.0.1:${proxy.port} (HTTP_PROXY): 407: Proxy Authentication Required\n`,
  })
  vi.stubEnv('HTTP_PROXY', 'socks5://127.0.0.1:1080')
  expect((await status('http://piko.test:8002')).output).toContain(
    'HTTP_PROXY is not a valid HTTP proxy URL',
  )
})
