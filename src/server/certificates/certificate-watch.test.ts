import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { CertificateWatch } from './certificate-watch.ts'
import { EventBus } from '../events/event-bus.ts'

const DAY_MS = 86_400_000

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

test('CertificateWatch: warns two weeks, a week and a day before the end, and not again', () => {
  const bus = new EventBus('n1')
  const heard: string[] = []
  bus.subscribe(({ subject, data }) => heard.push(`${subject} ${String(data['expires'])}`))
  const certificates = [{ port: 'proxy', expiresMs: Date.now() + 20 * DAY_MS }]
  const watch = new CertificateWatch(bus, () => certificates)
  watch.start()
  const counts = [5, 2, 6, 5, 1, 5].map((days) => {
    vi.advanceTimersByTime(days * DAY_MS)
    return heard.length
  })
  expect(counts).toEqual([0, 1, 2, 2, 3, 3])
  expect(new Set(heard).size).toBe(1)
  // A renewed certificate is another one.
  certificates[0] = { port: 'proxy', expiresMs: Date.now() + 3 * DAY_MS }
  vi.advanceTimersByTime(DAY_MS)
  expect(heard.length).toBe(4)
  watch.stop()
  vi.advanceTimersByTime(3 * DAY_MS)
  expect(heard.length).toBe(4)
})
