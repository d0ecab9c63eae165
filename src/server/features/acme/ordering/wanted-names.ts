import { domainsOf } from '../../../../auth/settings.ts'
import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../../cluster/route-key.ts'
import { hostNameOf } from '../../../../std/host-name.ts'
import { LABEL, type HostRule } from '../../../hosts/host-settings.ts'
import { callbackOrigin, hasLogin } from '../../../access/login-settings.ts'
import type { ServerConfig } from '../../../settings.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'

/** Letters, digits and inner hyphens (RFC 1123 §2.1): authorities refuse `_`. */
const DNS_LABEL = /^(?!-)[a-z\d-]{1,63}(?<!-)$/i
const NAME_CHARACTERS_MAX = 253

type Port = 'proxy' | 'upstream' | 'admin'

/** A host name or wildcard that needs a certificate. */
export interface WantedName {
  readonly name: string
  readonly source: 'settings' | 'endpoint'
  /** The tenant of the endpoint; '' outside of tenants. */
  readonly tenantId: string
}

export interface NameSources {
  readonly config: ServerConfig
  readonly table: Pick<ClusterTable, 'nodes' | 'claimedHosts' | 'claimantOf' | 'tlsEndpoints'>
  readonly tenants: Pick<TenantDirectory, 'all' | 'routeKeyOf' | 'get'>
  /** The names in the certificate files of a port. */
  readonly namesInFiles: (port: Port) => ReadonlySet<string>
  /** Whether dns-01 can be used for a wildcard. No other challenge can validate one. */
  readonly allowsWildcard: (name: string) => boolean
}

/**
 * The names that need a certificate now, those of the settings first. They follow from the settings
 * and from the listeners that nodes have admitted, and never from what a client sends.
 */
export class WantedNames {
  readonly names = new Map<string, WantedName>()
  /**
   * The wildcard hosts that get no certificate. They need dns-01, because the single names below
   * them cannot be derived from the endpoints.
   */
  readonly unserved = new Set<string>()
  private readonly sources: NameSources
  private readonly inFiles: Readonly<Record<Port, ReadonlySet<string>>>
  /** The wanted wildcards that stand in for the names below them. */
  private readonly covering = new Set<string>()

  constructor(sources: NameSources, keepsFailing: (wildcard: string) => boolean) {
    const { config, namesInFiles } = sources
    this.sources = sources
    this.inFiles = {
      proxy: namesInFiles('proxy'),
      upstream: namesInFiles('upstream'),
      admin: namesInFiles('admin'),
    }
    const named = namesOfSettings(sources).filter(({ port }) => config[port].tls.acme)
    // Wildcards first: the names that they cover need no certificate of their own.
    const wildcards = named.filter(({ name }) => isWildcard(name))
    for (const { port, name } of wildcards) this.add(port, name)
    for (const name of this.names.keys()) if (!keepsFailing(name)) this.covering.add(name)
    for (const { port, name } of named) this.add(port, name)
    if (!config.proxy.tls.acme) return
    for (const { host, endpoint } of config.proxy.hosts) {
      if (!endpoint.includes(LABEL)) this.noteUnserved(host)
    }
    this.addClaims()
    if (wildcards.some(({ name }) => !this.covering.has(name))) this.addEndpoints()
  }

  /** Adds the host names that listeners have claimed, except those with TLS passthrough. */
  private addClaims(): void {
    const { table } = this.sources
    for (const host of table.claimedHosts()) {
      const routeKey = table.claimantOf(host)
      if (routeKey === undefined || table.tlsEndpoints.has(routeKey)) continue
      this.add('proxy', host, routeKey)
      this.noteUnserved(host)
    }
  }

