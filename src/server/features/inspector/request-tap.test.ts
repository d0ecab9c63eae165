import { expect, test } from 'vitest'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { Outcome } from '../../routing/client-exchange.ts'
import { RequestTap } from './request-tap.ts'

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

test('RequestTap: collects requests only while a viewer is polling', () => {
  const tap = new RequestTap('n1')
  expect(tap.isActive).toBe(false)
  expect(tap.take('a', {}, 0).requests).toEqual([])
  tap.finished(outcome(), { durationMs: 1.26 }, 10)
  expect(tap.take('a', {}, 20).requests).toMatchObject([
    { node_id: 'n1', path: '/a', status: 200, duration_ms: 1.3 },
  ])
  expect(tap.take('a', {}, 30).requests).toEqual([])
  expect(tap.isActive).toBe(true)
  tap.finished(outcome(), { durationMs: 1 }, 5_031)
  expect(tap.isActive).toBe(false)
})

test('RequestTap: does not expose credentials', () => {
  const tap = new RequestTap('n1')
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
  const tap = new RequestTap('n1')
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
  const tap = new RequestTap('n1')
  tap.take('a', {}, 0)
  tap.take('a', {}, 4_000)
  tap.finished(outcome(), { durationMs: 1 }, 6_000)
  expect(tap.take('a', {}, 8_000).requests).toHaveLength(1)
})
