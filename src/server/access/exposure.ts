import { isAuthEnabled } from '../../auth/settings.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { type AccessState, diagnosePort } from './diagnose-port.ts'
import type { EndpointPolicies } from './endpoint-policy.ts'
import { limitsAddresses } from './rules/rule-problems.ts'
import { hasPath, selectRules } from './rules/rule-selection.ts'
import { buildFallbackRule } from './rules/rule-strictness.ts'
import type { AccessMethodName, AccessRule } from './rules/settings.ts'
import type { TcpPort } from './tcp-port.ts'

export const ACCESS_LEVELS = [
  'public',
  'partly-public',
  'allowlist',
  'credentials',
  'nobody',
  'blocked',
] as const
export const OPENING_KINDS = ['proxy', 'tls', 'tcp-port', 'forward', 'preflight'] as const

type AccessLevel = (typeof ACCESS_LEVELS)[number]

interface NumberedPort {
  readonly number: number
  readonly port: TcpPort
}

/** A way for a client without credentials to reach an endpoint. */
export interface Opening {
  readonly kind: (typeof OPENING_KINDS)[number]
  /** The rule that admits the client, or `Exposure.fallback`. */
  readonly rule: AccessRule
  readonly tcp?: NumberedPort
}

export interface EndpointExposure {
  readonly summary: {
    readonly level: AccessLevel
    readonly methods: readonly AccessMethodName[]
    readonly client_certificate: boolean
  }
  /** The rules that decide some of the endpoint's requests. The last one has no path. */
  readonly rules: readonly AccessRule[]
  /** Also listed for a blocked endpoint, since every block expires. */
  readonly openings: readonly Opening[]
}

interface ExposureState extends AccessState {
  readonly policies: EndpointPolicies
  readonly proxy: { readonly tcpPorts: { list(): readonly NumberedPort[] } }
}

/**
 * Reports who can reach endpoints, from the rule selection that AccessControl uses. When in doubt,
 * it reports an opening. An instance holds a snapshot of the TCP ports, so use it for one response.
 */
export class Exposure {
  /** Stands for `proxy.auth`. */
  readonly fallback: AccessRule
  private readonly node: ExposureState
  private readonly requiresCertificate: boolean
  /** Includes ports that failed to bind: the node retries, and other nodes may be listening. */
  private readonly ports = new Map<RouteKey, NumberedPort[]>()

  constructor(node: ExposureState) {
    this.node = node
    this.fallback = buildFallbackRule(isAuthEnabled(node.config.proxy.auth))
    this.requiresCertificate = node.config.proxy.tls.clientCas !== ''
    for (const entry of node.proxy.tcpPorts.list()) {
      const routeKey = node.tenants.toRouteKey(entry.port.tenantId, entry.port.endpointId)
      this.ports.set(routeKey, [...(this.ports.get(routeKey) ?? []), entry])
    }
  }

  describe(routeKey: RouteKey): EndpointExposure {
    const policy = this.node.policies.get(routeKey)
    const isUnreachable = policy.isTlsPassthrough && !this.selectConnectionRule(policy.rules)
    const rules = isUnreachable
      ? [{ ...this.fallback, allow: [] }]
      : this.withFallback(dropShadowedPaths(policy.rules))
    const openings = [...this.findOpenings(routeKey, rules)]
    const isBlocked = policy.filters.some((filter) => filter.isBlocked?.())
    const methods = new Set(rules.flatMap(({ allow }) => (allow.includes('public') ? [] : allow)))
    const summary = {
      level: isBlocked ? 'blocked' : getLevel(rules, openings),
      methods: [...methods],
      client_certificate: this.requiresCertificate,
    }
    return { summary, rules, openings }
  }

  /** Appends the fallback if some request matches none of an endpoint's rules. */
  withFallback(rules: readonly AccessRule[]): readonly AccessRule[] {
    return rules.every(hasPath) ? [...rules, this.fallback] : rules
  }

  /** `rules` is the result of `withFallback`. */
  *findOpenings(routeKey: RouteKey, rules: readonly AccessRule[]): Generator<Opening> {
    const rule = this.selectConnectionRule(rules)
    for (const tcp of this.ports.get(routeKey) ?? []) {
      if (rule && diagnosePort(this.node, tcp.port) === undefined)
        yield { kind: 'tcp-port', rule, tcp }
    }
    if (this.node.table.tlsEndpoints.has(routeKey)) {
      const opening = this.getTlsOpening(rules)
      if (opening !== undefined) yield opening
      return
    }
    for (const pathRule of rules) {
      const opening = this.getOpening(pathRule)
      if (opening !== undefined) yield opening
    }
  }

  /** Returns what a rule opens on the proxy port. */
  getOpening(rule: AccessRule): Opening | undefined {
    if (this.requiresCertificate) return undefined
    if (rule.allow.includes('public')) return { kind: 'proxy', rule }
    if (rule.allow.includes('forward')) return { kind: 'forward', rule }
    return rule.preflight ? { kind: 'preflight', rule } : undefined
  }

  /** Neither `proxy.auth` nor `client_cas` applies to a connection that is not decrypted. */
  getTlsOpening(rules: readonly AccessRule[]): Opening | undefined {
    const rule = this.selectConnectionRule(rules)
    return rule === this.fallback || rule?.allow.includes('public')
      ? { kind: 'tls', rule }
      : undefined
  }

  /** Returns the rule for TCP and TLS connections, or undefined if the rules admit only HTTP. */
  private selectConnectionRule(rules: readonly AccessRule[]): AccessRule | undefined {
    const selection = selectRules(rules, { target: '', kind: 'tls', headers: [] })
    return selection.reason === 'http-only' ? undefined : (selection.rules[0] ?? this.fallback)
  }
}

/** Removes each of an endpoint's rules whose path lies under the path of an earlier rule. */
export function dropShadowedPaths(rules: readonly AccessRule[]): AccessRule[] {
  const earlierPaths = new Set<string>()
  return rules.filter((rule) => {
    const path = rule.path.endsWith('/') ? rule.path.slice(0, -1) : rule.path
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) {
      if (earlierPaths.has(path.slice(0, end))) return false
    }
    earlierPaths.add(path)
    return true
  })
}

function getLevel(rules: readonly AccessRule[], openings: readonly Opening[]): AccessLevel {
  const anonymous = openings.filter(({ kind }) => kind !== 'forward' && kind !== 'preflight')
  const unlimited = anonymous.filter(
    ({ rule, tcp }) =>
      !limitsAddresses(rule.networks) && !limitsAddresses(tcp?.port.networks ?? []),
  )
  const publicRules = new Set(unlimited.map(({ rule }) => rule))
  if (publicRules.size > 0) return publicRules.size === rules.length ? 'public' : 'partly-public'
  if (anonymous.length > 0) return 'allowlist'
  return rules.some(({ allow }) => allow.length > 0) ? 'credentials' : 'nobody'
}
