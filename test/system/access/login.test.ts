import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '#server/settings.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { adminPage, metricOf } from '../../support/piko/cluster.ts'
import { CLIENT_SECRET, CLUSTER_SECRET, LoginFixture } from '../../support/auth/login-fixture.ts'
import { NAVIGATION, Visitor, type NodeOptions } from '../../support/auth/login-fixture.ts'
import { startTcpAgent, WORKERS } from '../../support/piko/piko.ts'
import { probeTls } from '../../support/tls/tls-probe.ts'

/** `proxy.login` and `admin.login` against a real provider; test/browser has them in Chromium. */

async function start(options: NodeOptions = {}) {
  const fixture = await LoginFixture.start()
  const node = await fixture.startNode(options)
  return { fixture, node, visitor: new Visitor(fixture), seen: fixture.service.requests }
}

/** Moves the clock of the nodes in this process. */
function later(ms: number): void {
  const nowMs = Date.now() + ms
  vi.useFakeTimers({ toFake: ['Date'], now: nowMs, shouldAdvanceTime: true })
  onTestFinished(() => void vi.useRealTimers())
}

const POST = { method: 'POST' }

test("login: the service gets the user's identity headers, but never Piko's cookies", async () => {
  const { fixture, node, visitor, seen } = await start()
  const url = fixture.url('grafana', '/d/1?x=%20y')
  expect((await visitor.request(url, { accept: 'text/html' })).status).toBe(401)
  expect((await visitor.request(url, NAVIGATION, POST)).status).toBe(401)
  expect(seen).toEqual([])
  expect((await visitor.logIn(url, 'alice')).status).toBe(200)
  expect(seen[0]).toMatchObject({
    url: '/d/1?x=%20y',
    headers: { 'x-forwarded-email': 'alice@example.com', 'x-forwarded-groups': 'ops,staff' },
  })
  const cookie = `a=1; ${visitor.cookieFor(url)}; b=2`
  await visitor.request(url, { cookie })
  await visitor.request(fixture.url('grafana', '/open'), { cookie })
  await visitor.request(url, { cookie, 'x-piko-endpoint': 'www' })
  expect(seen.slice(1).map(({ headers }) => headers.cookie)).toEqual(Array(3).fill('a=1; b=2'))
  expect(await metricOf(node, 'piko_logins_total{port="proxy",outcome="done"}')).toBe(1)
  expect((await adminPage(node, '/api/v1/config')).text).not.toContain(CLIENT_SECRET)
})

test('login: a session cookie is bound to one host and endpoint, and cannot be swapped with a hand-off ticket or OAuth state parameter', async () => {
  const { fixture, visitor, seen } = await start()
  const wiki = fixture.url('wiki')
  const callback = await visitor.callbackUrl(wiki, 'alice')
  const handOff = new URL((await visitor.request(callback)).next)
  await visitor.request(handOff)
  const cookie = visitor.cookieFor(wiki)
  const [, session] = /session=([^;]+)/.exec(cookie) ?? []
  const [state, ticket] = [callback.searchParams.get('state'), handOff.searchParams.get('ticket')]
  for (const [url, headers] of [
    [fixture.url('grafana'), { cookie }],
    [wiki, { 'x-piko-endpoint': 'grafana' }],
    [wiki, { host: 'wiki.other.example' }],
    [wiki, { cookie: `__Host-piko-proxy-session=${ticket}` }],
    [wiki, { cookie: `__Host-piko-proxy-session=${state}` }],
  ]) {
    expect((await visitor.request(url, headers)).status).toBe(401)
  }
  for (const url of [
    `${wiki}/_piko/signed-in?ticket=${session}`,
    `${wiki}/_piko/signed-in?ticket=${state}`,
    fixture.url('grafana', `/_piko/signed-in?ticket=${ticket}`),
    fixture.url('piko-login', `/_piko/callback?code=x&state=${ticket}`),
  ]) {
    expect((await visitor.request(url)).status).toBe(400)
  }
  expect((await visitor.request(fixture.url('piko-login', '/'))).status).toBe(404)
  expect(seen).toEqual([])
})

