import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf } from '../../support/piko/cluster.ts'
import { ENTRA, type ProviderQuirks, FakeProvider } from '../../support/auth/fake-provider.ts'
import { ANY_USER, LoginFixture, Visitor } from '../../support/auth/login-fixture.ts'

/** How Piko finds a provider, and what it makes of one that is unusual or wrong. */

const ACCESS = [
  { endpoint: 'wiki', allow: ['login'], claims: ANY_USER },
  { endpoint: 'grafana', allow: ['login'], claims: { groups: ['ops'] } },
  { endpoint: 'www', allow: ['oauth'], audiences: ['api'], claims: ANY_USER },
]

async function start(quirks: ProviderQuirks = { path: '/realm' }) {
  const provider = await FakeProvider.start(quirks)
  const fixture = await LoginFixture.with(provider)
  const visitor = new Visitor(fixture)
  const startNode = async (options = {}) => fixture.startNode({ access: ACCESS, ...options })
  /** The response of the callback host. */
  const callback = async (url = fixture.url('wiki')) =>
    visitor.request(await visitor.callbackUrl(url, 'alice'))
  const withToken = async (url: string, claims = {}) => {
    const authorization = `Bearer ${await provider.accessToken('alice', 'api', claims)}`
    return (await new Visitor(fixture).request(url, { authorization })).status
  }
  return { provider, fixture, visitor, startNode, callback, withToken }
}

test.each([
  ['', '/', '/.well-known/oauth-authorization-server'],
  ['/', '', '/.well-known/openid-configuration'],
  ['/a/b/', '/a/b', '/.well-known/oauth-authorization-server/a/b'],
  ['/a', '/a/', '/.well-known/openid-configuration/a'],
])(
  'an issuer with the path %j, configured as %j, is discovered at %s',
  async (path, written, metadataPath) => {
    const { provider, fixture, visitor, startNode, withToken } = await start({ path })
    provider.metadataPath = metadataPath
    const issuer = provider.origin + written
    const mappings = [{ claims: { sub: '*' }, admin: 'read' }]
    const read = { sub: [provider.subjectOf('alice')] }
    const admin = {
      login: { ...fixture.adminLogin, issuer, read },
      auth: { issuers: [{ issuer, audience: 'api', mappings }] },
    }
    await startNode({ login: { issuer }, admin })
    expect((await visitor.logIn(fixture.url('wiki'), 'alice')).status).toBe(200)
    await visitor.logIn(`${fixture.adminUrl}/_piko/login`, 'alice')
    const api = `${fixture.adminUrl}/api/v1/cluster`
    expect((await visitor.request(api, {})).status).toBe(200)
    for (const url of [api, fixture.url('www')]) {
      expect([await withToken(url), await withToken(url, { iss: issuer })]).toEqual([200, 401])
    }
    const { text } = await visitor.request(
      fixture.url('www', '/.well-known/oauth-protected-resource'),
      {},
    )
    expect(JSON.parse(text).authorization_servers).toEqual([provider.issuer])
  },
)

test('metadata with a mismatched issuer is rejected, and the issuer URL appears only in the log', async () => {
  const { provider, fixture, visitor, startNode } = await start(ENTRA)
  provider.metadataPath = '/common/v2.0/.well-known/openid-configuration'
  provider.metadata.issuer = `${provider.origin}/{tenantid}/v2.0`
  const issuer = `${provider.origin}/common/v2.0`
  const node = await startNode({ login: { issuer } })
  const { status, text } = await visitor.request(fixture.url('wiki'))
  expect([status, text.includes('issuer does not match'), text.includes(provider.origin)]).toEqual([
    502,
    true,
    false,
  ])
  for (const message of ['login failed', 'key set not loaded']) {
    const { reason } = await node.log.entry(message)
    expect(reason).toContain(`expected "${issuer}", found "${provider.origin}/{tenantid}/v2.0"`)
    expect(reason).toContain("Entra's multi-tenant issuer")
  }
})

test('an invalid ID token is rejected, and the error shows the expected and actual values', async () => {
  const { provider, fixture, startNode, callback } = await start()
  const node = await startNode()
  const cases = [
    [{ nonce: 'other' }, /nonce claim of the ID token: expected "[\w-]{43}", found "other"/],
    [
      { iss: 'https://other' },
      /iss claim of the ID token: expected "http.*realm", found "https:..other"/,
    ],
    [{ aud: ['a', 'b'] }, /aud claim of the ID token: expected "piko", found \["a","b"\]/],
    [{ exp: 1 }, /exp claim of the ID token: expected after 2\S+, found 1970-01-01T00:00:01/],
    [
      { nbf: 1e15 },
      /nbf claim of the ID token: expected by 2\S+, found 1000000000000000 \(not a valid time\);/,
    ],
    [{ nonce: undefined }, /"nonce" .* missing/],
    [{ sub: 'other' }, /sub claim in the userinfo response: expected "other", found "[\w-]{43}"/],
  ]
  for (const [claims, reason] of cases) {
    provider.quirks = { path: '', idToken: () => claims }
    const { status, text } = await callback(fixture.url('grafana'))
    expect(text.replaceAll('&#34;', '"')).toMatch(reason)
    expect(status).toBe(502)
  }
  expect((await node.log.entry('login failed')).reason).toMatch(cases[0][1])
  expect(await metricOf(node, 'piko_logins_total{port="proxy",outcome="refused"}')).toBe(
    cases.length,
  )
})

