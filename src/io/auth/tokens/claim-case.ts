import { isObject } from '#std/shape.ts'
import type { Claims } from './claims.ts'

/** The `piko` claims whose absence permits everything. */
const RESTRICTIONS = ['endpoints', 'listen', 'connect', 'targets', 'tenant_id']

/**
 * Adds the lowercase spelling of each claim that restricts a token. The Go Piko ignores the case of
 * claim names, and a Go struct without JSON tags produces `Endpoints`. Ignoring that claim would
 * permit all endpoints. Claims that only add permissions, such as `piko.admin`, must match exactly.
 */
export function normalizeClaimCase(claims: Claims): Claims {
  const { piko, ...times } = pickIgnoringCase(claims, ['piko', 'exp', 'nbf'])
  if (piko === undefined) return { ...claims, ...times }
  if (!isObject(piko)) return { ...claims, ...times, piko }
  const exactClaims = piko === claims['piko'] ? piko : {}
  return { ...claims, ...times, piko: { ...exactClaims, ...pickIgnoringCase(piko, RESTRICTIONS) } }
}

/** Prefers the exact name, and skips null values. */
function pickIgnoringCase(claims: Claims, names: readonly string[]): Claims {
  const picked: Record<string, unknown> = {}
  for (const [spelling, value] of Object.entries(claims)) {
    const name = spelling.toLowerCase()
    if (value !== null && names.includes(name)) picked[name] = claims[name] ?? value
  }
  return picked
}
