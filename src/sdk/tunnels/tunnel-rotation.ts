import { formatDuration } from '#std/duration.ts'
import type { Random } from '#std/prng.ts'
import type { PikoError } from '../connect/piko-error.ts'
import type { DialQueue, QueuedDial } from './dial-queue.ts'
import type { DialResult } from './handshake-info.ts'
import { RedialBackoff } from './redial-backoff.ts'

const MAX_AGE_MS = { min: 1_000, max: 7 * 86_400_000 } as const

/** When a rotation starts, as fractions of the maximum age. The rest is for requests to finish. */
const WINDOW = { start: 0.4, width: 0.25 } as const

/** How long a rotation insists on opening the new tunnel before it retires the old one. */
const OVERLAP_TIMEOUT = { ageFraction: 0.1, maxMs: 10_000 } as const

/** A hung dial times out early enough to be retried before the tunnel reaches its maximum age. */
const DIAL_TIMEOUT = { ageFraction: 0.1, minMs: 5_000 } as const

/** Returns the validation error for a maximum age, if any. */
export function validateMaxAge(maxAgeMs: number): string | undefined {
  const { min, max } = MAX_AGE_MS
  const isInRange = Number.isFinite(maxAgeMs) && maxAgeMs >= min && maxAgeMs <= max
  if (maxAgeMs === 0 || isInRange) return undefined
  return `must be 0, or between ${formatDuration(min)} and ${formatDuration(max)}`
}

/**
 * Picks a random delay for a new tunnel's rotation, away from those of the listener's other
 * tunnels. There is one more candidate than siblings, and each sibling rules out at most one.
 */
export function pickRotationDelayMs(
  maxAgeMs: number,
  siblingDelaysMs: readonly number[],
  random: Random = Math.random,
): number {
  const length = siblingDelaysMs.length + 1
  const spacingMs = (maxAgeMs * WINDOW.width) / length
  const firstMs = maxAgeMs * WINDOW.start + random() * spacingMs
  const candidates = Array.from({ length }, (_, index) => firstMs + index * spacingMs).filter(
    (delayMs) => siblingDelaysMs.every((otherMs) => Math.abs(delayMs - otherMs) >= spacingMs / 2),
  )
  return candidates[Math.floor(random() * candidates.length)] ?? firstMs
}

export interface DialFailure {
  readonly reason: PikoError
  readonly result: DialResult
}

export interface TunnelRotationOptions {
  readonly maxAgeMs: number
  /** When the listener's other tunnels rotate, as `performance.now()` timestamps. */
  readonly siblingTimesMs: readonly number[]
  readonly dialQueue: DialQueue
  readonly origin: string
  /** Opens a new session and retires the old one. Resolves with the failure, if any. */
  readonly replace: (signal: AbortSignal, timeoutMs: number) => Promise<DialFailure | undefined>
  /** Called for each failure after OVERLAP_TIMEOUT. The rotation retries until it is stopped. */
  readonly onOverdue: (failure: DialFailure) => void
}

/** Schedules the dials that replace one session before it reaches `connect.max_age`. */
export class TunnelRotation implements QueuedDial {
  /** A `performance.now()` timestamp. */
  readonly startsAtMs: number
  private readonly options: TunnelRotationOptions
  private readonly backoff = new RedialBackoff()
  private abortController: AbortController | undefined
  private timer: NodeJS.Timeout | undefined

  constructor(options: TunnelRotationOptions) {
    this.options = options
    const nowMs = performance.now()
    const siblingDelaysMs = options.siblingTimesMs.map((timeMs) => timeMs - nowMs)
    const delayMs = pickRotationDelayMs(options.maxAgeMs, siblingDelaysMs)
    this.startsAtMs = nowMs + delayMs
    this.schedule(delayMs)
  }

  async dial(): Promise<boolean> {
    const { maxAgeMs, replace, onOverdue } = this.options
    this.abortController = new AbortController()
    const { signal } = this.abortController
    const timeoutMs = Math.max(DIAL_TIMEOUT.minMs, maxAgeMs * DIAL_TIMEOUT.ageFraction)
    const failure = await replace(signal, timeoutMs)
    if (failure === undefined || signal.aborted) return true
    const { needsOtherNode, retryAfterMs, isFromNode } = failure.result
    const backoffMs = needsOtherNode
      ? this.backoff.nextSearchDelayMs()
      : this.backoff.nextFailureDelayMs()
    const overlapMs = Math.min(OVERLAP_TIMEOUT.maxMs, maxAgeMs * OVERLAP_TIMEOUT.ageFraction)
    const delayMs = Math.max(Math.min(backoffMs, overlapMs), retryAfterMs)
    this.schedule(delayMs)
    if (performance.now() + delayMs > this.startsAtMs + overlapMs) onOverdue(failure)
    return isFromNode
  }

  stop(): void {
    clearTimeout(this.timer)
    this.options.dialQueue.delete(this.options.origin, this)
    this.abortController?.abort()
  }

  private schedule(delayMs: number): void {
    const { dialQueue, origin } = this.options
    this.timer = setTimeout(() => dialQueue.add(origin, this, false), delayMs).unref()
  }
}
