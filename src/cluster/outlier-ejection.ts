import { growingMs } from '../std/backoff.ts'

export interface EjectionTimes {
  /** The ejection duration after the first failure. */
  readonly ejectMs: number
  readonly ejectMaxMs: number
}

/** A key's failure count resets this long after its last ejection ended. */
const FORGET_MS = 30_000

/**
 * Temporarily ejects keys that failed, so that the caller can prefer others. The ejection duration
 * doubles with each consecutive failure.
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
    // An ejected key can still be used as a last resort. Failures then do not extend the ejection.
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
