import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import type { HostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf, startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, settingsFile, startAgentOf, startServer } from '../../support/piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** What rules do to requests beyond yes and no, and the ways in which a client might get round. */

const key = makeSigningKey('HS256')
const auth = { hmac_secret_key: key.verifier }

const bearer = async (claims = {}, signer = key) => ({
  authorization: `Bearer ${await signToken(signer, claims)}`,
})

async function startService(): Promise<HttpService> {
  const service = await HttpService.start((request, response) => {
    request.resume().on('end', () => response.end())
  })
  new WebSocketServer({ server: service.server }).on('error', () => {})
  onTestFinished(async () => service.close())
  return service
}

async function start(proxy: object, endpointIds = ['app']) {
  const node = await startServer([], JSON.stringify({ proxy }))
  const service = await startService()
  await startAgentOf(node.addresses.upstream, service, { endpointIds })
  await node.log.logged('upstream connected', endpointIds.length)
  const ask = async (path: string, headers = {}, method = 'GET') =>
    send(node.addresses.proxy, { path, method, headers: { 'x-piko-endpoint': 'app', ...headers } })
  const status = async (...args: Parameters<typeof ask>) => (await ask(...args)).status
  return { node, service, ask, status, last: () => service.requests.at(-1)! }
}

async function openWebSocket({ port }: HostPort, headers = {}): Promise<WebSocket> {
  const options = { headers: { host: 'app.piko.test', ...headers } }
  const socket = new WebSocket(`ws://127.0.0.1:${port}/`, options).on('error', () => {})
  onTestFinished(() => socket.terminate())
  await once(socket, 'open')
  return socket
}

/** Some service reads each of them as /admin or a path below it. */
const LIKE_ADMIN = String.raw`/admin /admin/ /admin?x /%61dmin /ADMIN /Admin/a //admin /./admin
  /admin. /admin%20 /admin%09 /%20admin /admin;x /admin%3bx /admin%3Fx /admin#x /admin%23 /admin%00
  /admin%2fa /admin%5Ca /admin\a /\admin /;/admin /%2e/admin /%2561dmin /admin::$DATA /adm%C4%B1n
  /adm%C4%B0n /%EF%BD%81dmin /ad%C2%ADmin /%u0061dmin /%c1%a1dmin /open/../admin /open/%2e%2e/admin
  /open/.%2E/admin /open/..;/admin /open/..%2fadmin /open/..%5cadmin /open\..\admin /open//../admin
  /open/%252e%252e/admin /open/%25%32%65%25%32%65/admin /open/%c0%ae%c0%ae/admin /open/.%00./admin
  /open/..%20/admin /open/%EF%BC%8E%EF%BC%8E/admin /open/%E2%80%A5/admin /open#/../admin
  /open/a/b/../../../admin /open/%%32e%%32e/admin http://app.piko.test/admin
  http://app.piko.test/open/../admin`.split(/\s+/)

test.each([
  [
    'a protected path on a public site',
    [{ path: '/admin', allow: ['token'] }, { allow: ['public'] }],
  ],
  [
    'a public path on a protected site',
    [{ path: '/open', allow: ['public'] }, { allow: ['token'] }],
  ],
  ['a public path with proxy.auth as the fallback', [{ path: '/open', allow: ['public'] }]],
])(
  '%s: rewriting or re-encoding a protected path cannot make it match the public rule',
  async (_, rules) => {
    const access = rules.map((rule) => ({ endpoint: 'app', ...rule }))
    const { service, status } = await start({ auth, access })
    const statuses = async (paths: readonly string[], headers = {}) =>
      Object.fromEntries(await Promise.all(paths.map(async (p) => [p, await status(p, headers)])))
    const all = (paths: readonly string[], is: number) =>
      Object.fromEntries(paths.map((path) => [path, is]))
    expect(await statuses(LIKE_ADMIN)).toEqual(all(LIKE_ADMIN, 401))
    expect(await status('*', {}, 'OPTIONS')).toBe(401)
    for (const upgrade of ['HTTP/2.0', 'TLS/1.2', 'websocket, other']) {
      expect(await status('/open', { connection: 'upgrade', upgrade })).toBe(401)
    }
    expect(service.requests).toEqual([])

    expect(await statuses(LIKE_ADMIN, await bearer())).toEqual(all(LIKE_ADMIN, 200))
    const open = [
      '/open',
      '/open/',
      '/open?/../admin',
      '/open/a%2Fb',
      '/open/a;b',
      '/open/100%25.txt',
    ]
    expect(await statuses(open)).toEqual(all(open, 200))
    const h2c = { connection: 'upgrade', upgrade: 'h2c', 'x-original-url': '/admin' }
    expect(await status('/open', h2c)).toBe(200)
    expect(service.requests.at(-1)?.rawHeaders.join('\n')).not.toMatch(/h2c|admin/)
  },
)

