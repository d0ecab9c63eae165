import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import {
  ADMIN_SCOPES,
  buildScopedAdminClaim,
  isClusterWideScope,
} from '#io/auth/tokens/admin-scopes.ts'
import { serve } from '#sdk/index.ts'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { KeyServer } from '../../support/auth/key-server.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { enrollAt, ENROLLING, startEnrollingNode } from '../../support/piko/enrollment.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { eventually } from '../../support/runner/eventually.ts'

/** The operations come from the OpenAPI document, so a new one cannot be left out. */
const OPERATIONS = Object.entries(
  JSON.parse(readFileSync('docs/reference/openapi.json', 'utf8')).paths,
).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, operation]) => ({
    id: operation.operationId,
    method: method.toUpperCase(),
    path,
    scope: operation['x-piko-scope'],
    acceptsBound: operation['x-piko-tenant-tokens'],
    parameters: operation.parameters.map(({ name }) => name),
    needsBody: operation.requestBody?.content['application/json'].schema.$ref !== undefined,
  })),
)

const adminKey = makeSigningKey('HS256')
const scoped = async (adminScopes, tenantId, claims = {}) =>
  signToken(adminKey, { piko: buildScopedAdminClaim({ adminScopes, tenantId }), ...claims })
const bearer = (token) => ({ authorization: `Bearer ${token}` })
const fullToken = await signToken(adminKey, { piko: { admin: 'write' } })

async function startFixture(yaml = '') {
  const flags = [`--admin.auth.hmac-secret-key=${adminKey.verifier}`]
  const node = await startEnrollingNode('n1', flags, yaml)
  const admin = new ApiClient(node, bearer(fullToken))
  const send = async (token, method, path, body = {}) => {
    const response = await fetch(`http://127.0.0.1:${node.addresses.admin.port}${path}`, {
      method,
      headers: { ...bearer(token), 'content-type': 'application/json', prefer: 'changes' },
      ...(method !== 'GET' && { body: JSON.stringify(body) }),
    })
    return { status: response.status, text: await readBody(response) }
  }
  const addTenant = async (id) => {
    const auth = { hmac_secret_key: `the-key-of-${id}-has-at-least-32-bytes` }
    await admin.get('createTenant', { body: { id, auth } })
  }
  const as = async (...args) => new ApiClient(node, bearer(await scoped(...args)))
  return { node, admin, send, addTenant, as }
}

/** Of an event stream, reads the past events that it starts with. */
async function readBody(response) {
  if (response.headers.get('content-type')?.includes('event-stream') !== true)
    return response.text()
  let text = ''
  for await (const chunk of response.body) {
    text += Buffer.from(chunk).toString()
    if (/"requests"|^id: .*\n\n/m.test(text)) break
  }
  return text
}

test('each scope permits exactly its own operations, with and without a tenant', async () => {
  const { send, addTenant } = await startFixture()
  await addTenant('acme')
  const wrong = []
  for (const scope of ADMIN_SCOPES) {
    for (const tenant of [undefined, 'acme']) {
      const token = await scoped([scope], tenant)
      const check = async ({ id, method, path, scope: needed, acceptsBound }) => {
        const covers = [scope, scope.replace(':write', ':read'), 'any'].includes(needed)
        // The unknown parameter stops a permitted request before it has any effect.
        const expected = covers && (tenant === undefined || acceptsBound) ? 400 : 403
        const { status } = await send(token, method, `/api/v1${path.replace(/\{\w+\}/, 'x')}?zz=1`)
        if (status !== expected) wrong.push(`${scope} ${tenant} ${id}: ${status}`)
      }
      await Promise.all(OPERATIONS.map(check))
    }
  }
  expect(wrong).toEqual([])
})

test('every scope has an operation, and only these operations have no scope', () => {
  const withScope = (scope) =>
    OPERATIONS.filter((operation) => operation.scope === scope).map(({ id }) => String(id))
  expect(ADMIN_SCOPES.filter((scope) => withScope(scope).length === 0)).toEqual(['metrics:read'])
  expect(withScope('any').toSorted()).toEqual(['getAddresses', 'getOpenApi'])
  expect(withScope('unscoped').toSorted()).toEqual([
    'exportRecords',
    'getConfig',
    'importRecords',
    'putTenant',
    'restoreTokens',
  ])
  const boundScopes = new Set(
    OPERATIONS.filter((each) => each.acceptsBound).map(({ scope }) => scope),
  )
  expect(ADMIN_SCOPES.filter(isClusterWideScope)).toEqual(
    ADMIN_SCOPES.filter((scope) => !boundScopes.has(scope)),
  )
  const known = new Set([...ADMIN_SCOPES, 'any', 'unscoped'])
  expect(OPERATIONS.filter(({ scope }) => !known.has(scope))).toEqual([])
})

