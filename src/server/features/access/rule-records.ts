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

/** A rule that was made by the API, under its name: the settings of `proxy.access`. */
export const ACCESS_RULE = defineRecordKind({
  name: 'access-rule',
  parse: shaped({ endpoint: 'text', tenant: 'text?', settings: 'object' }),
  budget: 10_000,
})

type RuleValue = NonNullable<ReturnType<typeof ACCESS_RULE.parse>>

type RuleNode = Pick<NodeServices, 'accessRules' | 'authentication' | 'hosts' | 'logger'>

/** The rules that operators made at run time. They follow those of the file, sorted by name. */
export class RuleRecords {
  readonly handler = recordHandler(ACCESS_RULE, (name, record) => this.changed(name, record?.value))
  private readonly node: RuleNode
  private readonly rules = new Map<string, AccessRule>()
  private readonly names = new WeakMap<AccessRule, string>()
  /** Once for all records of a start, and still before the next request. */
  private readonly apply = oncePerMicrotask(() => {
    const sorted = [...this.rules].toSorted(([a], [b]) => (a < b ? -1 : 1))
    this.node.accessRules.setMade(sorted.map(([, rule]) => rule))
  })

  constructor(node: RuleNode) {
    this.node = node
  }

  /** Undefined for a rule of the file. */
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
   * A rule that this node refuses, such as one that an earlier release accepted or a later one
   * wrote, closes what it was meant for. To drop it would open that.
   */
  private ruleOf(name: string, { endpoint, tenant = '', settings }: RuleValue): AccessRule {
    // A record has '' for no tenant.
    const rule = readRule({ ...settings, endpoint, ...(tenant !== '' && { tenant }) })
    if (typeof rule !== 'string') return rule
    const text = 'a stored rule of access is invalid and admits nobody; replace or delete it'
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

  /** The endpoints that a rule matches as it is written, and those in its lists and URLs. */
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

/** `a, b`, `[a, b]`, `{a,b}`, or lines. */
function partsOf(list: string): string[] {
  const parts = list
    .split(/[,\p{Cc}]/u)
    .map((part) => part.replaceAll(/^[\s"'[{]+|[\s"'\]}]+$/g, ''))
  return [...new Set(parts)].filter((part) => part !== '')
}

/** The rule, or what is wrong with its settings: they are read like those of the file. */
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
