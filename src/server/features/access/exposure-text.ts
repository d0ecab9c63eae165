import type { EndpointExposure, Opening } from '../../ingress/access/exposure.ts'
import { coversPath } from '../../ingress/access/rules/rule-coverage.ts'
import { hasPath } from '../../ingress/access/rules/rule-selection.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import { describeAllowed } from './explanation.ts'
import { type EndpointAccessDocument, EXAMPLES_MAX, LINES_MAX } from './overview-documents.ts'
import type { RuleContext } from './rule-operations.ts'

export function describeOpenings(
  context: RuleContext,
  { openings, rules }: Pick<EndpointExposure, 'openings' | 'rules'>,
): Pick<EndpointAccessDocument, 'openings' | 'openings_total'> {
  return {
    openings: openings.slice(0, LINES_MAX).map((opening) => ({
      kind: opening.kind,
      path: hasPath(opening.rule) ? opening.rule.path : undefined,
      port: opening.tcp?.number,
      text: `${describeRoute(opening, rules)}: ${describeClients(opening)}`,
      why: describeCause(context, opening),
    })),
    openings_total: openings.length,
  }
}

/** Describes the rules that require credentials. */
export function describeRestrictions(
  context: RuleContext,
  { rules, openings }: EndpointExposure,
): string[] {
  const publicRules = new Set(
    openings
      .filter(
        ({ kind, rule }) =>
          kind === 'proxy' || kind === 'tls' || (kind === 'forward' && rule.allow.length === 1),
      )
      .map(({ rule }) => rule),
  )
  const whole = openings.some(({ tcp }) => tcp) ? 'proxy port' : 'all requests'
  const rest = rules.length > 1 ? 'other paths' : whole
  return rules
    .filter((rule) => !publicRules.has(rule))
    .slice(-LINES_MAX)
    .map((rule) => `${hasPath(rule) ? rule.path : rest}: ${describeCallers(context, rule)}`)
}

/** Describes whom a rule allows, given the proxy port's share links and client certificates. */
export function describeCallers({ node }: RuleContext, rule: AccessRule): string {
  const { links, tls } = node.config.proxy
  const callers = describeAllowed(rule).replace('with a token', links ? '$& or a link' : '$&')
  return tls.clientCas === '' || rule.allow.length === 0
    ? callers
    : `${callers}, with a client certificate`
}

function describeRoute({ kind, rule, tcp }: Opening, rules: readonly AccessRule[]): string {
  if (tcp !== undefined) return `TCP port ${tcp.number}`
  if (kind === 'tls') return 'TLS passthrough'
  const prefix = rule.path.replace(/\/$/, '')
  const exceptions = rules
    .slice(0, rules.indexOf(rule))
    .map(({ path }) => path)
    .filter((path) => coversPath(prefix, path))
  return (
    (prefix || 'all requests') + (exceptions.length > 0 ? ` except ${abridge(exceptions)}` : '')
  )
}

function describeClients({ kind, rule, tcp }: Opening): string {
  const allowlists = [tcp?.port.networks ?? [], rule.networks].filter(({ length }) => length > 0)
  const from = [...new Set(allowlists.map((cidrs) => ` from ${abridge(cidrs)}`))].join(' and also')
  if (kind === 'forward') return `anyone${from} whom the forward auth server accepts`
  return `${kind === 'preflight' ? 'only CORS preflights' : 'anyone'}${from}`
}

function describeCause({ node, ruleRecords }: RuleContext, { kind, rule, tcp }: Opening): string {
  if (tcp?.port.isPublic) return 'the port is public'
  if (tcp?.port.networks.length) return "the port's IP allowlist"
  if (rule === node.accessRules.sharingRule) return 'sharing.enabled'
  if (rule.impliedBy !== undefined) return rule.impliedBy
  const id = ruleRecords.getId(rule)
  if (id !== -1) return `rule ${typeof id === 'string' ? JSON.stringify(id) : id + 1}`
  return `no rule matches, and proxy.auth ${kind === 'tls' ? 'does not apply' : 'is not set'}`
}

function abridge(items: readonly string[]): string {
  const omitted = items.length - EXAMPLES_MAX
  return items.slice(0, EXAMPLES_MAX).join(', ') + (omitted > 0 ? ` (+${omitted} more)` : '')
}
