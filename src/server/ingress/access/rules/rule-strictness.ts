import { containsRanges } from '#io/net/limits/cidr-set.ts'
import { parseClaimConditions } from './claim-conditions.ts'
import { isHttpOnly } from './rule-selection.ts'
import { type AccessRule, parseRate } from './settings.ts'

/** Returns the rule that is equivalent to `proxy.auth`, which applies if no rule matches. */
export function buildFallbackRule(hasKeys: boolean): AccessRule {
  return {
    endpoint: '*',
    tenant: '',
    path: '',
    allow: [hasKeys ? 'token' : 'public'],
    claims: [],
    networks: [],
    rate: '',
    preflight: false,
    usersFile: '',
    forwardUrl: '',
    forwardHeaders: [],
    audiences: [],
    scopes: [],
  }
}

/**
 * Whether `rule` may deny a request that `other` admits. Two rules can each be stricter than the
 * other, such as `login` and `token`. Rate limits count only if both admit the same callers.
 */
export function isStricter(rule: AccessRule, other: AccessRule): boolean {
  if (deniesCaller(rule, other) || liftsHttpOnly(other, rule)) return true
  return other.allow.length > 0 && getRate(rule) < getRate(other) && !deniesCaller(other, rule)
}

/** Whether `rule` admits anonymous connections that `sharing.http_only` makes `other` deny. */
export function liftsHttpOnly(rule: AccessRule, other: AccessRule): boolean {
  return other.isHttpOnly === true && rule.allow.includes('public') && !isHttpOnly(rule)
}

/** Whether `rule` may deny a caller that `other` admits. */
export function deniesCaller(rule: AccessRule, other: AccessRule): boolean {
  if (other.allow.length === 0 && !other.preflight) return false
  if (rule.networks.length > 0) {
    const ranges = other.networks.length > 0 ? other.networks : ['0.0.0.0/0', '::/0']
    if (!containsRanges(rule.networks, ranges)) return true
  }
  if (rule.allow.includes('public')) return false
  if (other.preflight && !rule.preflight) return true
  return other.allow.some(
    (method) =>
      !rule.allow.includes(method) ||
      requiresMoreClaims(rule, other) ||
      (method === 'basic' && rule.usersFile !== other.usersFile) ||
      (method === 'forward' && rule.forwardUrl !== other.forwardUrl) ||
      (method === 'oauth' &&
        !(isSubset(rule.scopes, other.scopes) && isSubset(other.audiences, rule.audiences))),
  )
}

function requiresMoreClaims(rule: AccessRule, other: AccessRule): boolean {
  const otherConditions = parseClaimConditions(other.claims)
  return parseClaimConditions(rule.claims).some(({ name, values, accepts }) => {
    const isAccepted = (value: string): boolean => values.includes(value) || accepts(value)
    return !otherConditions.some((claim) => claim.name === name && claim.values.every(isAccepted))
  })
}

/** Returns the allowed requests per millisecond. */
function getRate(rule: AccessRule): number {
  const rate = parseRate(rule)
  return rate === undefined ? Infinity : rate.requests / rate.windowMs
}

function isSubset(items: readonly string[], all: readonly string[]): boolean {
  return items.every((item) => all.includes(item))
}