const FORGED = {
  'X-Forwarded-User': 'root',
  'x-forwarded-EMAIL': 'root',
  'X-Forwarded-Groups': 'root',
  X_Forwarded_User: 'root',
  'X.Forwarded.Email': 'root',
}

test('on an endpoint with access rules, client-supplied identity headers are stripped, even behind a trusted proxy', async () => {
  const access = [
    { endpoint: 'app', path: '/open', allow: ['public'] },
    { endpoint: 'app', path: '/named', allow: ['token'] },
  ]
  const proxy = { auth, access, trusted_proxies: ['127.0.0.1'], forwarded: 'replace' }
  const { node, service, status, last } = await start(proxy, ['app', 'other'])
  const ann = await bearer({ sub: 'ann', email: 'ann@example.com', groups: ['ops', 'dev'] })
  for (const path of ['/open', '/unruled']) {
    expect(await status(path, { ...FORGED, ...ann })).toBe(200)
    expect(last().rawHeaders.join('\n')).not.toMatch(/root|ann/)
  }
  await status('/named', { ...FORGED, ...ann, connection: 'x-forwarded-user, x-forwarded-groups' })
  expect(last().rawHeaders).not.toContain('root')
  expect(last().headers).toMatchObject({
    'x-forwarded-user': 'ann',
    'x-forwarded-email': 'ann@example.com',
    'x-forwarded-groups': 'ops,dev',
  })

  const client = await dialPort(node.addresses.proxy)
  client.send('POST /open HTTP/1.1\r\nHost: app.piko.test\r\nTransfer-Encoding: chunked\r\n\r\n')
  client.send('0\r\nX-Forwarded-User: root\r\nX_Forwarded_User: root\r\nX-Sum: 1\r\n\r\n')
  await client.head()
  expect(last().rawTrailers).toEqual(['X-Sum', '1'])

  await status('/named', await bearer({ sub: 'Zoë\r\nX-Admin: 1', groups: ['a,root', ' b', '%'] }))
  expect(last().headers).toMatchObject({
    'x-forwarded-user': 'Zo%C3%AB%0D%0AX-Admin: 1',
    'x-forwarded-groups': 'a%2Croot,%20b,%25',
  })

  await status('/', { ...FORGED, ...ann, 'x-piko-endpoint': 'other' })
  expect(service.requests.at(-1)?.headers['x-forwarded-user']).toBe('root')
})

test("a public endpoint receives the service's own Authorization header, but never a Piko token", async () => {
  const access = [{ endpoint: 'app', allow: ['public'] }]
  const { node, status, last } = await start({ auth, access })
  const { authorization } = await bearer()
  for (const headers of [
    { authorization },
    { authorization, 'x-piko-authorization': authorization },
  ]) {
    expect(await status('/', headers)).toBe(200)
    expect(last().rawHeaders).not.toContain(authorization)
  }
  const foreign = (await bearer({}, makeSigningKey('HS256'))).authorization
  for (const own of [foreign, 'Bearer opaque', 'Basic YTpi']) {
    expect(await status('/', { authorization: own })).toBe(200)
    expect(last().headers.authorization).toBe(own)
  }
  expect(node.log.count('token refused')).toBe(0)
  expect(await status('/', await bearer({ exp: secondsFromNow(-3_600) }))).toBe(401)
  expect(await metricOf(node, 'piko_proxy_errors_total{reason="refused"}')).toBe(1)
})

test('the rule of the target endpoint applies, whether it is selected by header, host or absolute URL', async () => {
  const access = [
    { endpoint: 'www', allow: ['public'] },
    { endpoint: 'app', allow: [] },
  ]
  const hosts = [{ host: 'www.customer.test', endpoint: 'App' }]
  const { service, status } = await start({ access, hosts }, ['App', 'www'])
  const named = [
    { host: 'www.piko.test', 'x-piko-endpoint': 'App' },
    { host: 'APP.piko.test', 'x-piko-endpoint': '' },
    { host: 'www.customer.test', 'x-piko-endpoint': '' },
  ]
  for (const headers of named) expect(await status('/', headers)).toBe(403)
  const www = { host: 'www.piko.test', 'x-piko-endpoint': '' }
  expect(await status('http://app.piko.test/', www)).toBe(403)
  expect(service.requests).toEqual([])
  expect(await status('/', www)).toBe(200)
})

