import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { SHARE_LINK_CHARACTERS_MAX } from '#io/auth/tokens/link-claim.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { HTPASSWD } from '../../support/auth/htpasswd.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { sendHttp2, connectHttp2 } from '../../support/http2/http2-client.ts'
import { KeyServer } from '../../support/auth/key-server.ts'
import { linkToken, openLink, visit } from '../../support/auth/share-links.ts'
import { settingsFile, startAgentOf, startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** Links at a real node. access-table and access-open have their rows for rules and for ends. */

const key = makeSigningKey('HS256')
const auth = { hmac_secret_key: key.verifier }
const HOST = 'shop.piko.test'
const ALL_HEADERS = { allow_list: ['*'] }

async function startFixture(ofProxy = {}, others = {}) {
  const seen = []
  const service = await HttpService.start(({ url, headers }, response) => {
    seen.push({ url, headers })
    const cookies = ['__Host-piko-link-1=a; Secure; Path=/', '__Host-piko-admin-session=b']
    response.writeHead(200, { 'set-cookie': cookies, 'cache-control': 'public, max-age=9' }).end()
  })
  onTestFinished(async () => service.close())
  new WebSocketServer({ server: service.server }).on('connection', (socket) => {
    socket.on('error', () => {})
  })
  const settings = {
    auth,
    links: true,
    access: [{ endpoint: 'www', allow: ['public'] }],
    access_log: { request_headers: ALL_HEADERS, response_headers: ALL_HEADERS },
    ...ofProxy,
  }
  const node = await startServer([], JSON.stringify({ proxy: settings, ...others }))
  await startAgentOf(node.addresses.upstream, service, { endpointIds: ['shop', 'api', 'www'] })
  return { node, proxy: node.addresses.proxy, seen }
}

test('share links: opening a link sets a session cookie, and the service sees neither token nor cookie', async () => {
  const { proxy, seen } = await startFixture()
  const token = await linkToken(key, HOST, { sub: 'ann' })
  const path = `/a?b=1&piko-link=${token}&c=%20`
  const ofPreview = { host: HOST, 'x-piko-endpoint': '', 'sec-fetch-site': 'none' }
  expect((await send(proxy, { method: 'HEAD', path, headers: ofPreview })).status).toBe(303)
  const { status, headers } = await visit(proxy, HOST, path)
  expect(status).toBe(303)
  expect(headers).toMatchObject({
    location: '/a?b=1&c=%20',
    'cache-control': 'no-store',
    'referrer-policy': 'no-referrer',
    'set-cookie': [expect.stringMatching(/^__Host-.*; Secure; HttpOnly; SameSite=Lax$/)],
  })
  expect(seen).toEqual([])
  const session = headers['set-cookie'][0].split(';')[0]
  const own = { cookie: '__Host-piko-admin-session=b', authorization: 'Bearer of.the.app' }
  const sent = { ...own, cookie: `${session}; ${own.cookie}`, referer: `https://${HOST}${path}` }
  expect((await visit(proxy, HOST, '/a', sent)).headers).toMatchObject({
    'set-cookie': [own.cookie],
    'cache-control': 'private, max-age=9',
  })
  expect(seen).toMatchObject([{ url: '/a', headers: own }])
  expect(JSON.stringify(seen)).not.toContain(token)
})

test('share links: the redirect never points to another host', async () => {
  const { proxy } = await startFixture()
  const token = await linkToken(key, HOST)
  const paths = ['//a.test/?', '/\\a.test?', '/\\/\\a.test?', '/.//a.test?', '/%2fa.test?', '/a&']
  for (const path of paths) {
    const { location } = (await visit(proxy, HOST, `${path}piko-link=${token}`)).headers
    expect(location).toMatch(/^\//)
    expect(new URL(location, `https://${HOST}`)).toMatchObject({ host: HOST, search: '' })
  }
  const twice = await visit(proxy, HOST, `/?piko-link=${token}&a&piko-link=${token}`)
  expect(twice.headers.location).toBe('/?a')
})

test('share links: only a valid link token is accepted in the URL or the cookie', async () => {
  const { proxy, seen } = await startFixture({ limits: { flood_ban: '0' } })
  const good = await linkToken(key, HOST)
  const [name] = (await openLink(proxy, HOST, good)).cookie.split('=')
  const exp = secondsFromNow(600)
  const others = {
    ordinary: signToken(key, { exp, piko: { connect: ['shop'] } }),
    almighty: signToken(key, { exp }),
    'without exp': linkToken(key, HOST, { exp: undefined }),
    expired: linkToken(key, HOST, { exp: secondsFromNow(-3_600) }),
    'of another key': linkToken(makeSigningKey('HS256'), HOST),
    'of another host': linkToken(key, 'shop.other.test'),
    'of another endpoint': linkToken(key, HOST, { piko: { connect: 'api' } }),
    'with a list': linkToken(key, HOST, { piko: { connect: ['shop'] } }),
    'with a pattern': linkToken(key, HOST, { piko: { connect: 'shop*' } }),
    'with more': linkToken(key, HOST, { piko: { admin: 'write' } }),
    'with a second pattern': linkToken(key, HOST, { piko: { also_connect: ['*'] } }),
    'with a second string': linkToken(key, HOST, { piko: { also_connect: 'api' } }),
    cut: good.slice(0, -5),
    empty: '',
  }
  for (const [what, made] of Object.entries(others)) {
    const token = await made
    const inUrl = await visit(proxy, HOST, `/?piko-link=${token}`)
    const inCookie = await visit(proxy, HOST, '/', { cookie: `${name}=${token}` })
    const title = what === 'expired' ? 'This link is no longer valid' : 'This link is invalid'
    for (const { status, headers, body } of [inUrl, inCookie]) {
      expect([what, status, headers['set-cookie']]).toEqual([what, 401, undefined])
      expect(String(body)).toContain(title)
    }
  }
  const toApi = { cookie: `${name}=${good}`, 'x-piko-endpoint': 'api' }
  expect((await visit(proxy, HOST, '/', toApi)).status).toBe(401)
  expect(seen).toEqual([])
})

test('share links: no port accepts a link token as a bearer token', async () => {
  const yaml = JSON.stringify({ proxy: { auth, links: true }, upstream: { auth }, admin: { auth } })
  const { proxy, upstream, admin } = (await startServer([], yaml)).addresses
  const headers = { host: HOST, authorization: `Bearer ${await linkToken(key, HOST)}` }
  const upgrade = {
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  }
  for (const [port, path, more] of [
    [proxy, '/', { 'x-piko-endpoint': 'shop' }],
    [proxy, '/_piko/v1/tcp/shop', upgrade],
    [upstream, '/piko/v1/upstream/shop', upgrade],
    [admin, '/status/cluster/nodes', { host: 'localhost' }],
  ]) {
    const { body } = await send(port, { path, headers: { ...headers, ...more } })
    expect(JSON.parse(String(body))).toEqual({ error: 'invalid token' })
  }
})

test.each([true, false])(
  'share links (enabled: %s): the token never appears in logs, error pages or requests to ' +
    'the service',
  async (links) => {
    const { node, proxy, seen } = await startFixture({ links })
    const host = HOST
    const good = await linkToken(key, host)
    const ended = await linkToken(key, host, { exp: 1 })
    const statuses = []
    const bodies = []
    for (const token of [good, ended, `${good}x`]) {
      const headers = { host, 'x-piko-endpoint': '', 'sec-fetch-site': 'none' }
      const path = `/?piko-link=${token}`
      for (const asked of [
        { path, headers },
        ...['&', '%3F', '?a&amp;'].map((sign) => ({
          path: `/a${sign}piko-link=${token}`,
          headers,
        })),
        { path: `/%3Fpiko-link%3D${token}`, headers },
        { path, headers, method: 'POST' },
        { path, headers: { host, 'x-piko-endpoint': '' } },
        {
          headers: {
            ...headers,
            host: 'www.test',
            cookie: `__Host-piko-link-1=${token}`,
            referer: path,
          },
        },
      ]) {
        const { status, body } = await send(proxy, asked)
        statuses.push(status)
        bodies.push(String(body))
      }
    }
    const row = (status) => [status, status, status, status, status, 405, 403, 200]
    expect(statuses).toEqual((links ? [303, 401, 401] : [403, 403, 403]).flatMap(row))
    const ofNobody = { host, 'x-piko-tenant-id': 'nobody', 'x-piko-endpoint': '' }
    await send(proxy, { path: `/a%3Fpiko-link=${good}`, headers: ofNobody })
    const odd = { path: `/a%3Fpiko-link=${good}`, headers: { host, expect: 'nothing' } }
    expect((await send(proxy, odd)).status).toBe(417)
    await node.stop()
    const everything = JSON.stringify([node.log.everything(), seen, bodies])
    expect(everything).toContain('Sec-Fetch-Site')
    for (const token of [good, ended]) expect(everything).not.toContain(token.split('.')[2])
  },
)

test('share links: a session requires proxy.links, and an invalid session cookie does not block other access', async () => {
  const [on, off] = [await startFixture(), await startFixture({ links: false })]
  const session = await openLink(on.proxy, HOST, await linkToken(key, HOST))
  expect((await visit(off.proxy, HOST, '/', session)).status).toBe(401)
  const www = await openLink(on.proxy, 'www.test', await linkToken(key, 'www.test'))
  expect((await visit(on.proxy, 'www.test', '/', { cookie: `${www.cookie}x` })).status).toBe(200)
  const withToken = {
    cookie: `${session.cookie}x`,
    authorization: `Bearer ${await signToken(key)}`,
  }
  expect((await visit(on.proxy, HOST, '/', withToken)).status).toBe(200)
  const checked = await runPiko(`config check ${settingsFile('proxy: { links: true }')}`)
  expect(checked.stdout + checked.stderr).toContain(
    'share links are enabled, but proxy.auth has no keys',
  )
})

test('share links: the longest allowed token fits in a cookie, and a longer one is rejected', async () => {
  const { proxy } = await startFixture()
  const tokenOf = async (length) => {
    for (let size = 2_700; ; size++) {
      const token = await linkToken(key, HOST, { a: 'a'.repeat(size) })
      if (token.length >= length) return token
    }
  }
  const { cookie } = await openLink(proxy, HOST, await tokenOf(SHARE_LINK_CHARACTERS_MAX))
  expect(cookie.length).toBeLessThan(4_096)
  const longer = await tokenOf(SHARE_LINK_CHARACTERS_MAX + 1)
  expect((await visit(proxy, HOST, `/?piko-link=${longer}`)).status).toBe(403)
})

test('share links: a flood of invalid links bans the client, like a flood of invalid tokens', async () => {
  const { node, proxy } = await startFixture({ trusted_proxies: ['127.0.0.1'] })
  const session = await connectHttp2(proxy)
  const ofPage = { 'sec-fetch-mode': 'navigate', 'sec-fetch-site': 'none' }
  const headers = { ...ofPage, ':path': '/?piko-link=a', 'x-forwarded-for': '203.0.113.7' }
  const ask = async () => (await sendHttp2(session, headers)).status
  await expect.poll(async () => Promise.all(Array.from({ length: 150 }, ask))).toContain(429)
  const banned = await sendHttp2(session, { ...headers, ':path': '/%3Fpiko-link=top-secret' })
  expect(banned.status).toBe(429)
  await node.stop()
  expect(JSON.stringify(node.log.everything())).not.toContain('top-secret')
})

test("share links: a tenant's key can sign links for the tenant's hosts only, and an external issuer's key cannot sign links", async () => {
  const [ofTenant, ofIssuer] = [makeSigningKey('HS256'), makeSigningKey('ES256')]
  const keys = await KeyServer.start()
  keys.serve({ a: ofIssuer })
  const issuer = { issuer: 'https://id.test', jwks_url: keys.url.href, audience: 'piko' }
  const issuers = [{ ...issuer, mappings: [{ claims: { sub: 'ci' }, connect: ['shop'] }] }]
  const { node, proxy } = await startFixture({ auth: { ...auth, issuers } })
  const body = { auth: { hmac_secret_key: ofTenant.verifier }, domains: ['acme.test'] }
  await new ApiClient(node).get('putTenant', { params: { id: 'acme' }, body })
  const statusOf = async (signer, host, claims, headers) => {
    const token = await linkToken(signer, host, claims)
    return (await visit(proxy, host, `/?piko-link=${token}`, headers)).status
  }
  const forAcme = { piko: { tenant_id: 'acme' } }
  expect(await statusOf(ofTenant, 'shop.acme.test')).toBe(303)
  expect(await statusOf(key, 'shop.acme.test', forAcme)).toBe(303)
  expect(await statusOf(key, 'shop.acme.test')).toBe(401)
  expect(await statusOf(key, HOST, forAcme)).toBe(401)
  expect(await statusOf(ofTenant, HOST, forAcme, { 'x-piko-tenant-id': 'acme' })).toBe(401)
  const claims = { iss: issuer.issuer, aud: 'piko', sub: 'ci', exp: secondsFromNow(600) }
  const asBearer = async (token) =>
    (await visit(proxy, HOST, '/', { authorization: `Bearer ${await token}` })).status
  expect(await asBearer(signToken(ofIssuer, claims))).toBe(200)
  expect(await asBearer(linkToken(ofIssuer, HOST, claims))).toBe(401)
  expect(await statusOf(ofIssuer, HOST, claims)).toBe(401)
})

test('share links: removing the signing key invalidates the session and closes its WebSocket', async () => {
  const [old, next] = [makeSigningKey('ES256'), makeSigningKey('ES256')]
  const file = settingsFile(old.verifier)
  const { proxy } = await startFixture({ auth: { ecdsa_public_key_file: file } })
  const session = await openLink(proxy, HOST, await linkToken(old, HOST))
  const headers = { ...session, host: HOST }
  const socket = new WebSocket(`ws://127.0.0.1:${proxy.port}`, { headers })
  await once(socket, 'open')
  writeFileSync(file, next.verifier)
  await once(socket, 'close')
  expect((await visit(proxy, HOST, '/', session)).status).toBe(401)
})

test('share links: endpoints at different paths of one host have separate sessions', async () => {
  const host = 'app.test'
  const hosts = [
    { host, path: '/api', endpoint: 'api', strip_path: true },
    { host, endpoint: 'shop' },
  ]
  const { proxy, seen } = await startFixture({ hosts })
  const [api, shop] = await Promise.all(
    ['api', 'shop'].map(async (connect) => linkToken(key, host, { piko: { connect } })),
  )
  expect((await visit(proxy, host, `/api/x?piko-link=${api}`)).headers.location).toBe('/api/x')
  expect((await visit(proxy, host, `/?piko-link=${api}`)).status).toBe(401)
  const one = await openLink(proxy, host, api, '/api')
  const both = { cookie: `${one.cookie}; ${(await openLink(proxy, host, shop)).cookie}` }
  expect((await visit(proxy, host, '/', one)).status).toBe(401)
  for (const path of ['/api/x', '/y']) await visit(proxy, host, path, both)
  expect(seen.map(({ url, headers }) => [url, headers.cookie])).toEqual([
    ['/x', undefined],
    ['/y', undefined],
  ])
})

test('share links: token create prints a link, which token inspect and rule explain accept', async () => {
  const { node, proxy } = await startFixture()
  const create = async (flags) => runPiko(`token create --key ${key.verifier} ${flags}`)
  const link = (await create(`--connect shop --link https://${HOST}/a?b=%2B#c`)).stdout.trim()
  const { pathname, search, hash } = new URL(link)
  expect((await visit(proxy, HOST, pathname + search)).headers.location + hash).toBe('/a?b=%2B#c')
  expect(JSON.parse((await runPiko(`token inspect ${link} --output json`)).stdout)).toMatchObject({
    state: 'current',
    claims: { piko: { connect: 'shop', link: HOST } },
  })
  const explained = await runPiko(`rule explain ${link} ${atNode(node)}`)
  expect(explained.stdout).toContain('callers with a token or a link')
  expect(explained.stdout).not.toContain('piko-link')
  for (const flags of [
    `--link https://${HOST}`,
    `--connect a,b,c,d,e,f,g,h,i --link https://${HOST}`,
    `--connect a* --link https://${HOST}`,
    `--connect shop --listen shop --link https://${HOST}`,
    `--connect shop --expires-in 0 --link https://${HOST}`,
    `--connect shop --sub ${'a'.repeat(SHARE_LINK_CHARACTERS_MAX)} --link https://${HOST}`,
    `--connect shop --link http://${HOST}`,
    `--connect shop --link ${HOST}`,
    `--connect shop --link ${link}`,
  ]) {
    expect(await create(flags)).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining('link'),
    })
  }
})

