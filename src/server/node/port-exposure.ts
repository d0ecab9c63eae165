import { type AuthConfig, isAuthEnabled } from '#io/auth/settings.ts'
import { hostsOverlap } from '#io/net/socket/hosts-overlap.ts'
import { hasTls } from '#io/net/tls/settings.ts'
import { formatHostPort, type HostPort, isLoopback } from '#std/host-port.ts'
import { findExposure } from '../ingress/access/exposure.ts'
import { buildFallbackRule } from '../ingress/access/rules/rule-strictness.ts'
import {
  findAmbiguousNetworks,
  findPermissiveRules,
} from '../ingress/access/rules/rule-warnings.ts'
import type { AccessRule } from '../ingress/access/rules/settings.ts'
import { hasPath } from '../ingress/access/rules/rule-selection.ts'
import type { ForwardingPolicy } from '../ingress/access/forwarding-policy.ts'
import type { ProxyConfig } from '../proxy/settings.ts'
import { isInRange, type TcpPortSettings } from '../proxy/tcp-port-settings.ts'

/** The settings that determine who can access a node's ports. */
export interface PortSettings {
  readonly sharing?: { readonly enabled: boolean; readonly httpOnly: boolean }
  readonly cluster: {
    readonly join: readonly string[]
    readonly secret: { readonly isSet: boolean }
    readonly insecure: boolean
    readonly gossip: { readonly bindAddr: HostPort }
  }
  readonly proxy: PortAuthSettings &
    Partial<TcpPortSettings> & {
      readonly access: readonly AccessRule[]
      readonly redirectAddr?: HostPort | undefined
    }
  readonly upstream: PortAuthSettings & {
    readonly shareProxyPort?: boolean
    readonly tenants: readonly unknown[]
    readonly tenantNamespaces: boolean | undefined
  }
  readonly admin: PortAuthSettings & { readonly login?: { readonly clientId: string } }
  readonly acme?: { readonly dns: { readonly bindAddr: HostPort | undefined } }
  /** Rules and tenants created at runtime, in addition to those in the config file. */
  readonly runtime?: { readonly rules: readonly AccessRule[]; readonly hasTenants: boolean }
}

interface PortAuthSettings {
  readonly bindAddr: HostPort
  readonly allowedOrigins?: readonly string[]
  readonly auth: AuthConfig
  readonly tls: { readonly cert: string; readonly acme?: boolean; readonly clientCas: string }
}

const PORTS = ['proxy', 'upstream', 'admin'] as const

/** What a remote host can do on each port if the port has no authentication. Used in warnings. */
const OPEN_PORT_RISKS = {
  proxy: 'send requests to every endpoint',
  upstream: 'register as an upstream for any endpoint',
  admin: 'read status and metrics',
} as const

/** A warning about an insecurely configured port. */
export interface ExposureWarning {
  readonly text: string
  readonly port: string
  readonly address: string
}

/**
 * Returns whether the gossip port would bypass authentication on the other ports. Without
 * `cluster.secret`, any host that can reach the gossip port can join the cluster and relay requests
 * to any endpoint.
 */
export function gossipBypassesAuth(settings: PortSettings): boolean {
  const { secret, insecure, gossip } = settings.cluster
  if (secret.isSet || insecure || isLoopback(gossip.bindAddr.host)) return false
  return listAuthSettings(settings).length > 0
}

/** Yields a validation error for each port that conflicts with another port. */
export function* findPortConflicts(
  settings: PortSettings,
): Generator<{ readonly at: string; readonly text: string }> {
  const { redirectAddr, tcpPorts = [], tcpPortRange = '' } = settings.proxy
  const dnsAddr = settings.acme?.dns.bindAddr
  const ports = [
    ...PORTS.map((name) => ({ name, ...settings[name].bindAddr })),
    { name: 'cluster.gossip', ...settings.cluster.gossip.bindAddr },
    ...(redirectAddr === undefined ? [] : [{ name: 'proxy.redirect_addr', ...redirectAddr }]),
    ...(dnsAddr === undefined ? [] : [{ name: 'acme.dns', ...dnsAddr }]),
    ...tcpPorts.map(({ bindAddr: { host, port } }) => ({ name: 'proxy.tcp_ports', host, port })),
  ]
  for (const [index, { name, host, port }] of ports.entries()) {
    if (isInRange(tcpPortRange, port)) {
      yield {
        at: name,
        text: `proxy.tcp_port_range includes the port ${port}, which is already used by ${name}`,
      }
    }
    const conflictingPort = ports
      .slice(0, index)
      .find((earlierPort) => earlierPort.port === port && hostsOverlap(earlierPort.host, host))
    if (port === 0 || conflictingPort === undefined) continue
    const text =
      `${conflictingPort.name} and ${name} cannot both listen on ` +
      `port ${port}; change one of the addresses`
    yield { at: name, text }
  }
}

/**
 * Yields a validation error if the node would join a cluster while its gossip port bypasses
 * authentication.
 */
