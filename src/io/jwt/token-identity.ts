import { type Claims, formatClaimTime, getAliases, getClaimValues } from './claims.ts'

/** What identifies a token in logs and revocations, and its lifetime. Times are Unix time in ms. */
export interface TokenIdentity {
  /** The `sub` claim, if it is a string. A numeric `sub` is an alias. */
  readonly subject: string | undefined
  readonly tokenId: string | undefined
  readonly aliases: readonly string[] | undefined
  /** 0 without an `iat` claim. */
  readonly issuedAtMs: number
  /** Infinity without an `exp` claim. */
  readonly expiresAtMs: number
}

/** A token's payload, from `unverifiedClaims` and from `unroundedClaims`. */
export interface TokenPayload {
  readonly claims: Claims
  readonly unrounded: Claims
}

/** How far the clocks of an issuer and a node can plausibly differ. */
export const CLOCK_SKEW_MAX_MS = 300_000

/** As seconds, this is the year 5138. As milliseconds, it is 1973. */
const ISSUE_TIME_SECONDS_MAX = 1e11

export const POSTDATED_TOKEN_HINT =
  "the issuer's clock is wrong, or it writes local time instead of UTC, as PyJWT does for " +
  'datetime.now()'

/** Reads claims by their exact names. `aliasClaims` are further claims that name the subject. */
export function readTokenIdentity(
  { claims: { sub, iat, exp }, unrounded }: TokenPayload,
  aliasClaims: readonly string[] = [],
): TokenIdentity {
  const aliases = getAliases(unrounded, aliasClaims).filter((alias) => alias !== sub)
  const issuedAt = typeof iat === 'number' ? iat : 0
  return {
    subject: typeof sub === 'string' ? sub : undefined,
    tokenId: getClaimValues(unrounded, 'jti')[0],
    aliases: aliases.length === 0 ? undefined : aliases,
    issuedAtMs: issuedAt > ISSUE_TIME_SECONDS_MAX ? issuedAt : issuedAt * 1_000,
    expiresAtMs: typeof exp === 'number' ? exp * 1_000 : Number.POSITIVE_INFINITY,
  }
}

/** Whether `iat` is so far ahead that it does not tell when the token was issued. */
export function isPostdated(issuedAtMs: number, nowMs: number): boolean {
  return issuedAtMs > nowMs + CLOCK_SKEW_MAX_MS
}

/** Returns a warning that names the likely cause, or undefined if the token is not postdated. */
export function explainPostdated({ issuedAtMs }: TokenIdentity, nowMs: number): string | undefined {
  if (!isPostdated(issuedAtMs, nowMs)) return undefined
  return (
    `the token's iat is in the future (${formatClaimTime(issuedAtMs / 1_000)}), so Piko cannot ` +
    `tell whether it was issued before or after a revocation; ${POSTDATED_TOKEN_HINT}`
  )
}
