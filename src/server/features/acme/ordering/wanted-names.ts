import { domainToUnicode } from 'node:url'
import { parseAccountName } from '#io/auth/tokens/account.ts'
import { getTenantDomains } from '#io/auth/settings.ts'
import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { isHostLabel } from '#std/host-label.ts'
import { normalizeHost } from '#std/host-name.ts'
import type { TlsPortName as Port } from '../../../ingress/certificates/certificate-list.ts'
import { LABEL_PLACEHOLDER, type HostRule } from '../../../ingress/hosts/host-settings.ts'
import { getCallbackOrigin, hasLogin } from '../../../ingress/access/login-settings.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'
import type { ServerConfig } from '../../../settings.ts'
import { splitRouteKey } from '../../../base/tenants/route-key.ts'
import type { TenantDirectory } from '../../../base/tenants/tenant-directory.ts'
import type { NodeServices } from '../../feature.ts'
import {
  CERTIFICATE_RECORD,
  PROGRESS_RECORD,
  ORDER_REQUEST_RECORD,
  REVOCATION_RECORD,
  getCertificateRecordKey,
} from '../records.ts'
import { canPublishTxt, type ChallengeType } from '../settings.ts'
import { getRenewalDeadlineMs, computeStatus, type HostCertificateStatus } from './schedule.ts'
import { isShare, ShareDomain } from '../../../ingress/hosts/share-domain.ts'

/** Letters, digits and inner hyphens (RFC 1123 §2.1). CAs reject `_`. */
const DNS_LABEL = /^(?!-)[a-z\d-]{1,63}(?<!-)$/i
const NAME_CHARACTERS_MAX = 253

/**
 * When to fall back from a failing wildcard certificate to per-host certificates: after this many
 * failures, or if the next retry is more than `waitMs` away.
 */
const WILDCARD_FALLBACK_THRESHOLD = { failures: 3, waitMs: 600_000 } as const
/** How long a DNS change suspends the fallback, so that the wildcard order can succeed first. */
const WILDCARD_DNS_GRACE_MS = 900_000

const WILDCARD_REQUIRES_DNS = 'a wildcard host needs acme.dns for its domain on the nodes'
const INVALID_DNS_NAME =
  'authorities take only letters, digits and inner hyphens in a name, and 253 characters at ' +
  'most; choose another name, or get its domain a wildcard through acme.dns'
const RESERVED_LABEL =
  `Let's Encrypt refuses a label whose third and fourth characters are "--"; choose another ` +
  'name, or get its domain a wildcard through acme.dns'

/** A host name or wildcard that needs a certificate. */
export interface WantedName {
  readonly name: string
  readonly source: 'settings' | 'endpoint'
  /** The endpoint's tenant, or '' if it has none. */
  readonly tenantId: string
  /** Set if the endpoint is a share. */
  readonly account?: string | undefined
}

/** A host name that needs a certificate, and the first port that serves it. */
export interface PortName extends WantedName {
  readonly port: Port
}

export interface NameSources {
  readonly config: ServerConfig
  readonly table: Pick<
    ClusterTable,
    'nodes' | 'claimedHosts' | 'findEndpointByHost' | 'tlsEndpoints' | 'tcpEndpoints'
  >
  readonly records: Pick<RecordStore, 'get' | 'list'>
  readonly tenants: Pick<TenantDirectory, 'all' | 'toRouteKey' | 'get'>
  /** Returns the names covered by a port's certificate files. */
  readonly namesInCertificateFiles: (port: Port) => ReadonlySet<string>
  /** Whether dns-01 is available for a wildcard. No other challenge type can validate wildcards. */
  readonly allowsWildcard: (name: string) => boolean
}

export function createNameSources(node: NodeServices, config: ServerConfig): NameSources {
  const { table, tenants, records, tls } = node
  const allowsWildcard = (name: string) =>
    canPublishTxt(config, name) && getChallengeTypes(config, name).includes('dns-01')
  const namesInCertificateFiles = tls.namesInCertificateFiles.bind(tls)
  return { config, table, tenants, records, namesInCertificateFiles, allowsWildcard }
}

/**
 * Returns the challenge types for a name, in the order in which they are tried. With the built-in
 * name server, dns-01 comes last, because the other types work even before the delegation is set
 * up.
 */
export function getChallengeTypes(config: ServerConfig, name: string): readonly ChallengeType[] {
  const { acme, proxy } = config
  const portTypes = ['tls-alpn-01', ...(proxy.redirectAddr === undefined ? [] : ['http-01'])]
  const defaultTypes =
    acme.dns.bindAddr === undefined ? ['dns-01', ...portTypes] : [...portTypes, 'dns-01']
  const types = [...new Set(acme.challenges.length > 0 ? acme.challenges : defaultTypes)]
  const usableTypes = types.filter((type) => type !== 'dns-01' || canPublishTxt(config, name))
  return (usableTypes.length > 0 ? usableTypes : types) as ChallengeType[]
}

