import { growingMs } from '../std/backoff.ts'

export interface EjectionTimes {
  /** The ejection after the first failure. */
  readonly ejectMs: number
  readonly ejectMaxMs: number
}

/** A key without a failure for this long after its ejection has a clean record. */
const FORGET_MS = 30_000

/**
 * Keys that failed a moment ago; the caller prefers others. Each failure that follows another one
 * doubles the ejection.
 */
export class OutlierEjection<Key> {
  private readonly times: EjectionTimes
  private readonly records = new Map<Key, { until: number; failures: number }>()

  constructor(times: EjectionTimes) {
    this.times = times
  }

  /** Whether no key has failed recently. */
  get isEmpty(): boolean {
    return this.records.size === 0
  }

  failed(key: Key, nowMs: number): void {
    for (const [other, { until }] of this.records) {
      if (until + FORGET_MS <= nowMs) this.records.delete(other)
    }
    const { failures, until } = this.records.get(key) ?? { failures: 0, until: nowMs }
    // A key that is used during its ejection, because no other is left, keeps its record.
    if (nowMs < until) return
    const { ejectMs, ejectMaxMs } = this.times
    const durationMs = growingMs(failures, { minMs: ejectMs, maxMs: ejectMaxMs })
    this.records.set(key, { until: nowMs + durationMs, failures: failures + 1 })
  }

  recovered(key: Key): void {
    this.records.delete(key)
  }

  isEjected(key: Key, nowMs: number): boolean {
    const record = this.records.get(key)
    return record !== undefined && nowMs < record.until
  }
}