export function* validateClusterJoin(
  settings: PortSettings,
): Generator<{ readonly at: string; readonly text: string }> {
  if (settings.cluster.join.length === 0 || !gossipBypassesAuth(settings)) return
  const address = formatHostPort(settings.cluster.gossip.bindAddr)
  yield {
    at: 'cluster',
    text:
      'cluster.join needs cluster.secret when used with ' +
      `${listAuthSettings(settings).join(', ')}: ` +
      `otherwise any host that can reach the gossip port, ${address}, can bypass ` +
      'authentication. Set the same cluster.secret on all nodes, or set cluster.insecure if ' +
      'no other host can reach the port',
  }
}

/** Yields warnings about unauthenticated ports, tenant namespaces and allowed origins. */
export function* exposureWarnings(settings: PortSettings): Generator<ExposureWarning> {
  yield* openPortWarnings(settings)
  yield* tenantWarning(settings)
  yield* originWarnings(settings)
}

/**
 * Yields warnings about ports that remote hosts can use without authentication, and about a missing
 * cluster secret.
 */
export function* openPortWarnings(settings: PortSettings): Generator<ExposureWarning> {
  for (const port of PORTS) {
    const { bindAddr } = settings[port]
    if (isLoopback(bindAddr.host) || !allowsUnauthenticated(settings, port)) continue
    const address = formatHostPort(bindAddr)
    const risk =
      `the ${port} port is open: any host that can reach ` +
      `${address} can ${OPEN_PORT_RISKS[port]}`
    const text =
      port === 'proxy' && getAccessRules(settings).length > 0
        ? `${risk} that no access rule protects; set proxy.auth, or make the last rule a ` +
          'non-public one for the endpoint "*" (run-time rules come after proxy.access, in name ' +
          'order)'
        : `${risk}; set ${port}.auth or ${port}.tls.client_cas, or set ${port}.bind_addr to a ` +
          'loopback address'
    yield { text, port, address }
  }
  yield* gossipWarning(settings)
}

/**
 * Returns whether unauthenticated clients can use the port. For the proxy port, checks whether they
 * can reach endpoints that have no specific access rule.
 */
export function allowsUnauthenticated(
  settings: PortSettings,
  port: (typeof PORTS)[number],
): boolean {
  if (port !== 'proxy') return listPortAuthSettings(settings, port).length === 0
  const fallback = buildFallbackRule(isAuthEnabled(settings.proxy.auth))
  const requiresCertificate = settings.proxy.tls.clientCas !== ''
  const { tenants, tenantNamespaces } = settings.upstream
  const hasTenants = tenants.length > 0 || settings.runtime?.hasTenants === true
  const tenantPatterns = hasTenants && tenantNamespaces !== false ? ['', '*'] : ['']
  return tenantPatterns.some((tenant) => {
    const catchAllRule = getAccessRules(settings).find(
      (rule) => rule.endpoint === '*' && rule.tenant === tenant && !hasPath(rule),
    )
    // Tenants without their own rule get `proxy.auth`, or else the other rule (see ImpliedRules).
    if (catchAllRule === undefined && tenant === '*') return false
    const rules = catchAllRule === undefined ? [] : [catchAllRule]
    return findExposure({ rules, fallback, requiresCertificate }).summary.level === 'public'
  })
}

/**
 * Returns warnings about access rules that allow more or less than they appear to. `tenants` must
 * list all of the node's tenants.
 */
export function ruleWarnings(
  settings: PortSettings & { readonly proxy: { readonly trustedProxies: readonly string[] } },
  tenants: readonly { readonly id: string }[],
): string[] {
  const { trustedProxies, auth } = settings.proxy
  const tenantIds = settings.upstream.tenantNamespaces === false ? [] : tenants.map(({ id }) => id)
  const hasAuth = isAuthEnabled(auth)
  return [
    ...findPermissiveRules(getAccessRules(settings), {
      trustedProxies,
      hasKeys: hasAuth,
      tenantIds,
    }),
    ...findAmbiguousNetworks(getAccessRules(settings)),
  ]
}

/** Returns the ports that accept tokens from remote hosts without TLS (RFC 6750 §5.3). */
export function findPlaintextTokenPorts(settings: PortSettings): string[] {
  return PORTS.filter((port) => {
    const { bindAddr, tls } = settings[port]
    const sharesProxyPort = port === 'proxy' && settings.upstream.shareProxyPort === true
    const acceptsTokens = sharesProxyPort || listPortAuthSettings(settings, port).length > 0
    return !isLoopback(bindAddr.host) && !hasTls(tls) && acceptsTokens
  })
}

/** What a web page can do on each port if the port allows all origins. */
const ANY_ORIGIN_RISKS = {
  proxy: "open connections to any TCP endpoint through a visitor's browser",
  upstream: "register as an upstream through a visitor's browser",
} as const

/**
 * Warns about `*` in `allowed_origins`, which lets any web page reach the port through a browser
 * inside the network.
 */
