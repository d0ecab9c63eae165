import type { RouteKey } from '../../../cluster/route-key.ts'
import { endpointPattern } from '../../balancing/endpoint-pattern.ts'
import type { Fault } from '../../problems/problem-list.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import type { AccessMethod } from '../access-method.ts'
import { type AccessRule, reachOf } from './settings.ts'
import { hasPath } from './rule-choice.ts'

/** A rule with its place among all. */
interface Entry {
  readonly rule: AccessRule
  readonly place: number
  readonly endpoint: RegExp
  readonly tenant: RegExp | undefined
}

/**
 * The rules of access that hold now: those of the file, then those that were made at run time. An
 * endpoint id matches in any case, since the case of a host has no meaning.
 */
export class AccessRules {
  /** The ways to be admitted that features offer, by name. */
  readonly methods = new Map<string, AccessMethod>()
  /** Those that were made at run time; `setMade` changes them. */
  made: readonly AccessRule[] = []
  /** One for each stored rule that is invalid. */
  faults: readonly Fault[] = []
  private ofFile: readonly AccessRule[]
  private rules: readonly AccessRule[] = []
  /** Rules for one endpoint, by its id in lower case. */
  private readonly named = new Map<string, Entry[]>()
  private patterns: Entry[] = []
  private readonly watchers: (() => void)[] = []

  constructor(ofFile: readonly AccessRule[]) {
    this.ofFile = ofFile
    this.index()
  }

  /** In the order in which they are tried. */
  get all(): readonly AccessRule[] {
    return this.rules
  }

  configure(ofFile: readonly AccessRule[]): void {
    this.ofFile = ofFile
    this.index()
  }

  /** Replaces the rules that follow those of the file. */
  setMade(made: readonly AccessRule[]): void {
    this.made = made
    this.faults = made
      .flatMap(({ invalid }) => invalid?.name ?? [])
      .map((name) => ({
        code: 'invalid-rule',
        subject: name,
        text: `the rule of access ${name} is invalid and admits nobody`,
        remedy: '"piko status access" says why; use "piko admin set-rule" or "delete-rule"',
      }))
    this.index()
  }

  /** `changed` is called after each `configure` and `setMade`. */
  watch(changed: () => void): void {
    this.watchers.push(changed)
  }

  /** The rules that requests for an endpoint can reach: up to the first without a path. */
  of(routeKey: RouteKey): readonly AccessRule[] {
    if (this.rules.length === 0) return this.rules
    const { tenantId, endpointId } = splitRouteKey(routeKey)
    const id = endpointId.toLowerCase()
    const rules = [...(this.named.get(id) ?? []), ...this.patterns]
      .filter(({ tenant }) => (tenantId === '' ? tenant === undefined : tenant?.test(tenantId)))
      .filter(({ endpoint }) => endpoint.test(id))
      .toSorted((a, b) => a.place - b.place)
      .map(({ rule }) => rule)
    const last = rules.findIndex((rule) => !hasPath(rule))
    return [...new Set(last < 0 ? rules : rules.slice(0, last + 1))]
  }

  private index(): void {
    this.rules = [...this.ofFile, ...this.made]
    this.named.clear()
    this.patterns = []
    for (const [place, rule] of this.rules.entries()) {
      for (const reach of reachOf(rule)) {
        const id = reach.endpoint.toLowerCase()
        const tenant = reach.tenant === '' ? undefined : endpointPattern(reach.tenant)
        const entry = { rule, place, endpoint: endpointPattern(id), tenant }
        if (id.includes('*')) this.patterns.push(entry)
        else this.named.set(id, [...(this.named.get(id) ?? []), entry])
      }
    }
    for (const changed of this.watchers) changed()
  }
}
