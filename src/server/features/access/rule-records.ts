import { ConfigError } from '#io/config/diagnostics/diagnostic.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { ambiguousRangeWarnings } from '#io/net/limits/ambiguous-ranges.ts'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import { validatePathPrefix } from '#core/http/request-path.ts'
import { ApiError, invalidRequestError } from '../../admin/api/api-error.ts'
import { toInheritedRule } from '../../ingress/access/rules/inherited-rules.ts'
import { getRequestSets, intersectPatterns } from '../../ingress/access/rules/rule-coverage.ts'
import { URL_WITH_HOST } from '../../ingress/access/rules/rule-patterns.ts'
import { endpointFromHost } from '../../ingress/edge/edge-request.ts'
import {
  type AccessRule,
  accessRuleSection,
  type RuleScope,
} from '../../ingress/access/rules/settings.ts'
import { defineRecordKind, recordHandler } from '../../state/records/record-kind.ts'
import { shapeValidator } from '#std/shape.ts'
import type { NodeServices } from '../feature.ts'
import type { RuleWrite } from './rule-effect.ts'

const parseRuleValue = shapeValidator({
  endpoint: 'text',
  tenant: 'text?',
  settings: 'object',
  tenantDeletedAtMs: 'integer?',
})

/**
 * An access rule created through the API, keyed by name. Holds the same settings as a
 * `proxy.access` entry. `tenantDeletedAtMs` is the latest deletion of the rule's tenant ID that was
 * known when the rule was written. After a later deletion, the rule admits nobody.
 */
export const ACCESS_RULE = defineRecordKind({
  name: 'access-rule',
  auditedFields: [
    'endpoint',
    'tenant',
    'settings.path',
    'settings.allow',
    'settings.claims',
    'settings.networks',
    'settings.rate',
    'settings.preflight',
    'settings.users_file',
    'settings.forward_headers',
    'settings.audiences',
    'settings.scopes',
  ],
  parse: parseRuleValue,
  budget: 10_000,
  getSubjectTenantId: (_name, value) => value.tenant ?? '',
})

type RuleValue = NonNullable<ReturnType<typeof ACCESS_RULE.parse>>

type RuleServices = Pick<
  NodeServices,
  'accessRules' | 'authentication' | 'hosts' | 'tenants' | 'logger'
>

/**
 * Tracks the access rules created at run time. They are evaluated after the rules from the
 * configuration file, in name order.
 */
export class RuleRecords {
  readonly handler = recordHandler(ACCESS_RULE, (name, record) =>
    this.onRecordChanged(name, record?.value),
  )
  private readonly node: RuleServices
  private readonly rules = new Map<string, AccessRule>()
  /** The stored values of the rules that name a tenant and are not inherited. */
  private readonly tenantRuleValues = new Map<string, RuleValue>()
  private readonly names = new WeakMap<AccessRule, string>()
  /**
   * Activates the current rules. Calls are coalesced into one microtask, so loading many records at
   * startup causes only one update, which still takes effect before the next request.
   */
  private readonly applyRules = oncePerMicrotask(() => {
    const sortedRules = [...this.rules].toSorted(([a], [b]) => (a < b ? -1 : 1))
    this.node.accessRules.setRuntimeRules(sortedRules.map(([, rule]) => rule))
  })

  private readonly denyInheritedRules = oncePerMicrotask(() => {
    for (const [name, value] of this.tenantRuleValues)
      if (this.isInherited(value)) this.onRecordChanged(name, value)
  })

  constructor(node: RuleServices) {
    this.node = node
    node.tenants.deleted.watchDeletions(this.denyInheritedRules)
  }

  /** Whether a stored rule was written before its tenant was deleted. */
  isInherited({ tenant = '', tenantDeletedAtMs = 0 }: RuleValue): boolean {
    return tenantDeletedAtMs < this.node.tenants.deleted.getDeletedAtMs(tenant)
  }

  /** Returns the value to store for a rule that is being written. */
  toStoredValue(value: RuleValue): RuleValue {
    const tenantDeletedAtMs = this.node.tenants.deleted.getDeletedAtMs(value.tenant ?? '')
    return tenantDeletedAtMs === 0 ? value : { ...value, tenantDeletedAtMs }
  }

  /**
   * Returns the name of a rule created through the API, or undefined for a rule from the
   * configuration file.
   */
  getName(rule: AccessRule): string | undefined {
    return this.names.get(rule)
  }

  /** Returns the name of a rule, or its index if it is from the configuration file. */
  getId(rule: AccessRule): string | number {
    return this.names.get(rule) ?? this.node.accessRules.all.indexOf(rule)
  }

