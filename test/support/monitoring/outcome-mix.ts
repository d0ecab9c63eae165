import { Agent } from 'node:http'
import { expect, onTestFinished } from 'vitest'
import { ApiClient } from '../admin/api-client.ts'
import { send } from '../http/http-client.ts'
import { HttpService } from '../http/http-service.ts'
import { ENDPOINT, type RunningServer, startAgent } from '../piko/piko.ts'

/** The settings that `sendOutcomeMix` needs: `startServer([], JSON.stringify(MIX_SETTINGS))`. */
export const MIX_SETTINGS = {
  proxy: {
    hold: '0s',
    access: [
      { endpoint: ENDPOINT, path: '/denied', allow: ['public'], networks: ['192.0.2.0/24'] },
      { endpoint: ENDPOINT, path: '/limited', allow: ['public'], rate: '1/h' },
      { endpoint: ENDPOINT, allow: ['public'] },
    ],
  },
}

/** The counts differ, so that a count under the wrong name fails a test. */
export const MIX_OUTCOMES = {
  succeeded: 6,
  service_error: 2,
  service_unreachable: 3,
  no_agent: 1,
  denied: 5,
  rate_limited: 4,
}

/**
 * Sends requests for ENDPOINT to `edge`, through an agent on `owner`, and waits until MIX_OUTCOMES
 * are counted. Leaves the endpoint online and failing: its service is unreachable.
 */
export async function sendOutcomeMix(
  edge: RunningServer,
  { owner = edge, adminHeaders = {} } = {},
): Promise<void> {
  const api = new ApiClient(edge, adminHeaders)
  const service = await HttpService.start(({ url }, response) => {
    response.writeHead(Number(url.slice(1)) || 200).end()
  })
  onTestFinished(async () => service.close())
  const { port } = service
  const params = { id: ENDPOINT }
  const connect = async () => {
    const agent = await startAgent(owner.addresses.upstream, { port })
    await api.get('getEndpoint', { params, query: { wait: 'online' } })
    return agent
  }
  // One connection stays on one worker, and each worker has its own rate limiter.
  const client = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(() => client.destroy())
  const request = async (path, status, count = 1) => {
    for (let i = 0; i < count; i++)
      expect((await send(edge.addresses.proxy, { path, agent: client })).status).toBe(status)
  }

  const agent = await connect()
  await request('/denied', 403, MIX_OUTCOMES.denied)
  await request('/limited', 200)
  await request('/limited', 429, MIX_OUTCOMES.rate_limited)
  // A service's own 4xx is a success.
  for (const status of [200, 302, 401, 404, 429]) await request(`/${status}`, status)
  await request('/503', 503, MIX_OUTCOMES.service_error)
  await agent.stop()
  await expect.poll(async () => api.get('getEndpoint', { params })).toMatchObject({ state: 'gone' })
  await request('/', 502, MIX_OUTCOMES.no_agent)
  await connect()
  await service.close()
  await request('/', 502, MIX_OUTCOMES.service_unreachable)
  const query = { endpoint: ENDPOINT }
  await expect
    .poll(async () => (await api.get('getTraffic', { query })).outcomes)
    .toEqual(MIX_OUTCOMES)
}
