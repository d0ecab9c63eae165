import type { Socket } from 'node:net'

/** The CPU time that one client gets per event-loop iteration. */
const CLIENT_QUOTA_MS = 1

/**
 * A client that overruns its quota skips later event-loop iterations to compensate, for up to this
 * much time. The cap is needed because a suspended process would look like a huge overrun.
 */
const DEBT_MS_MAX = 16

/**
 * A long iteration repays this fraction of its duration. Otherwise a client that was being served
 * during a GC or CPU throttling would then wait for many long iterations.
 */
const REPAID_FRACTION = 1 / 4

/**
 * Reading a request is this many times cheaper than other work. Requests must reach the request
 * queue faster than it serves them. Otherwise they wait in their sockets, where nothing sees them.
 */
const REQUEST_DISCOUNT = 8

/** The discount covers only the time that an ordinary request takes to read. */
const REQUEST_MS = 0.1

/**
 * One client's quota of event-loop time, for fairness. One read can cost a thousand times more than
 * another of the same size, and Node reads up to 2 MiB per socket per iteration, so work is
 * measured in time. Once the quota is used up, further work is deferred to a later iteration:
 *
 *     iteration 1:  ████████ a ████████ │ b │ c │      a has used two quotas
 *     iteration 2:                      │ b │ c │
 *     iteration 3:  ███ a ███           │ b │ c │
 *
 * This is not a rate limit: when nothing else is waiting, iterations follow each other immediately.
 */
export class LoopQuota {
  readonly quotaMs: number
  /** The requests that the work since the last `charge` has delivered. */
  requestCount = 0
  /**
   * Time charged to the quota so far. The quota is refilled only once this reaches `quotaMs`, so
   * most event-loop iterations need no refill callback.
   */
  private usedMs = 0
  private readonly waiters = new Set<() => void>()
  private isRefillScheduled = false
  private isResumingWaiters = false

  constructor(quotaMs = CLIENT_QUOTA_MS) {
    this.quotaMs = quotaMs
  }

  /** Whether new work must be deferred with `wait`. */
  get isExhausted(): boolean {
    return this.usedMs >= this.quotaMs || (this.waiters.size > 0 && !this.isResumingWaiters)
  }

  /** Charges the time since `startMs`, a `performance.now()` timestamp, to the quota. */
  charge(startMs: number): void {
    const elapsedMs = performance.now() - startMs
    this.usedMs += Math.max(
      elapsedMs / REQUEST_DISCOUNT,
      elapsedMs - this.requestCount * REQUEST_MS,
    )
    this.requestCount = 0
    if (this.usedMs >= this.quotaMs) this.scheduleRefill()
  }

  /** Queues `resume` to run once, in FIFO order, in a later iteration that has quota left. */
  wait(resume: () => void): void {
    this.waiters.add(resume)
    this.scheduleRefill()
  }

  private scheduleRefill(): void {
    if (this.isRefillScheduled) return
    this.isRefillScheduled = true
    const sinceMs = performance.now()
    setImmediate(() => this.refill(performance.now() - sinceMs))
  }

  private refill(waitedMs: number): void {
    const { waiters, quotaMs } = this
    this.isRefillScheduled = false
    const repaidMs = Math.max(quotaMs, waitedMs * REPAID_FRACTION)
    this.usedMs = Math.min(Math.max(0, this.usedMs - repaidMs), DEBT_MS_MAX)
    this.isResumingWaiters = true
    for (const resume of waiters) {
      if (this.usedMs >= quotaMs) break
      waiters.delete(resume)
      resume()
    }
    this.isResumingWaiters = false
    if (waiters.size > 0 || this.usedMs >= quotaMs) this.scheduleRefill()
  }
}

/**
 * Returns a socket 'data' listener that calls `read` while the event-loop quota lasts. When the
 * quota is exhausted, the chunk is pushed back into the socket. The chunk is then still delivered
 * before EOF, and is not lost if the socket is handed over. While `isExempt` returns true, reads
 * bypass the quota.
 */
export function readWithQuota(
  socket: Socket,
  quota: LoopQuota,
  read: (chunk: Buffer) => void,
  isExempt?: () => boolean,
): (chunk: Buffer) => void {
  const resume = (): void => {
    if (socket.destroyed || !socket.listeners('data').includes(listener)) return
    socket.resume()
    while (!socket.isPaused() && socket.read() !== null);
  }
  const listener = (chunk: Buffer): void => {
    if (isExempt?.() === true) return read(chunk)
    if (quota.isExhausted) {
      socket.pause().unshift(chunk)
      return quota.wait(resume)
    }
    const startMs = performance.now()
    read(chunk)
    quota.charge(startMs)
  }
  return listener
}
