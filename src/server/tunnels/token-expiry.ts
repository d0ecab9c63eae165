import { TIMER_MAX_MS } from '../../std/duration.ts'

/** Handles the end of a token. */
export interface TokenExpiryHandler {
  /** The token expires soon: a listener that cannot renew it has to dial again. */
  expiring(): void
  /** The token has expired. Last. */
  expired(): void
}

/**
 * How long before its end a token is `expiring`: a fifth of its remaining time, at least 1.5 s and
 * at most 30 s. Of a token that lives for two seconds, 1.5 s are too much: then it is 60 %.
 */
const LEAD_SHARE = 0.2
const LEAD_MIN_MS = 1_500
const LEAD_MAX_MS = 30_000
const LEAD_SHARE_MAX = 0.6

/** The times of a token, in milliseconds since 1970; infinite for a token without an end. */
export interface TokenTerm {
  /** When a listener should send its next token on the open tunnel. */
  readonly renewAtMs: number
  readonly expiringAtMs: number
  readonly expiresAtMs: number
}

/**
 * The times of a token that is admitted now. Its renewal begins after 40 to 50 % of the remaining
 * time, so a listener that sends the same token again is asked ever more often. Tunnels whose
 * tokens expire together do not act together: each draws moments of its own.
 */
export function tokenTerm(expiresAtMs: number): TokenTerm {
  const leftMs = expiresAtMs - Date.now()
  const shareMs = Math.max(LEAD_MIN_MS, leftMs * LEAD_SHARE)
  const leadMs = Math.min(LEAD_MAX_MS, leftMs * LEAD_SHARE_MAX, shareMs)
  return {
    renewAtMs: Date.now() + leftMs * (0.4 + Math.random() / 10),
    expiringAtMs: expiresAtMs - leadMs * (0.5 + Math.random() / 2),
    expiresAtMs,
  }
}

/** The whole milliseconds from now until the token is to be renewed. */
export function renewInMs({ renewAtMs }: TokenTerm): number {
  return Math.max(0, Math.round(renewAtMs - Date.now()))
}

/** Watches the times of one token. */
export class TokenExpiry {
  readonly term: TokenTerm
  private timer: NodeJS.Timeout | undefined

  constructor(term: TokenTerm, handler: TokenExpiryHandler) {
    this.term = term
    this.at(term.expiringAtMs, () => {
      this.at(term.expiresAtMs, () => handler.expired())
      handler.expiring()
    })
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private at(timeMs: number, act: () => void): void {
    if (timeMs === Number.POSITIVE_INFINITY) return
    const delayMs = timeMs - Date.now()
    this.timer = setTimeout(
      () => (delayMs > TIMER_MAX_MS ? this.at(timeMs, act) : act()),
      Math.min(delayMs, TIMER_MAX_MS),
    )
  }
}
