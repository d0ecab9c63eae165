import { beforeEach, expect, test, vi } from 'vitest'
import { DeletedTenants } from '../../base/tenants/deleted-tenants.ts'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { AccessLog } from '#io/log/access-log.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import type { ErrorCause } from '#io/net/http/local-reply.ts'
import { ShareEndpoints } from '../../ingress/access/share-endpoints.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import { RequestTelemetry } from '../../proxy/request-telemetry.ts'
import { EVICTED_RESPONSE } from '../../proxy/routing/failure.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { STEP_MS } from './traffic-points.ts'
import { TrafficView } from './traffic-view.ts'

beforeEach(() => {
  vi.useFakeTimers({ now: 100 * STEP_MS })
  return () => vi.useRealTimers()
})

const STEP_COUNT = 90
const NO_FIELDS = { allowList: [], blockList: [] }

/** A node with real telemetry; `n2` gives no response. */
function startNode({ isSharing = false, isAuthDisabled = true } = {}) {
  const metrics = new Metrics()
  const shares = new ShareEndpoints({ sharingRule: isSharing ? {} : undefined }, { isAuthDisabled })
  const telemetry = new RequestTelemetry({
    metrics,
    shares,
    accessLog: new AccessLog(new RecordingLogger(), {
      disable: true,
      level: 'info',
      maxLineBytes: 1_024,
      requestHeaders: NO_FIELDS,
      responseHeaders: NO_FIELDS,
    }),
    endpointMetricsMax: 10,
  })
  const counts = { retries: 0, limited: 0 }
  const calls = new FakeCalls()
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  table.addNode('n2', '10.0.0.2:8003', 0)
  const view = new TrafficView({
    table,
    tenants: { deleted: new DeletedTenants() },
    shares,
    calls: calls.from('n1'),
    retryBudget: {
      get sentCount() {
        return counts.retries
      },
    },
    limits: { totals: () => [{ total: counts.limited }] },
  })
  telemetry.watch(view.watcher)
  calls.handle('n1', ...view.handlers)
  return { view, telemetry, counts, table, metrics }
}

function request(
  telemetry: RequestTelemetry,
  endpointId: string,
  end: ErrorCause | number = 200,
  reply?,
): void {
  const cause = typeof end === 'string' ? end : undefined
  telemetry.finished(telemetry.started(), {
    request: {
      endpointId,
      protocol: 'HTTP/1.1',
      method: 'GET',
      target: '/',
      host: '',
      headers: [],
    } as unknown as EdgeRequest,
    routeKey: toRouteKey('', endpointId),
    status: typeof end === 'string' ? 502 : end,
    responseHeaders: [],
    requestBytes: 0,
    responseBytes: 0,
    attempts: 1,
    reason: cause,
    cause,
    reply,
  })
}

test('TrafficView: a data point appears after its 10-second interval and is kept for 15 minutes', async () => {
  const { view, telemetry, counts } = startNode()
  request(telemetry, 'shop')
  request(telemetry, 'wiki', 'timeout')
  counts.retries = 3
  const requests = async (search = {}) => {
    const { points, errors } = await view.read({ tenant: '', ...search })
    const counted = points.flatMap((point, i) => (point.requests > 0 ? [{ i, ...point }] : []))
    return { errors, counted }
  }
  vi.advanceTimersByTime(STEP_MS + 900)
  expect(await requests()).toEqual({ errors: {}, counted: [] })
  vi.advanceTimersByTime(100)
  const point = { i: STEP_COUNT - 1, time: new Date(100 * STEP_MS).toISOString() }
  const errors = { timeout: 1 }
  expect(await requests()).toMatchObject({
    errors,
    counted: [{ ...point, requests: 2, errors: 1, retries: 3, limited: 0 }],
  })
  expect(await requests({ endpoint: 'shop' })).toMatchObject({
    errors: {},
    counted: [{ ...point, requests: 1, errors: 0 }],
  })
  expect(await requests({ endpoint: 'shop', tenant: 'acme' })).toMatchObject({ counted: [] })

  vi.advanceTimersByTime((STEP_COUNT - 1) * STEP_MS)
  expect(await requests()).toMatchObject({ errors, counted: [{ i: 0, requests: 2 }] })
  vi.advanceTimersByTime(STEP_MS)
  expect(await requests()).toEqual({ errors: {}, counted: [] })
})

test('TrafficView: outcomes and reasons appear at once, and only within the window', async () => {
  const { view, telemetry } = startNode()
  request(telemetry, 'shop', 'timeout')
  vi.advanceTimersByTime(90_000)
  request(telemetry, 'shop', 500)
  const read = async (minutes) => view.read({ tenant: '', endpoint: 'shop', minutes })
  expect((await read(2)).outcomes).toEqual({ service_error: 1, service_unreachable: 1 })
  expect((await read(1)).outcomes).toEqual({ service_error: 1 })
  expect((await read(1)).reasons).toMatchObject([{ outcome: 'service_error' }])
})

test('TrafficView: failing endpoints are listed for a minute', async () => {
  const { view, telemetry } = startNode()
  request(telemetry, 'wiki', 'timeout')
  request(telemetry, 'private', 'refused')
  for (let i = 0; i < 2; i++) request(telemetry, 'shop', 'service_unreachable')
  for (const endpoint of ['shop', 'fine']) request(telemetry, endpoint)
  vi.advanceTimersByTime(STEP_MS + 1_000)
  const failing = [
    { endpoint_id: 'shop', tenant_id: '', requests: 3, errors: { service_unreachable: 2 } },
    { endpoint_id: 'wiki', tenant_id: '', requests: 1, errors: { timeout: 1 } },
  ]
  expect(await view.read({ tenant: '' })).toMatchObject({ failing })
  expect(await view.read({ tenant: '', endpoint: 'shop' })).toMatchObject({ failing: [] })
  vi.advanceTimersByTime(60_000)
  expect(await view.read({ tenant: '' })).toMatchObject({ failing: [] })
})