  /**
   * Places a write in the evaluation order without applying it. Rules for unrelated endpoints are
   * left out, which keeps the analysis of a typical write cheap.
   */
  planWrite(name: string, newRule: AccessRule | undefined): RuleWrite {
    if (newRule !== undefined) this.names.set(newRule, name)
    const oldRule = this.rules.get(name)
    const writtenSets = [oldRule, newRule].flatMap((rule) => (rule ? getRequestSets(rule) : []))
    const related = this.node.accessRules.all.filter((rule) =>
      getRequestSets(rule).some(({ endpoint }) =>
        writtenSets.some((set) => intersectPatterns(set.endpoint, endpoint).length > 0),
      ),
    )
    const { accessRules } = this.node
    const earlier = related.filter(
      (rule) => !accessRules.isBuiltIn(rule) && (this.getName(rule) ?? '') < name,
    )
    const later = related.filter(
      (rule) => accessRules.isBuiltIn(rule) || (this.getName(rule) ?? '') > name,
    )
    return { earlier, later, oldRule, newRule }
  }

  private onRecordChanged(name: string, value: RuleValue | undefined): void {
    this.tenantRuleValues.delete(name)
    if (value === undefined) this.rules.delete(name)
    else {
      let rule = this.toRule(name, value)
      if (this.isInherited(value)) rule = toInheritedRule(rule)
      else if (value.tenant) this.tenantRuleValues.set(name, value)
      this.rules.set(name, rule)
      this.names.set(rule, name)
      for (const warning of ambiguousRangeWarnings('"networks"', rule.networks))
        this.node.logger.child('records').warn(warning, { rule: name })
    }
    this.applyRules()
  }

  /**
   * Converts a stored record to a rule. A record that this node considers invalid (for example, one
   * accepted by an older release or written by a newer one) fails closed: it denies access to the
   * endpoints it was meant for. Ignoring the record would leave those endpoints unprotected.
   */
  private toRule(name: string, { endpoint, tenant = '', settings }: RuleValue): AccessRule {
    const rule = parseRule(flattenRuleValue({ endpoint, tenant, settings }))
    if (!(rule instanceof ApiError)) return rule
    const message = 'a stored access rule is invalid and denies everyone; replace or delete it'
    this.node.logger.child('records').error(message, { rule: name, reason: rule.message })
    const { path } = settings as { readonly path?: unknown }
    return {
      ...loadValue(accessRuleSection, { endpoint: '*', allow: [] }),
      endpoint,
      tenant,
      path: typeof path === 'string' && validatePathPrefix(path) === undefined ? path : '',
      invalid: {
        name,
        reason: rule.message,
        deniedScopes: this.guessIntendedTargets({ endpoint, tenant }),
      },
    }
  }

  /**
   * Guesses which endpoints an invalid rule was meant to protect. The result contains the literal
   * `endpoint` and `tenant` values, plus any names found by parsing those values as lists or URLs.
   */
  private guessIntendedTargets(literalScope: RuleScope): RuleScope[] {
    const tenantNames = splitList(literalScope.tenant)
    const tenants = new Set([
      literalScope.tenant,
      ...(tenantNames.length === 0 ? [''] : tenantNames),
    ])
    const intendedEndpoints = splitList(literalScope.endpoint).flatMap((part) => {
      const host = URL_WITH_HOST.exec(part)?.[1]
      if (host === undefined) return Array.from(tenants, (tenant) => ({ endpoint: part, tenant }))
      const target = this.node.hosts.find(host)
      const endpoint = target?.endpointId ?? endpointFromHost(host) ?? host.replace(/:\d*$/, '')
      const hostTenantId =
        target?.tenantId || this.node.authentication.proxyGate.findTenantByHost(host)
      return Array.from(hostTenantId === '' ? tenants : [...tenants, hostTenantId], (tenant) => ({
        endpoint,
        tenant,
      }))
    })
    return [literalScope, ...intendedEndpoints]
  }
}

/** Converts a stored rule to a `proxy.access` entry. Records store "no tenant" as ''. */
export function flattenRuleValue(value: RuleValue): Readonly<Record<string, unknown>> {
  const { endpoint, tenant = '', settings } = value
  return { ...settings, endpoint, ...(tenant !== '' && { tenant }) }
}

/** Splits a list written as `a, b`, `[a, b]`, `{a,b}` or with one item per line. */
function splitList(list: string): string[] {
  const ruleDescriptions = list
    .split(/[,\p{Cc}]/u)
    .map((part) => part.replaceAll(/^[\s"'[{]+|[\s"'\]}]+$/g, ''))
  return [...new Set(ruleDescriptions)].filter((part) => part !== '')
}

/** Parses a rule the same way as one in the configuration file. */
export function parseRule(settings: Readonly<Record<string, unknown>>): AccessRule | ApiError {
  try {
    return loadValue(accessRuleSection, settings)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    const { problems } = error
    const withPath = (path: string, text: string) =>
      text.startsWith(path) ? text : `${path}: ${text}`
    return invalidRequestError(problems.map(({ path, text }) => withPath(path, text)).join('; '))
  }
}
