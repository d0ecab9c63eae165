import { isObject } from '#std/shape.ts'

/** A token's payload, or the response of a provider's userinfo endpoint. */
export type Claims = Readonly<Record<string, unknown>>

/** The claims that identity providers use for email addresses, whether verified or not. */
export const EMAIL_CLAIMS = ['email', 'preferred_username', 'upn', 'unique_name']

/**
 * Returns the values of a claim as strings. The claim may be a single value or a list. Nested
 * claims are addressed with `/` or `.`, as in `realm_access/roles`. Claim names can themselves
 * contain these characters (`kubernetes.io/pod/name`), so each nesting level uses the longest
 * property name that matches.
 */
export function getClaimValues(claims: Claims, name: string): string[] {
  const claim = findClaim(claims, name)
  const values: string[] = []
  for (const value of Array.isArray(claim) ? (claim as unknown[]) : [claim]) {
    if (typeof value === 'string') values.push(value)
    else if (typeof value === 'boolean' || isSafeNumber(value)) values.push(String(value))
  }
  return values
}

/**
 * Returns the names that an operator may know the subject by: its email addresses, its `sub` as
 * text, and the values of `configuredClaims`. Aliases only revoke access, and never grant it.
 */
export function getAliases(claims: Claims, configuredClaims: readonly string[] = []): string[] {
  const getFirstValue = (name: string): string[] => getClaimValues(claims, name).slice(0, 1)
  const emails = EMAIL_CLAIMS.flatMap(getFirstValue).filter((value) => value.includes('@'))
  const names = ['sub', ...configuredClaims].filter(Boolean).flatMap(getFirstValue)
  const aliases = new Set([...emails, ...names])
  return [...aliases].filter((alias) => alias.length <= ALIAS_LENGTH_MAX)
}

/** Maximum length of a subject name in a revocation. */
const ALIAS_LENGTH_MAX = 255

/**
 * Lowercases an email address. Only ASCII is affected, because Unicode case mapping would turn the
 * Kelvin sign (U+212A) into `k`, making two different addresses equal.
 */
export function lowercaseEmail(address: string): string {
  return address.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase())
}

/** Returns `@example.com` for `*@example.com`, which covers that domain but not its subdomains. */
export function parseDomainPattern(pattern: string): string | undefined {
  return /^\*(@[^\s*@,.]+(?:\.[^\s*@,.]+)*)$/.exec(lowercaseEmail(pattern))?.[1]
}

/** Returns the lowercased address from its first `@`, so `a@b@example.com` matches no domain. */
export function getEmailDomain(address: string): string {
  return lowercaseEmail(address.slice(address.indexOf('@')))
}

function findClaim(claims: Claims, name: string): unknown {
  if (Object.hasOwn(claims, name)) return claims[name]
  for (let at = name.length - 2; at > 0; at--) {
    if (name[at] !== '/' && name[at] !== '.') continue
    const outerName = name.slice(0, at)
    const nestedClaims = Object.hasOwn(claims, outerName) ? claims[outerName] : undefined
    if (isObject(nestedClaims)) return findClaim(nestedClaims, name.slice(at + 1))
  }
  return undefined
}

/**
 * Whether the value is a number in the safe integer range. Larger integers lose precision when
 * parsed from JSON, so distinct ids could compare equal.
 */
export function isSafeNumber(value: unknown): value is number {
  return typeof value === 'number' && Math.abs(value) <= Number.MAX_SAFE_INTEGER
}

/** Formats a claim such as `exp`, in seconds. A token may have a time that no date represents. */
export function formatClaimTime(seconds: number): string {
  const time = new Date(Math.round(seconds * 1_000))
  return Number.isNaN(time.getTime()) ? `${seconds} (not a valid time)` : time.toISOString()
}
