import { limitsAddresses } from './rules/rule-problems.ts'
import { hasPath, selectRules } from './rules/rule-selection.ts'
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

export interface NumberedPort {
  readonly number: number
  readonly port: TcpPort
}

/** Everything that decides who can reach an endpoint. */
export interface ExposureInput {
  /** The endpoint's rules, in order. The list ends at the first rule without a path. */
  readonly rules: readonly AccessRule[]
  /** Stands for `proxy.auth`. See `buildFallbackRule`. */
  readonly fallback: AccessRule
  readonly requiresCertificate: boolean
  readonly isTlsPassthrough?: boolean
  /** Whether TLS passthrough connections that match no rule are rejected. */
  readonly isTlsFallbackDenied?: boolean
  readonly isBlocked?: boolean
  /** The endpoint's TCP ports, without those that no client can use (`diagnosePort`). */
  readonly ports?: readonly NumberedPort[]
}

/** A way for a client without credentials to reach an endpoint. */
export interface Opening {
  readonly kind: (typeof OPENING_KINDS)[number]
  /** The rule that admits the client, or the fallback. */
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
  /** Whether anyone can open TCP connections through the proxy port, as `piko forward` does. */
  readonly isOpenToTcpClients: boolean
}

/**
 * Works out who can reach an endpoint, from the rule selection that AccessControl uses. When in
 * doubt, it reports an opening. Every report of an endpoint's exposure formats this result.
 */
export function findExposure(input: ExposureInput): EndpointExposure {
  const { fallback, isTlsPassthrough = false, ports = [] } = input
  const connectionRule = selectConnectionRule(input.rules, fallback)
  const rules =
    isTlsPassthrough && connectionRule === undefined
      ? [{ ...fallback, allow: [] }]
      : withFallback(dropShadowedPaths(input.rules), fallback)
  const openings: Opening[] = connectionRule
    ? ports.map((tcp) => ({ kind: 'tcp-port', rule: connectionRule, tcp }))
    : []
  if (isTlsPassthrough) {
    // Neither `proxy.auth` nor `client_cas` applies to a connection that is not decrypted.
    const isOpen =
      connectionRule === fallback
        ? input.isTlsFallbackDenied !== true
        : connectionRule?.allow.includes('public')
    if (connectionRule && isOpen) openings.push({ kind: 'tls', rule: connectionRule })
  } else if (!input.requiresCertificate) openings.push(...rules.flatMap(findProxyOpening))
  const methods = new Set(rules.flatMap(({ allow }) => (allow.includes('public') ? [] : allow)))
  const summary = {
    level: input.isBlocked === true ? 'blocked' : getLevel(rules, openings),
    methods: [...methods],
    client_certificate: input.requiresCertificate,
  }
  const isOpenToTcpClients = openings.some(
    (opening) => opening.kind === 'proxy' && opening.rule === connectionRule && admitsAll(opening),
  )
  return { summary, rules, openings, isOpenToTcpClients }
}

/** Whether an opening admits every client, without an IP allowlist or an auth server. */
export function admitsAll({ kind, rule, tcp }: Opening): boolean {
  if (kind === 'forward' || kind === 'preflight') return false
  return !limitsAddresses(rule.networks) && !limitsAddresses(tcp?.port.networks ?? [])
}

/** Appends the fallback if some request matches none of an endpoint's rules. */
export function withFallback(
  rules: readonly AccessRule[],
  fallback: AccessRule,
): readonly AccessRule[] {
  return rules.every(hasPath) ? [...rules, fallback] : rules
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

function findProxyOpening(rule: AccessRule): Opening[] {
  if (rule.allow.includes('public')) return [{ kind: 'proxy', rule }]
  if (rule.allow.includes('forward')) return [{ kind: 'forward', rule }]
  return rule.preflight ? [{ kind: 'preflight', rule }] : []
}

/** Returns the rule for TCP and TLS connections, or undefined if the rules admit only HTTP. */
function selectConnectionRule(
  rules: readonly AccessRule[],
  fallback: AccessRule,
): AccessRule | undefined {
  const selection = selectRules(rules, { target: '', kind: 'tls', headers: [] })
  return selection.reason === 'http-only' ? undefined : (selection.rules[0] ?? fallback)
}

function getLevel(rules: readonly AccessRule[], openings: readonly Opening[]): AccessLevel {
  const publicRules = new Set(openings.filter(admitsAll).map(({ rule }) => rule))
  if (publicRules.size > 0) return publicRules.size === rules.length ? 'public' : 'partly-public'
  if (openings.some(({ kind }) => kind !== 'forward' && kind !== 'preflight')) return 'allowlist'
  return rules.some(({ allow }) => allow.length > 0) ? 'credentials' : 'nobody'
}
