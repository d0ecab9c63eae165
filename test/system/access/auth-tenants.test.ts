import { expect, onTestFinished, test, vi } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { adminPage, waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import type { AccessAttempt } from '../../support/auth/try-access.ts'
import { startAgent, startServer, WORKERS } from '../../support/piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'
import type { SigningKey } from '../../support/auth/token-keys.ts'

/** Tenants on a cluster: whose endpoint a request reaches, and what each may use. */

const acme = makeSigningKey('ES256')
const globex = makeSigningKey('RS256')
const operator = makeSigningKey('HS256')

const inYaml = (pem: string) => JSON.stringify(pem)

function settings({ withProxyAuth = false, limits = '', shared = false } = {}): string {
  return `
proxy:
  auth: ${withProxyAuth ? `{ hmac_secret_key: ${operator.verifier} }` : '{}'}
upstream:
  tenant_namespaces: ${!shared}
  tenants:
    - id: acme
      auth: { ecdsa_public_key: ${inYaml(acme.verifier)} }
      domains: [acme.example.com]
      limits: { ${limits} }
    - id: globex
      auth: { rsa_public_key: ${inYaml(globex.verifier)} }
`
}

async function tokenOf(key: SigningKey, piko: object = {}): Promise<string> {
  return signToken(key, { exp: secondsFromNow(300), piko })
}

/** An agent of the tenant, on the endpoint `orders` unless said otherwise. */
async function listen(
  node: ClusterMember,
  { tenant, key, endpointId = 'orders' }: { tenant: string; key: SigningKey; endpointId?: string },
) {
  const service = await HttpService.start((_request, response) => void response.end(tenant))
  onTestFinished(async () => service.close())
  const flags = ['--connect.tenant-id', tenant, '--connect.token', await tokenOf(key)]
  return startAgent(node.addresses.upstream, service, { endpointId, flags })
}

/** Two nodes; both tenants listen on the first, for the same endpoint. */
async function tenants(yaml: string): Promise<[ClusterMember, ClusterMember]> {
  const nodes = (await startCluster(2, { yaml })) as [ClusterMember, ClusterMember]
  await listen(nodes[0], { tenant: 'acme', key: acme })
  await listen(nodes[0], { tenant: 'globex', key: globex })
  for (const tenant of ['acme', 'globex']) {
    await waitForEndpoint(nodes[1], 'n1', { endpointId: `${tenant}\u001forders` })
  }
  return nodes
}

/** What comes back from both nodes, which must be the same: a body or the text of an error. */
async function reached(nodes: readonly ClusterMember[], options: AccessAttempt): Promise<string> {
  const said = new Set<string>()
  for (const { addresses } of nodes) {
    const { status, body } = await tryAccess(addresses.proxy, options)
    said.add(status === 200 ? body : (JSON.parse(body) as { error: string }).error)
  }
  return [...said].join(' or ')
}

test('a request is routed to the tenant selected by its header or host', async () => {
  const nodes = await tenants(settings())
  const endpoint = { 'x-piko-endpoint': 'orders' }
  const cases: readonly (readonly [Record<string, string>, string])[] = [
    [{ ...endpoint, 'x-piko-tenant-id': 'acme' }, 'acme'],
    [{ ...endpoint, 'x-piko-tenant-id': 'globex' }, 'globex'],
    [{ ...endpoint, 'x-piko-tenant-id': 'other' }, 'unknown tenant'],
    [endpoint, 'no available upstreams'],
    [{ host: 'orders.acme.example.com:8000' }, 'acme'],
    [{ host: 'orders.ACME.example.com' }, 'acme'],
    [{ host: 'orders.acme.example.com', 'x-piko-tenant-id': 'globex' }, 'globex'],
    [{ host: 'orders.x.acme.example.com' }, 'no available upstreams'],
    [{ host: 'orders.acme.example.com', 'x-piko-endpoint': 'bills' }, 'no available upstreams'],
  ]
  for (const [fields, expected] of cases) {
    expect([fields, await reached(nodes, { fields })]).toEqual([fields, expected])
  }
})

test("with proxy auth, a token must name the tenant or be signed with the tenant's key", async () => {
  const nodes = await tenants(settings({ withProxyAuth: true }))
  const endpoint = { 'x-piko-endpoint': 'orders' }
  const named = { ...endpoint, 'x-piko-tenant-id': 'acme' }
  const outcome = async (fields: Record<string, string>, key: SigningKey, piko?: object) => {
    const authorization = `Bearer ${await tokenOf(key, piko)}`
    return reached(nodes, { fields: { ...fields, authorization } })
  }
  expect(await reached(nodes, { fields: named })).toBe('missing authorization')
  expect(await outcome(endpoint, operator, { tenant_id: 'acme' })).toBe('acme')
  expect(await outcome(endpoint, operator, { tenant_id: 'globex' })).toBe('globex')
  expect(await outcome(endpoint, operator, { tenant_id: 'other' })).toBe('unknown tenant')
  expect(await outcome(endpoint, operator)).toBe('no available upstreams')
  expect(await outcome(named, operator, { tenant_id: 'acme' })).toBe('acme')
  expect(await outcome(named, operator, { tenant_id: 'globex' })).toBe('unknown tenant')
  expect(await outcome(named, operator)).toBe('unknown tenant')
  expect(await outcome(named, acme)).toBe('acme')
  expect(await outcome({ host: 'orders.acme.example.com' }, acme)).toBe('acme')
  expect(await outcome(named, acme, { tenant_id: 'globex' })).toBe('unknown tenant')
  expect(await outcome(named, acme, { connect: ['bills'] })).toBe('endpoint not permitted')
  expect(await outcome(named, globex)).toBe('invalid token')
  expect(await outcome(endpoint, acme)).toBe('invalid token')
})

test("a listener must name its tenant and present a token signed with that tenant's key", async () => {
  const [node] = (await startCluster(1, { yaml: settings() })) as [ClusterMember]
  const outcome = async (tenant: string | undefined, token: string | undefined) => {
    const { status, body } = await tryAccess(node.addresses.upstream, {
      path: '/piko/v1/upstream/orders',
      upgrade: true,
      fields: {
        ...(tenant !== undefined && { 'x-piko-tenant-id': tenant }),
        ...(token !== undefined && { authorization: `Bearer ${token}` }),
      },
    })
    return status === 101 ? 'in' : (JSON.parse(body) as { error: string }).error
  }
  expect(await outcome('acme', await tokenOf(acme))).toBe('in')
  expect(await outcome('acme', await tokenOf(acme, { tenant_id: 'acme' }))).toBe('in')
  expect(await outcome('acme', await tokenOf(acme, { tenant_id: 'globex' }))).toBe('unknown tenant')
  expect(await outcome('acme', await tokenOf(globex))).toBe('invalid token')
  expect(await outcome('acme', undefined)).toBe('missing authorization')
  expect(await outcome(undefined, await tokenOf(acme))).toBe('unknown tenant')
  expect(await outcome('other', await tokenOf(acme))).toBe('unknown tenant')
  expect(await metricOf(node, 'piko_auth_refusals_total{port="upstream",reason="unknown')).toBe(3)
})

test.each(['tenant_id', 'Tenant_ID'])('the claim %s selects a keyless tenant', async (claim) => {
  const node = await startServer(['--upstream.auth.hmac-secret-key', operator.verifier])
  await new ApiClient(node).get('createTenant', { body: { id: 'initech' } })
  const { status } = await tryAccess(node.addresses.upstream, {
    path: '/piko/v1/upstream/orders',
    upgrade: true,
    fields: { authorization: `Bearer ${await tokenOf(operator, { [claim]: 'initech' })}` },
  })
  expect(status).toBe(101)
})

test('the status API shows endpoints with their tenant, and a request cannot select an endpoint by its internal tenant-qualified key', async () => {
  const [owner, other] = await tenants(settings())
  const endpoints = { 'acme/orders': 1, 'globex/orders': 1 }
  expect(JSON.parse((await adminPage(owner, '/status/upstream/endpoints')).text)).toEqual(endpoints)
  const seen = await adminPage(other, '/status/cluster/nodes/n1')
  expect(JSON.parse(seen.text)).toMatchObject({ endpoints })
  for (const id of ['acme%1Forders', 'acme%00orders', 'a%7Fb', '%C2%85']) {
    const path = `/_piko/v1/tcp/${id}`
    const { status, body } = await tryAccess(owner.addresses.proxy, { path, upgrade: true })
    expect([id, status, body]).toEqual([id, 400, '{"error":"endpoint id has control characters"}'])
  }
  const slashed = { 'x-piko-endpoint': 'acme/orders' }
  expect(await reached([owner, other], { fields: slashed })).toBe('no available upstreams')
})

test('with tenant namespaces disabled, all tenants share one endpoint namespace', async () => {
  const [node] = (await startCluster(1, { yaml: settings({ shared: true }) })) as [ClusterMember]
  await listen(node, { tenant: 'acme', key: acme })
  await node.log.logged('upstream connected')
  expect(await reached([node], { fields: { 'x-piko-endpoint': 'orders' } })).toBe('acme')
})

const EXCEEDED = 'piko_tenant_limits_exceeded_total'
const USAGE = 'piko_tenant_usage'
const LIMIT = 'piko_tenant_limit'

/** One process applies a limit at once. Workers tell each other their use every 100 ms. */
async function onceShared(check: () => Promise<void>): Promise<void> {
  await (WORKERS === 1 ? check() : eventually(check))
}

test("a tenant's endpoint, connection and request limits are enforced without affecting other tenants", async () => {
  const limits = 'endpoints: 1, connections: 2, requests_in_flight: 1'
  const [node] = (await startCluster(1, { yaml: settings({ limits }) })) as [ClusterMember]
  let release: (() => void) | undefined
  const service = await HttpService.start((request, response) => {
    if (request.url === '/late') release = () => void response.end('late')
    else response.end('acme')
  })
  onTestFinished(async () => service.close())
  const flags = ['--connect.tenant-id', 'acme', '--connect.token', await tokenOf(acme)]
  const agent = await startAgent(node.addresses.upstream, service, { endpointId: 'orders', flags })
  await listen(node, { tenant: 'globex', key: globex })
  await node.log.logged('upstream connected', 2)

  const register = async (endpointId: string) => {
    const fields = { 'x-piko-tenant-id': 'acme', authorization: `Bearer ${await tokenOf(acme)}` }
    const path = `/piko/v1/upstream/${endpointId}`
    return (await tryAccess(node.addresses.upstream, { path, upgrade: true, fields })).body
  }
  await onceShared(async () => {
    expect(await register('bills')).toBe('{"error":"too many endpoints of the tenant"}')
  })
  const second = await listen(node, { tenant: 'acme', key: acme })
  await second.log.logged('connected')
  await onceShared(async () => {
    expect(await register('orders')).toBe('{"error":"too many connections of the tenant"}')
  })
  await second.stop()

  let refused = 0
  const ask = async (tenant: string, path = '/') => {
    const fields = { 'x-piko-endpoint': 'orders', 'x-piko-tenant-id': tenant }
    const response = await tryAccess(node.addresses.proxy, { path, fields })
    if (response.status === 429) refused += 1
    return response
  }
  const late = ask('acme', '/late')
  await expect.poll(() => release).toBeDefined()
  await onceShared(async () => {
    const body = '{"error":"too many requests of the tenant"}'
    expect(await ask('acme')).toMatchObject({ status: 429, body })
  })
  expect(await ask('globex')).toMatchObject({ status: 200, body: 'globex' })
  release?.()
  expect(await late).toMatchObject({ status: 200, body: 'late' })
  await onceShared(async () => expect(await ask('acme')).toMatchObject({ status: 200 }))
  expect(await metricOf(node, `${EXCEEDED}{tenant="acme",limit="requests"}`)).toBe(refused)
  expect(await metricOf(node, `${USAGE}{tenant="acme",limit="connections"}`)).toBe(1)
  expect(await metricOf(node, `${USAGE}{tenant="acme",limit="requests"}`)).toBe(0)
  expect(await metricOf(node, `${LIMIT}{tenant="acme",limit="connections"}`)).toBe(2)

  // A closed tunnel no longer counts.
  await agent.stop()
  await expect.poll(async () => register('bills')).toBe('')
})

test("a tenant's bandwidth limit throttles its traffic without slowing other tenants", async () => {
  const limits = 'bytes_per_second: 400KB'
  const [node] = (await startCluster(1, { yaml: settings({ limits }) })) as [ClusterMember]
  const service = await HttpService.start(async (request, response) => {
    for await (const _piece of request);
    response.end(Buffer.alloc(Number(request.url?.slice(1))))
  })
  onTestFinished(async () => service.close())
  for (const [tenant, key] of Object.entries({ acme, globex })) {
    const flags = ['--connect.tenant-id', tenant, '--connect.token', await tokenOf(key)]
    await startAgent(node.addresses.upstream, service, { endpointId: 'orders', flags })
  }
  await node.log.logged('upstream connected', 2)
  const move = async (tenant: string, up: number, down: number) => {
    const headers = { 'x-piko-endpoint': 'orders', 'x-piko-tenant-id': tenant }
    const options = { path: `/${down}`, method: 'POST', headers }
    return send(node.addresses.proxy, options, Buffer.alloc(up))
  }
  const startedMs = performance.now()
  const slow = [move('acme', 600_000, 0), move('acme', 0, 600_000)].map(async (moved) => {
    expect((await moved).status).toBe(200)
    return performance.now() - startedMs
  })
  // At the rate of the other tenant this would take longer than a test may.
  expect((await move('globex', 30_000_000, 30_000_000)).status).toBe(200)
  // A second's worth was saved up.
  expect(Math.max(...(await Promise.all(slow)))).toBeGreaterThan(1_500)

  // Each download fits its stream's first window, so it overdraws the bucket. The clock stands
  // still, because the refusals would otherwise end within a fraction of a second.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now())
  onTestFinished(() => clock.mockRestore())
  await Promise.all(Array.from({ length: 5 }, async () => move('acme', 0, 250_000)))
  await expect
    .poll(async () => (await move('acme', 0, 0)).body.toString())
    .toBe('{"error":"too many bytes of the tenant"}')
  clock.mockRestore()
  expect(await metricOf(node, `${EXCEEDED}{tenant="acme",limit="bytes"}`)).toBeGreaterThan(0)
})
