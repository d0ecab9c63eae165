import { isObject, isStringArray } from '#std/shape.ts'
import { type Claims, EMAIL_CLAIMS } from './claims.ts'
import { readTokenIdentity, type TokenIdentity } from './token-identity.ts'
import { unroundedClaims, unverifiedClaims } from './unverified-claims.ts'

/**
 * A token that an operator or tenant signed for Piko. Tokens of OIDC providers and `auth.issuers`
 * are instead read by their exact claim names.
 *
 * The Go Piko ignores the case of claim names, and a Go struct without JSON tags produces
 * `Endpoints`. Ignoring that claim would permit all endpoints. Claims that restrict, expire or
 * revoke a token therefore count in any letter case. Claims that grant access must match exactly.
 */
export interface PikoToken {
  /** The claims as written. Only these grant admin access, hosts or links, or satisfy a rule. */
  readonly exactClaims: Claims
  readonly identity: TokenIdentity
  /** The `nbf` claim as Unix time in ms, or 0 if it is missing. */
  readonly notBeforeMs: number
  readonly restrictions: Restrictions
  /** The unvalidated values of the claims that can be malformed, for error messages. */
  readonly written: Readonly<Partial<Record<'exp' | 'nbf' | 'piko', unknown>>>
  /** The time claim that is not a number, if any. */
  readonly malformedTime: 'exp' | 'nbf' | undefined
}

/** The `piko` claims whose absence permits everything. Undefined if absent or malformed. */
export interface Restrictions {
  readonly endpoints: readonly string[] | undefined
  readonly listen: readonly string[] | undefined
  readonly connect: readonly string[] | undefined
  readonly targets: readonly string[] | undefined
  readonly tenantId: string | undefined
  /** Like `listen`, an `admin` claim limits a token to the endpoints that it lists. */
  readonly hasAdminClaim: boolean
  /** True if a claim has the wrong type. Share links and scoped admin tokens do so on purpose. */
  readonly isMalformed: boolean
}

const TOP_LEVEL_NAMES = new Set(['piko', 'exp', 'nbf', 'iat', 'jti', 'sub', ...EMAIL_CLAIMS])
const LIST_NAMES = ['endpoints', 'listen', 'connect', 'targets']
/** `tenantid` is how Go writes a field named `TenantID`. */
const RESTRICTION_NAMES = new Set([...LIST_NAMES, 'admin', 'tenant_id', 'tenantid'])

/** Reads a token without checking its signature. A string that is not a JWT has no claims. */
export function readPikoToken(token: string): PikoToken {
  const exactClaims = unverifiedClaims(token)
  const claims = { ...exactClaims, ...pickIgnoringCase(exactClaims, TOP_LEVEL_NAMES) }
  const unrounded = pickIgnoringCase(unroundedClaims(token), TOP_LEVEL_NAMES)
  const { exp, nbf, piko = {} } = claims
  const isMalformed = (name: string): boolean => name in claims && typeof claims[name] !== 'number'
  return {
    exactClaims,
    identity: readTokenIdentity({ claims, unrounded }),
    notBeforeMs: typeof nbf === 'number' ? nbf * 1_000 : 0,
    restrictions: readRestrictions(piko, exactClaims),
    written: { exp, nbf, piko },
    malformedTime: (['exp', 'nbf'] as const).find(isMalformed),
  }
}

function readRestrictions(piko: unknown, { piko: exactPiko }: Claims): Restrictions {
  const claims: Claims = {
    ...(isObject(exactPiko) && exactPiko),
    ...(isObject(piko) && pickIgnoringCase(piko, RESTRICTION_NAMES)),
  }
  const { admin, tenant_id: taggedTenantId = '', tenantid: untaggedTenantId } = claims
  const tenantId = taggedTenantId === '' ? (untaggedTenantId ?? '') : taggedTenantId
  const lists = LIST_NAMES.map((name) => claims[name])
  const [endpoints, listen, connect, targets] = lists.map((list) =>
    isStringArray(list) ? list : undefined,
  )
  const hasValidLists = lists.every((list) => isStringArray(list ?? []))
  return {
    endpoints,
    listen,
    connect,
    targets,
    tenantId: typeof tenantId === 'string' && tenantId !== '' ? tenantId : undefined,
    hasAdminClaim: admin === 'read' || admin === 'write',
    isMalformed: !isObject(piko) || !hasValidLists || typeof tenantId !== 'string',
  }
}

/**
 * Returns the claims with these lowercase names. Of several spellings, the lowercase one wins, and
 * otherwise the last. Skips null, which Go writes for an unset field.
 */
function pickIgnoringCase(claims: Claims, names: ReadonlySet<string>): Claims {
  const picked: Record<string, unknown> = {}
  for (const [spelling, value] of Object.entries(claims)) {
    const name = spelling.toLowerCase()
    if (names.has(name) && value !== null) picked[name] = claims[name] ?? value
  }
  return picked
}
