import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'

/**
 * The minimum wait. Node.js timers have a resolution of 1 ms, so a shorter wait would only cost
 * CPU.
 */
const WAIT_MS_MIN = 1

/** The token bucket's burst size: one second's worth of bytes. */
const BURST_MS = 1_000

/**
 * A bandwidth limit in bytes per second, as a token bucket that may be overdrawn:
 *
 *     debt   0 ─────────────── 1 s ───────────────── 2 s ──────────────────▶
 *              streams proceed     streams are queued    new requests are
 *                                  (`isInDebt`)       rejected (`isSaturated`)
 */
export class BandwidthLimiter {
  private readonly bytesPerSecond: number
  private bucketFullAtMs: number | undefined
  /** Callbacks of the waiting streams, in FIFO order. */
  private readonly queue: (() => void)[] = []
  private timer: NodeJS.Timeout | undefined

  constructor(bytesPerSecond: number) {
    this.bytesPerSecond = bytesPerSecond
  }

  get isInDebt(): boolean {
    return this.getDebtMs() > 0
  }

  /** Whether the bucket is overdrawn by more than one second's worth of bytes. */
  get isSaturated(): boolean {
    return this.getDebtMs() > BURST_MS
  }

  /** Charges bytes to the bucket. A negative count refunds them. */
  consume(byteCount: number): void {
    const costMs = (1_000 * byteCount) / this.bytesPerSecond
    this.bucketFullAtMs = chargeBucket(this.bucketFullAtMs, costMs, performance.now())
  }

  /** Calls `resume` once the bucket is no longer overdrawn and all earlier waiters have resumed. */
  wait(resume: () => void): void {
    this.queue.push(resume)
    this.timer ??= this.scheduleResume()
  }

  private scheduleResume(): NodeJS.Timeout {
    const waitMs = Math.max(WAIT_MS_MIN, this.getDebtMs())
    // The waiting connections keep the process alive, so the timer does not have to.
    return setTimeout(() => this.resumeWaiters(), waitMs).unref()
  }

  private resumeWaiters(): void {
    while (this.queue.length > 0 && !this.isInDebt) this.queue.shift()?.()
    this.timer = this.queue.length > 0 ? this.scheduleResume() : undefined
  }

  private getDebtMs(): number {
    return bucketDebtMs(this.bucketFullAtMs, performance.now()) - BURST_MS
  }
}
