import { covers, getRequestSets, type RequestSet } from './rule-coverage.ts'
import type { AccessRule } from './settings.ts'

/**
 * The lengths of a pattern's literal prefix, suffix and longest part between wildcards. An id
 * without a wildcard is all prefix.
 */
type Affixes = readonly [prefix: number, suffix: number, infix: number]
/** The literal parts of a rule. */
type Shape = readonly [endpoint: Affixes, tenant: Affixes, pathSegments: number]

/**
 * Finds the first rule that covers a set of requests. Comparing 10,000 rules pairwise would block
 * the event loop, so rules are hashed by their literal parts, and a lookup probes once for each
 * shape in use (tuple space search).
 */
export class CoverageIndex {
  /** In evaluation order. */
  readonly rules: readonly AccessRule[]
  private readonly shapes = new Map<string, Shape>()
  private readonly buckets = new Map<string, { set: RequestSet; position: number }[]>()

  constructor(rules: readonly AccessRule[]) {
    this.rules = rules
    for (const [position, rule] of rules.entries()) {
      for (const set of getRequestSets(rule)) {
        const shape: Shape = [
          measure(set.endpoint),
          measure(set.tenant),
          set.path.split('/').length,
        ]
        this.shapes.set(shape.join(' '), shape)
        const key = toKey(set, shape) + getInfix(set.endpoint) + getInfix(set.tenant)
        const bucket = this.buckets.get(key) ?? []
        bucket.push({ set, position })
        this.buckets.set(key, bucket)
      }
    }
  }

  /** Returns the first rule that matches all of the requests. */
  find(requests: RequestSet): AccessRule | undefined {
    let first = this.rules.length
    for (const shape of this.shapes.values()) {
      for (const key of listKeys(requests, shape)) {
        const entry = this.buckets.get(key)?.find(({ set }) => covers(set, requests))
        first = Math.min(first, entry?.position ?? first)
      }
    }
    return this.rules[first]
  }

  /** Returns the earlier rule that keeps one of the indexed rules from ever matching. */
  findShadowing(rule: AccessRule): AccessRule | undefined {
    const winners = getRequestSets(rule).map((requests) => this.find(requests))
    return winners.includes(rule) ? undefined : winners[0]
  }
}

function measure(pattern: string): Affixes {
  const prefix = pattern.indexOf('*')
  if (prefix < 0) return [Infinity, 0, 0]
  return [prefix, pattern.length - 1 - pattern.lastIndexOf('*'), getInfix(pattern).length]
}

function getInfix(pattern: string): string {
  const parts = pattern.split('*').slice(1, -1)
  return parts.reduce((longest, part) => (part.length > longest.length ? part : longest), '')
}

/** Returns every key that a rule of this shape can have if it covers the requests. */
function listKeys(requests: RequestSet, shape: Shape): string[] {
  const key = toKey(requests, shape)
  const [endpointInfix, tenantInfix] = [shape[0][2], shape[1][2]]
  if (endpointInfix + tenantInfix === 0) return [key]
  return listSubstrings(requests.tenant, tenantInfix).flatMap((tenant) =>
    listSubstrings(requests.endpoint, endpointInfix).map((endpoint) => key + endpoint + tenant),
  )
}

function listSubstrings(text: string, length: number): string[] {
  if (length === 0) return ['']
  return Array.from({ length: text.length - length + 1 }, (_, i) => text.slice(i, i + length))
}

function toKey(set: RequestSet, [endpoint, tenant, pathSegments]: Shape): string {
  const path = set.path && set.path.split('/', pathSegments).join('/')
  return `${keepAffixes(set.endpoint, endpoint)} ${keepAffixes(set.tenant, tenant)} ${path}`
}

function keepAffixes(pattern: string, [prefix, suffix]: Affixes): string {
  return pattern.slice(0, prefix) + pattern.slice(pattern.length - suffix)
}
