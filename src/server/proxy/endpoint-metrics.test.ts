import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { EndpointMetrics } from './endpoint-metrics.ts'

const MINUTE_MS = 60_000

/** Metrics with the given number of slots. `ask` records requests to an endpoint. */
function measured(placesMax: number) {
  const metrics = new Metrics()
  const endpoints = new EndpointMetrics(metrics, placesMax, () => true, {
    has: (key) => key === 'share',
  })
  return {
    ask: (endpoint: string, count = 1, { nowMs = 1, hadUpstream = true, status = 200 } = {}) => {
      const routeKey = asRouteKey(endpoint)
      const cause = status >= 500 ? ('timeout' as const) : undefined
      for (let i = 0; i < count; i++) {
        endpoints.record({ routeKey, status, durationMs: 7, cause, hadUpstream }, nowMs)
      }
    },
    /** Request counts by endpoint and status class. */
    requests: async (): Promise<Record<string, number>> => {
      const lines = (await metrics.text()).matchAll(
        /^piko_endpoint_requests_total\{endpoint="(.*)",status="(.*)"\} (\d+)$/gm,
      )
      return Object.fromEntries(
        Array.from(lines, ([, endpoint, status, n]) => [`${endpoint} ${status}`, Number(n)]),
      )
    },
    text: async () => metrics.text(),
  }
}

test('EndpointMetrics: counts requests by endpoint and status, and errors by reason', async () => {
  const { ask, requests, text } = measured(2)
  ask('a', 2)
  ask('a', 1, { status: 504 })
  ask('acme\u001forders', 1, { status: 404 })
  expect(await requests()).toEqual({ 'a 2xx': 2, 'a 5xx': 1, 'acme/orders 4xx': 1 })
  const page = await text()
  expect(page).toContain('piko_endpoint_errors_total{endpoint="a",reason="timeout"} 1\n')
  expect(page).toContain('piko_endpoint_request_latency_seconds_bucket{endpoint="a",le="0.01"} 3\n')
})

test('EndpointMetrics: counts an endpoint under the label "other" when the cardinality limit is reached', async () => {
  const { ask, requests } = measured(1)
  ask('a')
  ask('b', 2)
  expect(await requests()).toEqual({ 'a 2xx': 1, 'other 2xx': 2 })
})

test('EndpointMetrics: at the cardinality limit, a busier endpoint replaces the least busy tracked endpoint', async () => {
  const { ask, requests, text } = measured(2)
  ask('busy', 10)
  ask('idle', 3)
  ask('new', 5)
  ask('new', 1, { nowMs: MINUTE_MS })
  expect(await requests()).toEqual({ 'busy 2xx': 10, 'new 2xx': 1, 'other 2xx': 5 })
  expect(await text()).not.toContain('idle')
})

test('EndpointMetrics: a tracked endpoint keeps its series unless an untracked endpoint is busier', async () => {
  const { ask, requests } = measured(1)
  ask('a', 5)
  ask('b', 5)
  ask('b', 1, { nowMs: MINUTE_MS })
  expect(await requests()).toEqual({ 'a 2xx': 5, 'other 2xx': 6 })
})

test('EndpointMetrics: endpoints without an upstream get no series of their own', async () => {
  const { ask, requests } = measured(10)
  for (let i = 0; i < 100; i++) ask(`made-up-${i}`, 1, { hadUpstream: false, status: 502 })
  expect(await requests()).toEqual({ 'other 5xx': 100 })
})

test('EndpointMetrics: replaces at most a tenth of the series per minute under churn', async () => {
  const { ask, requests } = measured(20)
  let before = Object.keys(await requests())
  for (let minute = 0; minute < 10; minute++) {
    for (let i = 0; i < 500; i++) {
      ask(`e-${minute}-${i}`, i, { nowMs: minute * MINUTE_MS + 1 })
    }
    const now = Object.keys(await requests())
    expect(now.length).toBeLessThanOrEqual(21)
    if (minute > 0) {
      expect(now.filter((name) => !before.includes(name)).length).toBeLessThanOrEqual(2)
    }
    before = now
  }
})

test('EndpointMetrics: an endpoint limit of 0 disables per-endpoint metrics', async () => {
  const { ask, requests } = measured(0)
  ask('a')
  expect(await requests()).toEqual({})
})

test('EndpointMetrics: a share yields its slot to any other endpoint, however busy', async () => {
  const { ask, requests } = measured(1)
  ask('share', 100)
  ask('shop')
  ask('shop', 1, { nowMs: MINUTE_MS })
  ask('share', 100, { nowMs: MINUTE_MS })
  ask('shop', 1, { nowMs: 2 * MINUTE_MS })
  expect(await requests()).toEqual({ 'shop 2xx': 2, 'other 2xx': 101 })
})
