import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { adminPage, freeAddress, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { LoginFixture, Visitor } from '../../support/auth/login-fixture.ts'
import { MIX_OUTCOMES, MIX_SETTINGS, sendOutcomeMix } from '../../support/monitoring/outcome-mix.ts'
import { ENDPOINT, startAgent, startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { endAt } from '../../support/piko/tcp.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

test('every view shows the same counts for a mix of relayed requests', async () => {
  const [owner, edge] = await startCluster(2, { yaml: JSON.stringify(MIX_SETTINGS) })
  await sendOutcomeMix(edge, { owner })
  const api = new ApiClient(owner)
  const cluster = await api.get('getTraffic')
  const endpoint = await api.get('getTraffic', { query: { endpoint: ENDPOINT, minutes: '1' } })
  const { health } = await api.get('getEndpointTraffic')
  for (const view of [cluster, endpoint, endpoint.health, health[0]])
    expect(view.outcomes).toEqual(MIX_OUTCOMES)
  expect([cluster.points.length, endpoint.points.length]).toEqual([90, 6])
  expect(health).toMatchObject([
    { requests: 21, errors: 6, failing: true, last_error: { outcome: 'service_unreachable' } },
  ])
  expect(endpoint.reasons).toEqual(cluster.reasons)
  expect(JSON.stringify(endpoint.reasons)).toContain('connection refused')
  const remote = await api.get('getTraffic', { headers: { 'x-forwarded-for': '192.0.2.1' } })
  expect(remote.reasons).toEqual([
    { outcome: 'denied', reason: 'denied with status 403', count: 5 },
    { outcome: 'rate_limited', reason: 'rate limited with status 429', count: 4 },
    { outcome: 'service_unreachable', reason: 'service unreachable', count: 3 },
    { outcome: 'service_error', reason: 'the service responded with 503', count: 2 },
    { outcome: 'no_agent', reason: 'no upstreams', count: 1 },
  ])
  for (const minutes of ['0', '16', '1.5', 'x'])
    expect((await api.call('getTraffic', { query: { minutes } })).status).toBe(400)

  const run = async (line) => (await runPiko(`${line} ${atNode(owner)}`)).stdout
  for (const command of ['status', `endpoint get ${ENDPOINT}`]) {
    expect(JSON.parse(await run(`${command} -o json`)).outcomes).toEqual(MIX_OUTCOMES)
    const text = await run(`${command} -o table`)
    expect(text).toContain('6 succeeded, 2 service error, 3 service unreachable')
    expect(text).toContain('1 no agent, 5 denied, 4 rate limited')
  }
  expect(await run('endpoint list -o wide')).toMatch(
    /failing +21 +6 +5 +4 +502 service unreachable/,
  )
  for (const [outcome, count] of Object.entries(MIX_OUTCOMES)) {
    const labels = `endpoint="${ENDPOINT}",outcome="${outcome}"`
    expect(await metricOf(edge, `piko_endpoint_outcomes_total{${labels}}`)).toBe(count)
    expect(await metricOf(edge, `piko_proxy_outcomes_total{outcome="${outcome}"}`)).toBe(count)
  }
})

test("rejections count for a tenant's endpoint and a TCP port, but not for made-up names", async () => {
  const key = makeSigningKey('HS256')
  const auth = { hmac_secret_key: key.verifier }
  const tcpPort = await freeAddress()
  const port = { bind_addr: `127.0.0.1:${tcpPort.port}`, endpoint: 'db', networks: ['192.0.2.1'] }
  const tenants = [{ id: 'acme', auth, domains: ['acme.test'] }]
  const node = await startServer(
    [],
    JSON.stringify({ proxy: { auth, tcp_ports: [port] }, upstream: { tenants } }),
  )
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  const flags = ['--connect.tenant-id=acme', `--connect.token=${await signToken(key)}`]
  await startAgent(node.addresses.upstream, service, { flags })
  const api = new ApiClient(node)
  await api.get('getEndpoint', {
    params: { id: ENDPOINT },
    query: { tenant: 'acme', wait: 'online' },
  })
  for (const headers of [
    { 'x-piko-tenant-id': 'acme' },
    { host: `${ENDPOINT}.acme.test`, authorization: 'Bearer wrong' },
    { 'x-piko-tenant-id': 'acme', 'x-piko-endpoint': 'made-up' },
    { 'x-piko-tenant-id': 'made-up' },
  ])
    expect((await send(node.addresses.proxy, { headers })).status).toBe(401)
  await endAt(tcpPort)
  await expect.poll(async () => (await api.get('getTraffic')).outcomes).toEqual({ denied: 5 })
  expect((await api.get('getEndpointTraffic')).health).toMatchObject([
    { endpoint_id: ENDPOINT, tenant_id: 'acme', outcomes: { denied: 2 }, failing: false },
    { endpoint_id: 'db', outcomes: { denied: 1 }, failing: false },
  ])
  const { text } = await adminPage(node, '/metrics')
  expect(text).toContain(`{endpoint="acme/${ENDPOINT}",outcome="denied"} 2`)
  expect(text).not.toContain('made-up')
})

test('a redirect to sign in is a denial', async () => {
  const fixture = await LoginFixture.start()
  const node = await fixture.startNode()
  expect((await new Visitor(fixture).request(fixture.url('wiki'))).status).toBe(302)
  await expect
    .poll(
      async () =>
        (await new ApiClient(node).get('getTraffic', { query: { endpoint: 'wiki' } })).reasons,
    )
    .toEqual([{ outcome: 'denied', reason: 'login required', count: 1 }])
})

test('an endpoint is failing while its forward auth server is down', async () => {
  const { port } = await freeAddress()
  const access = [{ endpoint: '*', allow: ['forward'], forward_url: `http://127.0.0.1:${port}` }]
  const node = await startServer([], JSON.stringify({ proxy: { access } }))
  await startAgent(node.addresses.upstream, { port })
  const api = new ApiClient(node)
  await api.get('getEndpoint', { params: { id: ENDPOINT }, query: { wait: 'online' } })
  expect((await send(node.addresses.proxy)).status).toBe(503)
  await expect
    .poll(async () => (await api.get('getEndpointTraffic')).health)
    .toMatchObject([{ failing: true, outcomes: { service_unreachable: 1 } }])
})
