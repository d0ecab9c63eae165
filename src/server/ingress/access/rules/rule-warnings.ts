import type { Diagnostic } from '#io/config/schema/section.ts'
import { ambiguousRangeWarnings, expandTrustedProxies } from '#io/net/limits/ambiguous-ranges.ts'
import { overlaps } from '#io/net/limits/cidr-set.ts'
import { coversPattern } from '../../balancing/endpoint-pattern.ts'
import { CoverageIndex } from './coverage-index.ts'
import { covers, getRequestSets, intersect, type RequestSet } from './rule-coverage.ts'
import { buildFallbackRule, deniesCaller, isStricter, liftsHttpOnly } from './rule-strictness.ts'
import type { AccessRule } from './settings.ts'

/** Reports rules that never apply because an earlier rule shadows them. */
export function* findShadowedAccessRules(rules: readonly AccessRule[]): Generator<Diagnostic> {
  const index = new CoverageIndex(rules)
  for (const [i, rule] of rules.entries()) {
    const winner = index.findShadowing(rule)
    if (winner === undefined) continue
    const shadowingRule =
      formatRuleName(winner, rules.indexOf(winner)) +
      (isStricter(rule, winner) ? ', which is more permissive; put the stricter rule first' : '')
    yield {
      at: 'access',
      text: `${formatRuleName(rule, i)} never applies: it is shadowed by ${shadowingRule}`,
    }
  }
}

/** Reports rules that specify a tenant although tenant namespaces are disabled. */
export function* findUnusableTenantRules(
  rules: readonly AccessRule[],
  tenantNamespaces: boolean | undefined,
): Generator<Diagnostic> {
  if (tenantNamespaces !== false) return
  for (const [i, rule] of rules.entries()) {
    if (rule.tenant === '') continue
    const cause = 'it specifies a tenant, but upstream.tenant_namespaces is disabled'
    yield { at: 'proxy', text: `access: ${formatRuleName(rule, i)} never applies: ${cause}` }
  }
}

/** The other proxy settings that affect how restrictive the access rules really are. */
export interface RuleContext {
  readonly trustedProxies: readonly string[]
  /** Whether `proxy.auth` has keys. */
  readonly hasKeys: boolean
  /** The tenants that have their own endpoint namespace. */
  readonly tenantIds: readonly string[]
}

/** A warning lists at most this many rules or tenants, and gives a count for the rest. */
const LISTED_NAMES_MAX = 5

/** Warns about rules that are more permissive than they look. */
export function* findPermissiveRules(
  rules: readonly AccessRule[],
  context: RuleContext,
): Generator<string> {
  yield* findTrustedProxyOverlaps(rules, context)
  yield* findUncoveredTenants(rules, context)
}

/**
 * Warns if a rule's `networks` include a trusted proxy. A request that the proxy forwards without a
 * client IP is attributed to the proxy's own address, and would therefore pass the allowlist.
 */
function* findTrustedProxyOverlaps(
  rules: readonly AccessRule[],
  { trustedProxies }: RuleContext,
): Generator<string> {
  const trustedRanges = expandTrustedProxies(trustedProxies)
  const names = rules.flatMap((rule, i) =>
    overlaps(rule.networks, trustedRanges) ? [formatRuleName(rule, i)] : [],
  )
  if (names.length === 0) return
  yield (
    `the "networks" of ${formatNames(names)} overlap proxy.trusted_proxies. If a proxy does ` +
    'not forward the client IP, all of its clients get access. A host in both lists can also ' +
    'spoof any IP. Remove the overlap'
  )
}

/**
 * Warns about tenants that a catch-all rule misses, so that only `proxy.auth` applies to them.
 * Without `proxy.auth`, ImpliedRules extends the rule to all tenants.
 */
function* findUncoveredTenants(
  rules: readonly AccessRule[],
  { hasKeys, tenantIds }: RuleContext,
): Generator<string> {
  if (!hasKeys) return
  const catchAllRules = rules.filter(({ endpoint }) => endpoint === '*')
  const tenantRules = catchAllRules.filter(({ tenant }) => tenant !== '')
  for (const rule of catchAllRules) {
    if (rule.tenant !== '' || !deniesCaller(rule, buildFallbackRule(hasKeys))) continue
    const requests = getRequestSets(rule)[0] as RequestSet
    const patterns = tenantRules
      .flatMap(getRequestSets)
      .filter((set) => covers({ ...set, tenant: '' }, requests))
      .map(({ tenant }) => tenant)
    const uncoveredIds = tenantIds.filter(
      (id) => !patterns.some((pattern) => coversPattern(pattern, id)),
    )
    if (uncoveredIds.length === 0) continue
    yield (
      `${formatRuleName(rule, rules.indexOf(rule))} does not match tenant endpoints, so the ` +
      `endpoints of ${formatNames(uncoveredIds)} are open to every valid token; add a rule ` +
      'with endpoint "*" and tenant "*"'
    )
    return
  }
}

/** Warns about `networks` with an IPv6 range that may be meant to admit IPv4 clients too. */
export function findAmbiguousNetworks(rules: readonly AccessRule[]): string[] {
  return rules.flatMap((rule, i) =>
    ambiguousRangeWarnings(`the "networks" of ${formatRuleName(rule, i)}`, rule.networks),
  )
}

/** Warns about public rules that take shares from the built-in rule of `sharing.http_only`. */
export function* findHttpOnlyOverrides(rules: readonly AccessRule[]): Generator<string> {
  const sharingRule = rules.at(-1)
  if (sharingRule?.isHttpOnly !== true) return
  const shares = getRequestSets(sharingRule)[0] as RequestSet
  let index: CoverageIndex | undefined
  const decidesShares = (rule: AccessRule): boolean =>
    getRequestSets(rule)
      .flatMap((requests) => intersect(requests, shares))
      .some((requests) => (index ??= new CoverageIndex(rules)).find(requests) === rule)
  const names = rules.flatMap((rule, i) =>
    liftsHttpOnly(rule, sharingRule) && decidesShares(rule) ? [formatRuleName(rule, i)] : [],
  )
  if (names.length === 0) return
  yield (
    `sharing.http_only does not apply to the shares that match ${formatNames(names)}, so they ` +
    'can expose a TCP service or a whole network to anonymous clients; narrow or delete each ' +
    'rule that is not meant as an exception'
  )
}

function formatNames(names: readonly string[]): string {
  const moreSuffix =
    names.length > LISTED_NAMES_MAX ? ` and ${names.length - LISTED_NAMES_MAX} more` : ''
  return names.slice(0, LISTED_NAMES_MAX).join(', ') + moreSuffix
}

/**
 * Reports rules that allow `token`. Called only when `proxy.auth` has no keys to verify tokens
 * with.
 */
export function* findTokenRulesWithoutKeys(rules: readonly AccessRule[]): Generator<Diagnostic> {
  for (const [i, rule] of rules.entries()) {
    if (!rule.allow.includes('token')) continue
    yield {
      at: 'access',
      text: `${formatRuleName(rule, i)} allows "token", but proxy.auth has no keys`,
    }
  }
}

/**
 * Formats a rule for messages, given its index or its name: `rule 3 (acme/grafana /api)` or
 * `rule "dev" (dev-*)`.
 */
export function formatRuleName(
  { tenant, endpoint, path }: AccessRule,
  id: number | string,
): string {
  const scope = `${tenant === '' ? '' : `${tenant}/`}${endpoint} ${path}`
  return `rule ${typeof id === 'string' ? `"${id}"` : id + 1} (${scope.trimEnd()})`
}