test('login: starts only on configured hosts, and never redirects back to another origin', async () => {
  const { fixture, visitor } = await start()
  const wiki = fixture.url('wiki')
  for (const headers of [{ host: 'wiki.other.example' }, { 'x-piko-endpoint': 'grafana' }]) {
    expect((await visitor.request(wiki, { ...NAVIGATION, ...headers })).status).toBe(401)
  }
  for (const [path, back = path] of [
    ['//other.example/'],
    [String.raw`/\other.example/`],
    [`/long?${'x'.repeat(2_000)}`, '/long'],
  ]) {
    const { next } = await new Visitor(fixture).request(
      await visitor.handOffUrl(wiki, 'bob', { path }),
      {
        cookie: visitor.cookieFor(wiki),
      },
    )
    expect(next).toBe(wiki + back)
  }
  expect(visitor.cookieFor(wiki).split('; ')).toHaveLength(1)
})

test('login: the return parameter of /_piko/login can only redirect within the same site', async () => {
  const { fixture, visitor } = await start()
  const wiki = fixture.url('wiki')
  for (const [path, back] of [
    ['/ä?b=c', '/%c3%a4?b=c'],
    ['//other.example/', '//other.example/'],
    ['@other.example', '/'],
    ['https://other.example/', '/'],
    ['/a\r\nb: c', '/a%0d%0ab:%20c'],
  ]) {
    const url = `${wiki}/_piko/login?return=${encodeURIComponent(path)}`
    expect((await visitor.request(await visitor.handOffUrl(url, 'bob'))).next).toBe(wiki + back)
  }
})

test('login: a hand-off ticket works only in the browser that started the login, and an authorization code works only once', async () => {
  const { fixture, visitor } = await start()
  const wiki = fixture.url('wiki', '/')
  const callback = await visitor.callbackUrl(wiki, 'alice')
  const { next: handOff } = await visitor.request(callback)
  const other = new Visitor(fixture)
  expect((await other.request(handOff)).text).toContain('Sign-in requires cookies')
  await other.request(wiki)
  expect((await other.request(handOff)).next).toBe(wiki)
  expect((await other.request(wiki, {})).status).toBe(401)
  expect((await visitor.request(callback)).text).toContain('invalid_grant')
})

test('login: an authorization code from another login attempt is rejected, even if the IdP ignores PKCE', async () => {
  const { fixture, visitor: thief } = await start()
  const stolen = new URL((await new Visitor(fixture).request(fixture.url('wiki'))).next)
  const own = new URL((await thief.request(fixture.url('wiki'))).next).searchParams
  // Only the nonce stays the victim's, as at a provider that ignores PKCE.
  for (const name of ['state', 'code_challenge']) stolen.searchParams.set(name, own.get(name))
  const { status, next } = await thief.request(await fixture.provider.logIn(stolen, 'alice'))
  expect(fixture.provider.asked).toContain('/token')
  expect([status, next]).toEqual([502, ''])
})

test.skipIf(WORKERS > 1)(
  'login: hand-off tickets, login attempts and sessions expire',
  async () => {
    const { fixture, visitor } = await start({ login: { idle_timeout: '1h', lifetime: '2h' } })
    const wiki = fixture.url('wiki', '/?Cache-Control=public,max-age=60')
    const [handOff, callback] = [
      await visitor.handOffUrl(wiki, 'bob'),
      await visitor.callbackUrl(wiki, 'bob'),
    ]
    const { headers: first } = await visitor.logIn(wiki, 'bob')
    expect([first['cache-control'], first['set-cookie']]).toEqual([
      'private, max-age=60',
      undefined,
    ])
    const cookie = visitor.cookieFor(wiki)
    later(61_000)
    expect((await visitor.request(handOff)).text).toContain('Sign-in expired')
    later(50 * 60_000)
    expect((await visitor.request(callback)).text).toContain('Sign-in expired')
    const { headers: renewed } = await visitor.request(wiki)
    expect(renewed['set-cookie']).toHaveLength(1)
    expect(renewed['cache-control']).toMatch(/^private(?!.*public)/)
    later(50 * 60_000)
    expect((await visitor.request(wiki, { cookie })).status).toBe(401)
    expect((await visitor.request(wiki, {})).status).toBe(200)
    later(20 * 60_000)
    expect((await visitor.request(wiki, {})).status).toBe(401)
  },
)

test("login: a service cannot set Piko's session cookie, even on an endpoint without access rules", async () => {
  const { fixture, visitor } = await start()
  const query = '/?Set-Cookie=__Host-piko-proxy-session%3Dx&Set-Cookie=own%3D1'
  await visitor.logIn(fixture.url('wiki'), 'bob')
  for (const id of ['wiki', 'www']) {
    expect((await visitor.request(fixture.url(id, query))).headers['set-cookie']).toEqual(['own=1'])
  }
})

