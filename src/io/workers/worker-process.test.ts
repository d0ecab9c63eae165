import { expect, test } from 'vitest'
import { LineBuffer, PING_INTERVAL_MS, WorkerWatchdog } from './worker-process.ts'

test('LineBuffer: writes complete lines however the stream is split', () => {
  const text = '{"a":1}\n{"b":"ü"}\n\nlast'
  const bytes = Buffer.from(text)
  for (let cut = 0; cut <= bytes.length; cut++) {
    const written: string[] = []
    const lines = new LineBuffer((chunk) => written.push(Buffer.from(chunk).toString()))
    lines.data(bytes.subarray(0, cut))
    lines.data(bytes.subarray(cut))
    lines.end()
    expect(written.every((chunk) => chunk.endsWith('\n'))).toBe(true)
    expect(written.join('')).toBe(`${text}\n`)
  }
})

/**
 * Returns when a worker that last responded at time 0 is declared frozen, if within two minutes.
 */
function frozenAtMs({
  queuedShare = 0,
  isHeard = (nowMs) => nowMs === 0,
  stepMs = PING_INTERVAL_MS,
}) {
  const silence = new WorkerWatchdog(0)
  for (let nowMs = 0; nowMs < 120_000; nowMs += stepMs) {
    if (isHeard(nowMs)) silence.recordMessage()
    if (silence.isHung(nowMs, () => 1_000_000 + nowMs * queuedShare)) return nowMs
  }
  return undefined
}

test('WorkerWatchdog: a worker that sends nothing for 8 s is considered hung', () => {
  expect(frozenAtMs({})).toBe(8_000)
  expect(frozenAtMs({ isHeard: (nowMs) => nowMs % 8_000 === 0 })).toBeUndefined()
})

test('WorkerWatchdog: a worker that is waiting for CPU time is not considered hung', () => {
  expect(frozenAtMs({ queuedShare: 0.99 })).toBeUndefined()
  // A busy-looping worker is frozen once it has had enough CPU time.
  expect(frozenAtMs({ queuedShare: 0.5 })).toBe(15_500)
})

test('WorkerWatchdog: ignores time during which the whole machine was paused', () => {
  expect(frozenAtMs({ stepMs: 30_000 })).toBeUndefined()
})

test("WorkerWatchdog: allows a minute for a worker's first message", () => {
  expect(frozenAtMs({ isHeard: () => false })).toBe(60_000)
})