test("TrafficView: reports a service's response statuses separately from Piko's own errors", async () => {
  const { view, telemetry } = startNode()
  for (const end of [200, 404, 500, 503, 999, 'timeout'] as const) request(telemetry, 'shop', end)
  request(telemetry, 'broken', 500)
  request(telemetry, 'fine', 404)
  vi.advanceTimersByTime(STEP_MS + 1_000)
  const shop = { errors: { timeout: 1 }, statuses: { '2xx': 1, '4xx': 1, '5xx': 3 } }
  expect(await view.read({ tenant: '', endpoint: 'shop' })).toMatchObject(shop)
  expect(await view.read({ tenant: '' })).toMatchObject({
    statuses: { '2xx': 1, '4xx': 2, '5xx': 4 },
    failing: [{ endpoint_id: 'shop', ...shop }, { endpoint_id: 'broken' }],
  })
})

test("TrafficView: lists each endpoint's last minute of traffic, busiest first", async () => {
  const { view, telemetry } = startNode()
  request(telemetry, 'wiki')
  for (const end of [200, 503, 'timeout'] as const) request(telemetry, 'shop', end)
  vi.advanceTimersByTime(STEP_MS + 1_000)
  expect((await view.readByEndpoint({})).endpoints).toMatchObject([
    { endpoint_id: 'shop', requests: 3, errors: { timeout: 1 }, statuses: { '2xx': 1, '5xx': 1 } },
    { endpoint_id: 'wiki', requests: 1 },
  ])
  vi.advanceTimersByTime(60_000)
  expect((await view.readByEndpoint({})).endpoints).toMatchObject([
    { requests: 0 },
    { requests: 0 },
  ])
})

test('TrafficView: lists a node that does not respond as missing', async () => {
  const { view } = startNode()
  const missing = [{ id: 'n2', error: 'no response' }]
  expect(await view.read({ tenant: '' })).toMatchObject({ missing_nodes: missing })
  expect(await view.read({ tenant: '', node: 'n2' })).toMatchObject({ missing_nodes: missing })
  expect(await view.read({ tenant: '', node: 'n1' })).toMatchObject({ missing_nodes: [] })
})

test.each([
  [{ isSharing: true, isAuthDisabled: false }, ['local--web', 'shop']],
  [{ isSharing: false, isAuthDisabled: false }, ['local--web', 'public-ann--web', 'shop']],
  [{ isSharing: false, isAuthDisabled: true }, ['public-ann--web', 'shop']],
])('TrafficView: with %j, the failing offline endpoints are %j', async (options, ids) => {
  const { view, telemetry } = startNode(options)
  for (const id of ['public-ann--web', 'local--web', 'shop']) request(telemetry, id, 'timeout')
  vi.advanceTimersByTime(STEP_MS + 1_000)
  const { health } = await view.readByEndpoint({ canReadPrivate: true })
  for (const endpoints of [
    health.filter(({ failing }) => failing),
    health.filter((endpoint) => !endpoint.stopped_share),
    (await view.read({ tenant: '' })).failing,
  ])
    expect(endpoints.map((endpoint) => endpoint.endpoint_id).toSorted()).toEqual(ids)
})

test('TrafficView: requests that arrived while a share was stopped do not make it fail', async () => {
  const { view, telemetry, table } = startNode()
  vi.spyOn(table, 'countUpstreams').mockReturnValue(1)
  request(telemetry, 'local--restarted', 'no_upstreams')
  request(telemetry, 'local--broken', 'timeout')
  vi.advanceTimersByTime(STEP_MS + 1_000)
  const { health } = await view.readByEndpoint({ canReadPrivate: true })
  expect(health).toHaveLength(2)
  for (const endpoints of [
    health.filter((endpoint) => endpoint.failing || endpoint.last_error),
    (await view.read({ tenant: '' })).failing,
  ])
    expect(endpoints).toMatchObject([{ endpoint_id: 'local--broken' }])
})

test.each([
  ['a stopped service', 'service_unreachable', undefined, [1, 1, 1], true],
  ['a slow service', 'timeout', undefined, [1, 1, 1], true],
  ['a truncated response', 'service_failed', undefined, [1, 1, 1], true],
  ['a lost tunnel', 'tunnel_lost', undefined, [1, 1, 1], true],
  ['a 500', 500, undefined, [1, 0, 0], true],
  ['a failed relay', 'relay', undefined, [0, 0, 0], undefined],
  ['a node out of memory', 'service_failed', EVICTED_RESPONSE, [0, 0, 0], undefined],
])('TrafficView: attributes %s on a share', async (_, end, reply, counts, isShareError) => {
  const { view, telemetry, table, metrics } = startNode({ isSharing: true })
  vi.spyOn(table, 'countUpstreams').mockReturnValue(1)
  for (const id of ['public-ann--web', 'shop']) request(telemetry, id, end, reply)
  const { health } = await view.readByEndpoint({ canReadPrivate: true })
  expect(health.map((endpoint) => endpoint.share_error)).toEqual([isShareError, undefined])
  const lines = (await metrics.text()).split('\n')
  const total = (name) =>
    lines
      .filter((line) => line.startsWith(`piko_${name}_total`))
      .reduce((sum, line) => sum + Number(line.split(' ')[1]), 0)
  const names = ['proxy_share_requests', 'proxy_share_errors', 'endpoint_share_errors']
  expect(names.map(total)).toEqual(counts)
})
