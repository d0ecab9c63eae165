import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { EventBus } from '../../base/events/event-bus.ts'
import { CertificateList } from './certificate-list.ts'
import { CertificateMonitor, EVENTS_PER_HOUR_MAX } from './certificate-monitor.ts'

const DAY_MS = 86_400_000

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const endingIn = (days) => ({
  startsMs: Date.now() + (days - 90) * DAY_MS,
  expiresMs: Date.now() + days * DAY_MS,
})
const failing = (name, days, isConfigured = false) => ({
  port: 'proxy',
  validity: endingIn(days),
  automatic: { source: 'acme', name, tenantId: 'x', isConfigured, isOrderPending: false },
})

/** Collects a node's events. `known` holds those already emitted by other nodes. */
function watch(nodeId, certificates, known = []) {
  const bus = new EventBus(nodeId)
  const heard = []
  bus.subscribe((event) => heard.push(event))
  const isKnown = (id) => known.some((event) => event.id === id)
  new CertificateMonitor(bus, new CertificateList(() => certificates), isKnown).start()
  return heard
}

function wait(days) {
  vi.setSystemTime(Date.now() + days * DAY_MS)
  vi.advanceTimersByTime(2_000)
}

test('CertificateMonitor: warns once each at two weeks, one week and one day before expiry', () => {
  const certificates = [{ port: 'proxy', validity: endingIn(20.5) }]
  const heard = watch('n1', certificates)
  const counts = [5, 2, 6, 5, 2, 5].map((days) => {
    wait(days)
    return heard.length
  })
  expect(counts).toEqual([0, 1, 1, 2, 3, 3])
  expect(new Set(heard.map(({ subject, data }) => `${subject} ${data.expires}`)).size).toBe(1)
  // A renewed certificate gets its own warnings.
  certificates[0] = { port: 'proxy', validity: endingIn(3) }
  wait(1)
  expect(heard.length).toBe(4)
})

test('CertificateMonitor: every node reports its own certificate files, but only one node reports an ACME certificate', () => {
  const certificates = [{ port: 'admin', validity: endingIn(3) }, failing('a.test', 4)]
  const first = watch('n1', certificates)
  expect(first).toMatchObject([{ subject: 'admin' }, { subject: 'a.test', tenantId: 'x' }])
  expect(watch('n2', certificates, first)).toMatchObject([{ subject: 'admin' }])
})

test('CertificateMonitor: limits the hostnames reported per hour and reports configured hostnames first', () => {
  const many = Array.from({ length: 45 }, (_, i) => failing(`${i}.test`, 2))
  const heard = watch('n1', [...many, failing('own.test', 5, true)])
  vi.advanceTimersByTime(5_000)
  expect([heard.length, heard[0].subject]).toEqual([EVENTS_PER_HOUR_MAX, 'own.test'])
  vi.advanceTimersByTime(3_600_000)
  expect(new Set(heard.map(({ subject }) => subject)).size).toBe(2 * EVENTS_PER_HOUR_MAX)
})