/**
 * The host names that currently need a certificate, configured names first. They are derived from
 * the configuration and from accepted listeners, never from client input such as SNI.
 */
export class WantedNames {
  readonly names = new Map<string, PortName>()
  /** Host names that are served, but for which no certificate can be ordered. */
  readonly ineligibleNames = new Map<string, PortName & { readonly reason: string }>()
  private readonly sources: NameSources
  private readonly namesInFilesByPort: Readonly<Record<Port, ReadonlySet<string>>>
  /**
   * The wildcards whose certificates make per-host certificates unnecessary. Only configured
   * wildcards qualify, because the order for a wildcard claimed by a listener may never succeed.
   */
  private readonly coveringWildcards = new Set<string>()
  /**
   * Whether endpoints may need per-host certificates, because a configured wildcard certificate is
   * unavailable or keeps failing.
   */
  private readonly needsPerNameCertificates: boolean
  private readonly publicHost: string
  private readonly shareDomain: ShareDomain
  /** Whether the CA is known to refuse reserved labels. A private CA may accept them. */
  private readonly refusesReservedLabels: boolean
  /**
   * The `proxy.hosts` rules that derive the endpoint ID from the subdomain, using the `{1}`
   * placeholder.
   */
  private readonly labelRules: readonly HostRule[]
  /**
   * Maps each endpoint to the hosts that `proxy.hosts` assigns to it without the `{1}` placeholder.
   */
  private readonly explicitHosts = new Map<RouteKey, string[]>()

  /**
   * Collects the host names from the configuration. Call `addOnlineEndpoints` to add the host names
   * of online endpoints.
   */
  constructor(sources: NameSources, nowMs: number) {
    const { config, tenants, namesInCertificateFiles, allowsWildcard } = sources
    this.sources = sources
    this.namesInFilesByPort = {
      proxy: namesInCertificateFiles('proxy'),
      upstream: namesInCertificateFiles('upstream'),
      admin: namesInCertificateFiles('admin'),
    }
    this.publicHost = parseHostName(config.proxy.publicUrl)
    this.shareDomain = new ShareDomain(config.sharing.domain)
    this.refusesReservedLabels = parseHostName(config.acme.directory).endsWith('.letsencrypt.org')
    this.labelRules = config.proxy.hosts.filter(({ endpoint }) =>
      endpoint.includes(LABEL_PLACEHOLDER),
    )
    const configuredNames = getConfiguredNames(sources).filter(({ port }) => config[port].tls.acme)
    // Add wildcards first, because the names they cover need no separate certificate.
    const wildcards = configuredNames.filter(({ name }) => isWildcard(name))
    for (const { port, name } of wildcards) if (allowsWildcard(name)) this.add(port, name)
    for (const name of this.names.keys()) {
      if (
        !shouldFallBackToPerHost(readStatus(sources, name), nowMs) ||
        isWaitingForDns(sources, name, nowMs)
      )
        this.coveringWildcards.add(name)
    }
    this.needsPerNameCertificates = wildcards.some(({ name }) => !this.coveringWildcards.has(name))
    for (const { port, name } of configuredNames) if (!isWildcard(name)) this.add(port, name)
    for (const { host, endpoint, tenant } of config.proxy.tls.acme ? config.proxy.hosts : []) {
      const routeKey = tenants.toRouteKey(tenant, endpoint)
      if (endpoint.includes(LABEL_PLACEHOLDER) || sources.table.tlsEndpoints.has(routeKey)) continue
      this.explicitHosts.set(routeKey, [...this.getConfiguredHosts(routeKey), host])
      // The host names under this wildcard cannot be derived from an endpoint ID, so only a
      // wildcard certificate can cover them.
      if (isWildcard(host)) this.add('proxy', host)
    }
  }

  /** Adds the hosts claimed by listeners and the names of online endpoints. */
  addOnlineEndpoints(): this {
    const { config, table } = this.sources
    if (!config.proxy.tls.acme) return this
    for (const host of table.claimedHosts()) {
      const routeKey = table.findEndpointByHost(host)
      if (routeKey === undefined || table.tlsEndpoints.has(routeKey)) continue
      if (this.shareDomain.allows(host, routeKey)) this.add('proxy', host, routeKey)
    }
    for (const [routeKey, servesHttp] of this.needsPerNameCertificates
      ? this.getOnlineEndpoints()
      : []) {
      if (table.tlsEndpoints.has(routeKey)) continue
      for (const name of this.getEndpointNames(routeKey)) {
        if (servesHttp || this.wasIssued(name)) this.add('proxy', name, routeKey)
      }
    }
    return this
  }

