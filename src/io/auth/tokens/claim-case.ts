import { isObject } from '#std/shape.ts'
import { type Claims, EMAIL_CLAIMS } from './claims.ts'

/** The claims that decide whether a token has expired or is revoked. */
const VALIDITY_CLAIMS = ['exp', 'nbf', 'iat', 'jti', 'sub', ...EMAIL_CLAIMS]

/** The `piko` claims whose absence permits everything. */
const RESTRICTIONS = ['endpoints', 'listen', 'connect', 'targets', 'tenant_id']

/**
 * Adds the lowercase spelling of each claim that restricts a token. The Go Piko ignores the case of
 * claim names, and a Go struct without JSON tags produces `Endpoints`. Ignoring that claim would
 * permit all endpoints. A claim that adds permissions, such as `piko.admin`, must match exactly to
 * add them.
 */
export function normalizeClaimCase(claims: Claims): Claims {
  const normalized = { ...claims, ...pickIgnoringCase(claims, ['piko', ...VALIDITY_CLAIMS]) }
  const { piko } = normalized
  if (!isObject(piko)) return normalized
  const exactClaims = piko === claims['piko'] ? piko : {}
  return { ...normalized, piko: { ...exactClaims, ...readRestrictions(piko) } }
}

/** Returns the claim `name` in any letter case. Prefers lowercase, and skips null values. */
export function getClaimIgnoringCase(claims: Claims, name: string): unknown {
  const isMatch = (key: string): boolean => key.toLowerCase() === name && claims[key] !== null
  return claims[name] ?? claims[Object.keys(claims).findLast(isMatch) ?? name] ?? undefined
}

function readRestrictions(piko: Claims): Claims {
  const restrictions = pickIgnoringCase(piko, RESTRICTIONS)
  const admin = getClaimIgnoringCase(piko, 'admin')
  if (admin !== 'read' && admin !== 'write') return restrictions
  // `admin` is also a restriction: like `listen`, it limits a token to the endpoints that it lists.
  return { listen: restrictions['endpoints'] ?? [], ...restrictions }
}

function pickIgnoringCase(claims: Claims, names: readonly string[]): Claims {
  const entries = names.map((name) => [name, getClaimIgnoringCase(claims, name)] as const)
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}
