import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import type { HostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startCluster, startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { sendHttp2, connectHttp2 } from '../../support/http2/http2-client.ts'
import { ANY_USER, LoginFixture, Visitor } from '../../support/auth/login-fixture.ts'
import { reload, settingsFile, startAgentOf, startServer } from '../../support/piko/piko.ts'

/** Several endpoints under one host: `path` in `proxy.hosts`. And the path in an agent's `addr`. */

const HOST = 'app.example.com'
const hosts = [
  { host: HOST, endpoint: 'web' },
  { host: HOST, path: '/api', endpoint: 'api', strip_path: true },
  { host: HOST, path: '/private', endpoint: 'private' },
]
const access = [
  { endpoint: 'private', allow: [] },
  { endpoint: 'api', path: '/admin', allow: [] },
]
const YAML = JSON.stringify({ proxy: { hosts, access } })

/** One service for all endpoints. It tells what it got, and redirects to `/next`. */
async function serve(upstream: HostPort, base = '') {
  const reached: string[] = []
  const service = await HttpService.start(({ url = '', headers }, response) => {
    reached.push(url)
    const path = headers['x-original-url'] ?? url
    response.writeHead(200, { location: '/next' })
    response.end(`${String(headers['x-forwarded-prefix'] ?? '')}|${String(path)}`)
  })
  // It treats an upgrade like any request.
  service.server.removeAllListeners('upgrade')
  onTestFinished(async () => service.close())
  const settings = { addr: `http://127.0.0.1:${service.port}${base}` }
  await startAgentOf(upstream, service, { endpointIds: ['web', 'api', 'private'], settings })
  return reached
}

async function ask(proxy: HostPort, path: string, more = {}): Promise<string | number> {
  const headers = { host: HOST, 'x-piko-endpoint': '', ...more }
  const { status, body } = await send(proxy, { path, headers })
  return status === 200 ? String(body) : status
}

const UPGRADE = { connection: 'upgrade', upgrade: 'websocket' }

/** Each may climb to the parent of the path that it follows. */
const CLIMBS = [
  '/../',
  '/%2e%2e/',
  '/.%2E/',
  '/..%2f',
  '/..%5c',
  '/..\\',
  '/..;/',
  '/%252e%252e/',
  '/%c0%ae%c0%ae/',
  '/%u002e%u002e/',
  '/%ef%bc%8e%ef%bc%8e/',
  '/.%09./',
  '//../',
]

/** Other spellings of a path of one segment. */
const spellings = (name: string): string[] => [
  ...CLIMBS.map((climb) => `/x${climb}${name}`),
  ...['//', '/./', '/%2f', '/\\', '/;/', '/%5c'].map((start) => start + name),
  ...[';x', '%2fx', '\\x', '.', '%20', '%00', '#x', '%3fx', '::$DATA'].map(
    (end) => `/${name}${end}`,
  ),
  `/${name.toUpperCase()}`,
  ...['%', '%25'].map((sign) => `/${sign}${name.charCodeAt(0).toString(16)}${name.slice(1)}`),
]

const WAYS: Record<string, () => Promise<{ proxy: HostPort; upstream: HostPort }>> = {
  relayed: async () => {
    const [owner, edge] = await startCluster(2, { yaml: YAML })
    return { proxy: edge!.addresses.proxy, upstream: owner!.addresses.upstream }
  },
  workers: async () =>
    startNodeProcess('n1', ['--workers=2', `--config.path=${settingsFile(YAML)}`]),
}

test.each(Object.keys(WAYS))(
  '%s: no alternative encoding or form of a path reaches a denied endpoint or path',
  async (way) => {
    const { proxy, upstream } = await WAYS[way]!()
    const reached = await serve(upstream)
    for (const path of ['/', '/api']) await expect.poll(async () => ask(proxy, path)).toMatch('|/')
    const forged = { 'x-forwarded-prefix': '/forged', 'x-original-url': '/private' }
    expect(await ask(proxy, '/api?x', forged)).toBe('/api|/?x')
    const headers = { host: HOST, 'x-piko-endpoint': '', 'sec-fetch-mode': 'navigate' }
    expect((await send(proxy, { path: '/api?x', headers })).headers.location).toBe('./api/?x')
    expect(await ask(proxy, '/api/?x', headers)).toBe('/api|/?x')
    expect(await ask(proxy, '/apix', forged)).toBe('|/apix')
    expect(await ask(proxy, `http://${HOST}/api/x`, { host: 'other' })).toBe('/api|/x')
    expect(await ask(proxy, '/api/_piko/v1/tcp/private', UPGRADE)).toBe(
      '/api|/_piko/v1/tcp/private',
    )
    const session = await connectHttp2(proxy)
    const overHttp2 = async (path: string) =>
      sendHttp2(session, { ':authority': HOST, ':path': path, 'x-piko-endpoint': '' })
    expect((await overHttp2('/api/x')).headers.location).toBe('/api/next')
    expect((await overHttp2('/x')).headers.location).toBe('/next')
    reached.length = 0
    const paths = [
      '/private',
      ...spellings('private'),
      ...['/admin', ...spellings('admin')].map((path) => `/api${path}`),
      ...CLIMBS.map((climb) => `/api${climb}private`),
      '/api//evil.example/x',
    ]
    const statuses = new Set()
    for (const path of paths) {
      statuses.add(await ask(proxy, path)).add(await ask(proxy, path, UPGRADE))
      statuses.add((await overHttp2(path)).status)
    }
    expect(reached).toEqual([])
    expect(statuses).toEqual(new Set([400, 403]))
  },
)

test("a reload updates path routes, and a trusted proxy's X-Forwarded-Prefix is prepended to Piko's", async () => {
  const node = await startServer([], YAML)
  const { proxy, upstream } = node.addresses
  await serve(upstream)
  await node.log.logged('upstream connected', 3)
  const only = { ...hosts[1], host: 'web.example.com' }
  await reload(node, { proxy: { hosts: [only], trusted_proxies: ['127.0.0.1'] } })
  const headers = { host: only.host, 'x-forwarded-prefix': '/outer/' }
  expect(await ask(proxy, '/api/x', headers)).toBe('/outer/api|/x')
  expect(await ask(proxy, '/', headers)).toBe(404)
  const query = { url: `https://${only.host}/api/x` }
  expect(await new ApiClient(node).get('explainAccess', { query })).toMatchObject({
    endpoint_id: 'api',
    host_path: '/api',
    path: '/x',
  })
})

test('TLS passthrough is disabled for a host with path routes', async () => {
  const node = await startServer(['--proxy.tls.passthrough=on'], YAML)
  const service = await HttpService.start((_, response) => void response.end())
  onTestFinished(async () => service.close())
  const settings = { protocol: 'tls' }
  await startAgentOf(node.addresses.upstream, service, { endpointIds: ['web'], settings })
  await node.log.logged('upstream connected')
  const tls = { servername: HOST, rejectUnauthorized: false }
  await expect(send(node.addresses.proxy, { tls })).rejects.toThrow(/alert/)
  expect(await ask(node.addresses.proxy, '/')).toBe(421)
})

const APP = 'app.piko.localhost'
const LOGINS = ['wiki', 'grafana'].map((endpoint) => ({
  endpoint,
  allow: ['login'],
  claims: ANY_USER,
}))
const pathsWith = (www: object) => ({
  hosts: [
    { host: APP, endpoint: 'wiki' },
    { host: APP, path: '/grafana', endpoint: 'grafana', strip_path: true },
    { host: APP, path: '/www', endpoint: 'www', ...www },
  ],
})

test('endpoints at different paths of one host have separate login sessions', async () => {
  const fixture = await LoginFixture.start()
  await fixture.startNode({ access: LOGINS, proxy: pathsWith({ share_origin: true }) })
  const visitor = new Visitor(fixture)
  const [wiki, grafana] = [fixture.url('app', '/'), fixture.url('app', '/grafana/d?a=1')]
  expect((await visitor.logIn(grafana, 'alice')).text).toContain('Hello alice')
  expect(fixture.service.requests.at(-1)).toMatchObject({ url: '/d?a=1' })
  expect((await visitor.request(wiki)).status).toBe(302)
  expect((await visitor.logIn(wiki, 'bob')).text).toContain('Hello bob')
  const post = await visitor.request(grafana, { origin: fixture.url('app') }, { method: 'POST' })
  expect(post.text).toContain('Hello alice')
  await visitor.request(fixture.url('app', '/grafana/_piko/logout'))
  expect(JSON.parse((await visitor.request(grafana, {})).text)).toMatchObject({
    login_url: fixture.url('app', '/grafana/_piko/login'),
  })
  expect((await visitor.request(wiki)).text).toContain('Hello bob')
})

test('a public endpoint on the same host as a login endpoint requires share_origin, even for rules added at run time', async () => {
  const fixture = await LoginFixture.start()
  const proxy = pathsWith({})
  await expect(fixture.startNode({ access: LOGINS, proxy })).rejects.toThrow('share_origin')
  const auth = { hmac_secret_key: 'a key of the proxy port with 32 bytes or more' }
  const node = await fixture.startNode({ access: LOGINS, proxy: { ...proxy, auth } })
  const visitor = new Visitor(fixture)
  const url = fixture.url('app', '/grafana/')
  await visitor.logIn(url, 'alice')
  const headers = { host: APP, cookie: visitor.cookieFor(url) }
  const socket = new WebSocket(`ws://127.0.0.1:${fixture.proxy.port}/grafana/`, { headers })
  await once(socket, 'open')
  const closed = once(socket, 'close')
  const body = { endpoint: 'www', allow: ['public'] }
  await new ApiClient(node).get('putAccessRule', { params: { name: 'a' }, body })
  await closed
  expect(await visitor.request(url, {})).toMatchObject({
    status: 403,
    text: expect.stringContaining('share_origin'),
  })
})

test("path traversal cannot escape the base path in an agent's addr", async () => {
  const node = await startServer()
  const { proxy, upstream } = node.addresses
  const reached = await serve(upstream, '/nas')
  const http2 = createServer(({ url }, response) => void response.end(`|${reached.push(url)}`))
  await once(http2.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void http2.close())
  const address = http2.address() as AddressInfo
  const settings = { addr: `h2c://127.0.0.1:${address.port}/nas` }
  await startAgentOf(upstream, address, { endpointIds: ['h2'], settings })
  await node.log.logged('upstream connected', 4)
  const [web, h2] = [{ host: 'web.test' }, { host: 'h2.test' }]
  const forged = { ...web, 'X-Original-URL': '/' }
  expect(await ask(proxy, '/a%2Fb/c?d=..', forged)).toBe('|/nas/a%2Fb/c?d=..')
  await ask(proxy, '/a..b', h2)
  for (const headers of [web, h2, { ...web, ...UPGRADE }]) {
    for (const climb of CLIMBS) expect(await ask(proxy, `${climb}etc`, headers)).toBe(400)
  }
  expect(await ask(proxy, '/', { ...web, ...UPGRADE, upgrade: 'TLS/1.2' })).toBe(400)
  const raw = new WebSocket(`ws://127.0.0.1:${proxy.port}/_piko/v1/tcp/web`)
  await once(raw, 'open')
  raw.send(Buffer.from('GET http://a/etc HTTP/1.1\r\nHost: a\r\n\r\n'))
  expect(String(await once(raw, 'message'))).toMatch(/^HTTP\/1.1 400/)
  raw.terminate()
  expect(reached).toEqual(['/nas/a%2Fb/c?d=..', '/nas/a..b'])
})