function* originWarnings(settings: PortSettings): Generator<ExposureWarning> {
  for (const port of ['proxy', 'upstream'] as const) {
    const { bindAddr, allowedOrigins = [] } = settings[port]
    if (!allowedOrigins.includes('*')) continue
    const condition =
      listPortAuthSettings(settings, port).length > 0 ? ' with a token or certificate' : ''
    const text =
      `${port}.allowed_origins contains *, so any web page can ` +
      `${ANY_ORIGIN_RISKS[port]}${condition}; list the origins of your own pages instead`
    yield { text, port, address: formatHostPort(bindAddr) }
  }
}

/**
 * Warns that tenants have separate endpoint namespaces by default. In the Go implementation of Piko
 * tenants share all endpoints, so a config written for the Go version behaves differently here.
 */
function* tenantWarning({ upstream }: PortSettings): Generator<ExposureWarning> {
  if (upstream.tenants.length === 0 || upstream.tenantNamespaces !== undefined) return
  const text =
    'upstream.tenants: each tenant has its own endpoint namespace, so requests that specify ' +
    'no tenant get 502 (the Go implementation of Piko routes them); set ' +
    'upstream.tenant_namespaces to false to share all endpoints, or to true to keep them ' +
    'separate and silence this warning'
  yield { text, port: 'upstream', address: formatHostPort(upstream.bindAddr) }
}

function* gossipWarning(settings: PortSettings): Generator<ExposureWarning> {
  const { secret, gossip } = settings.cluster
  if (secret.isSet || isLoopback(gossip.bindAddr.host)) return
  const address = formatHostPort(gossip.bindAddr)
  const warning = { port: 'gossip', address }
  const remedy = 'set cluster.secret, or set cluster.gossip.bind_addr to a loopback address'
  if (gossipBypassesAuth(settings)) {
    const authSettings = listAuthSettings(settings).join(', ')
    const text =
      `the gossip port, ${address}, is closed to other nodes: without cluster.secret, any ` +
      `host that can reach it could bypass ${authSettings}; ${remedy}; to open it anyway, ` +
      'set cluster.insecure'
    yield { ...warning, text }
  } else {
    const text =
      `the gossip port is open: any host that can reach ${address} (UDP and TCP) can join ` +
      `the cluster, register upstreams and send requests to every endpoint; ${remedy}`
    yield { ...warning, text }
  }
}

/** Returns the names of the settings that enable authentication on any port. */
function listAuthSettings(settings: PortSettings): string[] {
  return [
    ...PORTS.flatMap((port) => listPortAuthSettings(settings, port)),
    ...(settings.proxy.access.length > 0 ? ['proxy.access'] : []),
    ...((settings.runtime?.rules.length ?? 0) > 0 ? ['the access rules created at runtime'] : []),
  ]
}

/** Returns all access rules in evaluation order. */
export function getAccessRules({ proxy, runtime }: PortSettings): readonly AccessRule[] {
  return [...proxy.access, ...(runtime?.rules ?? [])]
}

export function listPortAuthSettings(
  settings: PortSettings,
  port: (typeof PORTS)[number],
): string[] {
  const { auth, tls } = settings[port]
  const hasTenants = port === 'upstream' && settings.upstream.tenants.length > 0
  const hasRuntimeTenants = port === 'upstream' && settings.runtime?.hasTenants === true
  const hasLogin = port === 'admin' && (settings.admin.login?.clientId ?? '') !== ''
  return [
    ...(isAuthEnabled(auth) ? [`${port}.auth`] : []),
    ...(hasLogin ? ['admin.login'] : []),
    ...(hasTenants ? ['upstream.tenants'] : []),
    ...(hasRuntimeTenants ? ['the tenants created at runtime'] : []),
    ...(tls.clientCas === '' ? [] : [`${port}.tls.client_cas`]),
  ]
}

/** Describes how clients can forge identity headers that services are likely to rely on. */
export function* identityWarnings(
  settings: PortSettings & { readonly proxy: ProxyConfig },
  { forwarded }: ForwardingPolicy,
): Generator<string> {
  const { trustedProxies } = settings.proxy
  if (forwarded === 'strict') return
  if (forwarded === 'trust' || trustedProxies.length > 0) {
    yield "a client's own X-Forwarded-User or X-Real-IP reaches services unless a proxy removes it"
  }
  if (getAccessRules(settings).some(({ allow }) => allow.includes('token'))) {
    yield 'a token holder can send any X-Forwarded-User to an HTTP listener over a TCP connection'
  }
}

/** Warns if clients can bypass tokens or access rules by choosing a virtual host. */
export function hostWarnings({ hosts, hasAccessControl }: ForwardingPolicy): string[] {
  if (hosts !== 'any' || !hasAccessControl) return []
  return ['a client of one endpoint can send any Host, and so reach other sites of its web server']
}

/** Returns the doctor's warnings about the built-in rule for public shares. */
export function sharingWarnings({ sharing }: PortSettings): string[] {
  if (sharing?.enabled !== true || sharing.httpOnly) return []
  return [
    'any account can expose a TCP service or a whole network to anonymous clients; ' +
      'set sharing.http_only to limit public shares to HTTP',
  ]
}
