import { expect, test } from 'vitest'
import { ApiClient } from '../../support/api-client.ts'
import { startCluster } from '../../support/cluster.ts'
import { MIX_OUTCOMES, MIX_SETTINGS, sendOutcomeMix } from '../../support/outcome-mix.ts'
import { ENDPOINT } from '../../support/piko.ts'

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
})
