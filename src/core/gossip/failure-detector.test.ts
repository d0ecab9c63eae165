import { expect, test } from 'vitest'
import { AwakeClock } from './awake-clock.ts'
import { DEFAULT_GOSSIP_CONFIG, type GossipConfig } from './config.ts'
import { FailureDetector, LocalHealth } from './failure-detector.ts'

const config: GossipConfig = {
  ...DEFAULT_GOSSIP_CONFIG,
  address: '10.0.0.1:8003',
  generation: 1,
  join: [],
}

function heardEvery(gapsMs: readonly number[]): FailureDetector {
  const detector = new FailureDetector(config, 0)
  let nowMs = 0
  for (let i = 0; i < 200; i++) {
    nowMs += gapsMs[i % gapsMs.length] as number
    detector.recordHeartbeat(nowMs)
  }
  return detector
}

test('FailureDetector: uses the minimum timeout for a peer with regular heartbeats', () => {
  expect(heardEvery([100]).getTimeoutMs(1)).toBe(config.unreachableAfterMinMs)
})

test('FailureDetector: raises the timeout for a peer with irregular heartbeats, up to the maximum', () => {
  const halting = heardEvery([200, 1_000]).getTimeoutMs(1)
  expect(halting).toBeGreaterThan(config.unreachableAfterMinMs)
  expect(heardEvery([100, 5_000]).getTimeoutMs(1)).toBe(config.unreachableAfterMaxMs)
})

test('LocalHealth: late ticks raise the timeout multiplier and on-time ticks lower it', () => {
  const health = new LocalHealth(100)
  for (let i = 0; i < 50; i++) health.recordTick(500)
  expect(health.timeoutMultiplier).toBe(3)
  health.recordTick(1)
  expect(health.timeoutMultiplier).toBeGreaterThan(2.9)
  for (let i = 0; i < 200; i++) health.recordTick(1)
  expect(health.timeoutMultiplier).toBe(1)
})

test('AwakeClock: advances by one interval across a process stall, and not at all on a backward clock jump', () => {
  const clock = new AwakeClock(5_000, 100)
  expect(clock.observe(5_900)).toBe(false)
  expect(clock.nowMs).toBe(900)
  expect(clock.observe(70_000)).toBe(true)
  expect(clock.nowMs).toBe(1_000)
  expect(clock.observe(60_000)).toBe(true)
  expect(clock.nowMs).toBe(1_000)
  expect(clock.toCallerTime(1_050)).toBe(60_050)
})
