import { coversPattern } from '../../balancing/endpoint-pattern.ts'
import { type AccessRule, getRuleScopes } from './settings.ts'

/**
 * A set of requests, written like the `endpoint`, `tenant` and `path` of a rule. The endpoint is
 * lowercase, and the path has no trailing slash.
 */
export type RequestSet = Pick<AccessRule, 'endpoint' | 'tenant' | 'path'>

/** Returns the requests that a rule matches. Only an invalid stored rule has several sets. */
export function getRequestSets(rule: AccessRule): RequestSet[] {
  const path = rule.path.replace(/\/$/, '')
  return getRuleScopes(rule).map(({ endpoint, tenant }) => {
    return { endpoint: endpoint.toLowerCase(), tenant, path }
  })
}

/** Whether `outer` contains every request of `inner`. */
export function covers(outer: RequestSet, inner: RequestSet): boolean {
  return (
    coversPattern(outer.endpoint, inner.endpoint) &&
    (outer.tenant === '') === (inner.tenant === '') &&
    coversPattern(outer.tenant, inner.tenant) &&
    coversPath(outer.path, inner.path)
  )
}

export function coversPath(outer: string, inner: string): boolean {
  return inner === outer || inner.startsWith(`${outer}/`)
}

/** Returns sets of requests that are in both `a` and `b`. Empty only if the two are disjoint. */
export function intersect(a: RequestSet, b: RequestSet): RequestSet[] {
  const path = longer(a.path, b.path)
  if (!coversPath(a.path, path) || !coversPath(b.path, path)) return []
  if ((a.tenant === '') !== (b.tenant === '')) return []
  return intersectPatterns(a.tenant, b.tenant).flatMap((tenant) =>
    intersectPatterns(a.endpoint, b.endpoint).map((endpoint) => ({ endpoint, tenant, path })),
  )
}

/**
 * Returns patterns for the ids that match both `a` and `b`: `dev-*` and `*-db` give `dev-*-db` and
 * `dev-db`. Parts between two wildcards are not interleaved, which would take exponential time.
 */
export function intersectPatterns(a: string, b: string): string[] {
  if (coversPattern(a, b)) return [b]
  if (coversPattern(b, a)) return [a]
  if (!a.includes('*') || !b.includes('*')) return []
  const [aParts, bParts] = [a.split('*'), b.split('*')]
  const prefix = longer(aParts.shift(), bParts.shift())
  const suffix = longer(aParts.pop(), bParts.pop())
  const candidates = new Set([
    [prefix, ...aParts, ...bParts, suffix].join('*'),
    [prefix, ...bParts, ...aParts, suffix].join('*'),
  ])
  for (let length = 1; length <= suffix.length; length++) {
    if (prefix.endsWith(suffix.slice(0, length))) candidates.add(prefix + suffix.slice(length))
  }
  return [...candidates].filter((id) => coversPattern(a, id) && coversPattern(b, id))
}

function longer(a = '', b = ''): string {
  return a.length >= b.length ? a : b
}
