import { BoundedMap } from '#std/bounded-map.ts'
import { DAY_MS } from '#std/duration.ts'
import type { Grant } from './grant.ts'

/** Tokens with a shorter lifetime are assumed to be renewed automatically, or meant to expire. */
const LIFETIME_MIN_MS = 7 * DAY_MS
/** Small enough that a token which is rotated at 80% of its lifetime is never reported. */
const WARNING_FRACTION = 0.1
const WARNING_PERIOD_MAX_MS = 30 * DAY_MS
/** How long after its last request a token still counts as in use. */
const IN_USE_MS = DAY_MS

/** The maximum number of expiring tokens that a process tracks for each port. */
export const EXPIRING_TOKENS_MAX = 1_000

type TokenLifetime = Pick<Grant, 'issuedAtMs' | 'expiresAtMs' | 'agentPublicKey'>

/**
 * Whether a long-lived token is due for replacement. Without `iat`, a token cannot be told from a
 * short-lived one. Enrolled agents renew their own tokens.
 */
export function expiresSoon(token: TokenLifetime, nowMs: number): boolean {
  const { issuedAtMs = 0, expiresAtMs } = token
  const remainingMs = expiresAtMs - nowMs
  if (remainingMs > WARNING_PERIOD_MAX_MS || remainingMs <= 0) return false
  if (issuedAtMs === 0 || token.agentPublicKey !== undefined) return false
  const lifetimeMs = expiresAtMs - issuedAtMs
  return lifetimeMs >= LIFETIME_MIN_MS && remainingMs <= lifetimeMs * WARNING_FRACTION
}

export interface TokenUse {
  readonly grant: Grant
  readonly tenantId: string
}

/** Tracks the tokens that a port has recently accepted and that expire soon. */
export class ExpiringTokens {
  /** Keyed by object identity: the token cache returns the same grant for each request. */
  private readonly uses = new BoundedMap<Grant, TokenUse & { usedAtMs: number }>(
    EXPIRING_TOKENS_MAX,
  )
  /** A coarse clock that `list` advances, so that requests need not read the time. */
  private nowMs = Date.now()

  record(grant: Grant | undefined, tenantId: string): void {
    if (grant === undefined || !expiresSoon(grant, this.nowMs)) return
    const use = this.uses.get(grant)
    if (use === undefined) this.uses.set(grant, { grant, tenantId, usedAtMs: this.nowMs })
    else use.usedAtMs = this.nowMs
  }

  /** Returns the tokens that are still valid and in use. Must be called periodically. */
  list(nowMs: number): TokenUse[] {
    this.nowMs = nowMs
    for (const { grant, usedAtMs } of this.uses.values()) {
      if (nowMs - usedAtMs > IN_USE_MS || !expiresSoon(grant, nowMs)) this.uses.delete(grant)
    }
    return [...this.uses.values()]
  }
}
