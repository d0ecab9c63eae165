import { mkdtempSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { KeyServer } from '../../support/auth/key-server.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { ENDPOINT, type RunningServer, startAgent, startServer } from '../../support/piko/piko.ts'
import { startListener, startNode } from '../../support/piko/sdk.ts'
import {
  makeSigningKey,
  publicJwk,
  secondsFromNow,
  signToken,
} from '../../support/auth/token-keys.ts'

/** Tokens of Kubernetes and CI services, whose permissions come from mappings. */

const authority = new TestCa()
const SUB = 'system:serviceaccount:shop:cart'
const ACCOUNT = { sub: 'system:serviceaccount:{ns}:{name}' }
const MAPPINGS = [
  { claims: { sub: 'operator' }, admin: 'read' },
  { claims: ACCOUNT, listen: ['{ns}--{name}', ENDPOINT], connect: ['{ns}--*'] },
]

/** An issuer with discovery over TLS. It notes the Authorization of each request. */
async function startIssuer() {
  const key = makeSigningKey('ES256')
  const asked: (string | undefined)[] = []
  const keys = [publicJwk(key, { kid: 'a' })]
  const server = createServer(readCertificate(authority.issue()), (request, response) => {
    asked.push(request.headers.authorization)
    const isMetadata = request.url === '/.well-known/openid-configuration'
    response.end(JSON.stringify(isMetadata ? metadata : { keys }))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const issuer = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const metadata = { issuer, jwks_uri: `${issuer}/keys` }
  const settings = { issuer, audience: 'piko', root_cas: authority.cert, mappings: MAPPINGS }
  const sign = async (claims = {}, by = key, kid = 'a') =>
    signToken(by, { iss: issuer, aud: 'piko', sub: SUB, exp: secondsFromNow(600), ...claims }, kid)
  return { asked, keys, metadata, settings, sign }
}

function onAllPorts(auth: object): string {
  return JSON.stringify({ proxy: { auth }, upstream: { auth }, admin: { auth } })
}

async function listenStatus(node: RunningServer, token: string, id = 'shop--cart', more = {}) {
  const fields = { authorization: `Bearer ${token}`, ...more }
  const path = `/piko/v1/upstream/${id}`
  return (await tryAccess(node.addresses.upstream, { fields, upgrade: true, path })).status
}

/** What the token gets on the upstream, proxy and admin port. 502: admitted, no listener. */
async function statusesOf(node: RunningServer, token: string, namespace = 'shop') {
  const fields = { authorization: `Bearer ${token}`, 'x-piko-endpoint': `${namespace}--none` }
  return [
    await listenStatus(node, token, `${namespace}--cart`),
    (await tryAccess(node.addresses.proxy, { fields })).status,
    (await tryAccess(node.addresses.admin, { fields, path: '/status/upstream/endpoints' })).status,
  ]
}

test("an issuer's tokens get their permissions only from mappings, and static keys keep working", async () => {
  const [one, two, unlisted] = await Promise.all([startIssuer(), startIssuer(), startIssuer()])
  const own = makeSigningKey('HS256')
  const auth = { hmac_secret_key: own.verifier, issuers: [one.settings, two.settings] }
  const node = await startServer([], onAllPorts(auth))
  const piko = { endpoints: ['*'], admin: 'write' }
  expect(await statusesOf(node, await signToken(own, { piko }))).toEqual([101, 502, 200])
  expect(await statusesOf(node, await one.sign())).toEqual([101, 502, 403])
  expect(await statusesOf(node, await two.sign())).toEqual([101, 502, 403])
  expect(await statusesOf(node, await one.sign({ piko }), 'bank')).toEqual([401, 401, 403])
  expect(await statusesOf(node, await one.sign({ sub: 'operator' }))).toEqual([401, 401, 200])
  const refused = {
    'no mapping': one.sign({ sub: 'somebody', piko }),
    'another audience': one.sign({ aud: 'vault' }),
    'no audience': one.sign({ aud: undefined }),
    'no expiry': one.sign({ exp: undefined }),
    'the wrong issuer for the key': one.sign({ iss: two.settings.issuer }),
    'an issuer that is not listed': unlisted.sign(),
  }
  for (const [what, token] of Object.entries(refused)) {
    expect([what, ...(await statusesOf(node, await token))]).toEqual([what, 401, 401, 401])
  }
  expect(unlisted.asked).toEqual([])
  // The three ports share one load: the metadata and the keys.
  expect(one.asked).toHaveLength(2)
})

test("an issuer's tokens get no admin read access when the admin port uses the same JWKS", async () => {
  const [server, key] = [await KeyServer.start(), makeSigningKey('ES256')]
  server.serve({ a: key })
  const { href } = server.url
  const issuers = [{ issuer: 'ci', audience: 'piko', jwks_url: href, mappings: MAPPINGS }]
  const settings = {
    upstream: { auth: { issuers } },
    admin: { auth: { jwks: { endpoint: href } } },
  }
  const node = await startServer([], JSON.stringify(settings))
  const token = await signToken(key, { iss: 'ci', aud: 'piko', sub: SUB, exp: secondsFromNow(600) })
  expect(await statusesOf(node, token)).toEqual([101, 502, 403])
})

test("a public endpoint accepts the service's own bearer tokens when issuers are configured", async () => {
  const auth = { issuers: [(await startIssuer()).settings] }
  const access = [{ endpoint: 'www', allow: ['public'] }]
  const node = await startServer([], JSON.stringify({ proxy: { auth, access } }))
  const fields = { authorization: 'Bearer of-the-service', 'x-piko-endpoint': 'www' }
  expect((await tryAccess(node.addresses.proxy, { fields })).status).toBe(502)
})

test("an issuer's token_file is reread for each fetch, and its token is not sent to another origin", async () => {
  const [issuer, other] = await Promise.all([startIssuer(), startIssuer()])
  const file = join(mkdtempSync(join(tmpdir(), 'piko-issuer-')), 'token')
  writeFileSync(file, 'first\n')
  const issuers = [{ ...issuer.settings, token_file: file }]
  const node = await startServer([], JSON.stringify({ upstream: { auth: { issuers } } }))
  writeFileSync(file, 'second\n')
  issuer.metadata.jwks_uri = other.metadata.jwks_uri
  const next = makeSigningKey('ES256')
  other.keys.push(publicJwk(next, { kid: 'b' }))
  expect(await listenStatus(node, await issuer.sign({}, next, 'b'))).toBe(101)
  expect(issuer.asked).toEqual(['Bearer first', 'Bearer first', 'Bearer second'])
  expect(other.asked).toEqual([undefined])
})

test.each([
  [{ issuer: 'https://other.example.com' }, 'issuer mismatch in the discovery metadata'],
  [{ jwks_uri: 'http://127.0.0.1:1/keys' }, 'must use https'],
  [{ jwks_uri: 'file:///keys.json' }, 'must use https'],
  [{ jwks_uri: 17 }, 'has no jwks_uri'],
])('no keys are loaded from issuer metadata with %j', async (change, reason) => {
  const { settings, metadata, sign } = await startIssuer()
  Object.assign(metadata, change)
  const node = await startServer([], onAllPorts({ issuers: [settings] }))
  expect(await listenStatus(node, await sign())).toBe(503)
  expect(node.log.fieldsOf('key set not loaded')[0]?.reason).toContain(reason)
})

test("symmetric and private keys in an issuer's JWKS are not used to verify tokens", async () => {
  const { settings, keys, sign } = await startIssuer()
  const secrets = [makeSigningKey('HS256'), makeSigningKey('ES256')]
  keys.push(...secrets.map((key) => ({ ...key.privateKey.export({ format: 'jwk' }), kid: 'a' })))
  const node = await startServer([], onAllPorts({ issuers: [settings] }))
  for (const key of secrets) expect(await listenStatus(node, await sign({}, key))).toBe(401)
  expect(await listenStatus(node, await sign())).toBe(101)
})

test("a tunnel renews an issuer's token, and revocations by sub and jti apply to it", async () => {
  const { settings, sign } = await startIssuer()
  const yaml = JSON.stringify({ upstream: { auth: { issuers: [settings] } } })
  const { node, url } = await startNode([], yaml)
  let calls = 0
  const token = async () => sign(calls++ === 0 ? { exp: secondsFromNow(4) } : { jti: 'next' })
  const listener = await startListener(url, { token })
  listener.on('error', () => {})
  await node.log.logged('upstream token renewed')
  const api = new ApiClient(node)
  await api.get('revokeTokens', { body: { jti: 'next' } })
  await node.log.logged('upstream disconnected')
  expect(await listenStatus(node, await sign())).toBe(101)
  await api.get('revokeTokens', { body: { sub: SUB } })
  expect(await listenStatus(node, await sign())).toBe(401)
})

test('tenants can have their own issuers, and a mapping binds a token to one tenant', async () => {
  const [server, key] = [await KeyServer.start(), makeSigningKey('ES256')]
  server.serve({ a: key })
  const issuer = { issuer: 'k8s', audience: 'piko', jwks_url: server.url.href }
  const mappings = [{ claims: ACCOUNT, connect: ['*'], tenant: '{ns}' }]
  const yaml = JSON.stringify({ proxy: { auth: { issuers: [{ ...issuer, mappings }] } } })
  const node = await startServer([], yaml)
  const api = new ApiClient(node)
  const authOf = (id: string, more = {}) => {
    const mapping = { claims: [`sub: system:serviceaccount:${id}:{name}`], listen: ['{name}'] }
    return { issuers: [{ ...issuer, ...more, mappings: [{ ...mapping, connect: ['*'] }] }] }
  }
  for (const id of ['shop', 'bank'])
    await api.get('createTenant', { body: { id, auth: authOf(id) } })
  const token = await signToken(key, { iss: 'k8s', aud: 'piko', sub: SUB, exp: secondsFromNow(60) })
  const statuses = async (tenant: string) => {
    const named = { 'x-piko-tenant-id': tenant }
    const fields = { ...named, authorization: `Bearer ${token}`, 'x-piko-endpoint': 'none' }
    const { status } = await tryAccess(node.addresses.proxy, { fields })
    return [await listenStatus(node, token, 'cart', named), status]
  }
  expect(await statuses('shop')).toEqual([101, 502])
  expect(await statuses('bank')).toEqual([401, 401])
  // Callers of the API cannot make a node read its files.
  const files = [
    { token_file: authority.cert },
    { root_cas: authority.cert },
    { jwks_url: 'file:///a' },
  ]
  for (const more of files) {
    const body = {
      id: 'other',
      auth: authOf('other', { jwks_url: 'https://127.0.0.1:1', ...more }),
    }
    expect((await api.call('createTenant', { body })).status).toBe(400)
  }
})

test("an issuer's claim settings determine the caller identity for rules, identity headers and revocations", async () => {
  const { settings, sign } = await startIssuer()
  const chosen = { name_claim: 'upn', groups_claim: 'realm_access/roles', trust_email: true }
  const mappings = [{ claims: { sub: '*' }, connect: ['*'] }]
  const claims = { groups: ['ops'], email: '*@example.com' }
  const proxy = {
    auth: { issuers: [{ ...settings, ...chosen, mappings }] },
    access: [{ endpoint: ENDPOINT, allow: ['token'], claims }],
  }
  const node = await startServer([], JSON.stringify({ proxy }))
  const service = await HttpService.start((_, response) => void response.end())
  onTestFinished(async () => service.close())
  await startAgent(node.addresses.upstream, service)
  await node.log.logged('upstream connected')
  const ann = { upn: 'ann', email: 'ann@example.com', realm_access: { roles: ['ops'] } }
  const statusOf = async (more = {}) => {
    const headers = { authorization: `Bearer ${await sign({ ...ann, ...more })}` }
    return (await send(node.addresses.proxy, { headers })).status
  }
  expect(await statusOf()).toBe(200)
  expect(service.requests[0].headers).toMatchObject({
    'x-forwarded-user': 'ann',
    'x-forwarded-email': 'ann@example.com',
    'x-forwarded-groups': 'ops',
  })
  expect(await statusOf({ email_verified: false })).toBe(403)
  expect(await statusOf({ realm_access: {}, groups: ['ops'] })).toBe(403)
  await new ApiClient(node).get('revokeTokens', { body: { sub: 'ann' } })
  expect([await statusOf(), await statusOf({ upn: 'bob' })]).toEqual([401, 200])
})

test('deleting and recreating a tenant both name the mappings that still grant it', async () => {
  const { settings, sign } = await startIssuer()
  const tenants = ['shop', 'bank', '{ns}', 'x-{ns}']
  const mappings = tenants.map((tenant) => ({ claims: ACCOUNT, listen: ['*'], tenant }))
  const upstream = { auth: { issuers: [{ ...settings, mappings }] } }
  const node = await startServer([], JSON.stringify({ upstream }))
  const api = new ApiClient(node)
  const create = async () => (await api.get('createTenant', { body: { id: 'shop' } })).warnings
  const remove = async () => (await api.get('deleteTenant', { params: { id: 'shop' } })).warnings
  const refresh = async () =>
    listenStatus(node, await sign({ iat: secondsFromNow(0) }), 'cart', {
      'x-piko-tenant-id': 'shop',
    })
  const paths = /: upstream\.auth\.issuers\[0]\.mappings\[0], \S+\.mappings\[2]$/
  expect(String(await create())).not.toContain('mappings')
  expect(await remove()).toContainEqual(expect.stringMatching(paths))
  expect(await create()).toContainEqual(expect.stringMatching(paths))
  expect(await refresh()).toBe(101)
})

test("an issuer's token is revoked by a large numeric jti, and despite an iat in the future", async () => {
  const { settings, sign } = await startIssuer()
  const node = await startServer(
    [],
    JSON.stringify({ upstream: { auth: { issuers: [settings] } } }),
  )
  for (const [claims, body] of [
    [{ jti: 2 ** 60 }, { jti: String(2 ** 60) }],
    [{ iat: secondsFromNow(3_600) }, { sub: SUB }],
  ]) {
    const token = await sign(claims)
    expect(await listenStatus(node, token)).toBe(101)
    await new ApiClient(node).get('revokeTokens', { body })
    expect(await listenStatus(node, token)).toBe(401)
  }
})
