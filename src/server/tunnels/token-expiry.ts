import { TIMER_MAX_MS } from '#std/duration.ts'

/** Callbacks for a token's expiry. */
export interface TokenExpiryHandler {
  /**
   * Called shortly before the token expires. A listener that cannot renew its token must then
   * reconnect.
   */
  onExpiring(): void
  /** Called when the token has expired. No further callbacks follow. */
  onExpired(): void
}

/**
 * How long before expiry a token counts as `expiring`: a fifth of its remaining lifetime, clamped
 * to between 1.5 s and 30 s. The lead time is also capped at 60% of the lifetime, since 1.5 s would
 * be too much for a two-second token.
 */
const RENEWAL_LEAD_FRACTION = 0.2
const RENEWAL_LEAD_MIN_MS = 1_500
const RENEWAL_LEAD_MAX_MS = 30_000
const RENEWAL_LEAD_FRACTION_MAX = 0.6

/**
 * When a token is due for renewal and when it expires, as Unix times in ms. Infinite for a token
 * that never expires.
 */
export interface TokenSchedule {
  /** When the listener should send a new token over the open tunnel. */
  readonly renewAtMs: number
  readonly expiringAtMs: number
  readonly expiresAtMs: number
}

/**
 * Computes the schedule for a token that is accepted now. Renewal is due after 40 to 50% of the
 * remaining lifetime, so a listener that keeps sending the same token is asked increasingly often.
 * The times are jittered, so that tunnels whose tokens expire together do not all act at once.
 */
export function computeTokenSchedule(expiresAtMs: number): TokenSchedule {
  const remainingMs = expiresAtMs - Date.now()
  const fractionMs = Math.max(RENEWAL_LEAD_MIN_MS, remainingMs * RENEWAL_LEAD_FRACTION)
  const leadMs = Math.min(RENEWAL_LEAD_MAX_MS, remainingMs * RENEWAL_LEAD_FRACTION_MAX, fractionMs)
  return {
    renewAtMs: Date.now() + remainingMs * (0.4 + Math.random() / 10),
    expiringAtMs: expiresAtMs - leadMs * (0.5 + Math.random() / 2),
    expiresAtMs,
  }
}

/** Returns the time until renewal is due, in whole milliseconds. */
export function getRenewalDelayMs({ renewAtMs }: TokenSchedule): number {
  return Math.max(0, Math.round(renewAtMs - Date.now()))
}

/** Runs the expiry timers for one token. */
export class TokenExpiry {
  readonly schedule: TokenSchedule
  private timer: NodeJS.Timeout | undefined

  constructor(schedule: TokenSchedule, handler: TokenExpiryHandler) {
    this.schedule = schedule
    this.runAt(schedule.expiringAtMs, () => {
      this.runAt(schedule.expiresAtMs, () => handler.onExpired())
      handler.onExpiring()
    })
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private runAt(timeMs: number, callback: () => void): void {
    if (timeMs === Number.POSITIVE_INFINITY) return
    const delayMs = timeMs - Date.now()
    this.timer = setTimeout(
      () => (delayMs > TIMER_MAX_MS ? this.runAt(timeMs, callback) : callback()),
      Math.min(delayMs, TIMER_MAX_MS),
    )
  }
}
