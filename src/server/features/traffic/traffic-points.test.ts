import { expect, test } from 'vitest'
import { STEP_MS, sumErrors, buildPoints, quantile } from './traffic-points.ts'

const latency = [8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]
const errors = { no_upstreams: 1, client_closed: 3 }
const statuses = { '2xx': 4, '5xx': 2 }
const outcomes = { succeeded: 4, service_error: 2, no_agent: 1, cancelled: 3 }

test('buildPoints: a data point sums the counts of all nodes for its time interval', () => {
  const one = { step: 200, latency, errors, statuses, outcomes, retries: 5, limited: 6 }
  const two = { ...one, errors: { invented_later: 1 }, statuses: {}, outcomes: { succeeded: 9 } }
  const points = buildPoints([one, two], { firstStep: 196, lastStep: 201 })
  expect(points).toHaveLength(6)
  expect(points.at(-2)).toEqual({
    time: new Date(200 * STEP_MS).toISOString(),
    requests: 20,
    errors: 5,
    statuses: { '2xx': 4, '5xx': 2 },
    outcomes: { succeeded: 13, service_error: 2, no_agent: 1, cancelled: 3 },
    p50_ms: 3.1,
    p99_ms: 10_000,
    retries: 10,
    limited: 12,
  })
  expect(points.at(-1)).toMatchObject({ requests: 0, errors: 0, p50_ms: undefined })
  expect(sumErrors([one, two])).toEqual({ no_upstreams: 1, client_closed: 3, invented_later: 1 })
})

test.each([
  [[0, 0, 0], 0.5, undefined],
  [[10, 0, 0], 0.5, 0.5],
  [[10, 10, 0], 0.5, 1],
  [[10, 10, 0], 0.75, 1.5],
  [[0, 1, 1], 0.99, 2],
])('quantile: for the buckets %j, the %f quantile is %j', (counts, share, value) => {
  expect(quantile([1, 2], counts, share)).toBe(value)
})