test('login: cross-origin requests cannot use a session, and a revocation invalidates the session', async () => {
  const { fixture, node, visitor } = await start()
  const [wiki, sibling] = [fixture.url('wiki'), fixture.url('www')]
  await visitor.logIn(wiki, 'bob')
  for (const [headers, status] of [
    [{ origin: sibling }, 403],
    [{ origin: 'null' }, 403],
    [{ 'sec-fetch-site': 'same-site' }, 403],
    [{ origin: wiki }, 200],
    [{ origin: 'null', 'sec-fetch-site': 'same-origin' }, 200],
  ]) {
    expect((await visitor.request(wiki, headers, POST)).status).toBe(status)
  }
  await visitor.request(`${wiki}/_piko/logout`, { ...NAVIGATION, 'sec-fetch-site': 'same-site' })
  const headers = { host: new URL(wiki).host, cookie: visitor.cookieFor(wiki) }
  const open = (origin) =>
    new WebSocket(`ws://127.0.0.1:${fixture.proxy.port}`, { origin, headers })
  await expect(once(open(sibling), 'open')).rejects.toThrow('403')
  const socket = open(wiki).on('error', () => {})
  await once(socket, 'open')
  const closed = new Promise((resolve) => socket.once('close', resolve))
  const revoked = await new ApiClient(node).call('revokeTokens', { body: { sub: 'bob' } })
  expect(revoked.body).toMatchObject({ websockets: 1 })
  await closed
  expect((await visitor.request(wiki, {})).status).toBe(401)
  expect((await visitor.request(wiki)).next).toContain('prompt=login')
})

test('login: a user who is revoked until a later time gets an error page, not a redirect loop', async () => {
  const { fixture, node, visitor } = await start()
  const body = { sub: 'bob', issued_before: new Date(Date.now() + 3_600_000).toISOString() }
  await new ApiClient(node).get('revokeTokens', { body })
  const { status } = await visitor.request(await visitor.callbackUrl(fixture.url('wiki'), 'bob'))
  expect(status).toBe(403)
})

test('login: an old session cookie that is set again after logout does not restore the session', async () => {
  const { fixture, visitor } = await start()
  const wiki = fixture.url('wiki')
  await visitor.logIn(wiki, 'bob')
  const before = visitor.cookieFor(wiki)
  expect((await visitor.request(`${wiki}/_piko/logout`)).status).toBe(200)
  const cookie = `${before}; ${visitor.cookieFor(wiki)}`
  expect((await visitor.request(wiki, { cookie })).status).toBe(401)
  expect((await visitor.logIn(wiki, 'alice')).text).toContain('Hello alice')
})

test('login: a user with 200 groups can log in, and an unverified email matches no rule', async () => {
  const access = [
    { endpoint: 'grafana', allow: ['login'], claims: { groups: ['ops'] } },
    { endpoint: 'wiki', allow: ['login'], claims: { email: ['alice@example.com'] } },
  ]
  const { fixture, visitor, seen } = await start({ access })
  const groups = [...Array.from({ length: 199 }, () => randomUUID()), 'ops']
  fixture.provider.users.carol = { email: 'alice@example.com', email_verified: false, groups }
  expect((await visitor.logIn(fixture.url('grafana'), 'carol')).status).toBe(200)
  expect(visitor.cookieFor(fixture.url('grafana')).length).toBeLessThan(1_000)
  expect(seen[0].headers['x-forwarded-groups']).toBe('ops')
  expect(seen[0].headers['x-forwarded-email']).toBeUndefined()
  expect((await visitor.logIn(fixture.url('wiki'), 'carol')).status).toBe(403)
  expect((await new Visitor(fixture).logIn(fixture.url('wiki'), 'alice')).status).toBe(200)
})

test('login: a rule that requires a new claim forces one new login before access is allowed or denied', async () => {
  const { fixture, visitor: alice } = await start()
  const [bob, wiki] = [new Visitor(fixture), fixture.url('wiki')]
  fixture.provider.users.alice.team = 'red'
  await alice.logIn(wiki, 'alice')
  await bob.logIn(wiki, 'bob')
  await fixture.startNode({
    access: [{ endpoint: '*', allow: ['login'], claims: { team: 'red' } }],
  })
  expect((await alice.request(wiki, {})).status).toBe(401)
  expect((await alice.logIn(wiki, 'alice')).status).toBe(200)
  expect((await bob.logIn(wiki, 'bob')).status).toBe(403)
})