  /** Adds each host name at which an online endpoint can be reached, unless it is covered. */
  private addEndpoints(): void {
    const { config, table, tenants } = this.sources
    const publicHost = hostOf(config.proxy.publicUrl)
    const rules = config.proxy.hosts.filter(({ endpoint }) => endpoint.includes(LABEL))
    const domains = new Map(tenants.all().map((tenant) => [tenant.id, domainsOf(tenant)]))
    const online = [...table.nodes()].filter(({ status }) => status === 'reachable')
    for (const routeKey of new Set(
      online.flatMap(({ endpoints }) => Array.from(endpoints.keys())),
    )) {
      if (table.tlsEndpoints.has(routeKey)) continue
      const { tenantId, endpointId } = splitRouteKey(routeKey)
      const addBelow = (domain: string, label: string) => {
        if (DNS_LABEL.test(label)) this.add('proxy', `${label.toLowerCase()}.${domain}`, routeKey)
      }
      const own = domains.get(tenantId) ?? []
      for (const domain of own) addBelow(domain, endpointId)
      if (own.length === 0 && isWildcard(publicHost)) addBelow(publicHost.slice(2), endpointId)
      for (const rule of rules) {
        if (tenants.routeKeyOf(rule.tenant, endpointId) !== routeKey) continue
        addBelow(rule.host.slice(2), labelOf(rule, endpointId))
      }
    }
  }

  private add(port: Port, name: string, routeKey?: RouteKey): void {
    if (isWildcard(name) && !this.sources.allowsWildcard(name)) return
    if (this.isCovered(port, name) || !isOrderable(name)) return
    const source = routeKey === undefined ? 'settings' : 'endpoint'
    const tenantId = routeKey === undefined ? '' : splitRouteKey(routeKey).tenantId
    this.names.set(name, { name, source, tenantId })
  }

  private noteUnserved(host: string): void {
    if (isWildcard(host) && !this.isCovered('proxy', host)) this.unserved.add(host)
  }

  /**
   * Whether a certificate file or a wanted name covers the name. Of the wanted wildcards, only
   * those of the settings count: the order for one that a listener claims may never succeed.
   */
  private isCovered(port: Port, name: string): boolean {
    const [files, wildcard] = [this.inFiles[port], name.replace(/^[^.]+/, '*')]
    if (files.has(name) || files.has(wildcard) || this.names.has(name)) return true
    return this.covering.has(wildcard)
  }
}

function namesOfSettings({ config, table, tenants }: NameSources): { port: Port; name: string }[] {
  const { proxy, upstream, admin } = config
  const passesThrough = ({ tenant, endpoint }: HostRule) =>
    table.tlsEndpoints.has(tenants.routeKeyOf(tenant, endpoint))
  const of = (port: Port, names: readonly string[]) => names.map((name) => ({ port, name }))
  return [
    ...of(upstream.shareProxyPort ? 'proxy' : 'upstream', [hostOf(upstream.publicUrl)]),
    ...of('proxy', [
      hostOf(proxy.publicUrl),
      hostOf((hasLogin(proxy.login) && callbackOrigin(proxy)) || ''),
      ...proxy.hosts.filter((rule) => !passesThrough(rule)).map(({ host }) => host),
      ...tenants.all().flatMap((tenant) => domainsOf(tenant).map((domain) => `*.${domain}`)),
    ]),
    ...of('upstream', [hostOf(upstream.publicUrl)]),
    ...of('admin', [hostOf(admin.login.url), ...admin.hosts.map(hostNameOf)]),
  ]
}

/** The DNS label that a host rule with `{1}` maps to this endpoint; '' if there is none. */
function labelOf({ endpoint }: HostRule, endpointId: string): string {
  const parts = endpoint.split(LABEL)
  const length = (endpointId.length - parts.join('').length) / (parts.length - 1)
  const start = endpoint.indexOf(LABEL)
  const label = endpointId.slice(start, start + length)
  return parts.join(label) === endpointId ? label : ''
}

function hostOf(url: string): string {
  return url === '' ? '' : hostNameOf(new URL(url).hostname)
}

export function isWildcard(name: string): boolean {
  return name.startsWith('*.')
}

/** Authorities refuse IP addresses, names of one label, and `.localhost` (RFC 6761 §6.3). */
function isOrderable(name: string): boolean {
  const labels = name.replace(/^\*\./, '').split('.')
  if (name.length > NAME_CHARACTERS_MAX || labels.length < 2) return false
  return labels.every((label) => DNS_LABEL.test(label)) && !/\.(\d+|localhost)$/.test(name)
}
