import type { Exemplar } from './open-metrics.ts'

/** Prometheus' default buckets, in seconds. */
export const LATENCY_BUCKETS: readonly number[] = [
  0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
]

/** Histogram buckets for sizes: 256 B to 4 MiB, growing by a factor of 4. */
export const SIZE_BUCKETS: readonly number[] = Array.from({ length: 8 }, (_, i) => 256 * 4 ** i)

/**
 * Minimum time before a bucket's exemplar is replaced. Exemplars are only read once per scrape, and
 * cost more to record than the count.
 */
const EXEMPLAR_INTERVAL_SECONDS = 1

/** A histogram with per-bucket counts. Cumulative counts are computed at scrape time. */
export class Histogram {
  readonly bounds: readonly number[]
  /** The count in each bucket: one per upper bound, plus the +Inf bucket. */
  readonly counts: Float64Array
  sum = 0
  /** The latest exemplar of each bucket. Empty until a request is traced. */
  readonly exemplars: (Exemplar | undefined)[] = []

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  /** Records a value. Pass `traceId` if it comes from a traced request. */
  observe(value: number, traceId?: string): void {
    let bucket = 0
    while (bucket < this.bounds.length && value > (this.bounds[bucket] as number)) bucket += 1
    this.counts[bucket] = (this.counts[bucket] as number) + 1
    this.sum += value
    if (traceId !== undefined) this.recordExemplar(bucket, value, traceId)
  }

  private recordExemplar(bucket: number, value: number, traceId: string): void {
    const timestampSeconds = Date.now() / 1_000
    const lastExemplarSeconds = this.exemplars[bucket]?.timestampSeconds ?? 0
    if (Math.abs(timestampSeconds - lastExemplarSeconds) < EXEMPLAR_INTERVAL_SECONDS) return
    // Copy the id. It may be a slice of the request head, which would keep the whole head in
    // memory.
    const traceIdCopy = Buffer.from(traceId, 'latin1').toString('latin1')
    this.exemplars[bucket] = { traceId: traceIdCopy, value, timestampSeconds }
  }
}