test('login: an active session survives a rotation of cluster.secret', async () => {
  const { fixture, visitor } = await start()
  const [wiki, secret] = [fixture.url('wiki'), `${CLUSTER_SECRET}, the next`]
  await visitor.logIn(wiki, 'bob')
  const cookie = visitor.cookieFor(wiki)
  await fixture.startNode({ cluster: { secret, previous_secrets: [CLUSTER_SECRET] } })
  expect((await visitor.request(wiki, {})).status).toBe(200)
  await fixture.startNode({ cluster: { secret } })
  expect((await visitor.request(wiki, {})).status).toBe(200)
  expect((await visitor.request(wiki, { cookie })).status).toBe(401)
})

test('login: TLS passthrough never routes the login callback host to a listener', async () => {
  const { fixture, node } = await start({ flags: ['--proxy.tls.passthrough', 'on'] })
  const { cert, key } = new TestCa().issue()
  const files = { cert: readFileSync(cert), key: readFileSync(key) }
  const service = createServer(files, (_request, response) => response.end()).listen(0, '127.0.0.1')
  onTestFinished(() => void service.close())
  await once(service, 'listening')
  const served = []
  for (const endpointId of ['other', 'piko-login']) {
    await startTcpAgent(node.addresses.upstream, service.address(), { endpointId, protocol: 'tls' })
    await node.log.logged('upstream connected', 4 + served.length)
    const tls = { servername: `${endpointId}.piko.localhost`, rejectUnauthorized: false }
    served.push((await probeTls(fixture.proxy.port, tls)).isServed)
  }
  expect(served).toEqual([true, false])
})

test('login: while the IdP is down, existing sessions work and only new logins fail, until it recovers', async () => {
  const { fixture, visitor } = await start()
  const [wiki, newVisitor] = [fixture.url('wiki'), new Visitor(fixture)]
  expect(fixture.provider.asked).toEqual([])
  await visitor.logIn(wiki, 'bob')
  const callback = await newVisitor.callbackUrl(wiki, 'alice')
  fixture.provider.isDown = true
  const polled = { timeout: 20_000 }
  await expect.poll(async () => (await newVisitor.request(wiki)).status, polled).toBe(503)
  const node = await fixture.startNode()
  expect((await adminPage(node, '/ready')).status).toBe(200)
  expect((await newVisitor.request(callback)).text).toContain('Sign-in not available')
  expect((await visitor.request(wiki)).status).toBe(200)
  expect((await newVisitor.request(fixture.url('www'))).status).toBe(200)
  fixture.provider.isDown = false
  await expect.poll(async () => (await newVisitor.request(wiki)).status, polled).toBe(302)
})

test.skipIf(WORKERS > 1)(
  "login: one client's flood of forged authorization codes does not block other clients",
  async () => {
    const { fixture, visitor } = await start({ flags: ['--proxy.trusted-proxies=127.0.0.1'] })
    const wiki = fixture.url('wiki')
    const own = await visitor.callbackUrl(wiki, 'alice')
    const forged = new URL(own)
    forged.searchParams.set('code', 'forged')
    const from = async (client, url) =>
      (await visitor.request(url, { 'x-forwarded-for': client })).status
    fixture.provider.ignoresTokenRequests = true
    const flood = Array.from({ length: 120 }, async (_, i) => from(`2001:db8::${i + 1}`, forged))
    expect(await Promise.race(flood)).toBe(503)
    await expect
      .poll(() => fixture.provider.asked.filter((path) => path === '/token'))
      .toHaveLength(50)
    fixture.provider.ignoresTokenRequests = false
    expect(await from('203.0.113.9', own)).toBe(302)
    await Promise.all(flood)
  },
)

test('login: IdP error messages are HTML-escaped, and a wrong client secret is logged as invalid_client', async () => {
  const { fixture, node, visitor } = await start({ login: { client_secret: 'not the right one' } })
  const denied = await visitor.request(await visitor.callbackUrl(fixture.url('wiki'), '<b>eve</b>'))
  expect([denied.status, denied.text.includes('<b>')]).toEqual([403, false])
  expect(denied.text).toContain('eve')
  const refused = await visitor.request(await visitor.callbackUrl(fixture.url('wiki'), 'bob'))
  expect(refused.status).toBe(502)
  await node.log.entry('login failed', ({ reason }) => reason.startsWith('invalid_client'))
  expect(refused.text).not.toContain('not the right one')
})

