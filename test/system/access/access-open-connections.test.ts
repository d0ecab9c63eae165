import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { connect, createServer } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { Sessions } from '#server/features/login/sessions.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { metricOf, startCluster, startNodeProcess } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { basic, HTPASSWD } from '../../support/auth/htpasswd.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { connectHttp2, headOf, openStream } from '../../support/http2/http2-client.ts'
import { linkToken, openLink } from '../../support/auth/share-links.ts'
import { CLUSTER_SECRET } from '../../support/auth/login-fixture.ts'
import { OpenIdProvider } from '../../support/auth/openid-provider.ts'
import { settingsFile, startAgentOf, startNetworkAgent } from '../../support/piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** Each kind of open connection, each way to lose access, and each way through a cluster. */

const key = makeSigningKey('HS256')
const providerKey = makeSigningKey('RS256')
const certificate = readCertificate(new TestCa().issue({ names: ['DNS:*.piko.test'] }))

const bearer = async (claims, signer = key, keyId) => ({
  authorization: `Bearer ${await signToken(signer, claims, keyId)}`,
})

/** Resolves with a connection once it has carried bytes: `isOpen` says whether it still is. */
async function opened(stream, proven) {
  const connection = { isOpen: true, stream }
  stream.on('error', () => {}).once('close', () => (connection.isOpen = false))
  onTestFinished(() => void (stream.terminate ?? stream.destroy).call(stream))
  await proven
  return connection
}

async function webSocket({ proxy, host, headers }, path) {
  const options = { headers: { ...headers, host } }
  const socket = new WebSocket(`ws://127.0.0.1:${proxy.port}${path}`, options)
  return opened(socket, once(socket, 'open'))
}

async function http2Stream({ proxy, host, headers }, more) {
  const session = await connectHttp2(proxy)
  await eventually(() => expect(session.remoteSettings.enableConnectProtocol).toBe(true))
  const named = { ':authority': host, 'x-piko-endpoint': '' }
  const stream = openStream(session, { ...headers, ...named, ...more })
  expect((await headOf(stream))[':status']).toBe(200)
  return opened(stream.resume())
}

const KINDS = {
  websocket: async (at) => webSocket(at, '/'),
  'websocket of http2': async (at) =>
    http2Stream(at, {
      ':method': 'CONNECT',
      ':protocol': 'websocket',
      ':scheme': 'http',
      ':path': '/',
      'sec-websocket-version': '13',
    }),
  stream: async ({ proxy, host, headers }) => {
    const asked = request({ ...proxy, headers: { ...headers, host }, agent: false }).end()
    const [response] = await once(asked, 'response')
    expect(response.statusCode).toBe(200)
    return opened(response.resume())
  },
  'stream of http2': async (at) => http2Stream(at, { ':path': '/' }),
  tcp: async (at) => webSocket(at, `/_piko/v1/tcp/${at.host.split('.')[0]}`),
  tls: async ({ proxy, host }) => {
    const socket = connect({ ...proxy, servername: `tls-${host}`, rejectUnauthorized: false })
    return opened(socket.resume(), once(socket, 'secureConnect'))
  },
}

const ALL = Object.keys(KINDS)
const WITH_TOKEN = ALL.filter((kind) => kind !== 'tls')
const OF_HTTP = WITH_TOKEN.filter((kind) => kind !== 'tcp')