test('outside the API, a scoped token can read only /metrics, with metrics:read', async () => {
  const { send, addTenant } = await startFixture()
  await addTenant('acme')
  const tokens = [
    await scoped(ADMIN_SCOPES),
    await scoped(ADMIN_SCOPES, 'acme'),
    await scoped(ADMIN_SCOPES.filter((scope) => scope !== 'metrics:read')),
  ]
  const statuses = async (path, method = 'GET') =>
    Promise.all(tokens.map(async (token) => (await send(token, method, path)).status))
  expect(await statuses('/metrics')).toEqual([200, 403, 403])
  expect(await statuses('/metrics?forward=n1')).toEqual([200, 403, 403])
  for (const path of [
    '/status/cluster/nodes',
    '/status/upstream/endpoints',
    '/status/gossip/nodes',
    '/status/cluster/nodes?forward=n1',
    '/metrics/../status/cluster/nodes',
    '/health?forward=n1',
    '/anything',
  ]) {
    expect([path, await statuses(path), await statuses(path, 'POST')]).toEqual([
      path,
      [403, 403, 403],
      [403, 403, 403],
    ])
  }
})

/** Gives a tenant one of everything. `mark` goes wherever its data has free text. */
async function fillTenant({ node, admin, addTenant }, tenant, mark) {
  await addTenant(tenant)
  const query = { tenant }
  const on = (id, body) => ({ params: { id }, query, body })
  const key = await admin.get('createJoinKey', {
    body: { tenant, names: `${tenant}-*`, listen: ['{name}'], shared: ['shop'], labels: { mark } },
  })
  const token = enrollAt(node.url, `${tenant}-1`, key.key)
  const reimageKey = await admin.get('createJoinKey', {
    body: { tenant, names: `${tenant}-2`, reenroll: 'approve' },
  })
  await enrollAt(node.url, `${tenant}-2`, reimageKey.key)()
  await expect(enrollAt(node.url, `${tenant}-2`, reimageKey.key)()).rejects.toThrow('approval')
  await admin.get('startCapture', on('shop', {}))
  for (const endpoint of ['shop', `${tenant}-1`]) {
    const listener = await serve(endpoint, () => new Response('', { status: 500 }), {
      url: node.url,
      token,
      labels: { mark },
    })
    onTestFinished(async () => listener.shutdown())
    const headers = { 'x-piko-endpoint': endpoint, 'x-piko-tenant-id': tenant }
    await fetch(`http://127.0.0.1:${node.addresses.proxy.port}/${mark}`, { headers })
  }
  const service = { id: `${tenant}-db`, via: 'net', target: `${mark}.test:1`, protocol: 'tcp' }
  await admin.get('createService', { query, body: service })
  await admin.get('blockEndpoint', on(`${tenant}-old`, { reason: mark }))
  const { port } = await admin.get('openPort', on(`${tenant}-1`, { public: true }))
  const rule = { endpoint: 'shop', tenant, path: `/${mark}`, allow: [] }
  await admin.get('putAccessRule', { params: { name: `${tenant}-rule` }, body: rule })
  const revocation = await admin.get('revokeTokens', { body: { sub: mark, tenant } })
  const { tunnels } = await admin.get('listTunnels', { query })
  const names = ['1', '2', 'db', 'old', 'rule'].map((suffix) => `${tenant}-${suffix}`)
  const ids = [tenant, key.id, String(port), ...names, ...tunnels.map(({ id }) => id)]
  return { ids: [...ids, revocation.id.replace(mark, 'x')], tunnels }
}

/** Request bodies for each operation that takes one and accepts a bound token. */
const BODIES = {
  blockEndpoint: () => ({}),
  changeAgent: () => ({ labels: { changed: 'yes' }, listen: ['globex-1'] }),
  createJoinKey: (tenant) => ({ names: 'new', tenant }),
  createService: () => ({ id: 'globex-db', via: 'net', target: 'a.test:1', protocol: 'tcp' }),
  openPort: () => ({ public: true }),
  putAccessRule: (tenant) => ({ endpoint: '*', tenant, allow: ['public'] }),
  putService: () => ({ via: 'net', target: 'a.test:1', protocol: 'tcp' }),
  revokeTokens: (tenant) => ({ sub: 'globex-1', tenant }),
  startCapture: () => ({}),
  updateAccessRule: (tenant) => ({ set: { allow: ['public'], tenant } }),
}