test.each([true, false])(
  'a tenant cannot bypass an access rule (tenant_namespaces: %s)',
  async (namespaces) => {
    const ofAcme = makeSigningKey('HS256')
    const acme = { id: 'acme', auth: { hmac_secret_key: ofAcme.verifier }, domains: ['acme.test'] }
    const access = [
      { endpoint: 'www', allow: ['public'] },
      { endpoint: 'app', tenant: 'acme', allow: [] },
      { endpoint: 'app', allow: ['token'], claims: { groups: 'ops' } },
    ]
    const upstream = { tenants: [acme], tenant_namespaces: namespaces }
    const node = await startServer([], JSON.stringify({ proxy: { auth, access }, upstream }))
    const service = await startService()
    const flags = ['--connect.tenant-id=acme', `--connect.token=${await signToken(ofAcme)}`]
    await startAgentOf(node.addresses.upstream, service, { endpointIds: ['app', 'www'], flags })
    await node.log.logged('upstream connected', 2)
    const status = async (host: string, headers = {}) =>
      (await send(node.addresses.proxy, { headers: { host, 'x-piko-endpoint': '', ...headers } }))
        .status
    const own = await bearer({ groups: ['ops'] }, ofAcme)
    const byHeader = { 'x-piko-tenant-id': 'acme' }
    const byClaim = await bearer({ piko: { tenant_id: 'acme' } })
    expect(await status('app.acme.test', own)).toBe(403)
    expect(await status('app.piko.test', { ...own, ...byHeader })).toBe(403)
    expect(await status('app.piko.test', byClaim)).toBe(403)
    expect(await status('www.piko.test', { 'x-piko-tenant-id': 'nobody' })).toBe(401)
    expect(service.requests).toEqual([])
    expect(await status('www.acme.test')).toBe(namespaces ? 401 : 200)
    expect(await status('www.piko.test', byHeader)).toBe(namespaces ? 401 : 200)
    expect(await status('www.piko.test', byClaim)).toBe(200)
  },
)

test('an access rule enforces its IP allowlist and rate limit, and lets CORS preflights skip auth', async () => {
  const rule = { allow: ['token'], networks: ['10.0.0.0/8'], preflight: true, rate: '2/h' }
  const access = [{ endpoint: 'app', ...rule }]
  const { ask, status } = await start({ auth, access, trusted_proxies: ['127.0.0.1'] })
  const inside = { 'x-forwarded-for': '192.0.2.1, 10.1.2.3' }
  const token = await bearer()
  for (const named of ['10.1.2.3, 192.0.2.1', 'unknown', '']) {
    expect(await status('/', { ...token, 'x-forwarded-for': named })).toBe(403)
  }
  const preflight = { origin: 'https://a.test', 'access-control-request-method': 'PUT' }
  expect(await status('/', preflight, 'OPTIONS')).toBe(403)
  expect(await status('/', { ...inside, ...preflight })).toBe(401)
  expect(await status('/', inside, 'OPTIONS')).toBe(401)
  expect(await status('/', { ...inside, ...preflight }, 'OPTIONS')).toBe(200)
  expect(await status('/', { ...inside, ...token })).toBe(200)
  const { status: tooMany, headers } = await ask('/', { ...inside, ...token })
  expect(tooMany).toBe(429)
  expect(Number(headers['retry-after'])).toBeGreaterThan(1_000)
})

test('the access log records the caller and MCP method, and revoking the caller closes its WebSocket', async () => {
  const access = [{ endpoint: 'app', allow: ['token'], claims: { groups: ['ops'] } }]
  const { node, status } = await start({ auth, access })
  const ann = await bearer({ sub: 'ann', groups: ['ops'] })
  await status('/', { ...ann, 'mcp-method': 'tools/call', 'mcp-name': 'search' })
  await status('/', await bearer({ sub: 'bob' }))
  await node.log.logged('request', 2)
  expect(node.log.fieldsOf('request')).toMatchObject([
    { request: { status: 200, caller: 'ann', mcp_method: 'tools/call', mcp_name: 'search' } },
    { request: { status: 403, caller: 'bob' } },
  ])
  const closed = once(await openWebSocket(node.addresses.proxy, ann), 'close')
  const revoked = await new ApiClient(node).get('revokeTokens', { body: { sub: 'ann' } })
  expect(revoked).toMatchObject({ websockets: 1 })
  await closed
  expect(await status('/', ann)).toBe(401)
})

test.each([1, 2])(
  '%i workers: a reload that denies access to an endpoint also closes its open WebSockets',
  async (workers) => {
    const file = settingsFile('proxy: {}')!
    const write = (allow: string) =>
      writeFileSync(file, `proxy: {access: [{endpoint: app, ${allow}}]}`)
    write('allow: [public]')
    const node = await startNodeProcess('n1', [`--workers=${workers}`, `--config.path=${file}`])
    await startAgentOf(node.upstream, await startService(), { endpointIds: ['app'] })
    const headers = { 'x-piko-endpoint': 'app' }
    const statuses = async () =>
      Promise.all([1, 2, 3, 4].map(async () => (await send(node.proxy, { headers })).status))
    await expect.poll(statuses).toEqual([200, 200, 200, 200])
    const socket = await openWebSocket(node.proxy)
    const closed = once(socket, 'close')
    write('allow: []')
    node.program.child.kill('SIGHUP')
    await expect.poll(statuses).toEqual([403, 403, 403, 403])
    await closed
  },
)
