import { beforeEach, expect, test, vi } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { TrafficRecorder, TRACKED_ENDPOINTS_MAX } from './traffic-recorder.ts'
import { mergeHealthReports, toHealthDocument } from './health-report.ts'

beforeEach(() => {
  vi.useFakeTimers()
  return () => vi.useRealTimers()
})

const OUTCOMES = {
  ok: { status: 404, attempts: 1 },
  error: { status: 500, attempts: 1 },
  denied: { status: 403, attempts: 1, cause: 'refused', reason: 'forbidden' },
  loop: { status: 508, attempts: 1, cause: 'refused', reason: 'loop' },
  cancelled: { status: 499, attempts: 1, cause: 'client_closed', reason: 'closed' },
  disconnect: { status: 101, attempts: 1 },
  unknown: { status: 502, attempts: 0, cause: 'no_upstreams', reason: 'no available upstreams' },
}

function create() {
  const dependencies = { random: Math.random, getInFlightCount: () => 0 }
  return new TrafficRecorder(new ClusterTable('n1', dependencies))
}

function record(health, name, routeKey = 'shop') {
  vi.advanceTimersByTime(1)
  health.finished({ request: {}, ...OUTCOMES[name], routeKey }, {}, performance.now())
}

function read(...processes) {
  const reports = mergeHealthReports(processes.flatMap((health) => health.reportHealth(null, 0)))
  return reports.map((report) => toHealthDocument(report, true))
}

test.each([
  ['error', true],
  ['ok ok ok ok error error', false],
  ['ok ok ok ok error error error', true],
  ['error error error ok', false],
  ['error denied cancelled disconnect', true],
  ['denied loop cancelled', false],
])('after "%s", failing is %s with any number of processes', (sequence, failing) => {
  for (const length of [1, 2, 3]) {
    const processes = Array.from({ length }, create)
    for (const [i, name] of sequence.split(' ').entries()) record(processes[i % length], name)
    expect(read(...processes)).toMatchObject([{ failing }])
  }
})

test('a connection has one outcome, however often it resumes', () => {
  const health = create()
  for (const request of [{}, { resume: {} }]) {
    const result = { ...OUTCOMES.disconnect, request, routeKey: 'db' }
    health.connected(result)
    health.finished(result, {}, performance.now())
  }
  expect(read(health)[0].outcomes).toEqual({ succeeded: 1 })
})

test('errors and idle endpoints expire after 15 minutes', () => {
  const health = create()
  const readLater = () => {
    vi.advanceTimersByTime(8 * 60_000)
    health.prune()
    return read(health)
  }
  record(health, 'error')
  expect(readLater()).toMatchObject([{ errors: 1, failing: true }])
  record(health, 'denied')
  expect(readLater()).toMatchObject([{ requests: 1, failing: false, last_error: undefined }])
  expect(readLater()).toEqual([])
})

test('neither healthy endpoints nor made-up names displace a failing endpoint', () => {
  const health = create()
  record(health, 'error')
  for (let i = 0; i < 2 * TRACKED_ENDPOINTS_MAX; i++) {
    record(health, 'ok', `real-${i}`)
    record(health, 'unknown', `made-up-${i}`)
  }
  record(health, 'error', toRouteKey('acme', 'shop'))
  expect(read(health)).toHaveLength(1_000)
  expect(read(health).filter(({ failing }) => failing)).toMatchObject([
    { endpoint_id: 'shop', tenant_id: '' },
    { endpoint_id: 'shop', tenant_id: 'acme' },
  ])
})
