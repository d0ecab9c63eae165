import { type CallerSettings, getVerifiedEmail } from '#io/auth/caller-settings.ts'
import { getAliases, type Claims, getClaimValues } from '#io/jwt/claims.ts'
import type { Revocable } from '#io/auth/tokens/revoked-tokens.ts'

/**
 * The authenticated sender of a request. Values may be any string, since they are escaped for
 * headers and logs.
 */
export interface Caller extends Revocable {
  /** The token issuer. Undefined for basic auth and forward auth. */
  readonly issuer?: string | undefined
  readonly subject: string
  readonly groups?: readonly string[] | undefined
  /** Includes at least the claims that access rules refer to. */
  readonly claims?: Claims | undefined
}

/** The maximum length of a subject (OpenID Connect Core §2). */
const NAME_LENGTH_MAX = 255

/** Builds a caller from verified claims. Names must match exactly, because rules grant access. */
export function callerFromClaims(claims: Claims, settings: CallerSettings): Caller {
  const { nameClaim, emailClaim, groupsClaim } = settings
  const { iss, sub } = claims
  const [name = ''] = nameClaim === '' ? [] : getClaimValues(claims, nameClaim)
  return {
    issuer: typeof iss === 'string' && iss.length <= NAME_LENGTH_MAX ? iss : undefined,
    subject: typeof sub === 'string' ? sub : '',
    name: name === '' || name.length > NAME_LENGTH_MAX ? undefined : name,
    email: getVerifiedEmail(claims, settings),
    groups: getClaimValues(claims, groupsClaim || 'groups'),
    aliases: getAliases(claims, [nameClaim, emailClaim]).filter((alias) => alias !== sub),
    claims,
  }
}

/** Builds the caller of a verified token, which is revoked together with the token. */
export function callerFromToken(
  { tokenId, issuedAtMs, aliases = [] }: Revocable,
  claims: Claims,
  settings: CallerSettings,
): Caller {
  const caller = callerFromClaims(claims, settings)
  const allAliases = new Set([...aliases, ...(caller.aliases ?? [])])
  return { ...caller, tokenId, issuedAtMs, aliases: [...allAliases] }
}

/**
 * Returns the values that a rule matches a claim name against. `sub`, `email` and `groups` come
 * from the caller's normalized properties, all others from the raw claims.
 */
export function getCallerValues(caller: Caller, name: string): readonly string[] {
  switch (name) {
    case 'sub':
      return [caller.subject]
    case 'email':
      return caller.email === undefined ? [] : [caller.email]
    case 'groups':
      return caller.groups ?? []
    default:
      return getClaimValues(caller.claims ?? {}, name)
  }
}
