import { once } from 'node:events'
import { createServer } from 'node:https'
import { Readable } from 'node:stream'
import {
  Client,
  SSEClientTransport,
  StreamableHTTPClientTransport,
  UnauthorizedError,
} from '@modelcontextprotocol/client'
import { Client as OlderClient } from '@modelcontextprotocol/sdk/client/index.js'
import { SSEClientTransport as OlderSseTransport } from '@modelcontextprotocol/sdk/client/sse.js'
import { McpServer } from '@modelcontextprotocol/sdk/server/mcp.js'
import { SSEServerTransport } from '@modelcontextprotocol/sdk/server/sse.js'
import { decodeJwt, SignJWT } from 'jose'
import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { startCluster } from '../../support/piko/cluster.ts'
import { openRequest, responseTo, send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { OpenIdProvider } from '../../support/auth/openid-provider.ts'
import { pageProgram } from '../../support/pages/page-program.ts'
import { type RunningServer, startAgent, startServer } from '../../support/piko/piko.ts'
import { RunningProgram } from '../../support/piko/running-program.ts'
import {
  makeSigningKey,
  publicJwk,
  secondsFromNow,
  signToken,
} from '../../support/auth/token-keys.ts'

/** Endpoints with `allow: [oauth]`, a real provider, and the official MCP client. */

const HOST = 'tools.piko.test'
const MCP = `https://${HOST}/mcp`
const METADATA = '/.well-known/oauth-protected-resource'
const RULE = { endpoint: 'tools', allow: ['oauth'], scopes: ['call'], claims: { iss: '<issuer>' } }
const key = makeSigningKey('RS256')

/** A provider as MCP clients need it: they register themselves, and name a `resource`. */
async function startProvider(): Promise<OpenIdProvider> {
  const server = { scope: 'call admin', accessTokenFormat: 'jwt' }
  const provider = await OpenIdProvider.start({
    jwks: { keys: [{ ...key.privateKey.export({ format: 'jwk' }), kid: 'a' }] },
    scopes: ['openid', 'offline_access', 'call', 'admin'],
    features: {
      registration: { enabled: true },
      resourceIndicators: { getResourceServerInfo: () => server },
    },
    extraTokenClaims: (_context, { accountId }) => provider.users[accountId],
  })
  return provider
}

function settingsOf({ issuer }: OpenIdProvider, access: object[], more = {}): string {
  const proxy = { public_url: 'https://*.piko.test', login: { issuer }, access, ...more }
  return JSON.stringify({ proxy }).replaceAll('<issuer>', proxy.login.issuer)
}

/** A node with these rules, before a service that notes the fields of what reaches it. */
async function startGuarded(access: object[], { more = {}, isDown = false } = {}) {
  const provider = await startProvider()
  provider.isDown = isDown
  const node = await startServer([], settingsOf(provider, access, more))
  const seen: Record<string, unknown>[] = []
  const service = await HttpService.start((request, response) => {
    seen.push(request.headers)
    response.end()
  })
  onTestFinished(async () => service.close())
  await startAgent(node.addresses.upstream, service, { endpointId: 'tools' })
  /** A token with the provider's key, for the shapes that other providers give theirs. */
  const sign = async (claims = {}, header = {}) => {
    const usual = { iss: provider.issuer, sub: 'alice', aud: MCP, scope: 'call' }
    return new SignJWT({ ...usual, exp: secondsFromNow(600), ...claims })
      .setProtectedHeader({ alg: 'RS256', kid: 'a', typ: 'at+jwt', ...header })
      .sign(key.privateKey)
  }
  return { provider, node, seen, sign }
}

async function ask(
  node: RunningServer,
  path: string,
  token?: string,
  { method = 'GET', ...more } = {},
) {
  const bearer = token && { authorization: `Bearer ${token}` }
  const headers = { host: HOST, 'x-piko-endpoint': '', ...bearer, ...more }
  return send(node.addresses.proxy, { path, method, headers })
}

/** What an application gives the MCP client: a place for its state, and a browser. */
function applicationOf(provider: OpenIdProvider, user: string) {
  const redirectUrl = 'http://127.0.0.1:1/callback'
  const state: Record<string, unknown> = {}
  const metadata = { redirect_uris: [redirectUrl], token_endpoint_auth_method: 'none' }
  return {
    saved: state,
    redirectUrl,
    clientMetadata: metadata,
    clientInformation: () => state.client,
    saveClientInformation: (client) => void (state.client = client),
    tokens: () => state.tokens,
    saveTokens: (tokens) => void (state.tokens = tokens),
    codeVerifier: () => state.verifier,
    saveCodeVerifier: (verifier) => void (state.verifier = verifier),
    discoveryState: () => state.discovery,
    saveDiscoveryState: (discovery) => void (state.discovery = discovery),
    redirectToAuthorization: async (url) => void (state.back = await provider.logIn(url, user)),
  }
}

/** Stands for DNS and a balancer that ends TLS: each request for the host goes to the next node. */
function fetchThrough(nodes: readonly RunningServer[]) {
  let turn = 0
  return async (url, init = {}) => {
    const { host, pathname, search } = new URL(url)
    if (host !== HOST) return fetch(url, init)
    const headers = {
      ...Object.fromEntries(new Headers(init.headers)),
      host,
      'x-piko-endpoint': '',
    }
    const { proxy } = nodes[turn++ % nodes.length].addresses
    const request = openRequest(proxy, { path: pathname + search, method: init.method, headers })
    const response = await responseTo(request.end(init.body))
    const head = { status: response.statusCode, headers: response.headers }
    return new Response(Readable.toWeb(response), head)
  }
}

test('an MCP client given only the URL completes the OAuth flow, and its calls reach both replicas', async () => {
  const provider = await startProvider()
  const yaml = settingsOf(provider, [{ ...RULE, claims: { groups: ['ops'] } }])
  const nodes = await startCluster(2, { yaml })
  const path = pageProgram('docs/guides/mcp.md', 'server.mjs')
  const replicas = nodes.map(async ({ addresses }) => {
    const [, port] = await new RunningProgram([path, '0']).line(/listening on (\d+)/)
    const options = { endpointId: 'tools', flags: ['--host-header', 'rewrite'] }
    await startAgent(addresses.upstream, { port: Number(port) }, options)
    return `port ${port}`
  })
  const expected = new Set(await Promise.all(replicas))
  const logIn = async (user: string) => {
    const authProvider = applicationOf(provider, user)
    const options = { authProvider, fetch: fetchThrough(nodes) }
    const transport = () => new StreamableHTTPClientTransport(new URL(MCP), options)
    const client = new Client(
      { name: 'test', version: '1' },
      { versionNegotiation: { mode: 'auto' } },
    )
    const first = transport()
    await expect(client.connect(first)).rejects.toThrow(UnauthorizedError)
    await first.finishAuth(authProvider.saved.back.searchParams)
    await client.connect(transport())
    onTestFinished(async () => client.close())
    return { client, token: authProvider.saved.tokens.access_token }
  }
  const { client, token } = await logIn('alice')
  expect(decodeJwt(token)).toMatchObject({ aud: MCP, scope: 'call' })
  const answers: string[] = []
  for (let call = 0; call < 20; call++) {
    // Nodes have the keys, and need the provider no more.
    provider.isDown = call >= 10
    answers.push((await client.callTool({ name: 'where' })).content[0].text)
  }
  expect(new Set(answers)).toEqual(expected)
  provider.isDown = false
  await expect(logIn('bob')).rejects.toThrow(/403/)
})

/** A server of the SSE transport, as the documentation of SDK 1.x has it. */
async function startSseServer(): Promise<HttpService> {
  const sessions = new Map()
  const service = await HttpService.start(async (request, response) => {
    const id = new URL(request.url, MCP).searchParams.get('sessionId')
    if (id !== null) return sessions.get(id).handlePostMessage(request, response)
    const transport = new SSEServerTransport('/messages', response)
    sessions.set(transport.sessionId, transport)
    const mcp = new McpServer({ name: 'test', version: '1' })
    mcp.registerTool('who', {}, ({ requestInfo }) => ({
      content: [{ type: 'text', text: requestInfo.headers['x-forwarded-user'] }],
    }))
    return mcp.connect(transport)
  })
  onTestFinished(async () => service.close())
  return service
}

test.each([
  ['1.x', '/sse', OlderClient, OlderSseTransport],
  ['1.x', '/sse?team=a', OlderClient, OlderSseTransport],
  ['2.x', '/sse?team=a', Client, SSEClientTransport],
])(
  'an MCP SDK %s client calls an SSE server at %s, and logs in again when its token is rejected',
  async (sdk, path, Mcp, Transport) => {
    const provider = await startProvider()
    const node = await startServer([], settingsOf(provider, [RULE]))
    await startAgent(node.addresses.upstream, await startSseServer(), { endpointId: 'tools' })
    const url = new URL(path, MCP)
    const authProvider = applicationOf(provider, 'alice')
    const { saved } = authProvider
    const transport = () => new Transport(url, { authProvider, fetch: fetchThrough([node]) })
    const finishAuth = async (of) => {
      const { searchParams } = saved.back
      await of.finishAuth(sdk === '1.x' ? searchParams.get('code') : searchParams)
      expect(decodeJwt(saved.tokens.access_token).aud).toBe(url.href)
    }
    const [first, second] = [transport(), transport()]
    await expect(new Mcp({ name: 'test', version: '1' }).connect(first)).rejects.toThrow(/Unauth/)
    await finishAuth(first)
    const client = new Mcp({ name: 'test', version: '1' })
    await client.connect(second)
    onTestFinished(async () => client.close())
    const who = async () => (await client.callTool({ name: 'who' })).content[0].text
    expect(await who()).toBe('alice')
    // A client that keeps no metadata learns from the refusal of a message where to log in.
    Object.assign(saved, { tokens: { ...saved.tokens, access_token: 'old' }, discovery: undefined })
    await expect(who()).rejects.toThrow(/Unauth/)
    await finishAuth(second)
    expect(await who()).toBe('alice')
  },
)

test('a token for an SSE stream also covers its message URL, and an audience with a query matches only that query', async () => {
  const rules = [
    { ...RULE, path: '/own/sse' },
    { ...RULE, path: '/closed/messages' },
    { ...RULE, path: '/named/post', audiences: [`https://${HOST}/sse`] },
    RULE,
  ]
  const { node, sign } = await startGuarded(rules)
  const cases = [
    '200 /sse POST /messages?sessionId=1',
    '200 /sse POST /messages/?session_id=1',
    '200 /sse POST /sse?sessionid=1',
    '200 /a/sse POST /a/message?sessionId=1&b=2',
    '200 /a/sse POST /a/sse/message?sessionId=1',
    '200 /sse POST /named/post?sessionId=1',
    '401 /sse GET /messages?sessionId=1',
    '401 /sse POST /messages',
    '401 /sse POST /messages?id=1',
    '401 /sse POST /messages/send?sessionId=1',
    '401 /sse POST /mcp?sessionId=1',
    '401 /sse POST /a/messages?sessionId=1',
    '401 /mcp POST /messages?sessionId=1',
    '401 /a/sse POST /b/messages?sessionId=1',
    '401 /a/sse POST /a/../b/messages?sessionId=1',
    '401 /own/sse POST /own/messages?sessionId=1',
    '401 /closed/sse POST /closed/messages?sessionId=1',
    '401 /closed/sse POST /Closed/messages?sessionId=1',
    '401 //other.piko.test/sse POST /messages?sessionId=1',
    '200 /sse?team=a POST /messages?sessionId=1',
    '200 /sse?team=a POST /messages?team=a&sessionId=1',
    '401 /sse?team=a POST /messages?team=b&sessionId=1',
    '401 /sse?team=a POST /messages?team=a&team=b&sessionId=1',
    '401 /sse?team=a POST /sse?sessionid=1',
    '200 /mcp POST /mcp?team=a',
    '200 /mcp?team=a POST /mcp?team=a',
    '200 /mcp/?team=a POST /mcp?team=a',
    '200 /?team=a POST /?team=a',
    '401 /mcp?team=a POST /mcp',
    '401 /mcp?team=a POST /mcp?team=b',
    '401 /mcp?team=a POST /mcp?team=a&team=b',
    '401 /mcp?team=a/ POST /mcp?team=a',
    '401 /?team=a POST /mcp?team=a',
  ]
  const outcomes = cases.map(async (row) => {
    const [, audience, method, path] = row.split(' ')
    const token = await sign({ aud: new URL(audience, MCP).href })
    return `${(await ask(node, path, token, { method })).status}${row.slice(3)}`
  })
  expect(await Promise.all(outcomes)).toEqual(cases)
})

test("the resource_metadata URL in a 401 challenge includes the request's query string", async () => {
  const { node } = await startGuarded([{ ...RULE, scopes: undefined }])
  const challenge = async (path, method = 'GET') =>
    (await ask(node, path, undefined, { method })).headers['www-authenticate']
  const resources = { '/mcp?a=b/&c': '/mcp?a=b/&c', '/?a=b': '?a=b', '/mcp?a="': '/mcp?a=%22' }
  for (const [path, resource] of Object.entries(resources)) {
    const metadata = METADATA + resource
    expect(await challenge(path)).toBe(`Bearer resource_metadata="https://${HOST}${metadata}"`)
    const { body } = await ask(node, metadata)
    expect(JSON.parse(String(body)).resource).toBe(`https://${HOST}${resource}`)
  }
  expect(await challenge('/messages?sessionId=1', 'POST')).toBe('Bearer realm="piko"')
})

test('resource metadata and auth challenges point to the authorization server, and allow any CORS origin', async () => {
  const rules = [
    { ...RULE, path: '/admin', scopes: ['call', 'admin'] },
    { endpoint: 'tools', path: '/closed', allow: [] },
    RULE,
  ]
  const { node, provider, seen, sign } = await startGuarded(rules)
  const metadata = await ask(node, `${METADATA}/mcp`)
  expect(JSON.parse(String(metadata.body))).toEqual({
    resource: MCP,
    authorization_servers: [provider.issuer],
    bearer_methods_supported: ['header'],
    scopes_supported: ['call'],
  })
  expect(JSON.parse(String((await ask(node, METADATA)).body)).resource).toBe(`https://${HOST}`)
  const refusals = [
    await ask(node, '/mcp?a=1'),
    await ask(node, '/mcp', 'opaque'),
    await ask(node, '/admin', await sign({ aud: `https://${HOST}/admin` })),
    await ask(node, '/a"b'),
  ]
  const at = `resource_metadata="https://${HOST}${METADATA}`
  expect(refusals.map(({ status, headers }) => `${status} ${headers['www-authenticate']}`)).toEqual(
    [
      `401 Bearer scope="call", ${at}/mcp?a=1"`,
      `401 Bearer error="invalid_token", scope="call", ${at}/mcp"`,
      `403 Bearer error="insufficient_scope", scope="call admin", ${at}/admin"`,
      `401 Bearer scope="call", ${at}/a%22b"`,
    ],
  )
  for (const { headers } of refusals) {
    expect(headers['access-control-expose-headers']).toContain('WWW-Authenticate')
  }
  const preflight = {
    method: 'OPTIONS',
    origin: 'https://a.test',
    'access-control-request-method': 'POST',
  }
  const preflights = [
    await ask(node, '/mcp', undefined, preflight),
    await ask(node, `${METADATA}/mcp`, undefined, preflight),
  ]
  expect(preflights.map(({ status }) => status)).toEqual([204, 204])
  for (const { headers } of [metadata, ...refusals, ...preflights]) {
    expect(headers['access-control-allow-origin']).toBe('*')
  }
  expect((await ask(node, `${METADATA}/closed`)).status).toBe(401)
  expect((await ask(node, METADATA, undefined, { method: 'POST' })).status).toBe(405)
  expect(seen).toEqual([])
})

test('only access tokens whose audience is the resource URL are accepted, and the service gets identity headers instead of the token', async () => {
  const rule = { ...RULE, audiences: ['api://tools'] }
  const { node, seen, sign } = await startGuarded([{ ...RULE, path: '/admin' }, rule])
  const plain = { typ: 'JWT' }
  const cases = [
    [401, 'another endpoint', sign({ aud: 'https://other.piko.test/mcp' })],
    [401, 'another path', sign({ aud: `${MCP}2` })],
    [401, 'another scheme', sign({ aud: `http://${HOST}/mcp` })],
    [401, 'no audience', sign({ aud: undefined })],
    [401, 'another issuer', sign({ iss: 'https://id.test' })],
    [401, 'expired', sign({ exp: 1 })],
    [401, 'no expiry', sign({ exp: undefined })],
    [401, 'no subject', sign({ sub: undefined })],
    [401, 'bound to a key', sign({ cnf: { jkt: 'a' } })],
    [401, 'an ID token', sign({ aud: 'api://tools', scope: undefined }, plain)],
    [401, 'an ID token with scopes', sign({ at_hash: 'a' }, plain)],
    [401, 'an ID token of Keycloak', sign({ typ: 'ID' }, plain)],
    [401, 'a logout token', sign({}, { typ: 'logout+jwt' })],
    [403, 'no scope', sign({ scope: 'caller' })],
    [200, 'RFC 9068', sign({ aud: ['other', MCP] })],
    [200, 'the whole endpoint', sign({ aud: 'HTTPS://Tools.piko.test:443/' })],
    [200, 'Keycloak', sign({ aud: 'api://tools', typ: 'Bearer', scope: 'email call' }, plain)],
    [200, 'Okta', sign({ scope: undefined, scp: ['call'] }, { typ: undefined })],
  ] as const
  for (const [status, what, token] of cases) {
    expect([what, (await ask(node, '/mcp', await token)).status]).toEqual([what, status])
  }
  expect(seen).toHaveLength(4)
  for (const aud of [MCP, `https://${HOST}`, 'api://tools']) {
    for (const path of ['/admin', '/mcp/../admin']) {
      expect((await ask(node, path, await sign({ aud }))).status).toBeOneOf([400, 401, 403])
    }
  }
  const token = await sign({ email: 'a@example.com', email_verified: true, groups: ['ops'] })
  await ask(node, '/mcp', token, { 'x-piko-authorization': `Bearer ${token}` })
  expect(seen[4]).toMatchObject({
    'x-forwarded-user': 'alice',
    'x-forwarded-email': 'a@example.com',
    'x-forwarded-groups': 'ops',
  })
  await ask(node, '/mcp', await sign({ email: 'a@example.com', email_verified: false }))
  expect(seen[5]).not.toHaveProperty('x-forwarded-email')
  expect(JSON.stringify(seen)).not.toContain('eyJ')
  await new ApiClient(node).get('revokeTokens', { body: { sub: 'alice' } })
  const revoked = await ask(node, '/mcp', token)
  expect(revoked.status).toBe(401)
  expect(revoked.headers['www-authenticate']).toContain('error="invalid_token"')
})

test('a host that does not belong to the endpoint is not a valid audience, and serves no metadata', async () => {
  const { node, seen, sign } = await startGuarded([RULE])
  for (const host of ['tools.elsewhere.test', 'other.piko.test']) {
    const named = { host, 'x-piko-endpoint': 'tools' }
    const refusal = await ask(node, '/mcp', await sign({ aud: `https://${host}/mcp` }), named)
    expect(refusal.status).toBe(401)
    expect(refusal.headers['www-authenticate']).not.toContain(host)
    expect((await ask(node, `${METADATA}/mcp`, undefined, named)).status).toBe(404)
  }
  expect(seen).toEqual([])
})

test("while the IdP's keys are unavailable, its tokens get 503 and other tokens still work", async () => {
  const own = makeSigningKey('HS256')
  const options = { more: { auth: { hmac_secret_key: own.verifier } }, isDown: true }
  const rules = [{ ...RULE, allow: ['oauth', 'token'] }]
  const { node, provider, sign } = await startGuarded(rules, options)
  const token = await sign()
  const { status, headers, body } = await ask(node, '/mcp', token)
  expect([status, headers['retry-after']]).toEqual([503, '5'])
  expect(String(body)).toContain('the keys of the login provider are unavailable')
  const ownToken = await signToken(own, { iss: provider.issuer })
  expect((await ask(node, '/mcp', ownToken)).status).toBe(200)
  expect((await ask(node, `${METADATA}/mcp`)).status).toBe(200)
  provider.isDown = false
  await expect.poll(async () => (await ask(node, '/mcp', token)).status).toBe(200)
})

test('the keys of an IdP with a private CA are loaded using proxy.login.tls', async () => {
  const authority = new TestCa()
  const server = createServer(readCertificate(authority.issue()), (_request, response) => {
    response.end(JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, keys: [publicJwk(key)] }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const issuer = `https://127.0.0.1:${server.address().port}`
  const login = { issuer, tls: { root_cas: authority.cert } }
  const { node, sign } = await startGuarded([RULE], { more: { login } })
  expect((await ask(node, '/mcp', await sign({ iss: issuer }))).status).toBe(200)
})

test('an access rule that allows oauth requires proxy.login.issuer', async () => {
  const yaml = JSON.stringify({ proxy: { access: [RULE] } })
  await expect(startServer([], yaml)).rejects.toThrow('but proxy.login.issuer is not set')
})

test('an unverified email gets a 403 whose challenge has no error code', async () => {
  const { node, sign } = await startGuarded([{ ...RULE, claims: { email: '*@example.com' } }])
  const email = 'ann@example.com'
  expect((await ask(node, '/mcp', await sign({ email, email_verified: true }))).status).toBe(200)
  const { status, headers } = await ask(node, '/mcp', await sign({ email }))
  expect(`${status} ${headers['www-authenticate']}`).toMatch(/^403 Bearer scope="call", resource_/)
})

test('for an endpoint under a path prefix, the resource URL and its metadata URL include the prefix', async () => {
  const hosts = [
    { host: HOST, path: '/a', endpoint: 'tools', strip_path: true },
    { host: HOST, endpoint: 'web' },
  ]
  const rules = [
    { ...RULE, path: '/mcp' },
    { ...RULE, endpoint: 'web' },
  ]
  const { node, sign } = await startGuarded(rules, { more: { hosts } })
  const resource = `https://${HOST}/a/mcp`
  expect((await ask(node, '/a/mcp')).headers['www-authenticate']).toContain(
    `resource_metadata="https://${HOST}${METADATA}/a/mcp"`,
  )
  const metadata = await ask(node, `${METADATA}/a/mcp`)
  expect(JSON.parse(String(metadata.body))).toMatchObject({ resource })
  const token = await sign({ aud: resource })
  await expect.poll(async () => (await ask(node, '/a/mcp/x', token)).status).toBe(200)
  expect((await ask(node, '/a/mcp', token, { 'x-piko-endpoint': 'web' })).status).toBe(401)
  for (const aud of [MCP, `https://${HOST}`]) {
    expect((await ask(node, '/a/mcp', await sign({ aud }))).status).toBe(401)
  }
})
