import { onTestFinished } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { basic, HTPASSWD } from './htpasswd.ts'
import { send } from '../http/http-client.ts'
import { HttpService } from '../http/http-service.ts'
import { linkToken, openLink } from './share-links.ts'
import { OpenIdProvider } from './openid-provider.ts'
import { settingsFile } from '../piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from './token-keys.ts'

/** A caller of an endpoint, and the expected result for each protocol. */
export interface AccessRow {
  readonly endpoint: string
  readonly name: string
  readonly path?: string
  /** A host with paths, in place of the endpoint's own. TCP and TLS name the endpoint. */
  readonly host?: string
  readonly headers?: Record<string, string>
  /** Over HTTP/1.1, HTTP/2 and as a WebSocket; 200 stands for a response of the service. */
  readonly status: number
  /** On the TCP route, if it differs. */
  readonly tcp?: number
  readonly passesTls?: boolean
  /** The expected status applies only after the first few requests. */
  readonly usesUpRate?: boolean
}

/** The trusted proxies of the nodes. Clients have the address 127.0.0.1. */
export const PROXIES = { outer: '127.0.0.8', inner: '127.0.0.9' }

const PATHS = 'paths.example.com'

const key = makeSigningKey('HS256')
const providerKey = makeSigningKey('RS256')

const bearer = async (claims: Record<string, unknown>) => ({
  authorization: `Bearer ${await signToken(key, claims)}`,
})

/** The access rules of each endpoint. `tls-<endpoint>` has the same rules. */
function rulesByEndpoint(forwardUrl: string): Record<string, readonly object[]> {
  return {
    public: [{ allow: ['public'] }],
    nobody: [{ allow: [] }],
    token: [{ allow: ['token'] }],
    claims: [{ allow: ['token'], claims: { groups: ['ops', 'dev'] } }],
    near: [{ allow: ['public'], networks: ['127.0.0.0/8'] }],
    far: [{ allow: ['public'], networks: ['10.0.0.0/8'] }],
    client: [{ allow: ['public'], networks: ['127.0.0.1'] }],
    proxies: [{ allow: ['public'], networks: [PROXIES.outer, PROXIES.inner] }],
    fast: [{ allow: ['public'], rate: '1000/s' }],
    slow: [{ allow: ['public'], rate: '1/h' }],
    path: [{ path: '/open', allow: ['public'] }, { allow: ['token'] }],
    login: [{ allow: ['login', 'token'], claims: { groups: ['ops'] } }],
    basic: [{ allow: ['basic'], users_file: settingsFile(HTPASSWD.bob) }],
    forward: [{ allow: ['forward'], forward_url: forwardUrl }],
    oauth: [{ allow: ['oauth'], scopes: ['call'], claims: { sub: ['alice'] } }],
    office: [{ allow: ['token'], networks: ['10.0.0.0/8'] }],
    shadowed: [{ allow: ['public'] }, { path: '/open', allow: [] }],
  }
}

/** Goes through a login as a browser does, and resolves with the cookies of the endpoint's host. */
async function logIn(proxy: HostPort, provider: OpenIdProvider, user: string) {
  const cookies = new Map<string, string>()
  const cookie = () => [...cookies.values()].join('; ')
  const next = async (url: URL): Promise<URL> => {
    const own = { host: url.host, 'x-piko-endpoint': '', 'sec-fetch-mode': 'navigate' }
    const path = url.pathname + url.search
    const { headers, status, body } = await send(proxy, {
      path,
      headers: { ...own, cookie: cookie() },
    })
    if (headers.location === undefined) throw new Error(`${url.href}: ${status} ${String(body)}`)
    for (const set of headers['set-cookie'] ?? []) {
      if (!set.includes('Max-Age=0')) cookies.set(set.split('=')[0], set.split(';')[0])
    }
    return new URL(headers.location, url)
  }
  const origin = 'https://login.piko.test'
  await next(await next(await provider.logIn(await next(new URL(origin)), user)))
  return { cookie: cookie(), origin }
}

