import { expect, test } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import { RequestTap } from './request-tap.ts'

function createTap() {
  return new RequestTap(
    'n1',
    new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 }),
  )
}

function outcome(status = 200, endpointId = 'shop'): Outcome {
  const headers = ['Host', 'shop.example', 'Authorization', 's3cret', 'User-Agent', 'curl']
  const request = {
    endpointId,
    method: 'GET',
    host: 'shop.example',
    target: '/a?key=s3cret',
    protocol: 'HTTP/1.1',
    headers,
  } as unknown as EdgeRequest
  return {
    request,
    status,
    responseHeaders: ['Set-Cookie', 's3cret', 'ETag', '"1"'],
    requestBytes: 0,
    responseBytes: 3,
    attempts: 1,
    reason: undefined,
    cause: undefined,
  }
}

test('RequestTap: streams requests only while a viewer is polling', () => {
  const tap = createTap()
  expect(tap.take('a', {}, 0).requests).toEqual([])
  tap.finished(outcome(), { durationMs: 1.26 }, 10)
  expect(tap.take('a', {}, 20).requests).toMatchObject([
    { node_id: 'n1', path: '/a', status: 200, duration_ms: 1.3 },
  ])
  expect(tap.take('a', {}, 30).requests).toEqual([])
  tap.finished(outcome(), { durationMs: 1 }, 5_031)
  expect(tap.take('a', {}, 5_032).requests).toEqual([])
})

test('RequestTap: does not expose credentials', () => {
  const tap = createTap()
  tap.take('a', {}, 0)
  tap.finished(outcome(), { durationMs: 1 }, 0)
  const [seen] = tap.take('a', {}, 0).requests
  expect(JSON.stringify(seen)).not.toContain('s3cret')
  expect(seen).toMatchObject({
    request_headers: { 'User-Agent': ['curl'] },
    response_headers: { Etag: ['"1"'] },
  })
})

test('RequestTap: a viewer gets only the requests that match its filter, at most 50 per second', () => {
  const tap = createTap()
  tap.take('errors', { status: '5xx' }, 0)
  tap.take('missing', { status: '404', endpoint: 'wiki' }, 0)
  for (let i = 0; i < 120; i++) tap.finished(outcome(502), { durationMs: 1 }, 500)
  tap.finished(outcome(502), { durationMs: 1 }, 1_000)
  tap.finished(outcome(404), { durationMs: 1 }, 1_000)
  tap.finished(outcome(404, 'wiki'), { durationMs: 1 }, 1_000)
  expect(tap.take('errors', {}, 1_000)).toMatchObject({ skipped: 70, requests: { length: 51 } })
  expect(tap.take('missing', {}, 1_000).requests).toHaveLength(1)
})

test('RequestTap: a viewer that keeps polling is never evicted', () => {
  const tap = createTap()
  tap.take('a', {}, 0)
  tap.take('a', {}, 4_000)
  tap.finished(outcome(), { durationMs: 1 }, 6_000)
  expect(tap.take('a', {}, 8_000).requests).toHaveLength(1)
})

test('RequestTap: samples a burst, then one request per second, and keeps them 15 minutes', () => {
  const tap = createTap()
  for (let ms = 0; ms < 2_500; ms++) tap.finished(outcome(), { durationMs: ms }, ms)
  const recent = tap.listRecent({}, 2_500)
  expect(recent).toHaveLength(20)
  expect(recent.slice(-3).map((request) => request.duration_ms)).toEqual([19, 1_000, 2_000])
  expect(JSON.stringify(recent)).not.toContain('s3cret')
  expect(tap.listRecent({}, 901_500)).toHaveLength(1)
})

test.each([
  ['one endpoint', () => outcome(500, 'busy')],
  ['many endpoints', (i) => outcome(500, `busy-${i % 300}`)],
  ['successes', (i) => outcome(200, `busy-${i}`)],
  ['made-up names', (i) => ({ ...outcome(500, `made-up-${i}`), attempts: 0 })],
])('RequestTap: a flood of %s neither evicts nor starves other failures', (_name, flood) => {
  const tap = createTap()
  tap.finished(outcome(500, 'before'), { durationMs: 1 }, 0)
  for (let i = 0; i < 20_000; i++) tap.finished(flood(i), { durationMs: 1 }, i)
  tap.finished(outcome(500, 'during'), { durationMs: 1 }, 19_999)
  for (const endpoint of ['before', 'during']) {
    expect(tap.listRecent({ endpoint, outcome: ['service_error'] }, 20_000)).toHaveLength(1)
  }
  expect(tap.listRecent({}, 20_000).length).toBeLessThanOrEqual(200)
})

test('RequestTap: oversized requests stay within the byte limits', () => {
  const tap = createTap()
  const long = '\u0001'.repeat(2_000)
  for (let i = 0; i < 100; i++) {
    const large = { ...outcome(502, i + long), attempts: 0, reason: long }
    Object.assign(large.request, { host: long, target: long, headers: ['Accept', long] })
    tap.finished(large, { durationMs: 1 }, 0)
  }
  const recent = tap.listRecent({}, 0)
  expect(JSON.stringify(recent[0]).length).toBeLessThan(4_096)
  expect(JSON.stringify(recent).length).toBeLessThan(32_768)
})