  /** Returns the host names derived from the endpoint ID, such as `<endpoint>.<domain>`. */
  getEndpointNames(routeKey: RouteKey): string[] {
    const { tenants } = this.sources
    const { tenantId, endpointId } = splitRouteKey(routeKey)
    const toSubdomain = (domain: string, label: string) =>
      isHostLabel(label) ? [`${label.toLowerCase()}.${domain}`] : []
    if (this.shareDomain.serves(routeKey)) return toSubdomain(this.shareDomain.name, endpointId)
    const tenantDomains = getTenantDomains(tenants.get(tenantId) ?? { domains: [] })
    const domains =
      tenantDomains.length === 0 && isWildcard(this.publicHost)
        ? [this.publicHost.slice(2)]
        : tenantDomains
    return [
      ...domains.flatMap((domain) => toSubdomain(domain, endpointId)),
      ...this.labelRules
        .filter((rule) => tenants.toRouteKey(rule.tenant, endpointId) === routeKey)
        .flatMap((rule) => toSubdomain(rule.host.slice(2), findLabel(rule, endpointId))),
    ]
  }

  /** Returns whose certificate quota an endpoint's host names count against. */
  getOwner(routeKey: RouteKey): Pick<WantedName, 'tenantId' | 'account'> {
    const { tenantId, endpointId } = splitRouteKey(routeKey)
    const hasAccount = this.sources.config.sharing.enabled && isShare(routeKey)
    return hasAccount ? { tenantId, account: parseAccountName(endpointId) } : { tenantId }
  }

  /** Returns the hosts that `proxy.hosts` maps explicitly to the endpoint. */
  getConfiguredHosts(routeKey: RouteKey): readonly string[] {
    return this.explicitHosts.get(routeKey) ?? []
  }

  /**
   * Whether the host name is already covered by a certificate file or by a name that will be
   * ordered.
   */
  isCovered(port: Port, name: string): boolean {
    const [namesInCertificateFiles, wildcard] = [
      this.namesInFilesByPort[port],
      name.replace(/^[^.]+/, '*'),
    ]
    if (
      namesInCertificateFiles.has(name) ||
      namesInCertificateFiles.has(wildcard) ||
      this.names.has(name)
    )
      return true
    return this.coveringWildcards.has(wildcard)
  }

  /** Returns why no certificate can be ordered for a name, or undefined if one can. */
  getIneligibleReason(name: string): string | undefined {
    if (isWildcard(name) && !this.sources.allowsWildcard(name)) return WILDCARD_REQUIRES_DNS
    const labels = name.replace(/^\*\./, '').split('.')
    const isValid =
      name.length <= NAME_CHARACTERS_MAX && labels.every((label) => DNS_LABEL.test(label))
    if (!isValid) return INVALID_DNS_NAME
    return this.refusesReservedLabels && labels.some(isReservedLabel) ? RESERVED_LABEL : undefined
  }

  /** Whether the name has a certificate, or had one that expired while its renewal was failing. */
  wasIssued(name: string): boolean {
    const { records } = this.sources
    if (records.get(CERTIFICATE_RECORD, name) !== undefined) return true
    return (records.get(PROGRESS_RECORD, name)?.value.replacesMs ?? 0) > 0
  }

  /** Maps each online endpoint to whether any of its upstreams may serve HTTP. */
  private getOnlineEndpoints(): Map<RouteKey, boolean> {
    const { table } = this.sources
    const servesHttpByEndpoint = new Map<RouteKey, boolean>()
    for (const { id, status, endpoints } of table.nodes()) {
      for (const routeKey of status === 'reachable' ? endpoints.keys() : []) {
        servesHttpByEndpoint.set(
          routeKey,
          servesHttpByEndpoint.get(routeKey) === true ||
            !table.tcpEndpoints.hasOnNode(id, routeKey),
        )
      }
    }
    return servesHttpByEndpoint
  }

  private add(port: Port, name: string, routeKey?: RouteKey): void {
    if (this.isCovered(port, name) || !isPublicName(name) || this.ineligibleNames.has(name)) return
    const source = routeKey === undefined ? 'settings' : 'endpoint'
    const owner = routeKey === undefined ? { tenantId: '' } : this.getOwner(routeKey)
    const reason = this.getIneligibleReason(name)
    if (reason === undefined) this.names.set(name, { name, source, ...owner, port })
    else this.ineligibleNames.set(name, { name, source, ...owner, port, reason })
  }
}

