import { exponentialDelayMs } from '#std/backoff.ts'

export interface EjectionConfig {
  /** The ejection duration after the first failure. */
  readonly baseEjectionTimeMs: number
  readonly ejectionTimeMaxMs: number
}

/** The consecutive failure count is reset this long after an ejection ends. */
const FAILURE_COUNT_RESET_MS = 30_000

/**
 * Outlier ejection with exponential backoff. A target that fails is temporarily ejected from load
 * balancing, and the duration doubles with each consecutive failure. `Key` identifies a target.
 */
export class OutlierEjection<Key> {
  private readonly config: EjectionConfig
  private readonly records = new Map<Key, { until: number; failures: number }>()

  constructor(config: EjectionConfig) {
    this.config = config
  }

  /** True if no failures are being tracked. */
  get isEmpty(): boolean {
    return this.records.size === 0
  }

  recordFailure(key: Key, nowMs: number): void {
    for (const [otherKey, { until }] of this.records) {
      if (until + FAILURE_COUNT_RESET_MS <= nowMs) this.records.delete(otherKey)
    }
    const { failures, until } = this.records.get(key) ?? { failures: 0, until: nowMs }
    // An ejected target can still be used as a last resort. Failures during an ejection do not
    // extend the ejection.
    if (nowMs < until) return
    const { baseEjectionTimeMs, ejectionTimeMaxMs } = this.config
    const durationMs = exponentialDelayMs(failures, {
      minMs: baseEjectionTimeMs,
      maxMs: ejectionTimeMaxMs,
    })
    this.records.set(key, { until: nowMs + durationMs, failures: failures + 1 })
  }

  recordRecovery(key: Key): void {
    this.records.delete(key)
  }

  isEjected(key: Key, nowMs: number): boolean {
    const record = this.records.get(key)
    return record !== undefined && nowMs < record.until
  }
}