/** Orders the writes so that each finds an object to act on. */
const RANKS = { disconnectTunnel: 1, stopCapture: 1, rejectAgent: 1, removeAgent: 3 }

test("a tenant's token neither sees nor changes another tenant", async () => {
  const fixture = await startFixture('proxy: {tcp_port_range: 22000-22999}')
  const { admin, send } = fixture
  const globex = await fillTenant(fixture, 'globex', 'hidden')
  const acme = await fillTenant(fixture, 'acme', 'visible')
  const query = { types: 'endpoint.online' }
  await expect.poll(async () => (await admin.get('listEvents', { query })).events.length).toBe(4)
  const exportGlobex = async () => {
    const { records } = await admin.get('exportRecords', { body: {} })
    return records
      .filter((record) => /globex|hidden/.test(JSON.stringify(record)))
      .filter(
        (record) => !JSON.stringify(record).includes('acme') && record.kind !== 'agent-sighting',
      )
  }
  const before = await exportGlobex()
  const token = await scoped(ADMIN_SCOPES, 'acme')
  const leaks = []
  const succeeded = new Set()
  const operations = OPERATIONS.filter(({ acceptsBound }) => acceptsBound)
  expect(operations.filter(({ id, needsBody }) => needsBody && !(id in BODIES))).toEqual([])
  const rank = ({ id, method }) =>
    method === 'GET' ? 0 : (RANKS[id] ?? (method === 'DELETE' ? 4 : 2))
  for (const operation of operations.toSorted((a, b) => rank(a) - rank(b))) {
    const { id: operationId, method, path, parameters } = operation
    const ids = path.includes('{') ? ['shop', 'acme.new', ...globex.ids, ...acme.ids] : ['']
    const extras = { last: '100', recent: 'true', endpoint: operationId === 'getTraffic' && 'shop' }
    for (const id of ids) {
      for (const tenant of [undefined, '', 'globex', '*']) {
        const search = Object.entries({ ...extras, tenant }).filter(
          ([name, value]) => typeof value === 'string' && parameters.includes(name),
        )
        const filledPath = path.replace(/\{\w+\}/, encodeURIComponent(id))
        const url = `${filledPath}?${new URLSearchParams(search)}`
        const body = BODIES[operationId]?.(tenant)
        const { status, text } = await send(token, method, `/api/v1${url}`, body)
        if (status === 200) succeeded.add(operationId)
        // A response may repeat a name that the caller itself has sent.
        const isEcho = method !== 'GET' || url.includes('globex')
        const pattern = isEcho ? /hidden|"tenant_id":"globex"/ : /hidden|globex/
        if (operationId !== 'getOpenApi' && pattern.test(text)) leaks.push(`${url}: ${text}`)
      }
    }
  }
  expect(leaks).toEqual([])
  expect(succeeded.size).toBeGreaterThan(40)
  expect(operations.filter(({ id }) => !succeeded.has(id)).map(({ id }) => id)).toEqual([])
  expect(await exportGlobex()).toEqual(before)
  const { tunnels } = await admin.get('listTunnels', { query: { tenant: 'globex' } })
  expect(tunnels).toMatchObject(globex.tunnels.map(({ id }) => ({ id, moving: false })))
})

const DENIED = { status: 403, body: { code: 'insufficient-scope' } }

test('a signup backend manages tenants without keys, and nothing that widens its rights', async () => {
  const { as, addTenant } = await startFixture()
  await addTenant('keyed')
  const api = await as(['tenant:write', 'join-key:write', 'service:write', 'device:read'])
  const params = { id: 'acme' }
  await api.get('createTenant', { body: { id: 'acme', limits: { endpoints: 5 } } })
  await api.get('updateTenant', { params, body: { set: { limits: { endpoints: 9 } } } })
  await api.get('createJoinKey', { body: { names: 'pump', tenant: 'acme' } })
  await api.get('listAgents', { query: { tenant: 'acme' } })
  const auth = { hmac_secret_key: 'a-key-that-the-backend-would-know-too' }
  for (const set of [{ auth }, { domains: ['a.example.com'] }, { hosts: ['a.example.com'] }]) {
    expect(await api.call('createTenant', { body: { id: 'b', ...set } })).toMatchObject(DENIED)
    expect(await api.call('updateTenant', { params, body: { set } })).toMatchObject(DENIED)
  }
  const keyed = { params: { id: 'keyed' } }
  expect(
    await api.call('updateTenant', { ...keyed, body: { unset: ['limits.endpoints'] } }),
  ).toMatchObject(DENIED)
  expect(await api.call('deleteTenant', keyed)).toMatchObject(DENIED)
  expect(await api.call('createTenant', { body: { id: 'keyed' } })).toMatchObject({ status: 409 })
  await api.get('deleteTenant', { params })
})