async function rows(proxy: HostPort, provider: OpenIdProvider): Promise<AccessRow[]> {
  const [alice, bob] = [await logIn(proxy, provider, 'alice'), await logIn(proxy, provider, 'bob')]
  const accessToken = async (claims = {}) => {
    const usual = {
      iss: provider.issuer,
      sub: 'alice',
      aud: 'https://oauth.piko.test',
      scope: 'call',
    }
    const token = await signToken(
      providerKey,
      { ...usual, exp: secondsFromNow(600), ...claims },
      'a',
    )
    return { authorization: `Bearer ${token}` }
  }
  const ops = await bearer({ sub: 'ann', groups: ['ops'] })
  const sales = await bearer({ sub: 'bob', groups: ['sales'] })
  const elsewhere = await bearer({ piko: { endpoints: ['another'] } })
  const link = async (endpoint: string, claims = {}) => {
    const host = `${endpoint}.piko.test`
    const headers = await openLink(proxy, host, await linkToken(key, host, claims))
    return { endpoint, name: `a link with ${JSON.stringify(claims)}`, headers }
  }
  const shown = await link('token')
  const ofSibling = { ...shown.headers, origin: 'https://public.piko.test' }
  const asBearer = { authorization: `Bearer ${shown.headers.cookie.split('=')[1]}` }
  return [
    { endpoint: 'public', name: 'anyone', status: 200, passesTls: true },
    { endpoint: 'nobody', name: 'a token', headers: ops, status: 403 },
    { endpoint: 'token', name: 'a token', headers: sales, status: 200 },
    { endpoint: 'token', name: 'no token', status: 401 },
    { endpoint: 'token', name: 'a token for another endpoint', headers: elsewhere, status: 401 },
    { endpoint: 'claims', name: 'an allowed group', headers: ops, status: 200 },
    { endpoint: 'claims', name: 'another group', headers: sales, status: 403 },
    { endpoint: 'near', name: 'inside the CIDR range', status: 200, passesTls: true },
    {
      endpoint: 'far',
      name: 'outside the CIDR range',
      headers: { 'x-forwarded-for': '10.0.0.1' },
      status: 403,
    },
    { endpoint: 'client', name: 'the allowed client IP', status: 200, passesTls: true },
    { endpoint: 'proxies', name: 'a client behind the allowed proxies', status: 403 },
    { endpoint: 'fast', name: 'within the rate limit', status: 200, passesTls: true },
    { endpoint: 'slow', name: 'over the rate limit', status: 429, usesUpRate: true },
    { endpoint: 'path', name: 'under the path', path: '/open/a', status: 200, tcp: 403 },
    { endpoint: 'path', name: 'outside the path', path: '/opened', status: 401, tcp: 403 },
    { endpoint: 'path', name: 'a token', headers: ops, status: 200, tcp: 403 },
    { endpoint: 'shadowed', name: 'anyone', path: '/open', status: 200, passesTls: true },
    { endpoint: 'login', name: 'a session', headers: alice, status: 200, tcp: 403 },
    { endpoint: 'login', name: 'another group', headers: bob, status: 403 },
    { endpoint: 'login', name: 'a token', headers: ops, status: 200, tcp: 403 },
    { endpoint: 'login', name: 'no session', status: 401, tcp: 403 },
    {
      endpoint: 'basic',
      name: 'valid password',
      headers: basic('bob', 'secret'),
      status: 200,
      tcp: 403,
    },
    {
      endpoint: 'basic',
      name: 'wrong password',
      headers: basic('bob', 'guess'),
      status: 401,
      tcp: 403,
    },
    { endpoint: 'forward', name: 'allowed', headers: { 'x-badge': 'good' }, status: 200, tcp: 403 },
    { endpoint: 'forward', name: 'denied', headers: { 'x-badge': 'bad' }, status: 401, tcp: 403 },
    {
      endpoint: 'oauth',
      name: 'an access token',
      headers: await accessToken(),
      status: 200,
      tcp: 403,
    },
    {
      endpoint: 'oauth',
      name: 'another scope',
      headers: await accessToken({ scope: 'a' }),
      status: 403,
    },
    { endpoint: 'oauth', name: "Piko's token", headers: ops, status: 401, tcp: 403 },
    { ...shown, status: 200, tcp: 401 },
    { ...shown, name: 'a link, from a sibling origin', headers: ofSibling, status: 403 },
    { ...shown, name: 'a link as a bearer token', headers: asBearer, status: 401 },
    { ...shown, endpoint: 'claims', name: 'a link for another endpoint', status: 401 },
    { ...(await link('claims', { groups: ['ops'] })), status: 200, tcp: 401 },
    { ...(await link('claims', { groups: ['sales'] })), status: 403, tcp: 401 },
    { ...(await link('office')), status: 403 },
    { ...(await link('nobody')), status: 403 },
    { ...(await link('basic')), status: 401, tcp: 403 },
    { ...(await link('unruled')), status: 200, tcp: 401, passesTls: true },
    {
      endpoint: 'public',
      name: 'at a path',
      host: PATHS,
      path: '/public/a',
      status: 200,
      passesTls: true,
    },
    { endpoint: 'token', name: 'at a path', host: PATHS, path: '/token', status: 401 },
    {
      endpoint: 'token',
      name: 'a token, at a path',
      host: PATHS,
      path: '/token',
      headers: ops,
      status: 200,
    },
    {
      endpoint: 'token',
      name: 'a path in the wrong case',
      host: PATHS,
      path: '/Token',
      status: 400,
      tcp: 401,
    },
    {
      endpoint: 'token',
      name: 'no such path',
      host: PATHS,
      path: '/tokens',
      status: 404,
      tcp: 401,
    },
    { endpoint: 'unruled', name: 'a token', headers: ops, status: 200, passesTls: true },
    { endpoint: 'unruled', name: 'no token', status: 401, passesTls: true },
  ]
}