/** Streams never end by themselves. `/held` waits for the test. */
async function startServices() {
  const held = []
  const http = await HttpService.start(({ url }, response) => {
    if (url === '/held') held.push(response)
    else if (url === '/page') response.end()
    else response.writeHead(200).write('first')
  })
  new WebSocketServer({ server: http.server }).on('connection', (socket) => {
    socket.on('error', () => {}).on('message', (data) => socket.send(data))
  })
  const tls = createServer(certificate, (socket) => socket.on('error', () => {}).resume())
  await once(tls.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(async () => (tls.close(), http.close()))
  return { http, tls: tls.address(), held }
}

const LIFETIME_MS = 3_600_000

/** The headers of a browser that has logged in, as the node would have sealed its session. */
function sessionAt(id, issuer, session = {}) {
  const config = { issuer, clientId: 'piko', idleTimeoutMs: LIFETIME_MS, lifetimeMs: LIFETIME_MS }
  const origin = `https://${id}.piko.test`
  const user = { subject: `user of ${id}`, groups: ['ops'], claims: {}, issuedAtMs: Date.now() }
  const sessions = new Sessions('proxy', config, [CLUSTER_SECRET])
  const cookie = sessions.buildSetCookie({ ...user, ...session }, `${origin} ${id}`, Date.now())
  return { cookie: cookie.split(';')[0], origin }
}

const settingsOf = (login, access = []) =>
  JSON.stringify({
    cluster: { secret: CLUSTER_SECRET },
    upstream: { tenant_namespaces: false },
    proxy: {
      auth: { hmac_secret_key: key.verifier },
      tls: { passthrough: 'unauthenticated' },
      http2: { websocket: true },
      // Raw TCP connections reach the same HTTP listeners as requests do.
      forwarded: 'replace',
      links: true,
      public_url: 'https://*.piko.test',
      login: { client_id: 'piko', lifetime: `${LIFETIME_MS}ms`, ...login },
      access,
    },
  })

/** Opens a connection as soon as the node knows the endpoint. */
async function openOne(kind, { proxy, host, credentials }) {
  return eventually(async () => KINDS[kind]({ proxy, host, headers: await credentials() }))
}

const WAYS = {
  'local node': async (yaml) => (await startCluster(1, { yaml }))[0].addresses,
  relayed: async (yaml) => {
    const [owner, edge] = await startCluster(2, { yaml })
    // Operators act at the other node than the one that decides.
    return { ...owner.addresses, proxy: edge.addresses.proxy }
  },
  workers: async (yaml) =>
    startNodeProcess('n1', ['--dev', '--workers=2', `--config.path=${settingsFile(yaml)}`]),
}

/** A cluster with all that the rows need, and what operators do there. */
async function startFixture(way) {
  const jwk = { ...providerKey.privateKey.export({ format: 'jwk' }), kid: 'a' }
  const { issuer } = await OpenIdProvider.start({ jwks: { keys: [jwk] } })
  const services = await startServices()
  const judge = await HttpService.start((_, response) => response.writeHead(fixture.verdict).end())
  onTestFinished(async () => judge.close())
  const ports = await WAYS[way](settingsOf({ issuer }))
  const api = new ApiClient({ addresses: ports })
  const fixture = {
    ports,
    services,
    issuer,
    judge,
    verdict: 200,
    call: async (operation, params, body) => api.get(operation, { params, body }),
    rule: (body) => async (name) =>
      fixture.call('putAccessRule', { name }, { endpoint: `*${name}`, ...body }),
    service:
      (port = services.http.port) =>
      async (id) =>
        fixture.call(
          'putService',
          { id },
          { via: 'site', target: `127.0.0.1:${port}`, protocol: 'http' },
        ),
    block: async (id) => fixture.call('blockEndpoint', { id }),
    revoke: (sub) => async () => fixture.call('revokeTokens', {}, { sub }),
    ask: async (id, path, headers) =>
      send(ports.proxy, {
        path,
        headers: { ...headers, 'x-piko-endpoint': '', host: `${id}.piko.test` },
      }),
  }
  return fixture
}

/**
 * By endpoint: what is set up `before`, the `credentials` (by default a token), and the `change`
 * after which its connections are `lost` or `kept`. TLS connections go to a twin of the endpoint.
 */
function rowsOf(fixture) {
  const { ports, issuer, judge, call, rule, service, block, revoke, ask } = fixture
  const tenantKey = makeSigningKey('HS256')
  const tenant = { auth: { hmac_secret_key: tenantKey.verifier }, domains: ['acme.test'] }
  const usersFile = settingsFile(HTPASSWD.bob)
  const leaving = sessionAt('logout', issuer)
  const login = (id, session = () => ({})) => ({
    kinds: OF_HTTP,
    before: rule({ allow: ['login'], claims: { groups: ['ops'] } }),
    credentials: () => sessionAt(id, issuer, session()),
  })
  const oauth = (id) => ({
    kinds: OF_HTTP,
    before: rule({ allow: ['oauth'], claims: { sub: ['ann'] } }),
    credentials: async () => {
      const claims = { iss: issuer, sub: 'ann', aud: `https://${id}.piko.test`, scope: 'read' }
      return bearer({ ...claims, exp: secondsFromNow(600) }, providerKey, 'a')
    },
  })
  const ofService = { kinds: WITH_TOKEN, before: service() }
  const token = (claims) => ({ kinds: WITH_TOKEN, credentials: async () => bearer(claims()) })
  const link = (host, claims = () => ({}), signer = key) => ({
    kinds: OF_HTTP,
    credentials: async () => openLink(ports.proxy, host, await linkToken(signer, host, claims())),
  })
  // The backup has the record of that name, which was undone before the connections opened.
  const restored = (make, undo) => {
    let records = []
    return {
      kinds: WITH_TOKEN,
      before: async (name) => {
        await make(name)
        records = (await call('exportRecords')).records.filter(({ key: id }) => id.endsWith(name))
        await undo(name)
      },
      change: async () => call('importRecords', {}, { records, overwrite: true }),
    }
  }
  const revocation = { kind: 'revocation', key: 'sub:old', counter: 1, nodeId: 'n0' }
  let expiring
  const lost = {
    blocked: { change: async (id) => Promise.all([block(id), block(`tls-${id}`)]) },
    revoked: { ...token(() => ({ sub: 'eve' })), change: revoke('eve') },
    address: { ...token(() => ({ sub: 'x', email: 'Max@a.test' })), change: revoke('max@a.test') },
    nobody: { change: rule({ allow: [] }) },
    far: { change: rule({ allow: ['public'], networks: ['10.0.0.0/8'] }) },
    claims: { change: rule({ allow: ['token'], claims: { groups: ['sales'] } }) },
    method: { change: rule({ allow: ['login'], claims: { groups: ['ops'] } }) },
    unruled: {
      kinds: WITH_TOKEN,
      before: rule({ allow: ['public'] }),
      credentials: () => ({}),
      change: async (name) => call('deleteAccessRule', { name }),
    },
    tenant: {
      domain: 'acme.test',
      before: async () => call('putTenant', { id: 'acme' }, tenant),
      credentials: async () => bearer({}, tenantKey),
      change: async () => call('deleteTenant', { id: 'acme' }),
    },
    'lifetime-link': link('lifetime-link.piko.test', () => ({ exp: secondsFromNow(3) })),
    'link-sub': {
      ...link('link-sub.piko.test', () => ({ sub: 'guest' })),
      change: revoke('guest'),
    },
    'link-jti': {
      ...link('link-jti.piko.test', () => ({ jti: 'one' })),
      change: async () => call('revokeTokens', {}, { jti: 'one' }),
    },
    'link-rule': {
      ...link('link-rule.piko.test'),
      change: rule({ allow: ['login'], claims: { groups: ['ops'] } }),
    },
    'link-tenant': { ...link('link-tenant.acme.test', undefined, tenantKey), domain: 'acme.test' },
    lifetime: login('lifetime', () => ({ issuedAtMs: Date.now() - LIFETIME_MS + 2_000 })),
    logout: {
      ...login('logout'),
      credentials: () => leaving,
      change: async (id) => ask(id, '/_piko/logout', leaving),
    },
    user: { ...login('user'), change: revoke('user of user') },
    group: { ...login('group'), change: rule({ allow: ['login'], claims: { groups: ['sales'] } }) },
    scope: {
      ...oauth('scope'),
      change: rule({ allow: ['oauth'], claims: { sub: ['ann'] }, scopes: ['write'] }),
    },
    'restored-block': restored(block, async (id) => call('unblockEndpoint', { id })),
    'restored-rule': restored(rule({ allow: [] }), rule({ allow: ['token'] })),
    // The backup has the tenant with an earlier key.
    'restored-tenant': {
      ...restored(
        async (id) => call('putTenant', { id }, { auth: { hmac_secret_key: key.verifier } }),
        async (id) => call('putTenant', { id }, { ...tenant, domains: ['restored.test'] }),
      ),
      domain: 'restored.test',
      credentials: async () => bearer({}, tenantKey),
    },
    'restored-revocation': {
      ...token(() => ({ sub: 'old' })),
      change: async () =>
        call('importRecords', {}, { records: [{ ...revocation, value: { sinceMs: Date.now() } }] }),
    },
    'service-restored': restored(service(judge.port), service()),
    'service-stopped': { ...ofService, change: block },
    'service-closed': { ...ofService, change: rule({ allow: [] }) },
    'service-moved': { ...ofService, change: service(judge.port) },
    'service-deleted': { ...ofService, change: async (id) => call('deleteService', { id }) },
  }
  const kept = {
    untouched: {},
    expired: {
      kinds: WITH_TOKEN,
      credentials: async () => (expiring = await bearer({ exp: secondsFromNow(2) })),
      change: async (id) =>
        expect.poll(async () => (await ask(id, '/page', expiring)).status).toBe(401),
    },
    rate: { change: rule({ allow: ['public'], rate: '1/h' }) },
    member: { kinds: WITH_TOKEN, change: rule({ allow: ['token'], claims: { groups: ['ops'] } }) },
    session: {
      ...login('session'),
      change: rule({ allow: ['token', 'login'], claims: { groups: ['ops'] } }),
    },
    guest: { ...link('guest.piko.test'), change: rule({ allow: ['token'] }) },
    reader: {
      ...oauth('reader'),
      change: rule({ allow: ['oauth'], claims: { sub: ['ann'] }, scopes: ['read'] }),
    },
    password: {
      kinds: OF_HTTP,
      before: rule({ allow: ['basic'], users_file: usersFile }),
      credentials: () => basic('bob', 'secret'),
      change: () => writeFileSync(usersFile, ''),
    },
    forward: {
      kinds: OF_HTTP,
      before: rule({ allow: ['forward'], forward_url: `http://127.0.0.1:${judge.port}` }),
      change: () => (fixture.verdict = 401),
    },
    'service-same': { ...ofService, change: service() },
  }
  return { lost, kept }
}

test.each(Object.keys(WAYS))(
  '%s: open connections are closed when they lose access, and all others stay open',
  async (way) => {
    const fixture = await startFixture(way)
    const { proxy, upstream } = fixture.ports
    const { lost, kept } = rowsOf(fixture)
    const last = { final: { change: fixture.rule({ allow: [] }) } }
    const rows = Object.entries({ ...lost, ...kept, ...last })
    await startAgentOf(upstream, fixture.services.http, {
      endpointIds: rows.map(([id]) => id).filter((id) => !id.startsWith('service-')),
    })
    await startAgentOf(upstream, fixture.services.tls, {
      endpointIds: rows.flatMap(([id, { kinds }]) => (kinds === undefined ? `tls-${id}` : [])),
      settings: { protocol: 'tls' },
    })
    await startNetworkAgent(upstream, ['127.0.0.1:*'], { endpointId: 'site' })
    const ann = await bearer({ sub: 'ann', groups: ['ops'] })
    const connections = []
    for (const [id, row] of rows) await row.before?.(id)
    for (const [id, { kinds = ALL, domain = 'piko.test', credentials = () => ann }] of rows) {
      for (const kind of kinds) {
        const connection = await openOne(kind, { proxy, host: `${id}.${domain}`, credentials })
        connections.push(Object.assign(connection, { id, name: `${id}: ${kind}` }))
      }
    }
    const named = (some, isOpen) =>
      connections.filter((one) => one.id in some && one.isOpen === isOpen).map(({ name }) => name)
    expect(named(lost, false).filter((name) => !name.startsWith('lifetime'))).toEqual([])

    for (const some of [{ ...kept, ...lost }, last]) {
      for (const [id, { change }] of Object.entries(some)) await change?.(id)
      await expect.poll(() => named(some === last ? last : lost, true)).toEqual([])
    }
    // The review that ended the last ones has judged all the others, too.
    expect(named(kept, false)).toEqual([])
  },
)

async function startSingle(login = {}, access = []) {
  const services = await startServices()
  const yaml = settingsOf({ issuer: 'https://id.test', ...login }, access)
  const [node] = await startCluster(1, { yaml })
  await startAgentOf(node.addresses.upstream, services.http, { endpointIds: ['app'] })
  await node.log.logged('upstream connected')
  return { node, services, at: { proxy: node.addresses.proxy, host: 'app.piko.test' } }
}

test('the login idle timeout closes an idle WebSocket, but not an active one', async () => {
  const { node, at } = await startSingle({ idle_timeout: '3s' }, [
    { endpoint: 'app', allow: ['login'], claims: { groups: ['ops'] } },
  ])
  const open = async (subject) =>
    openOne('websocket', {
      ...at,
      credentials: () => sessionAt('app', 'https://id.test', { subject }),
    })
  const busy = await open('busy')
  const timer = setInterval(() => busy.stream.send('.'), 50)
  onTestFinished(() => clearInterval(timer))
  const silent = await open('silent')
  expect(
    await node.log.entry('ended a connection that has lost its access', () => true),
  ).toMatchObject({ 'endpoint-id': 'app', kind: 'websocket', caller: 'silent' })
  await expect.poll(() => silent.isOpen).toBe(false)
  await once(busy.stream, 'message')
  expect(await metricOf(node, 'piko_proxy_access_ended_total{kind="websocket"}')).toBe(1)
})

test('after a revocation, a pending request still gets a complete response, but streams and uploads are aborted', async () => {
  const { node, services, at } = await startSingle()
  const headers = { ...(await bearer({ sub: 'eve' })), 'x-piko-endpoint': 'app' }
  const ask = async (count) => {
    const response = send(at.proxy, { path: '/held', headers }).catch(() => 'broken off')
    await expect.poll(() => services.held.length).toBe(count)
    return { response }
  }
  const [whole, streamed] = [await ask(1), await ask(2)]
  const upload = request({ ...at.proxy, method: 'POST', path: '/held', headers, agent: false })
  const refused = once(
    upload.on('error', () => {}),
    'response',
  )
  upload.write('a part')
  await expect.poll(() => services.held.length).toBe(3)
  const revoked = await new ApiClient(node).get('revokeTokens', { body: { sub: 'eve' } })
  expect(revoked.streams).toBe(1)
  expect((await refused)[0].statusCode).toBe(401)
  upload.destroy()
  services.held[0].end('done')
  services.held[1].write('first')
  expect(String((await whole.response).body)).toBe('done')
  expect(await streamed.response).toBe('broken off')
})
