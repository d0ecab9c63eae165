import { expect, test } from 'vitest'
import { ENDPOINT, pikoWithRawService } from '../../support/piko/piko.ts'

/** What operators and their machines see of a node. */

const GET = `GET / HTTP/1.1\r\nHost: ${ENDPOINT}.example\r\n\r\n`

test('the admin port reports health, readiness, connected upstreams and cluster nodes', async () => {
  const { piko } = await pikoWithRawService()
  expect(await piko.admin('/health')).toEqual({ status: 200, text: '' })
  expect(await piko.admin('/ready')).toEqual({ status: 200, text: '' })
  const endpoints = await piko.admin('/status/upstream/endpoints')
  expect(JSON.parse(endpoints.text)).toEqual({ [ENDPOINT]: 1 })
  const nodes = JSON.parse((await piko.admin('/status/cluster/nodes')).text) as { id: string }[]
  expect(nodes).toMatchObject([{ status: 'active', endpoints: 1, upstreams: 1 }])
  const local = await piko.admin('/status/cluster/nodes/local')
  expect(JSON.parse(local.text)).toMatchObject({ endpoints: { [ENDPOINT]: 1 } })
  expect((await piko.admin(`/status/cluster/nodes/${nodes[0]?.id}`)).text).toBe(local.text)
  expect(await piko.admin('/status/cluster/nodes/unknown')).toEqual({ status: 404, text: '' })
  expect((await piko.admin('/nothing')).status).toBe(404)
})

test('the metrics report upstreams, nodes and the size of an HTTP/1.1 request', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(GET)
  const peer = await service.connection()
  await peer.head()
  peer.send('HTTP/1.1 201 Created\r\nContent-Length: 3\r\n\r\nabc')
  await client.message()
  await expect.poll(async () => piko.metric('piko_proxy_requests_in_flight')).toBe(0)
  for (const [line, value] of [
    ['piko_proxy_request_size_bytes_sum', GET.length],
    ['piko_upstreams_connected_upstreams', 1],
    ['piko_upstreams_registered_endpoints', 1],
    ['piko_cluster_nodes{status="active"}', 1],
  ] as const) {
    expect([line, await piko.metric(line)]).toEqual([line, value])
  }
  await piko.agent.stop()
  await expect.poll(async () => piko.metric('piko_upstreams_connected_upstreams')).toBe(0)
  expect(await piko.metric('piko_upstreams_registered_endpoints')).toBe(0)
})