test('share links: a link grants access to only one endpoint of a host, and is denied if the host has a public endpoint without share_origin', async () => {
  const other = 'other.piko.test'
  const hosts = [HOST, other].flatMap((host) => [
    { host, path: '/api', endpoint: 'api', strip_path: true },
    { host, path: '/www', endpoint: 'www', share_origin: host === HOST },
    { host, endpoint: 'shop' },
  ])
  const { proxy, seen } = await startFixture({ hosts })
  const sessionAt = async (host: string) => {
    const token = await linkToken(key, host, { piko: { link: host, connect: 'api' } })
    const { headers } = await visit(proxy, host, `/api/x?piko-link=${token}`)
    expect(headers.location).toBe('/api/x')
    return { cookie: headers['set-cookie'][0].split(';')[0] }
  }
  const session = await sessionAt(HOST)
  await expect.poll(async () => (await visit(proxy, HOST, '/api/x', session)).status).toBe(200)
  expect((await visit(proxy, HOST, '/', session)).status).toBe(401)
  const exposed = await sessionAt(other)
  for (const headers of [exposed, { ...exposed, 'x-piko-endpoint': 'api' }]) {
    expect((await visit(proxy, other, '/api/x', headers)).status).toBe(403)
  }
  expect(seen).toMatchObject([{ url: '/x' }])
})

