import { expect, test } from 'vitest'
import { WholeLines, PING_MS, WorkerSilence } from './worker-process.ts'

test('WholeLines: lines stay whole wherever the stream is cut', () => {
  const text = '{"a":1}\n{"b":"ü"}\n\nlast'
  const bytes = Buffer.from(text)
  for (let cut = 0; cut <= bytes.length; cut++) {
    const written: string[] = []
    const lines = new WholeLines((chunk) => written.push(Buffer.from(chunk).toString()))
    lines.data(bytes.subarray(0, cut))
    lines.data(bytes.subarray(cut))
    lines.end()
    expect(written.every((chunk) => chunk.endsWith('\n'))).toBe(true)
    expect(written.join('')).toBe(`${text}\n`)
  }
})

/** When a worker that was last heard at 0 counts as frozen; undefined: not within two minutes. */
function frozenAtMs({ queuedShare = 0, isHeard = (nowMs) => nowMs === 0, stepMs = PING_MS }) {
  const silence = new WorkerSilence(0)
  for (let nowMs = 0; nowMs < 120_000; nowMs += stepMs) {
    if (isHeard(nowMs)) silence.heard()
    if (silence.isFrozen(nowMs, () => 1_000_000 + nowMs * queuedShare)) return nowMs
  }
  return undefined
}

test('WorkerSilence: a worker that sends nothing for 8 s is frozen', () => {
  expect(frozenAtMs({})).toBe(8_000)
  expect(frozenAtMs({ isHeard: (nowMs) => nowMs % 8_000 === 0 })).toBeUndefined()
})

test('WorkerSilence: a worker that waits for a core is not frozen', () => {
  expect(frozenAtMs({ queuedShare: 0.99 })).toBeUndefined()
  // One that spins is, when it has had its time.
  expect(frozenAtMs({ queuedShare: 0.5 })).toBe(15_500)
})

test('WorkerSilence: a pause of the whole machine does not count', () => {
  expect(frozenAtMs({ stepMs: 30_000 })).toBeUndefined()
})

test('WorkerSilence: a worker has a minute for its first message', () => {
  expect(frozenAtMs({ isHeard: () => false })).toBe(60_000)
})
