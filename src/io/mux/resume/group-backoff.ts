import { exponentialDelayMs } from '#std/backoff.ts'

/** Jitter takes up to half off each delay, so there are at most two probes a second at the end. */
const BACKOFF = { minMs: 50, maxMs: 1_000, factor: 1.5 }
/** How many waiters each success releases. Releasing all would waste n² attempts at a limit. */
const RELEASED_PER_SUCCESS = 32

/** Why a waiter may make an attempt. */
export type Turn = 'probe' | 'released' | 'cancelled'

/**
 * One exponential backoff for all connections that wait for the same thing. After each delay, one
 * of them probes. The others follow once an attempt succeeds. The timer does not keep the process
 * alive.
 */
export class GroupBackoff {
  /** New waiters go first, so that they do not queue behind some that keep failing. */
  private readonly newWaiters = new Set<(turn: Turn) => void>()
  private readonly retryingWaiters = new Set<(turn: Turn) => void>()
  private timer: NodeJS.Timeout | undefined
  private probeCount = 0
  private delayMinMs = 0

  async waitForTurn(signal: AbortSignal, isRetry: boolean): Promise<Turn> {
    if (signal.aborted) return 'cancelled'
    const waiters = isRetry ? this.retryingWaiters : this.newWaiters
    return new Promise((resolve) => {
      const cancel = (): void => waiter('cancelled')
      const waiter = (turn: Turn): void => {
        waiters.delete(waiter)
        signal.removeEventListener('abort', cancel)
        resolve(turn)
      }
      signal.addEventListener('abort', cancel)
      waiters.add(waiter)
      this.schedule()
    })
  }

  /** Hands a probe to the next waiter, because the one that got it no longer needs it. */
  passProbe(): void {
    this.release('probe')
  }

  onSuccess(): void {
    for (let i = 0; i < RELEASED_PER_SUCCESS; i++) this.release('released')
    this.restart(0)
  }

  /** Resets the backoff. From now on, each delay is at least `delayMinMs`. */
  restart(delayMinMs: number): void {
    clearTimeout(this.timer)
    this.timer = undefined
    this.probeCount = 0
    this.delayMinMs = delayMinMs
    this.schedule()
  }

  private schedule(): void {
    if (this.timer !== undefined || this.newWaiters.size + this.retryingWaiters.size === 0) return
    const delayMs = Math.max(this.delayMinMs, exponentialDelayMs(this.probeCount++, BACKOFF))
    const probe = (): void => {
      this.timer = undefined
      this.release('probe')
      this.schedule()
    }
    this.timer = setTimeout(probe, (delayMs * (1 + Math.random())) / 2).unref()
  }

  private release(turn: Turn): void {
    const [waiter] = this.newWaiters.size > 0 ? this.newWaiters : this.retryingWaiters
    waiter?.(turn)
  }
}