test('share links: one link opens several endpoints of a host, and its token is stored once', async () => {
  const hosts = ['api', 'www'].map((endpoint) => ({ host: HOST, path: `/${endpoint}`, endpoint }))
  const { proxy, seen } = await startFixture({
    hosts: [...hosts, { host: HOST, endpoint: 'shop' }],
    access: [],
  })
  const { stdout } = await runPiko(
    `token create --key ${key.verifier} --connect shop,api --link https://${HOST}/`,
  )
  const token = new URL(stdout).searchParams.get('piko-link')
  const { cookie } = await openLink(proxy, HOST, token)
  expect(cookie.split(token)).toHaveLength(2)
  const statuses = async (headers) =>
    Promise.all(
      ['/', '/api/x', '/www/x'].map(
        async (path) => (await visit(proxy, HOST, path, headers)).status,
      ),
    )
  expect(await statuses({ cookie })).toEqual([200, 200, 401])
  const later = await openLink(proxy, HOST, await linkToken(key, HOST))
  expect(await statuses({ cookie: `${cookie}; ${later.cookie}` })).toEqual([200, 200, 401])
  expect(await statuses({ authorization: `Bearer ${token}` })).toEqual([401, 401, 401])
  expect(JSON.stringify(seen)).not.toContain('piko-link')
})