test('without a quorum, a scoped deletion of a tenant names the way out', async () => {
  const flags = [`--admin.auth.hmac-secret-key=${adminKey.verifier}`]
  const first = await startNodeProcess('n1', [...ENROLLING, `--state-dir=${makeStateDir()}`])
  const node = await startEnrollingNode('n2', [
    ...flags,
    `--cluster.join=${formatHostPort(first.gossip)}`,
  ])
  const api = new ApiClient(node, bearer(await scoped(['tenant:write'])))
  await eventually(async () => api.get('createTenant', { body: { id: 'acme' } }))
  await first.program.stop('SIGKILL')
  const params = { id: 'acme' }
  await eventually(async () =>
    expect((await api.call('deleteTenant', { params })).body).toMatchObject({
      code: 'no-quorum',
      message: expect.stringContaining('An admin token without scopes'),
    }),
  )
  await new ApiClient(node, bearer(fullToken)).get('deleteTenant', { params })
})

test('a scoped token cannot write or change a rule that acts on the node', async () => {
  const { as, admin } = await startFixture()
  const api = await as(['rule:write'])
  const params = { name: 'a' }
  const forward = { endpoint: 'a', allow: ['forward'], forward_url: 'http://127.0.0.1:9/' }
  const password = { endpoint: 'a', allow: ['basic'], users_file: 'users' }
  for (const body of [forward, password])
    expect(await api.call('putAccessRule', { params, body })).toMatchObject(DENIED)
  await admin.get('putAccessRule', { params, body: forward })
  const set = { endpoint: 'b' }
  expect(await api.call('updateAccessRule', { params, body: { set } })).toMatchObject(DENIED)
  expect(await api.call('deleteAccessRule', { params })).toMatchObject(DENIED)
})

test('a scoped token can be revoked, and cannot shorten a revocation', async () => {
  const { as, addTenant } = await startFixture()
  await addTenant('acme')
  const api = await as(['token:write'], 'acme', { jti: 'own' })
  const early = { jti: 'leaked', expires_at: '2099-01-01T00:00:00Z' }
  expect(await api.call('revokeTokens', { body: early })).toMatchObject(DENIED)
  expect(await api.get('revokeTokens', { body: { jti: 'own' } })).toMatchObject({
    id: 'acme/jti:own',
  })
  expect(await api.call('listRevocations')).toMatchObject({ body: { code: 'revoked-token' } })
})

test("a bound token cannot use up the cluster's limits", async () => {
  const { as, addTenant, admin } = await startFixture()
  await addTenant('acme')
  const api = await as(['capture:write', 'rule:write'], 'acme')
  const FULL = { status: 409, body: { code: 'limit-reached' } }
  await api.get('startCapture', { params: { id: 'a' } })
  expect(await api.call('startCapture', { params: { id: 'b' } })).toMatchObject(FULL)
  await admin.get('startCapture', { params: { id: 'b' }, query: { tenant: 'acme' } })
  const rule = (i) => ({ params: { name: `acme.${i}` }, body: { endpoint: `e${i}`, allow: [] } })
  for (let i = 0; i < 100; i++) await api.get('putAccessRule', rule(i))
  expect(await api.call('putAccessRule', rule(100))).toMatchObject(FULL)
  await api.get('putAccessRule', rule(99))
})

test("a bound token's streams are limited, and close when its tenant is deleted", async () => {
  const { node, addTenant, admin } = await startFixture()
  await addTenant('acme')
  let headers = bearer(await scoped(['event:read'], 'acme'))
  const url = `http://127.0.0.1:${node.addresses.admin.port}/api/v1/events`
  const open = async () => fetch(url, { headers })
  const streams = await Promise.all(Array.from({ length: 8 }, open))
  expect(streams.map(({ status }) => status)).toEqual(Array(8).fill(200))
  expect(await (await open()).json()).toMatchObject({ code: 'limit-reached' })
  await admin.get('deleteTenant', { params: { id: 'acme' } })
  await addTenant('acme')
  await Promise.allSettled(streams.map(async (response) => response.text()))
  headers = bearer(await scoped(['event:read'], 'acme', { iat: Math.floor(Date.now() / 1_000) }))
  await expect.poll(async () => (await open()).status).toBe(200)
})

