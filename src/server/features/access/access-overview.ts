import type { RouteKey } from '#core/routing-table/route-key.ts'
import { findExposure, type Opening, withFallback } from '../../ingress/access/exposure.ts'
import { NodeExposure } from '../../ingress/access/node-exposure.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import { paginate, type SortKey } from '../../cluster/rpc/page.ts'
import { displayName, splitRouteKey } from '../../base/tenants/route-key.ts'
import { describeCallers, describeOpenings } from './exposure-text.ts'
import {
  type AccessOverviewDocument,
  EXAMPLES_MAX,
  type PublicEntryDocument,
  type RuleStatusDocument,
} from './overview-documents.ts'
import { toRuleDocument } from './rule-documents.ts'
import { isPattern, type MatchResult } from './rule-matches.ts'
import type { RuleContext } from './rule-operations.ts'

interface RuleUse {
  total: number
  readonly examples: RouteKey[]
  /** Whether the search matches one of the rule's endpoints. */
  isFound: boolean
}

/** Builds one response of `GET /access/overview`. Only the rows that it returns are described. */
export class AccessOverview {
  private readonly context: RuleContext
  private readonly matches: MatchResult
  private readonly searchTerm: string
  private readonly exposure: NodeExposure
  private readonly uses = new Map<AccessRule, RuleUse>()
  /** Maps to a sort rank. Those that a listed pattern covers come last, as they may be many. */
  private readonly publicEndpoints = new Map<RouteKey, number>()

  constructor(context: RuleContext, matches: MatchResult, searchTerm: string) {
    this.context = context
    this.matches = matches
    this.searchTerm = searchTerm.toLowerCase()
    this.exposure = new NodeExposure(context.node)
    for (const [rules, routeKeys] of matches.groups) this.addGroup(rules, routeKeys)
  }

  toDocument(limit: number, cursor: string | undefined): AccessOverviewDocument {
    const { fallback } = this.exposure.proxy
    const rules = this.matches.index.rules.filter((rule) => this.isRuleFound(rule))
    const entries = [...this.listPatterns(rules), ...this.publicEndpoints.keys()]
    const getKey = (entry: Opening | RouteKey): SortKey =>
      typeof entry === 'string'
        ? [this.publicEndpoints.get(entry) ?? 1, entry]
        : [0, `${this.matches.numbers.get(entry.rule) ?? 0} ${entry.rule.tenant}`]
    const { items, next } = paginate(entries, { getKey, limit, cursor })
    const { passthrough } = this.context.node.config.proxy.tls
    const exception = passthrough === 'unauthenticated' ? '; for TLS passthrough, everybody' : ''
    const faultyRules = rules
      .slice(limit)
      .filter((rule) => rule.invalid ?? this.whyUnreachable(rule))
    return {
      public: items.map((entry) =>
        typeof entry === 'string' ? this.describeEndpoint(entry) : this.describePattern(entry),
      ),
      public_total: entries.length,
      next,
      rules: [...rules.slice(0, limit), ...faultyRules.slice(0, limit)].map((rule) =>
        this.describeRule(rule),
      ),
      rules_total: rules.length,
      default: {
        admits: describeCallers(this.context, fallback) + exception,
        ...this.describeUse(fallback),
      },
    }
  }

  private addGroup(rules: readonly AccessRule[], routeKeys: readonly RouteKey[]): void {
    const found = routeKeys.filter((routeKey) => this.isFound(displayName(routeKey)))
    // The first rule decides TCP and TLS connections, and one open rule is enough for HTTP.
    const { proxy } = this.exposure
    const { rules: activeRules, openings } = findExposure({ ...proxy, rules })
    const decisiveRules = [
      ...new Set([activeRules[0], openings[0]?.rule, activeRules.at(-1)]),
    ].filter((rule) => rule !== undefined)
    for (const routeKey of found) {
      const [opening] = findExposure(this.exposure.getInput(routeKey, decisiveRules)).openings
      if (opening === undefined) continue
      this.publicEndpoints.set(
        routeKey,
        opening.kind === 'proxy' && isPattern(opening.rule) ? 2 : 1,
      )
    }
    const present = routeKeys.filter((routeKey) => !this.matches.absent.has(routeKey))
    for (const rule of withFallback(rules, proxy.fallback)) {
      const use = this.uses.get(rule) ?? { total: 0, examples: [], isFound: false }
      use.total += present.length
      use.examples.push(...present.slice(0, EXAMPLES_MAX - use.examples.length))
      use.isFound ||= found.length > 0
      this.uses.set(rule, use)
    }
  }

