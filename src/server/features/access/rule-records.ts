import { ConfigError } from '../../../config/diagnostics/diagnostic.ts'
import { loadValue } from '../../../config/read/load-config.ts'
import { oncePerMicrotask } from '../../../net/loop/once-per-microtask.ts'
import { prefixError } from '../../../http/request-path.ts'
import { URL_WITH_HOST } from '../../access/rules/rule-patterns.ts'
import { endpointOfHost } from '../../edge/edge-request.ts'
import { type AccessRule, accessRuleSection, type RuleReach } from '../../access/rules/settings.ts'
import { defineRecordKind, recordHandler } from '../../records/record-kind.ts'
import { shaped } from '../../../std/shape.ts'
import type { NodeServices } from '../feature.ts'

/**
 * An access rule created through the API, keyed by name. Holds the same settings as a
 * `proxy.access` entry.
 */
export const ACCESS_RULE = defineRecordKind({
  name: 'access-rule',
  parse: shaped({ endpoint: 'text', tenant: 'text?', settings: 'object' }),
  budget: 10_000,
})

type RuleValue = NonNullable<ReturnType<typeof ACCESS_RULE.parse>>

type RuleNode = Pick<NodeServices, 'accessRules' | 'authentication' | 'hosts' | 'logger'>

/**
 * Tracks the access rules created at run time. They are evaluated after the rules from the
 * configuration file, in name order.
 */
export class RuleRecords {
  readonly handler = recordHandler(ACCESS_RULE, (name, record) => this.changed(name, record?.value))
  private readonly node: RuleNode
  private readonly rules = new Map<string, AccessRule>()
  private readonly names = new WeakMap<AccessRule, string>()
  /**
   * Installs the current rules. Batched per microtask, so it runs once for all records loaded at
   * startup, yet before the next request.
   */
  private readonly apply = oncePerMicrotask(() => {
    const sorted = [...this.rules].toSorted(([a], [b]) => (a < b ? -1 : 1))
    this.node.accessRules.setMade(sorted.map(([, rule]) => rule))
  })

  constructor(node: RuleNode) {
    this.node = node
  }

  /** Returns undefined for a rule from the configuration file. */
  nameOf(rule: AccessRule): string | undefined {
    return this.names.get(rule)
  }

  private changed(name: string, value: RuleValue | undefined): void {
    if (value === undefined) this.rules.delete(name)
    else {
      const rule = this.ruleOf(name, value)
      this.rules.set(name, rule)
      this.names.set(rule, name)
    }
    this.apply()
  }

  /**
   * Converts a stored record to a rule. A record that this node considers invalid (for example, one
   * accepted by an older release or written by a newer one) fails closed: it denies access to the
   * endpoints it was meant for. Dropping it would leave them unprotected.
   */
  private ruleOf(name: string, { endpoint, tenant = '', settings }: RuleValue): AccessRule {
    // Records store "no tenant" as an empty string.
    const rule = readRule({ ...settings, endpoint, ...(tenant !== '' && { tenant }) })
    if (typeof rule !== 'string') return rule
    const text = 'a stored access rule is invalid and denies everyone; replace or delete it'
    this.node.logger.child('records').error(text, { rule: name, reason: rule })
    const { path } = settings as { readonly path?: unknown }
    return {
      ...loadValue(accessRuleSection, { endpoint: '*', allow: [] }),
      endpoint,
      tenant,
      path: typeof path === 'string' && prefixError(path) === undefined ? path : '',
      invalid: { name, reason: rule, closes: this.meantBy({ endpoint, tenant }) },
    }
  }

  /**
   * Guesses which endpoints an invalid rule was meant for: those it matches literally, plus those
   * named in any list or URL in its `endpoint` and `tenant`.
   */
  private meantBy(written: RuleReach): RuleReach[] {
    const named = partsOf(written.tenant)
    const tenants = new Set([written.tenant, ...(named.length === 0 ? [''] : named)])
    const meant = partsOf(written.endpoint).flatMap((part) => {
      const host = URL_WITH_HOST.exec(part)?.[1]
      if (host === undefined) return Array.from(tenants, (tenant) => ({ endpoint: part, tenant }))
      const target = this.node.hosts.find(host)
      const endpoint = target?.endpointId ?? endpointOfHost(host) ?? host.replace(/:\d*$/, '')
      const ofHost = target?.tenantId || this.node.authentication.proxy.tenantOf(host)
      return Array.from(ofHost === '' ? tenants : [...tenants, ofHost], (tenant) => ({
        endpoint,
        tenant,
      }))
    })
    return [written, ...meant]
  }
}

/** Splits a list written as `a, b`, `[a, b]`, `{a,b}` or with one item per line. */
function partsOf(list: string): string[] {
  const parts = list
    .split(/[,\p{Cc}]/u)
    .map((part) => part.replaceAll(/^[\s"'[{]+|[\s"'\]}]+$/g, ''))
  return [...new Set(parts)].filter((part) => part !== '')
}

/**
 * Parses a rule the same way as one in the configuration file. Returns the rule or a validation
 * error message.
 */
export function readRule(settings: Readonly<Record<string, unknown>>): AccessRule | string {
  try {
    return loadValue(accessRuleSection, settings)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return error.problems
      .map(({ path, text }) => (text.startsWith(path) ? text : `${path}: ${text}`))
      .join('; ')
  }
}