test('a rule with many wildcards does not block the node', async () => {
  const { as, addTenant } = await startFixture()
  await addTenant('acme')
  const api = await as(['rule:write'], 'acme')
  const body = { endpoint: `${'*a'.repeat(20)}*b*`, allow: [] }
  await api.get('putAccessRule', { params: { name: 'acme.x' }, body })
  const params = { id: 'a'.repeat(200) }
  expect(await api.call('getEndpointAccess', { params })).toMatchObject({ status: 200 })
})

test('a bound token is rejected where its tenant is missing or cannot be isolated', async () => {
  const { as } = await startFixture()
  for (const tenant of ['acme', '*'])
    expect(await (await as(['rule:read'], tenant)).call('listAccessRules')).toMatchObject(DENIED)

  const shared = await startFixture('upstream: {tenant_namespaces: false}')
  await shared.addTenant('acme')
  const api = await shared.as(['endpoint:write'], 'acme')
  expect(await api.call('blockEndpoint', { params: { id: 'shop' } })).toMatchObject(DENIED)
})

test.each([
  { admin_scopes: ['node:read'] },
  { admin_scopes: 'node:read', endpoints: 'none' },
  { admin_scopes: ['node:read'], endpoints: 'none', admin: 'write' },
  { admin_scopes: ['node:read'], endpoints: 'none', tenant_id: '' },
])('the malformed claim %j is rejected', async (piko) => {
  const { send } = await startFixture()
  expect((await send(await signToken(adminKey, { piko }), 'GET', '/api/v1/nodes')).status).toBe(401)
})

test("an issuer's mapping grants scopes for the tenant that a claim names", async () => {
  const key = makeSigningKey('RS256')
  const keys = await KeyServer.start()
  keys.serve({ a: key })
  const { node, addTenant } = await startFixture(`
admin:
  auth:
    issuers:
      - issuer: https://idp.test
        audience: piko
        jwks_url: ${keys.url}
        mappings: [{ claims: { org: '{org}' }, tenant: '{org}', admin_scopes: ['tenant:read'] }]
`)
  await addTenant('acme')
  await addTenant('globex')
  const claims = { iss: 'https://idp.test', aud: 'piko', exp: 4_000_000_000, org: 'acme' }
  const api = new ApiClient(node, bearer(await signToken(key, claims)))
  expect(await api.get('listTenants')).toMatchObject({ tenants: [{ id: 'acme' }] })
  expect(await api.call('listNodes')).toMatchObject(DENIED)
})

test('the CLI creates a bound token, whose commands need no --tenant', async () => {
  const fixture = await startFixture('proxy: {tcp_port_range: 23000-23999}')
  await fillTenant(fixture, 'acme', 'visible')
  const create = async (flags) => runPiko(`token create --key=${adminKey.verifier} ${flags}`)
  const { stdout: token, stderr } = await create(
    '--admin endpoint:read,join-key:write --tenant acme',
  )
  expect(stderr).not.toContain('warning')
  const piko = async (line) =>
    runPiko(`${line} ${atNode(fixture.node)}`, { env: { PIKO_ADMIN_TOKEN: token.trim() } })
  for (const line of ['endpoint list', 'endpoint get shop', 'join-key list'])
    await eventually(async () =>
      expect(await piko(line)).toMatchObject({ code: 0, stdout: /shop/ }),
    )
  expect((await piko('join-key create --names pump --listen app')).stderr).toContain('http app ')
  expect((await piko('device list')).stderr).toContain('lacks the scope device:read')

  for (const flags of ['device:fly', 'read,device:read', 'device:read --endpoints a'])
    expect(await create(`--admin ${flags}`)).toMatchObject({ code: 2, stdout: '' })
  expect((await create('--admin write --endpoints acme-*')).stderr).toContain('does not limit')
  expect((await create('--admin key:read --tenant acme')).stderr).toContain('cannot use key:read')
  expect((await create('--admin read --tenant acme')).stderr).toContain('rejects')
})
