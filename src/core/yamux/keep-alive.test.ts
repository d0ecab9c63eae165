import { expect, test } from 'vitest'
import { FAST_KEEP_ALIVE } from './config.ts'
import { KeepAlive } from './keep-alive.ts'
import type { KeepAliveAction } from './keep-alive.ts'
import { DECAY_MS, OVERLOAD_SIGNALS_PER_SECOND, OverloadDetector } from './overload-detector.ts'

/** Ticks each second up to `untilMs`, and returns all results except `quiet`. */
function run(
  keepAlive: KeepAlive,
  fromMs: number,
  untilMs: number,
): Record<number, KeepAliveAction> {
  const pulses: Record<number, KeepAliveAction> = {}
  for (let nowMs = fromMs; nowMs <= untilMs; nowMs += 1_000) {
    const pulse = keepAlive.tick(nowMs)
    if (pulse !== 'quiet') pulses[nowMs] = pulse
    if (pulse === 'dead') break
  }
  return pulses
}

test('KeepAlive: pings an idle peer after the interval and declares it dead after the timeout', () => {
  const keepAlive = new KeepAlive(30_000, 10_000, 0)
  expect(run(keepAlive, 1_000, 100_000)).toEqual({ 30_000: 'ping', 40_000: 'dead' })
})

test('KeepAlive: any received byte counts as a reply to a ping', () => {
  const keepAlive = new KeepAlive(30_000, 10_000, 0)
  run(keepAlive, 1_000, 39_000)
  keepAlive.onReceived(39_500)
  expect(run(keepAlive, 40_000, 79_000)).toEqual({ 70_000: 'ping' })
})

test('KeepAlive: sends no ping while bytes arrive', () => {
  const keepAlive = new KeepAlive(30_000, 10_000, 0)
  for (let nowMs = 1_000; nowMs < 200_000; nowMs += 1_000) {
    if (nowMs % 29_000 === 0) keepAlive.onReceived(nowMs)
    expect(keepAlive.tick(nowMs)).toBe('quiet')
  }
})

test('KeepAlive: time during which the local process was suspended does not count toward the timeout', () => {
  const keepAlive = new KeepAlive(30_000, 10_000, 0)
  run(keepAlive, 1_000, 31_000)
  expect(keepAlive.tick(600_000)).toBe('quiet')
  keepAlive.onReceived(600_001)
  expect(keepAlive.tick(601_000)).toBe('quiet')
})

test.each(Object.entries(FAST_KEEP_ALIVE))(
  'KeepAlive: the %s detects an unresponsive peer within 10 s',
  (_, { keepAliveIntervalMs, keepAliveTimeoutMs }) => {
    // The last byte arrives just after a tick, which is the worst case.
    const keepAlive = new KeepAlive(keepAliveIntervalMs, keepAliveTimeoutMs, 1)
    expect(Object.values(run(keepAlive, 1_000, 10_000))).toEqual(['ping', 'dead'])
  },
)

/** Returns when the first of `count` sessions times out after all their peers go silent at once. */
function firstEndMs(count: number): number {
  const strain = new OverloadDetector()
  const all = Array.from({ length: count }, () => new KeepAlive(5_000, 3_000, 0, strain))
  for (let nowMs = 1_000; ; nowMs += 1_000) {
    if (all.map((keepAlive) => keepAlive.tick(nowMs)).includes('dead')) return nowMs
  }
}

test('KeepAlive: the timeout grows by 20 s when many sessions are unresponsive at once', () => {
  expect([OVERLOAD_SIGNALS_PER_SECOND - 1, OVERLOAD_SIGNALS_PER_SECOND].map(firstEndMs)).toEqual([
    8_000, 28_000,
  ])
})

test('KeepAlive: the ping interval triples during overload and returns to normal afterwards', () => {
  const strain = new OverloadDetector()
  const keepAlive = new KeepAlive(5_000, 3_000, 0, strain)
  strain.markOverloaded(15_000)
  expect(run(keepAlive, 1_000, 15_000)).toEqual({ 15_000: 'ping' })
  const fadedMs = 15_000 + DECAY_MS
  keepAlive.onReceived(fadedMs)
  expect(run(keepAlive, fadedMs, fadedMs + 10_000)).toEqual({
    [fadedMs + 5_000]: 'ping',
    [fadedMs + 8_000]: 'dead',
  })
})

test('OverloadDetector: the overload level counts signals per second and decays linearly', () => {
  const strain = new OverloadDetector()
  for (let i = 1; i < OVERLOAD_SIGNALS_PER_SECOND; i++) strain.recordSignal(0)
  for (let i = 1; i < OVERLOAD_SIGNALS_PER_SECOND; i++) strain.recordSignal(1_000)
  expect(strain.level(1_000)).toBe(0)
  strain.recordSignal(1_000)
  expect([0, 0.5, 1, 2].map((part) => strain.level(1_000 + part * DECAY_MS))).toEqual([
    1, 0.5, 0, 0,
  ])
})

test('KeepAlive: late timer ticks on many sessions signal overload', () => {
  const strain = new OverloadDetector()
  for (let i = 0; i < OVERLOAD_SIGNALS_PER_SECOND; i++)
    new KeepAlive(5_000, 3_000, 0, strain).tick(1_500)
  expect(strain.level(1_500)).toBe(1)
})
