import { getEmailDomain, lowercaseEmail, parseDomainPattern } from '#io/jwt/claims.ts'
import { type Caller, getCallerValues } from '../caller.ts'

/** A claim that a rule requires. */
export interface ClaimCondition {
  readonly name: string
  /** The accepted values, as written in the rule. */
  readonly values: readonly string[]
  readonly accepts: (value: string) => boolean
}

/**
 * Matches `name: value`. A claim name may contain colons (`cognito:groups`), but not a colon
 * followed by a space.
 */
const CLAIM_PAIR = /^(.+?): (.+)$/s

/** Matches an unescaped asterisk. */
const WILDCARD = /(?<!\\)\*/

/**
 * Detects YAML syntax in a flag value. A flag takes one pair as a plain string, so brackets and
 * quotes would become part of the claim.
 */
const YAML_SYNTAX = /^\{.*\}$|: (?:\[.*\]|'.*'|".*")$/s

const conditionCache = new WeakMap<readonly string[], readonly ClaimCondition[]>()

/**
 * Parses a list of `name: value` pairs into one condition per claim name, holding all of its
 * values.
 */
export function parseClaimConditions(pairs: readonly string[]): readonly ClaimCondition[] {
  const cachedConditions = conditionCache.get(pairs)
  if (cachedConditions !== undefined) return cachedConditions
  const byName = new Map<string, string[]>()
  for (const pair of pairs) {
    const [, name = '', value = ''] = CLAIM_PAIR.exec(pair) ?? []
    byName.set(name, [...(byName.get(name) ?? []), value])
  }
  const conditions = Array.from(byName, ([name, values]) => buildCondition(name, values))
  conditionCache.set(pairs, conditions)
  return conditions
}

/**
 * Returns the first condition that the caller does not satisfy. An anonymous caller satisfies none.
 */
export function findUnmetCondition(
  pairs: readonly string[],
  caller: Caller | undefined,
): ClaimCondition | undefined {
  if (pairs.length === 0) return undefined
  return parseClaimConditions(pairs).find(
    ({ name, accepts }) => caller === undefined || !getCallerValues(caller, name).some(accepts),
  )
}

/** Validates a `name: value` pair. Returns an error message if no caller could satisfy it. */
export function validateClaimPair(pair: string): string | undefined {
  const [, name, value = ''] = CLAIM_PAIR.exec(pair) ?? []
  if (name === undefined) return 'a claim needs a name and a value'
  if (YAML_SYNTAX.test(pair)) {
    return "write a claim without brackets or quotes, once for each value: --claims 'groups: ops'"
  }
  if (parseDomainPattern(value) !== undefined) return undefined
  if (WILDCARD.test(value)) {
    return `${name}: the only pattern is *@example.com; write \\* if the claim has an asterisk`
  }
  if (name !== 'email' || /^[^\s@,]+@[^\s@,]+$/.test(value)) return undefined
  return 'email must be one address, or *@example.com for all of a domain'
}

function buildCondition(name: string, values: readonly string[]): ClaimCondition {
  const normalize = name === 'email' ? lowercaseEmail : (value: string): string => value
  const domains = new Set(values.flatMap((value) => parseDomainPattern(value) ?? []))
  const exactValues = new Set(values.map((value) => normalize(value.replaceAll('\\*', '*'))))
  const accepts = (value: string): boolean =>
    exactValues.has(normalize(value)) || (domains.size > 0 && domains.has(getEmailDomain(value)))
  return { name, values, accepts }
}
