import { isHostLabel } from '#std/host-label.ts'
import { normalizeHost, isHostOrWildcard } from '#std/host-name.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import type { HostDirectory } from './host-directory.ts'
import type { Mount } from './host-paths.ts'
import type { ShareDomain } from './share-domain.ts'

export interface PublicOriginsOptions {
  /** `proxy.public_url`, or empty if it is unset. */
  readonly publicUrl: string
  readonly hosts: Pick<HostDirectory, 'findConfigured'>
  readonly shareDomain?: ShareDomain
  readonly tenants: Pick<TenantDirectory, 'toRouteKey'>
  /** Returns the tenant that owns a host's domain, or an empty string. */
  readonly findTenantByHost: (host: string) => string
}

/**
 * Resolves the origins that operators assigned to endpoints through `proxy.public_url`,
 * `proxy.hosts` and tenant domains. Other origins are untrusted, because a client can reach an
 * endpoint under any host whose first label is the endpoint ID. The scheme and port come from
 * `public_url`, and default to https and 443.
 */
export class PublicOrigins {
  private readonly options: PublicOriginsOptions
  private readonly url: Pick<URL, 'protocol' | 'hostname' | 'port'>

  constructor(options: PublicOriginsOptions) {
    const { publicUrl } = options
    this.options = options
    this.url =
      publicUrl === '' ? { protocol: 'https:', hostname: '', port: '' } : new URL(publicUrl)
  }

  /**
   * Returns an origin such as `https://shop.piko.example.com`, or undefined if `host` is not
   * assigned to this endpoint. A path-routed host counts only if the request's path selected the
   * endpoint.
   */
  getOrigin(host: string, routeKey: RouteKey, mount?: Mount): string | undefined {
    const name = normalizeHost(host)
    if (name.includes('*') || !isHostOrWildcard(name)) return undefined
    const { shareDomain } = this.options
    if (shareDomain?.allows(name, routeKey) === false) return undefined
    if (shareDomain?.serves(routeKey)) return this.formatOrigin(name)
    if (this.resolveRouteKey(name, mount)?.toLowerCase() !== routeKey.toLowerCase())
      return undefined
    return this.formatOrigin(name)
  }

  /** Adds the public scheme and port to a host name, without checking whose host it is. */
  formatOrigin(name: string): string {
    const { protocol, port } = this.url
    return `${protocol}//${name}${port === '' ? '' : `:${port}`}`
  }

  /** Returns the origin that `sharing.domain` or `proxy.public_url` gives the endpoint, if any. */
  getDefaultOrigin(routeKey: RouteKey): string | undefined {
    return this.getOrigin(this.formatDefaultHost(routeKey), routeKey)
  }

  /** Returns the host of the default origin, without checking that it leads to the endpoint. */
  formatDefaultHost(routeKey: RouteKey): string {
    const { shareDomain } = this.options
    return shareDomain?.getHost(routeKey) ?? this.url.hostname.replace('*', () => routeKey)
  }

  private resolveRouteKey(name: string, mount: Mount | undefined): RouteKey | undefined {
    const { hosts, tenants, findTenantByHost } = this.options
    const firstDotIndex = name.indexOf('.')
    const [label, domain] = [
      name.slice(0, Math.max(0, firstDotIndex)),
      name.slice(firstDotIndex + 1),
    ]
    const configuredTarget = hosts.findConfigured(name)
    if (configuredTarget !== undefined) {
      const { paths } = configuredTarget
      const target = paths ? paths.find(({ prefix }) => prefix === mount?.prefix) : configuredTarget
      return (
        target && tenants.toRouteKey(target.tenantId || findTenantByHost(name), target.endpointId)
      )
    }
    if (!isHostLabel(label)) return undefined
    const tenantId = findTenantByHost(name)
    const matchesPublicUrl = this.url.hostname === `*.${domain}` || this.url.hostname === name
    return matchesPublicUrl || tenantId !== '' ? tenants.toRouteKey(tenantId, label) : undefined
  }
}
