import { beforeEach, expect, test, vi } from 'vitest'
import { UsageMeter } from './usage-meter.ts'
import { RETAINED_ENDPOINTS_MAX, iterateRows, type BucketJson } from './usage-bucket.ts'
import { addUsage, createUsage, type Usage } from './usage-counts.ts'

const START = Date.parse('2026-07-01T12:59:00Z')
const SHOP = { tenantId: 'acme', endpointId: 'shop' }

beforeEach(() => {
  vi.useFakeTimers({ now: START })
  return () => vi.useRealTimers()
})

/** `acme/shop` and `acme/` for the rest of a tenant. */
function usageIn(bucket: BucketJson): Record<string, Partial<Usage>> {
  return Object.fromEntries(
    Array.from(iterateRows(bucket), ({ tenantId, endpointId = '', usage }) => [
      `${tenantId}/${endpointId}`,
      Object.fromEntries(Object.entries(usage).filter(([, count]) => count > 0)),
    ]),
  )
}

test('UsageMeter: attributes a request to its endpoint, and a rejected request to its tenant', () => {
  const meter = new UsageMeter()
  const use = { requestBytes: 10, responseBytes: 20, durationMs: 1.6 }
  meter.finished({ request: SHOP, attempts: 1 }, use)
  meter.finished({ request: { ...SHOP }, attempts: 0 }, use)
  meter.finished({ request: { tenantId: 'acme', endpointId: 'made-up' }, attempts: 0 }, use)
  meter.finished({ request: { endpointId: undefined }, attempts: 0 }, use)
  const one = { requests: 1, receivedBytes: 10, sentBytes: 20, connectionMs: 2 }
  expect(usageIn(meter.read())).toEqual({
    'acme/': one,
    'acme/shop': { requests: 2, receivedBytes: 20, sentBytes: 40, connectionMs: 4 },
    '/': one,
  })
})

test('UsageMeter: records usage in the correct hour after a fast clock is corrected', () => {
  vi.setSystemTime(Date.parse('2028-07-01T12:00:00Z'))
  const meter = new UsageMeter()
  vi.setSystemTime(START)
  expect(meter.read().sinceMs).toBe(START)
})

test("UsageMeter: splits a connection's and a tunnel's usage across the hours that they span", () => {
  const meter = new UsageMeter()
  const hours: BucketJson[] = []
  meter.onHourEnd((bucket) => hours.push(bucket))
  const end = meter.tunnelOpened('acme', 'shop')
  let bytes = 0
  const read = () => ({ requestBytes: bytes, responseBytes: 0, durationMs: Date.now() - START })
  meter.connected({ request: SHOP, attempts: 1 }, read)

  bytes = 70
  vi.advanceTimersByTime(60_000)
  meter.read()
  bytes = 100
  vi.advanceTimersByTime(1_000)
  end()
  end()
  meter.finished({ request: SHOP, attempts: 1 }, read())
  expect(hours.map(usageIn)).toEqual([
    { 'acme/': {}, 'acme/shop': { receivedBytes: 70, connectionMs: 60_000, tunnelMs: 60_000 } },
  ])
  expect(usageIn(meter.read())).toEqual({
    'acme/': {},
    'acme/shop': { requests: 1, receivedBytes: 30, connectionMs: 1_000, tunnelMs: 1_000 },
  })
})

test('UsageMeter: above the endpoint limit, the busiest endpoints keep their own rows and the totals stay exact', () => {
  const meter = new UsageMeter()
  const use = { requestBytes: 1, responseBytes: 0, durationMs: 0 }
  const ask = (i: number) => meter.finished({ request: { endpointId: `e${i}` }, attempts: 1 }, use)
  for (let i = 0; i < 10; i++) ask(i)
  for (let i = 0; i < 2 * RETAINED_ENDPOINTS_MAX + 1; i++) ask(i)
  const rows = [...iterateRows(meter.read())]
  const total = createUsage()
  for (const { usage } of rows) addUsage(total, usage)
  expect(total).toMatchObject({ requests: 2_011, receivedBytes: 2_011 })
  expect(rows).toHaveLength(1 + RETAINED_ENDPOINTS_MAX + 1)
  expect(rows.filter(({ usage }) => usage.requests === 2)).toHaveLength(10)
})