test.each([
  [[], 403],
  // The share has no agent, so an admitted request gets a 502.
  [['https://console.test'], 502],
])(
  "share links: framing an account's share with embed origins %j gets %i",
  async (origins, status) => {
    const { proxy } = await startFixture({ link_embed_origins: origins })
    const host = 'private-ann--web.test'
    const session = await openLink(proxy, host, await linkToken(key, host))
    const frame = {
      'sec-fetch-site': 'cross-site',
      'sec-fetch-mode': 'navigate',
      'sec-fetch-dest': 'iframe',
    }
    expect((await visit(proxy, host, '/', { ...session, ...frame })).status).toBe(status)
  },
)

test('share links: a link never gives less access than no link', async () => {
  const host = 'app.test'
  const passwords = { allow: ['token', 'basic'], users_file: settingsFile(HTPASSWD.bob) }
  const { node, proxy, seen } = await startFixture({
    link_embed_origins: ['https://console.test'],
    hosts: ['shop', 'api', 'www'].map((endpoint) => ({ host, path: `/${endpoint}`, endpoint })),
    access: [
      { endpoint: 'www', allow: ['public'] },
      { endpoint: 'shop', allow: ['public'] },
      { endpoint: 'api', ...passwords },
      { endpoint: 'ops', ...passwords, claims: { sub: 'bob' } },
    ],
  })
  const piko = { connect: 'shop', also_connect: ['api'] }
  const session = await openLink(proxy, host, await linkToken(key, host, { piko }), '/shop/')
  expect((await visit(proxy, host, '/shop/', session)).status).toBe(200)
  const password = { authorization: `Basic ${btoa('bob:secret')}` }
  expect((await visit(proxy, host, '/api/', { ...session, ...password })).status).toBe(200)
  const withoutClaims = await openLink(proxy, 'ops.test', await linkToken(key, 'ops.test'))
  for (const { headers } of [
    await visit(proxy, host, '/api/', session),
    await visit(proxy, 'ops.test', '/', withoutClaims),
  ]) {
    expect(headers['www-authenticate']).toContain('Basic')
  }

  const path = `/shop/?piko-link=${await linkToken(key, host, { piko, exp: 1 })}`
  const { headers } = await visit(proxy, host, path)
  expect([headers.location, headers['set-cookie']]).toEqual(['/shop/', undefined])
  const post = { method: 'POST', path, headers: { host, 'x-piko-endpoint': '' } }
  expect((await send(proxy, post)).status).toBe(200)
  expect(JSON.stringify(seen)).not.toContain('piko-link')

  const guest = await openLink(proxy, HOST, await linkToken(key, HOST, { jti: 'guest' }))
  expect((await visit(proxy, HOST, '/', guest)).headers).not.toHaveProperty(
    'content-security-policy',
  )
  const socket = new WebSocket(`ws://127.0.0.1:${proxy.port}`, {
    headers: { ...guest, host: HOST },
  })
  onTestFinished(() => socket.terminate())
  await once(socket, 'open')
  await new ApiClient(node).get('revokeTokens', { body: { jti: 'guest' } })
  node.server.components.openConnections.reevaluate()
  socket.ping()
  await once(socket, 'pong')
})