/** The settings of nodes with every kind of rule, and the callers to try at such a node. */
export async function accessTable() {
  const jwk = { ...providerKey.privateKey.export({ format: 'jwk' }), kid: 'a' }
  const provider = await OpenIdProvider.start({ jwks: { keys: [jwk] } })
  const client = { client_id: 'piko', client_secret: 'the secret of the client' }
  const callback = 'https://piko-login.piko.test/_piko/callback'
  await provider.addClient({ ...client, redirect_uris: [callback] })
  const judge = await HttpService.start(({ headers }, response) => {
    response.writeHead(headers['x-badge'] === 'good' ? 200 : 401).end()
  })
  onTestFinished(async () => judge.close())
  const access = Object.entries(rulesByEndpoint(`http://127.0.0.1:${judge.port}/`)).flatMap(
    ([id, rules]) =>
      [id, `tls-${id}`].flatMap((endpoint) => rules.map((rule) => ({ endpoint, ...rule }))),
  )
  const proxy = {
    auth: { hmac_secret_key: key.verifier },
    tls: { passthrough: 'unauthenticated' },
    trusted_proxies: [PROXIES.outer, PROXIES.inner],
    trusted_hops: 2,
    // Raw TCP connections reach the same HTTP listeners as requests do.
    forwarded: 'replace',
    links: true,
    proxy_protocol: true,
    tcp_ports: [
      ...new Set([...access.map(({ endpoint }) => endpoint), 'unruled', 'tls-unruled']),
    ].map((endpoint) => ({ bind_addr: '127.0.0.1:0', endpoint, networks: ['127.0.0.1'] })),
    public_url: 'https://*.piko.test',
    hosts: ['public', 'token'].map((endpoint) => ({ host: PATHS, path: `/${endpoint}`, endpoint })),
    login: { issuer: provider.issuer, ...client },
    access,
  }
  const cluster = { secret: 'a secret of the cluster with 32 bytes or more' }
  return {
    yaml: JSON.stringify({ cluster, proxy }),
    rows: async (at: HostPort) => rows(at, provider),
  }
}
