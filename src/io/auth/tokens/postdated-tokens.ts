import { BoundedMap } from '#std/bounded-map.ts'
import { CLOCK_SKEW_MAX_MS } from '../../jwt/token-identity.ts'
import type { TokenUse } from './expiring-tokens.ts'
import type { Grant } from './grant.ts'
import { RevokedTokens } from './revoked-tokens.ts'

const TRACKED_SUBJECTS_MAX = 10_000
/** The year 9999. A later `iat`, such as one in microseconds, stays in the future. */
const ISSUE_TIME_MAX_MS = 2.534e14

/** What is known about a set of tokens that are dated in the future. */
export interface Postdating {
  /** The latest `iat`, as Unix time in ms. */
  readonly issuedAtMs: number
  /** The furthest that an `iat` was ahead when it was used. The issuer's error is at least this. */
  readonly aheadMs: number
}

export const NO_POSTDATING: Postdating = { issuedAtMs: 0, aheadMs: 0 }

export function mergePostdatings(postdatings: readonly Postdating[]): Postdating {
  const max = (name: keyof Postdating): number =>
    postdatings.reduce((result, postdating) => Math.max(result, postdating[name]), 0)
  return { issuedAtMs: max('issuedAtMs'), aheadMs: max('aheadMs') }
}

/**
 * Remembers the latest `iat` of each subject whose tokens are dated in the future. A revocation's
 * cutoff must cover it, or the token would work again when its `iat` arrives.
 */
export class PostdatedTokens {
  private readonly uses = new BoundedMap<string, TokenUse & Postdating>(TRACKED_SUBJECTS_MAX)

  record(grant: Grant, tenantId: string, nowMs: number): void {
    const { subject, aliases, keyFingerprint, issuedAtMs = 0, expiresAtMs } = grant
    if (issuedAtMs > Math.min(expiresAtMs + CLOCK_SKEW_MAX_MS, ISSUE_TIME_MAX_MS)) return
    const key = JSON.stringify([tenantId, keyFingerprint, subject, aliases])
    const previous = this.uses.get(key)
    if (previous !== undefined && issuedAtMs <= previous.issuedAtMs) return
    const aheadMs = Math.max(issuedAtMs - nowMs, previous?.aheadMs ?? 0)
    this.uses.delete(key)
    this.uses.set(key, { grant, tenantId, issuedAtMs, aheadMs })
  }

  /** Summarizes the tokens that this revocation key matches. */
  find(revocationKey: string): Postdating {
    const matcher = new RevokedTokens()
    matcher.set(revocationKey, { issuedAtCutoffMs: Infinity, expiresAtMs: Infinity })
    const isMatch = ({ grant, tenantId }: TokenUse): boolean =>
      matcher.findRevocationKey(grant, tenantId) !== undefined
    return mergePostdatings([...this.uses.values()].filter(isMatch))
  }
}
