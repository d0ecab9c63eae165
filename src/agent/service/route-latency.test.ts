import { expect, test } from 'vitest'
import { getRoute, RouteLatency } from './route-latency.ts'

function toRoute(line, host = 'app.test') {
  const [method, target] = line.split(' ')
  return getRoute({ head: { method }, target, headers: ['Host', host] })
}

test.each([
  ['GET /socket.io/?EIO=4&sid=abc', 'GET /socket.io/?EIO=4&sid=xyz'],
  ['GET /devices/17/commands', 'GET /devices/f81d4fae-7dec-11d0/commands'],
])('%s and %s have the same route', (first, second) => {
  expect(toRoute(first)).toBe(toRoute(second))
})

test.each([
  ['GET /socket.io/?sid=abc', 'POST /socket.io/?sid=abc'],
  ['GET /v1/kv/a', 'GET /v1/kv/a?wait=30s'],
  ['GET /devices/17/commands', 'GET /devices/17/firmware'],
])('%s and %s have different routes', (first, second) => {
  expect(toRoute(first)).not.toBe(toRoute(second))
})

test('a route includes the host, and has a bounded length', () => {
  expect(toRoute('GET /', 'a.test')).not.toBe(toRoute('GET /', 'b.test'))
  expect(toRoute(`GET /${'a'.repeat(9_000)}`, 'b'.repeat(9_000))).toHaveLength(200)
})

test('a long poll stays slow if it is often answered at once', () => {
  const latency = new RouteLatency()
  expect(latency.isSlow('poll')).toBe(false)
  for (const latencyMs of [20_000, 1, 1, 1, 20_000, 1, 1, 1]) latency.record('poll', latencyMs)
  expect(latency.isSlow('poll')).toBe(true)
})

test('one slow response does not make a page slow, and a stall is forgotten', () => {
  const latency = new RouteLatency()
  for (const latencyMs of [50, 5_000]) latency.record('page', latencyMs)
  expect(latency.isSlow('page')).toBe(false)
  for (let i = 0; i < 100; i++) latency.record('page', 30_000)
  expect(latency.isSlow('page')).toBe(true)
  for (let i = 0; i < 60; i++) latency.record('page', 50)
  expect(latency.isSlow('page')).toBe(false)
})
