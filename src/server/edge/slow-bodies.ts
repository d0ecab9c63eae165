import type { Ticking } from '../../net/loop/coarse-timer.ts'

/** A request whose body is still being received. */
export interface IncomingBody {
  /** The number of body bytes received so far. */
  readonly requestBytes: number
  /** Whether the request is waiting for the client rather than for the upstream. */
  readonly awaitsClient: boolean
  /** Aborts the request because its body arrived too slowly. */
  tooSlow(): void
}

export type SlowBodyLimit = 'read_timeout' | 'min_body_rate'

export interface BodyPace {
  /** The maximum pause within a body. 0 disables the limit. */
  readonly idleMs: number
  /** The minimum rate in bytes per second, averaged over RATE_WINDOW_MS. 0 disables the limit. */
  readonly minRate: number
}

export function bodyPace(http: {
  readonly readTimeoutMs: number
  readonly minBodyRate: number
}): BodyPace {
  return { idleMs: http.readTimeoutMs, minRate: http.minBodyRate }
}

export interface SlowBodiesOptions extends BodyPace {
  readonly exceeded: (limit: SlowBodyLimit) => void
}

/** Long enough to tolerate clients that pause or briefly lose connectivity. */
const RATE_WINDOW_MS = 30_000

/**
 * A body's size and the time when data last arrived, and the same at the start of the rate window.
 */
interface Mark {
  bytes: number
  movedMs: number
  windowBytes: number
  windowMs: number
}

/**
 * Aborts requests whose clients send the body too slowly. All requests are polled once a second.
 * Time spent waiting for the upstream does not count.
 */
export class SlowBodies implements Ticking {
  private options: SlowBodiesOptions
  private readonly marks = new Map<IncomingBody, Mark>()

  constructor(options: SlowBodiesOptions) {
    this.options = options
  }

  configure(pace: BodyPace): void {
    this.options = { ...this.options, ...pace }
  }

  watch(body: IncomingBody): void {
    if (this.marks.has(body)) return
    this.marks.set(body, freshMark(body, performance.now()))
  }

  forget(body: IncomingBody): void {
    this.marks.delete(body)
  }

  /** Aborts a request whose body made no progress during the whole upstream timeout. */
  stalled(body: IncomingBody): void {
    this.end(body, 'read_timeout')
  }

  tick(nowMs: number): void {
    for (const [body, mark] of this.marks) {
      if (!body.awaitsClient) {
        Object.assign(mark, freshMark(body, nowMs))
        continue
      }
      const limit = this.limitMet(body, mark, nowMs)
      if (limit !== undefined) this.end(body, limit)
    }
  }

  private end(body: IncomingBody, limit: SlowBodyLimit): void {
    this.marks.delete(body)
    this.options.exceeded(limit)
    body.tooSlow()
  }

  private limitMet(body: IncomingBody, mark: Mark, nowMs: number): SlowBodyLimit | undefined {
    const { idleMs, minRate } = this.options
    const { requestBytes } = body
    if (requestBytes > mark.bytes) {
      mark.bytes = requestBytes
      mark.movedMs = nowMs
    } else if (idleMs > 0 && nowMs - mark.movedMs >= idleMs) {
      return 'read_timeout'
    }
    const windowMs = nowMs - mark.windowMs
    if (windowMs < RATE_WINDOW_MS) return undefined
    const rate = ((requestBytes - mark.windowBytes) * 1_000) / windowMs
    mark.windowBytes = requestBytes
    mark.windowMs = nowMs
    return rate < minRate ? 'min_body_rate' : undefined
  }
}

function freshMark({ requestBytes }: IncomingBody, nowMs: number): Mark {
  return { bytes: requestBytes, movedMs: nowMs, windowBytes: requestBytes, windowMs: nowMs }
}
