import type { Tickable } from '#io/net/loop/coarse-timer.ts'

/** A request whose body is still being received. */
export interface IncomingBody {
  /** The number of body bytes received so far. */
  readonly requestBytes: number
  /** Whether the request is waiting for the client rather than for the upstream. */
  readonly isWaitingForClient: boolean
  /** Aborts the request because its body arrived too slowly. */
  abortSlowBody(): void
}

export type SlowBodyLimit = 'read_timeout' | 'min_body_rate'

export interface BodyRateLimits {
  /** The idle timeout while reading a request body. 0 disables it. */
  readonly idleMs: number
  /** The minimum rate in bytes per second, averaged over RATE_WINDOW_MS. 0 disables the limit. */
  readonly minRate: number
}

export function toBodyRateLimits(http: {
  readonly readTimeoutMs: number
  readonly minBodyRate: number
}): BodyRateLimits {
  return { idleMs: http.readTimeoutMs, minRate: http.minBodyRate }
}

export interface SlowBodyMonitorOptions extends BodyRateLimits {
  readonly onExceeded: (limit: SlowBodyLimit) => void
}

/**
 * The window over which the upload rate is averaged. It is long enough to tolerate clients that
 * pause or briefly lose connectivity.
 */
const RATE_WINDOW_MS = 30_000

/** Tracks an upload's progress, both overall and since the start of the current rate window. */
interface BodyProgress {
  bytes: number
  lastDataAtMs: number
  windowStartBytes: number
  windowStartMs: number
}

/**
 * Aborts requests whose clients send the body too slowly. All requests are polled once a second.
 * Time spent waiting for the upstream does not count.
 */
export class SlowBodyMonitor implements Tickable {
  private options: SlowBodyMonitorOptions
  private readonly progressByBody = new Map<IncomingBody, BodyProgress>()

  constructor(options: SlowBodyMonitorOptions) {
    this.options = options
  }

  configure(limits: BodyRateLimits): void {
    this.options = { ...this.options, ...limits }
  }

  watch(body: IncomingBody): void {
    if (this.progressByBody.has(body)) return
    this.progressByBody.set(body, initialProgress(body, performance.now()))
  }

  unwatch(body: IncomingBody): void {
    this.progressByBody.delete(body)
  }

  /** Aborts a request whose body made no progress during the whole upstream timeout. */
  abortStalled(body: IncomingBody): void {
    this.abort(body, 'read_timeout')
  }

  tick(nowMs: number): void {
    for (const [body, progress] of this.progressByBody) {
      if (!body.isWaitingForClient) {
        Object.assign(progress, initialProgress(body, nowMs))
        continue
      }
      const limit = this.findExceededLimit(body, progress, nowMs)
      if (limit !== undefined) this.abort(body, limit)
    }
  }

  private abort(body: IncomingBody, limit: SlowBodyLimit): void {
    this.progressByBody.delete(body)
    this.options.onExceeded(limit)
    body.abortSlowBody()
  }

  private findExceededLimit(
    body: IncomingBody,
    progress: BodyProgress,
    nowMs: number,
  ): SlowBodyLimit | undefined {
    const { idleMs, minRate } = this.options
    const { requestBytes } = body
    if (requestBytes > progress.bytes) {
      progress.bytes = requestBytes
      progress.lastDataAtMs = nowMs
    } else if (idleMs > 0 && nowMs - progress.lastDataAtMs >= idleMs) {
      return 'read_timeout'
    }
    const windowMs = nowMs - progress.windowStartMs
    if (windowMs < RATE_WINDOW_MS) return undefined
    const rate = ((requestBytes - progress.windowStartBytes) * 1_000) / windowMs
    progress.windowStartBytes = requestBytes
    progress.windowStartMs = nowMs
    return rate < minRate ? 'min_body_rate' : undefined
  }
}

function initialProgress({ requestBytes }: IncomingBody, nowMs: number): BodyProgress {
  return {
    bytes: requestBytes,
    lastDataAtMs: nowMs,
    windowStartBytes: requestBytes,
    windowStartMs: nowMs,
  }
}