test('admin.login: claims grant read or write access, and everyone else is denied', async () => {
  const fixture = await LoginFixture.start()
  const node = await fixture.startNode({ admin: { login: fixture.adminLogin } })
  const url = fixture.adminUrl
  fixture.provider.users.carol = { groups: ['guests'] }
  const json = { 'content-type': 'application/json' }
  const statuses = async (visitor: Visitor, headers = {}) => [
    (await visitor.request(`${url}/api/v1/cluster`, headers)).status,
    (await visitor.request(`${url}/status/cluster/nodes?forward=n1`, headers)).status,
    (await visitor.request(`${url}/api/v1/endpoints/x/block`, { ...json, ...headers }, POST))
      .status,
  ]
  const [alice, bob, carol, newVisitor] = Array.from({ length: 4 }, () => new Visitor(fixture))
  for (const [name, visitor] of Object.entries({ alice, bob, carol })) {
    await visitor.logIn(`${url}/_piko/login`, name)
  }
  expect(await statuses(alice)).toEqual([200, 200, 200])
  await node.log.entry('admin action', ({ caller }) => caller === 'alice')
  expect(await statuses(alice, { 'sec-fetch-site': 'same-site' })).toEqual([403, 200, 403])
  expect(await statuses(bob)).toEqual([200, 200, 403])
  expect(await statuses(carol)).toEqual([403, 403, 403])
  expect(await statuses(newVisitor, { authorization: 'Bearer x' })).toEqual([401, 401, 401])
  expect((await adminPage(node, '/api/v1/cluster')).status).toBe(401)
  expect((await adminPage(node, '/ready')).status).toBe(200)
  await newVisitor.logIn(fixture.url('wiki'), 'alice')
  const cookie = newVisitor.cookieFor(fixture.url('wiki')).replaceAll('-proxy-', '-admin-')
  expect(await statuses(newVisitor, { cookie })).toEqual([401, 401, 401])
})

const PROVIDER = '--proxy.login.issuer=https://id.example.com --proxy.login.client-id=piko'
const SECRET = `--cluster.secret=${'s'.repeat(32)}`
const ADMIN = `${SECRET} ${PROVIDER.replaceAll('proxy', 'admin')}`

test.each([
  [`${PROVIDER} --proxy.public-url=https://*.example.com`, 'requires cluster.secret'],
  [`${PROVIDER} ${SECRET}`, 'proxy.login requires proxy.login.url'],
  [`${PROVIDER} ${SECRET} --proxy.public-url=http://*.example.com`, 'only over TLS'],
  [`${PROVIDER} ${SECRET} --proxy.login.url=http://login.example.com`, 'must begin with https://'],
  [`${PROVIDER} ${SECRET} --proxy.login.url=https://example.com/x`, 'must not have a path'],
  ['--proxy.login.issuer=http://id.example.com', 'issuer must begin with https://'],
  ['--proxy.login.client-id=piko', 'missing issuer'],
  [ADMIN, 'missing url'],
  [`${ADMIN} --admin.login.url=https://example.com`, 'missing "read" or "write"'],
])('login: the flags %s are rejected with "%s"', (flags, text) => {
  expect(() => loadConfig(serverConfig, { argv: flags.split(' ') })).toThrow(text)
})

test('a stored login rule without claims is kept, and denies everyone until it gets some', async () => {
  const fixture = await LoginFixture.start()
  const node = await fixture.startNode({ access: [] })
  const api = new ApiClient(node)
  const params = { name: 'wiki' }
  await api.get('putAccessRule', { params, body: { endpoint: 'wiki', allow: [] } })
  const { records } = await api.get('exportRecords', { body: {} })
  const settings = { allow: ['login'], rate: '9/s' }
  records[0].value.settings = settings
  await api.get('importRecords', { body: { records, overwrite: true } })

  expect((await new Visitor(fixture).request(fixture.url('wiki'))).status).toBe(403)
  expect((await api.get('listProblems')).problems).toMatchObject([{ code: 'invalid-rule' }])
  const { stdout } = await runPiko(`rule list ${atNode(node)}`)
  expect(stdout).toMatch(/must also set "claims".*piko rule update wiki/)

  const claims = `--claims=iss: ${fixture.provider.issuer}`
  const update = await runPiko(['rule', 'update', 'wiki', claims, atNode(node)])
  expect(update).toMatchObject({ code: 0 })
  expect((await api.get('listAccessRules')).rules).toMatchObject([settings])
  expect((await new Visitor(fixture).logIn(fixture.url('wiki'), 'bob')).text).toContain('Hello bob')
})
