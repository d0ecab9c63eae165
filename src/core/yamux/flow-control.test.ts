import assert from 'node:assert/strict'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { LONG_STREAM_BYTES, ReceiveWindow, SendWindow } from './flow-control.ts'
import { INITIAL_WINDOW_BYTES, UINT32_MAX } from './frame.ts'

test('SendWindow: equals granted minus sent bytes, capped at 2^32 − 1', () => {
  const step = fc.record({
    grant: fc.integer({ min: 0, max: UINT32_MAX }),
    share: fc.double({ min: 0, max: 1, noNaN: true }),
  })
  fc.assert(
    fc.property(fc.array(step), (steps) => {
      const window = new SendWindow()
      let model = INITIAL_WINDOW_BYTES
      for (const { grant, share } of steps) {
        const count = Math.floor(model * share)
        window.take(count)
        window.grant(grant)
        model = Math.min(UINT32_MAX, model - count + grant)
        expect(window.available).toBe(model)
      }
    }),
  )
})

test('SendWindow: allows sending the last byte of the window and asserts on any further byte', () => {
  const window = new SendWindow()
  window.take(INITIAL_WINDOW_BYTES)
  expect(window.available).toBe(0)
  expect(() => window.take(1)).toThrow('must not exceed its flow-control window')
})

/**
 * Creates a window whose clock advances by `stepsMs` on each read, so that it grows and shrinks.
 */
function windowOf(stepsMs: Iterator<number>): ReceiveWindow {
  let nowMs = 0
  const clockMs = () => (nowMs += stepsMs.next().value)
  return new ReceiveWindow({ rttMs: 50, windowBytesMax: 2 ** 22, clockMs, growWindow: () => true })
}

const STEPS_MS = fc.infiniteStream(fc.constantFrom(0, 10, 150, 5_000))

test('ReceiveWindow: available, buffered and not yet credited bytes always add up to the window size', () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(400_000)), { size: 'large' })
  fc.assert(
    fc.property(STEPS_MS, steps, (stepsMs, moves) => {
      const window = windowOf(stepsMs)
      let left = INITIAL_WINDOW_BYTES
      let held = 0
      let owed = 0
      for (const [isReceiving, byteCount] of moves) {
        if (isReceiving) {
          assert.equal(window.reserve(byteCount), byteCount <= left)
          if (byteCount > left) continue
          window.deliver(byteCount)
          left -= byteCount
          held += byteCount
        } else {
          const count = Math.min(byteCount, held)
          const isDue = (owed + count) * 2 >= INITIAL_WINDOW_BYTES + window.grownBytes
          const credit = window.consume(count)
          assert.equal(credit > 0, isDue)
          held -= count
          owed = isDue ? 0 : owed + count
          left += credit
        }
        assert.equal(window.bufferedBytes, held)
        assert.equal(left + held + owed, INITIAL_WINDOW_BYTES + window.grownBytes)
      }
    }),
  )
})

test('ReceiveWindow: the peer always has credit once all bytes are consumed, up to the maximum window', () => {
  fc.assert(
    fc.property(STEPS_MS, fc.infiniteStream(fc.nat()), (stepsMs, shares) => {
      const window = windowOf(stepsMs)
      let credit = INITIAL_WINDOW_BYTES
      for (let round = 0; round < 50; round++) {
        const count = 1 + (shares.next().value % credit)
        expect(window.reserve(count)).toBe(true)
        window.deliver(count)
        credit += window.consume(count) - count
        expect(credit).toBeGreaterThan(0)
        expect(credit).toBeLessThanOrEqual(2 ** 22)
        expect(window.grownBytes).toBeGreaterThanOrEqual(0)
      }
    }),
  )
})

test('ReceiveWindow: on a low-latency link, the window grows only for a long transfer', () => {
  const bytesPerMs = 200_000
  let consumed = 0
  const window = new ReceiveWindow({
    rttMs: 0.1,
    windowBytesMax: 2 ** 24,
    clockMs: () => consumed / bytesPerMs,
    growWindow: () => true,
  })
  const readUpTo = (byteCount: number) => {
    while (consumed + 65_536 < byteCount) {
      window.reserve(65_536)
      window.deliver(65_536)
      consumed += 65_536
      window.consume(65_536)
    }
  }
  readUpTo(LONG_STREAM_BYTES)
  expect(window.grownBytes).toBe(0)
  readUpTo(2 * LONG_STREAM_BYTES)
  expect((INITIAL_WINDOW_BYTES + window.grownBytes) / bytesPerMs).toBeCloseTo(64)
})

test('ReceiveWindow: asserts if more is consumed than was delivered', () => {
  const window = windowOf([].values())
  window.reserve(2)
  window.deliver(2)
  expect(() => window.consume(3)).toThrow('must not exceed delivered bytes')
})