test("share links: an application's own JWTs do not lead to a ban after its link has expired", async () => {
  const access = [{ endpoint: 'api', allow: ['token'] }]
  const { proxy } = await startFixture({ access, trusted_proxies: ['127.0.0.1'] })
  const authorization = `Bearer ${await signToken(makeSigningKey('HS256'))}`
  for (const host of [HOST, 'api.piko.test']) {
    const [name] = (await openLink(proxy, host, await linkToken(key, host))).cookie.split('=')
    const errorFor = async (token) => {
      const headers = {
        authorization,
        cookie: `${name}=${token}`,
        'sec-fetch-mode': 'cors',
        'x-forwarded-for': '203.0.113.7',
      }
      return JSON.parse(String((await visit(proxy, host, '/', headers)).body)).error
    }
    const expired = await linkToken(key, host, { exp: 1 })
    for (let i = 0; i < 110; i++) expect(await errorFor(expired)).toBe('expired token')
    const forged = await linkToken(makeSigningKey('HS256'), host, { exp: 1 })
    expect(await errorFor(forged)).toBe('invalid token')
  }
})

test.each([
  ['*', true, 'not a valid origin'],
  ['https://a.test/path', true, 'not a valid origin'],
  ['https://a.test;sandbox', true, 'not a valid origin'],
  ['https://*.a.test:8443', false, 'links is off'],
])('share links: link_embed_origins rejects %s (links: %s)', async (origin, links, error) => {
  const file = settingsFile(
    JSON.stringify({ proxy: { auth, links, link_embed_origins: [origin] } }),
  )
  const { stdout, stderr } = await runPiko(`config check ${file}`)
  expect(stdout + stderr).toContain(error)
})
