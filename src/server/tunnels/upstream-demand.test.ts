import { expect, test } from 'vitest'
import { UpstreamDemand } from './upstream-demand.ts'

const NEVER = Number.NEGATIVE_INFINITY

test('UpstreamDemand: lasts while a listener is stuck and upstreams come', () => {
  const listeners = { hasStuckListener: false, movedHereMs: NEVER }
  const search = new UpstreamDemand(listeners)
  expect(search.isOn(0, () => true)).toBe(false)
  listeners.hasStuckListener = true
  expect(search.isOn(1_000, () => true)).toBe(true)
  listeners.movedHereMs = 5_000
  expect(search.isOn(11_000, () => true)).toBe(true)
  listeners.hasStuckListener = false
  expect(search.isOn(12_000, () => true)).toBe(false)
})

test('UpstreamDemand: ends for ten minutes when no upstream comes', () => {
  const search = new UpstreamDemand({ hasStuckListener: true, movedHereMs: NEVER })
  expect([0, 6_000, 6_001, 600_000].map((nowMs) => search.isOn(nowMs, () => true))).toEqual([
    true,
    true,
    false,
    false,
  ])
  expect(search.isOn(606_001, () => true)).toBe(true)
})

test('UpstreamDemand: a time when no node could help is no search that failed', () => {
  const search = new UpstreamDemand({ hasStuckListener: true, movedHereMs: NEVER })
  expect([0, 5_000, 10_000].map((nowMs) => search.isOn(nowMs, () => false))).toEqual([
    false,
    false,
    false,
  ])
  expect(search.isOn(11_000, () => true)).toBe(true)
})
