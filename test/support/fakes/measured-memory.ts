import { onTestFinished, vi } from 'vitest'
import { ProcessMemory } from '#io/memory/process-memory.ts'

export const LIMIT_BYTES = 512 * 2 ** 20

/** A process on a fake clock, whose measurements the test sets as fractions of its limit. */
export function createMeasuredMemory() {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const sample = { limitBytes: LIMIT_BYTES, privateBytes: 0, socketBytes: 0, heapUsage: 0 }
  const reclaim = vi.fn(() => true)
  const memory = new ProcessMemory(LIMIT_BYTES)
  memory.runtime = { measure: () => ({ ...sample }), reclaim }
  const setUsage = (fraction, socketFraction = 0) => {
    sample.privateBytes = fraction * LIMIT_BYTES
    sample.socketBytes = socketFraction * LIMIT_BYTES
    vi.advanceTimersByTime(1_000)
    return memory.usage
  }
  return { memory, sample, reclaim, setUsage }
}
