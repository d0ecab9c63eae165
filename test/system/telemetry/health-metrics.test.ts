import { expect, test } from 'vitest'
import { adminPage, metricOf } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ENDPOINT, pikoWithHttpService, startAgent, startServer } from '../../support/piko/piko.ts'

/** The metrics that tell at a glance whether nodes, agents and services are well. */

const AGENT_METRICS = ['--server.enabled=true', '--server.bind-addr', '127.0.0.1:0']

test("a node's metrics report readiness, and requests by status and error reason", async () => {
  const { piko } = await pikoWithHttpService((_request, response) => void response.end('hi'))
  expect(await piko.metric('piko_node_ready')).toBe(1)
  expect(await piko.metric('piko_node_draining')).toBe(0)
  const { host, port } = piko.proxy
  const get = async (endpoint: string) =>
    (await fetch(`http://${host}:${port}/`, { headers: { 'x-piko-endpoint': endpoint } })).status
  expect([await get(ENDPOINT), await get('nowhere')]).toEqual([200, 502])
  const { text } = await adminPage(piko.node, '/metrics')
  expect(text).toContain(`\npiko_endpoint_requests_total{endpoint="${ENDPOINT}",status="2xx"} 1\n`)
  expect(text).toContain('\npiko_endpoint_requests_total{endpoint="other",status="5xx"} 1\n')
  expect(text).toContain('\npiko_proxy_errors_total{reason="no_upstreams"} 1\n')
  expect(text).toContain('\npiko_proxy_errors_total{reason="relay"} 0\n')
})

test("an agent's metrics report its tunnels, its RTT to the node and whether its service is up", async () => {
  const node = await startServer(['--cluster.node-id', 'n1'])
  const service = await HttpService.start((_request, response) => void response.end('hi'))
  const agent = await startAgent(node.addresses.upstream, service, { flags: AGENT_METRICS })
  const { port } = (await agent.log.entry('serving metrics', () => true)) as { port: number }
  await agent.log.logged('connected')
  const metric = async (name: string): Promise<string | undefined> => {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    return text.split('\n').find((line) => line.startsWith(`piko_agent_${name}`))
  }
  const get = async () => {
    const { proxy } = node.addresses
    await fetch(`http://127.0.0.1:${proxy.port}/`, { headers: { 'x-piko-endpoint': ENDPOINT } })
  }
  const labels = `{endpoint="${ENDPOINT}"}`
  expect(await metric('connected_tunnels')).toBe(`piko_agent_connected_tunnels${labels} 1`)
  expect(await metric('reconnects_total')).toBe(`piko_agent_reconnects_total${labels} 0`)
  expect(await metric('service_up')).toBeUndefined()
  await expect
    .poll(async () => metric('node_rtt_seconds'))
    .toMatch(/^piko_agent_node_rtt_seconds\{node_id="n1"\} 0\.\d+/)
  await get()
  expect(await metric('service_up')).toBe(`piko_agent_service_up${labels} 1`)
  await service.close()
  await get()
  expect(await metric('service_up')).toBe(`piko_agent_service_up${labels} 0`)
  expect(await metricOf(node, 'piko_proxy_errors_total{reason="service_unreachable"}')).toBe(1)
})
