import type { BenchReport } from './bench-report.ts'

/** Collects the latencies and failure counts of a benchmark run. */
export class BenchStats {
  private readonly latencies = new LatencyHistogram()
  private readonly errors = new Map<string, number>()
  private failedCount = 0

  get count(): number {
    return this.latencies.count + this.failedCount
  }

  succeeded(durationMs: number): void {
    this.latencies.add(durationMs)
  }

  failed(kind: string): void {
    this.failedCount += 1
    this.errors.set(kind, (this.errors.get(kind) ?? 0) + 1)
  }

  report(durationMs: number): BenchReport {
    const { latencies } = this
    return {
      requests: this.count,
      failed: this.failedCount,
      durationMs,
      throughput: durationMs === 0 ? 0 : (latencies.count / durationMs) * 1_000,
      latencyMs: {
        p50: latencies.quantileMs(0.5),
        p90: latencies.quantileMs(0.9),
        p99: latencies.quantileMs(0.99),
        p999: latencies.quantileMs(0.999),
        max: latencies.maxMs,
      },
      errors: Object.fromEntries([...this.errors].sort(([, a], [, b]) => b - a)),
    }
  }
}

/** Ratio between consecutive bucket bounds. This also bounds the relative error of a quantile. */
const BUCKET_GROWTH = 1.01
const LN_BUCKET_GROWTH = Math.log(BUCKET_GROWTH)

/**
 * A latency histogram with exponential buckets, each 1% wider than the last. Memory use depends on
 * the largest latency, not on the number of samples:
 *
 *     1 µs   1.01   1.02 …        1 ms   1.01 …            60 s
 *     ├──────┼──────┼──────  …  ──┼──────┼──────  …  ───────┤    1,800 buckets
 */
export class LatencyHistogram {
  private readonly bucketCounts: number[] = []
  private sampleCount = 0
  maxMs = 0

  get count(): number {
    return this.sampleCount
  }

  add(durationMs: number): void {
    const durationUs = Math.max(1, durationMs * 1_000)
    const bucket = Math.floor(Math.log(durationUs) / LN_BUCKET_GROWTH)
    while (this.bucketCounts.length <= bucket) this.bucketCounts.push(0)
    this.bucketCounts[bucket] = (this.bucketCounts[bucket] as number) + 1
    this.sampleCount += 1
    this.maxMs = Math.max(this.maxMs, durationMs)
  }

  /** Returns the latency at the given quantile (0 to 1), or 0 if there are no samples. */
  quantileMs(quantile: number): number {
    let remainingSamples = Math.ceil(quantile * this.sampleCount)
    for (const [bucket, count] of this.bucketCounts.entries()) {
      remainingSamples -= count
      if (count > 0 && remainingSamples <= 0)
        return Math.min(this.maxMs, BUCKET_GROWTH ** (bucket + 1) / 1_000)
    }
    return this.maxMs
  }
}