  /** Lists the openings that endpoints get when they connect in the future. */
  private listPatterns(rules: readonly AccessRule[]): Opening[] {
    const { tenants, config } = this.context.node
    const { fallback } = this.exposure.proxy
    const hasNamespaces = tenants.all().some(({ id }) => tenants.getNamespace(id) !== '')
    // The default ignores the search, since it may apply to any name.
    const defaults = [fallback, ...(hasNamespaces ? [{ ...fallback, tenant: '*' }] : [])]
    return [
      ...defaults.filter((rule) => this.matches.index.find(rule) === undefined),
      ...rules.filter((rule) => isPattern(rule) && this.whyUnreachable(rule) === undefined),
    ].flatMap((rule) => {
      const input = defaults.includes(rule)
        ? { ...this.exposure.proxy, fallback: rule, rules: [] }
        : { ...this.exposure.proxy, rules: [rule] }
      const find = (isTlsPassthrough: boolean): Opening | undefined =>
        findExposure({ ...input, isTlsPassthrough }).openings.find((one) => one.rule === rule)
      return find(false) ?? (config.proxy.tls.passthrough === 'off' ? undefined : find(true)) ?? []
    })
  }

  private describePattern(opening: Opening): PublicEntryDocument {
    const { rule } = opening
    return {
      endpoint_id: rule.endpoint,
      tenant_id: rule.tenant,
      pattern: true,
      ...describeOpenings(this.context, { openings: [opening], rules: [rule] }),
    }
  }

  private describeEndpoint(routeKey: RouteKey): PublicEntryDocument {
    const exposure = this.exposure.describe(routeKey)
    return {
      ...toName(routeKey),
      pattern: false,
      online: this.context.node.table.getServingNodes(routeKey).length > 0,
      access: exposure.summary,
      network: this.context.node.table.listeners.get(routeKey)?.isNetwork || undefined,
      ...describeOpenings(this.context, exposure),
    }
  }

  private describeRule(rule: AccessRule): RuleStatusDocument {
    const name = this.context.ruleRecords.getName(rule)
    const builtInSource = rule.impliedBy === undefined ? 'sharing' : 'implied'
    const unnamedSource = this.context.node.accessRules.isBuiltIn(rule) ? builtInSource : 'file'
    return {
      ...toRuleDocument(rule, this.matches.numbers.get(rule) ?? 0, name),
      source: name === undefined ? unnamedSource : 'api',
      never_applies: this.whyUnreachable(rule),
      ...this.describeUse(rule),
    }
  }

  private describeUse(rule: AccessRule): Pick<RuleStatusDocument, 'endpoints' | 'endpoints_total'> {
    const { examples = [], total = 0 } = this.uses.get(rule) ?? {}
    return { endpoints: examples.map(toName), endpoints_total: total }
  }

  private whyUnreachable(rule: AccessRule): string | undefined {
    if (this.context.node.tenants.getNamespace(rule.tenant) !== rule.tenant)
      return 'it specifies a tenant, but upstream.tenant_namespaces is disabled'
    const winner = this.matches.index.findShadowing(rule)
    return winner && `rule ${this.matches.numbers.get(winner)} matches all of its requests first`
  }

  private isRuleFound(rule: AccessRule): boolean {
    const texts = [
      this.context.ruleRecords.getName(rule) ?? '',
      rule.endpoint,
      rule.tenant,
      rule.path,
    ]
    return this.uses.get(rule)?.isFound === true || texts.some((text) => this.isFound(text))
  }

  private isFound(text: string): boolean {
    return text.toLowerCase().includes(this.searchTerm)
  }
}

function toName(routeKey: RouteKey): { endpoint_id: string; tenant_id: string } {
  const { endpointId, tenantId } = splitRouteKey(routeKey)
  return { endpoint_id: endpointId, tenant_id: tenantId }
}
