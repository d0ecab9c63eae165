import { randomUUID } from 'node:crypto'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { toAccountName } from '#io/auth/tokens/account.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { guideBlocks } from '../../support/pages/guide-blocks.ts'
import {
  AD_FS,
  ENTRA,
  type ProviderQuirks,
  FakeProvider,
  TENANT_ID,
} from '../../support/auth/fake-provider.ts'
import { CLIENT_SECRET, LoginFixture, Visitor } from '../../support/auth/login-fixture.ts'

/** The manual's settings for Entra and AD FS, at a provider that imitates them. */

const GROUP_RULE = { endpoint: 'wiki', allow: ['login'], claims: { groups: ['staff'] } }

async function start(heading: string, quirks: ProviderQuirks, more = {}) {
  const { proxy } = parse(guideBlocks('docs/manage/identity-providers.md', heading, 'yaml')[0])
  const provider = await FakeProvider.start(quirks)
  const fixture = await LoginFixture.with(provider)
  const issuer = provider.origin + new URL(proxy.login.issuer).pathname
  delete proxy.login.client_secret_file
  const login = { ...proxy.login, issuer, client_secret: CLIENT_SECRET, ...more }
  // The fixture has an agent for www.
  for (const rule of proxy.access) rule.endpoint = rule.endpoint.replace('tools', 'www')
  const node = await fixture.startNode({ login, access: [...proxy.access, GROUP_RULE] })
  /** The status, and with 200 the name, address and groups that the service got. */
  const outcome = ({ status }) => {
    if (status !== 200) return [status]
    const { headers } = fixture.service.requests.at(-1)
    return [status, ...['user', 'email', 'groups'].map((name) => headers[`x-forwarded-${name}`])]
  }
  const logIn = async (endpoint: string, user: string) =>
    outcome(await new Visitor(fixture).logIn(fixture.url(endpoint), user))
  const call = async (token: Promise<string>) =>
    outcome(
      await new Visitor(fixture).request(fixture.url('www', '/mcp'), {
        authorization: `Bearer ${await token}`,
      }),
    )
  return { provider, fixture, node, logIn, call, clientId: login.client_id }
}

test('Entra: app roles grant access, the username is forwarded, and the email claim is ignored', async () => {
  const { provider, logIn, call, clientId } = await start('Microsoft Entra ID', ENTRA)
  const alice = [200, 'alice@example.com', undefined, 'ops,staff']
  expect(await logIn('grafana', 'alice')).toEqual(alice)
  expect(provider.asked).not.toContain('/userinfo')
  expect(await logIn('grafana', 'bob')).toEqual([403])
  expect(await call(provider.accessToken('alice', clientId))).toEqual(alice)
  expect(await call(provider.accessToken('bob', clientId))).toEqual([403])
  for (const other of [
    { iss: `https://sts.windows.net/${TENANT_ID}/`, ver: '1.0' },
    { scp: undefined },
  ]) {
    expect(await call(provider.accessToken('alice', clientId, other))).toEqual([401])
  }
})

test('Entra: up to 200 groups work; beyond that only roles grant access, and the log explains why', async () => {
  const { provider, node, logIn } = await start('Microsoft Entra ID', ENTRA, { trust_email: true })
  const groups = [...Array.from({ length: 199 }, () => randomUUID()), 'staff']
  const upn = 'carol@example.com'
  provider.users.carol = { upn, groups, roles: ['Ops'] }
  expect(await logIn('wiki', 'carol')).toEqual([200, upn, upn, 'staff'])
  groups.push('one more')
  expect(await logIn('wiki', 'carol')).toEqual([403])
  expect((await node.log.entry('login lacks claims')).reason).toContain(
    'groups as distributed claims',
  )
  expect(await logIn('grafana', 'carol')).toEqual([200, upn, upn, undefined])
  expect(provider.asked).not.toContain('/getMemberObjects')
})

test('Entra: revoking a username invalidates both sessions and access tokens, although their sub claims differ', async () => {
  const { provider, fixture, node, call, clientId } = await start('Microsoft Entra ID', ENTRA)
  const visitor = new Visitor(fixture)
  expect((await visitor.logIn(fixture.url('grafana'), 'alice')).status).toBe(200)
  const token = provider.accessToken('alice', clientId, { sub: provider.subjectOf('alice', 'api') })
  await new ApiClient(node).call('revokeTokens', { body: { sub: 'alice@example.com' } })
  expect((await visitor.request(fixture.url('grafana'), {})).status).toBe(401)
  expect(await call(token)).toEqual([401])
  expect((await visitor.logIn(fixture.url('grafana'), 'alice')).status).toBe(200)
})

test("Entra: revoking an account name ends only its user's sessions", async () => {
  const { fixture, node } = await start('Microsoft Entra ID', ENTRA)
  const [alice, bob] = [new Visitor(fixture), new Visitor(fixture)]
  expect((await alice.logIn(fixture.url('wiki'), 'alice')).status).toBe(200)
  await bob.logIn(fixture.url('wiki'), 'bob')
  const sub = toAccountName('alice@example.com')
  await new ApiClient(node).call('revokeTokens', { body: { sub } })
  expect((await alice.request(fixture.url('wiki'), {})).status).toBe(401)
  expect((await bob.request(fixture.url('wiki'), {})).status).toBe(200)
})

test('AD FS: groups grant access, including a single group, although userinfo rejects the token', async () => {
  const { provider, logIn } = await start('AD FS', AD_FS)
  provider.users.carol = { upn: 'carol@example.com' }
  expect(await logIn('grafana', 'alice')).toEqual([
    200,
    'alice@example.com',
    undefined,
    'ops,staff',
  ])
  expect(await logIn('wiki', 'bob')).toEqual([200, 'bob@example.com', undefined, 'staff'])
  expect(await logIn('grafana', 'bob')).toEqual([403])
  expect(provider.asked).not.toContain('/userinfo')
  expect(await logIn('wiki', 'carol')).toEqual([403])
  expect(provider.asked).toContain('/userinfo')
})

test('AD FS: unique_name can be used as the username, and upn as the email address', async () => {
  const more = { name_claim: 'unique_name', email_claim: 'upn', trust_email: true }
  const { logIn } = await start('AD FS', AD_FS, more)
  expect(await logIn('wiki', 'bob')).toEqual([
    200,
    String.raw`CORP\bob`,
    'bob@example.com',
    'staff',
  ])
})

test('AD FS: without the allatclaims scope the user has no groups, because userinfo returns only sub', async () => {
  const { logIn } = await start('AD FS', AD_FS, { scopes: ['openid'] })
  expect(await logIn('wiki', 'bob')).toEqual([403])
})

test('AD FS: access tokens must carry the access token issuer, not the ID token issuer', async () => {
  const { provider, fixture, call } = await start('AD FS', AD_FS)
  const token = async (more = {}) => provider.accessToken('alice', fixture.url('www', '/mcp'), more)
  expect(await call(token())).toEqual([200, 'alice@example.com', undefined, 'ops,staff'])
  expect(await call(token({ iss: provider.issuer }))).toEqual([401])
  const { text } = await new Visitor(fixture).request(
    fixture.url('www', '/.well-known/oauth-protected-resource'),
    {},
  )
  expect(JSON.parse(text).authorization_servers).toEqual([provider.issuer])
})