export function readStatus(
  { config, records }: Pick<NameSources, 'config' | 'records'>,
  name: string,
): HostCertificateStatus {
  const [certificate, progress] = [
    records.get(CERTIFICATE_RECORD, name),
    records.get(PROGRESS_RECORD, name),
  ]
  const key = getCertificateRecordKey(name, certificate?.value)
  const request = records.get(ORDER_REQUEST_RECORD, name)?.value
  const isRequestPending = request?.certificate === key && request.id !== progress?.value.requestId
  return {
    ...computeStatus(config.acme.directory, certificate?.value, progress?.value),
    requestId: isRequestPending ? request.id : undefined,
    revokedMs: records.get(REVOCATION_RECORD, key)?.value.revokedMs,
  }
}

/**
 * Whether to fall back from a wildcard certificate to per-host certificates. This requires that the
 * wildcard's orders keep failing. In addition, the wildcard certificate must be missing or in the
 * last sixth of its lifetime.
 */
function shouldFallBackToPerHost(
  { certificate, progress }: HostCertificateStatus,
  nowMs: number,
): boolean {
  if (certificate !== undefined && getRenewalDeadlineMs(certificate) > nowMs) return false
  const { failures = 0, retryMs = 0 } = progress ?? {}
  return (
    failures >= WILDCARD_FALLBACK_THRESHOLD.failures ||
    retryMs > nowMs + WILDCARD_FALLBACK_THRESHOLD.waitMs
  )
}

/**
 * Whether the DNS records for a wildcard's first certificate have just changed, or do not exist at
 * all. With split-horizon DNS, the nodes may never see the records. They therefore count as missing
 * only while the CA cannot validate the base domain either.
 */
function isWaitingForDns(sources: NameSources, wildcard: string, nowMs: number): boolean {
  const { progress } = readStatus(sources, wildcard)
  if (progress?.replacesMs !== 0) return false
  if (progress.dnsChangedMs !== undefined)
    return nowMs < progress.dnsChangedMs + WILDCARD_DNS_GRACE_MS
  const { failedValidations = 0 } = readStatus(sources, wildcard.slice(2)).progress ?? {}
  return progress.dnsAnswers?.length === 0 && failedValidations > 0
}

function getConfiguredNames({
  config,
  table,
  tenants,
}: NameSources): { port: Port; name: string }[] {
  const { proxy, upstream, admin, sharing } = config
  const isPassthrough = ({ tenant, endpoint }: HostRule) =>
    table.tlsEndpoints.has(tenants.toRouteKey(tenant, endpoint))
  const withPort = (port: Port, names: readonly string[]) => names.map((name) => ({ port, name }))
  const agentHosts = [parseHostName(upstream.publicUrl), ...upstream.formerHosts]
  return [
    ...withPort(upstream.shareProxyPort ? 'proxy' : 'upstream', agentHosts),
    ...withPort('proxy', [
      parseHostName(proxy.publicUrl),
      ...(sharing.domain === '' ? [] : [`*.${sharing.domain}`]),
      parseHostName((hasLogin(proxy.login) && getCallbackOrigin(proxy)) || ''),
      ...proxy.hosts.filter((rule) => !isPassthrough(rule)).map(({ host }) => host),
      ...tenants.all().flatMap((tenant) => getTenantDomains(tenant).map((domain) => `*.${domain}`)),
    ]),
    ...withPort('upstream', agentHosts),
    ...withPort('admin', [parseHostName(admin.login.url), ...admin.hosts.map(normalizeHost)]),
  ]
}

/**
 * Returns the DNS label that yields this endpoint ID when substituted for `{1}` in the host rule,
 * or '' if there is none.
 */
function findLabel({ endpoint }: HostRule, endpointId: string): string {
  const parts = endpoint.split(LABEL_PLACEHOLDER)
  const length = (endpointId.length - parts.join('').length) / (parts.length - 1)
  const start = endpoint.indexOf(LABEL_PLACEHOLDER)
  const label = endpointId.slice(start, start + length)
  return parts.join(label) === endpointId ? label : ''
}

/** Whether a label is reserved (R-LDH, RFC 5890 §2.3.1) and is not valid Punycode. */
function isReservedLabel(label: string): boolean {
  if (label.slice(2, 4) !== '--') return false
  return !label.startsWith('xn') || ['', label].includes(domainToUnicode(label))
}

function parseHostName(url: string): string {
  return url === '' ? '' : normalizeHost(new URL(url).hostname)
}

export function isWildcard(name: string): boolean {
  return name.startsWith('*.')
}

/**
 * Whether a host name is a public DNS name that a CA could issue a certificate for. IP addresses,
 * single labels and `.localhost` names (RFC 6761 §6.3) are not.
 */
export function isPublicName(name: string): boolean {
  return name.replace(/^\*\./, '').includes('.') && !/\.(\d+|localhost)$|:/.test(name)
}
