import { expect, test } from 'vitest'
import { UpstreamDemand } from './upstream-demand.ts'

const NEVER = Number.NEGATIVE_INFINITY

test('UpstreamDemand: keeps requesting upstreams while an agent listener cannot reach another node and upstreams keep arriving', () => {
  const listeners = { hasStuckListener: false, lastReplacementAtMs: NEVER }
  const search = new UpstreamDemand(listeners)
  expect(search.isActive(0, () => true)).toBe(false)
  listeners.hasStuckListener = true
  expect(search.isActive(1_000, () => true)).toBe(true)
  listeners.lastReplacementAtMs = 5_000
  expect(search.isActive(11_000, () => true)).toBe(true)
  listeners.hasStuckListener = false
  expect(search.isActive(12_000, () => true)).toBe(false)
})

test('UpstreamDemand: stops requesting upstreams for ten minutes if no upstream arrives', () => {
  const search = new UpstreamDemand({ hasStuckListener: true, lastReplacementAtMs: NEVER })
  expect([0, 6_000, 6_001, 600_000].map((nowMs) => search.isActive(nowMs, () => true))).toEqual([
    true,
    true,
    false,
    false,
  ])
  expect(search.isActive(606_001, () => true)).toBe(true)
})

test('UpstreamDemand: time during which no peer could hand over upstreams does not trigger the backoff', () => {
  const search = new UpstreamDemand({ hasStuckListener: true, lastReplacementAtMs: NEVER })
  expect([0, 5_000, 10_000].map((nowMs) => search.isActive(nowMs, () => false))).toEqual([
    false,
    false,
    false,
  ])
  expect(search.isActive(11_000, () => true)).toBe(true)
})
