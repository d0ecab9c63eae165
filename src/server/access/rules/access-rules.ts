import type { RouteKey } from '../../../cluster/route-key.ts'
import { endpointPattern } from '../../balancing/endpoint-pattern.ts'
import type { Fault } from '../../problems/problem-list.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import type { AccessMethod } from '../access-method.ts'
import { type AccessRule, reachOf } from './settings.ts'
import { hasPath } from './rule-choice.ts'

/** An indexed rule, with its position in the evaluation order. */
interface Entry {
  readonly rule: AccessRule
  readonly place: number
  readonly endpoint: RegExp
  readonly tenant: RegExp | undefined
}

/**
 * The active access rules: those from the config file, followed by those created at run time.
 * Endpoint ids match case-insensitively, because hostnames do.
 */
export class AccessRules {
  /** The access methods that features provide, by name. */
  readonly methods = new Map<string, AccessMethod>()
  /** The rules created at run time. Updated by `setRuntimeRules`. */
  made: readonly AccessRule[] = []
  /** One problem for each invalid stored rule. */
  faults: readonly Fault[] = []
  private ofFile: readonly AccessRule[]
  private rules: readonly AccessRule[] = []
  /** The rules without a wildcard, by lowercase endpoint id. */
  private readonly named = new Map<string, Entry[]>()
  private patterns: Entry[] = []
  private readonly watchers: (() => void)[] = []

  constructor(ofFile: readonly AccessRule[]) {
    this.ofFile = ofFile
    this.index()
  }

  /** All rules, in evaluation order. */
  get all(): readonly AccessRule[] {
    return this.rules
  }

  configure(ofFile: readonly AccessRule[]): void {
    this.ofFile = ofFile
    this.index()
  }

  /** Replaces the rules created at run time. */
  setMade(made: readonly AccessRule[]): void {
    this.made = made
    this.faults = made
      .flatMap(({ invalid }) => invalid?.name ?? [])
      .map((name) => ({
        code: 'invalid-rule',
        subject: name,
        text: `access rule ${name} is invalid and denies all requests`,
        remedy: 'run "piko status access" for the reason, then fix it with "piko admin set-rule" ' +
          'or "delete-rule"',
      }))
    this.index()
  }

  /** Registers a callback that runs after each `configure` and `setRuntimeRules`. */
  watch(changed: () => void): void {
    this.watchers.push(changed)
  }

  /**
   * Returns the rules that can apply to an endpoint, up to and including the first one without a
   * path.
   */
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