test('a 401 from the userinfo endpoint adds no claims, and a 500 fails the login with 503', async () => {
  const { provider, fixture, visitor, startNode, callback } = await start()
  const node = await startNode()
  provider.quirks = { path: '', userinfo: () => 500 }
  expect((await callback(fixture.url('grafana'))).status).toBe(503)
  provider.quirks = { path: '', userinfo: () => 401 }
  expect((await visitor.logIn(fixture.url('grafana'), 'alice')).status).toBe(403)
  expect((await node.log.entry('login lacks claims')).reason).toContain('status 401')
})

test('auth.leeway applies to ID tokens and access tokens, with a minimum of 30 s for ID tokens', async () => {
  const { provider, fixture, startNode, callback, withToken } = await start()
  const statusesAt = async (aheadS: number) => {
    provider.aheadS = aheadS
    const urls = [fixture.url('wiki'), `${fixture.adminUrl}/_piko/login`]
    const logins = [(await callback(urls[0])).status, (await callback(urls[1])).status]
    return [...logins, await withToken(fixture.url('www'))]
  }
  await startNode({ admin: { login: fixture.adminLogin } })
  expect(await statusesAt(29)).toEqual([302, 302, 401])
  expect(await statusesAt(200)).toEqual([502, 502, 401])
  await startNode({
    flags: ['--proxy.auth.leeway=5m'],
    admin: { login: fixture.adminLogin, auth: { leeway: '8m' } },
  })
  expect(await statusesAt(200)).toEqual([302, 302, 200])
  expect(await statusesAt(450)).toEqual([502, 302, 401])
})

test('after a logout, the IdP must reauthenticate the user, regardless of its clock skew', async () => {
  const { provider, fixture, visitor, startNode, callback } = await start()
  await startNode({ flags: ['--proxy.auth.leeway=10m'] })
  const wiki = fixture.url('wiki')
  await visitor.request(`${wiki}/_piko/logout`)
  for (const stripped of [['prompt'], ['prompt', 'max_age']]) {
    const url = new URL((await visitor.request(wiki)).next)
    for (const name of stripped) url.searchParams.delete(name)
    const { status, text } = await visitor.request(await provider.logIn(url, 'alice'))
    expect([status, /auth_time claim of the ID token: expected after/.test(text)]).toEqual([
      403,
      true,
    ])
  }
  Object.assign(provider, { ignoresPrompt: true, aheadS: 500, sessionAgeS: 400 })
  expect((await callback()).status).toBe(403)
  Object.assign(provider, { ignoresPrompt: false, aheadS: -500 })
  expect((await visitor.logIn(wiki, 'alice')).status).toBe(200)
})

test('an IdP that does not support auth_time can still log users in after a logout', async () => {
  const { provider, fixture, visitor, startNode } = await start({
    path: '',
    idToken: () => ({ auth_time: undefined }),
  })
  provider.metadata.claims_supported = ['sub']
  const node = await startNode()
  await visitor.request(fixture.url('wiki', '/_piko/logout'))
  expect((await visitor.logIn(fixture.url('wiki'), 'alice')).status).toBe(200)
  await node.log.logged('login not checked')
})

test('a revoked user must reauthenticate at the IdP, even in a browser without the revoked cookie', async () => {
  const { provider, fixture, visitor, startNode, callback } = await start()
  const node = await startNode()
  await new ApiClient(node).call('revokeTokens', { body: { sub: provider.subjectOf('alice') } })
  const { next: again } = await callback()
  expect(again).toContain('prompt=login')
  provider.ignoresPrompt = true
  expect((await visitor.request(await provider.logIn(again, 'alice'))).status).toBe(403)
  provider.ignoresPrompt = false
  const { next: handOff } = await visitor.request(await provider.logIn(again, 'alice'))
  expect((await visitor.request((await visitor.request(handOff)).next)).status).toBe(200)
  expect((await new Visitor(fixture).logIn(fixture.url('wiki'), 'bob')).status).toBe(200)
})
