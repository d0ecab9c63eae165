import { headerValue, isHeader, type RawHeaders } from '#core/http/headers.ts'
import { mapResourceUrls } from '#core/http/path-headers.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { getTenantDomains } from '#io/auth/settings.ts'
import { isHostOrWildcard, normalizeHost } from '#std/host-name.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { type EdgeRequest, endpointFromHost } from '../edge/edge-request.ts'
import type { HostDirectory } from './host-directory.ts'
import type { Mount } from './host-paths.ts'
import type { PublicOrigins } from './public-origins.ts'

/**
 * Which of its clients' hosts a service receives.
 *
 *     any                 every host
 *     assigned            the endpoint's public hosts and custom domains
 *     assigned-or-named   also, where `proxy.public_url` assigns none, a host whose first label is
 *                         the endpoint
 */
export type HostPolicy = 'any' | 'assigned' | 'assigned-or-named'

export interface HostConfinementOptions {
  /** `proxy.public_url`, or empty if it is unset. */
  readonly publicUrl: string
  readonly publicOrigins: PublicOrigins
  readonly hosts: HostDirectory
  readonly tenants: Pick<TenantDirectory, 'get'>
  /** Returns the tenant that owns a host's domain, or an empty string. */
  readonly findTenantByHost: (host: string) => string
}

/** A request, and the endpoint that access control admitted it to. */
interface AuthorizedRequest {
  readonly request: Pick<EdgeRequest, 'host' | 'endpointId'>
  readonly routeKey: RouteKey
  readonly tenantId: string
  readonly mount: Mount | undefined
}

/** Excludes characters with which one `Host` value could name a second host, such as `,` or `@`. */
const PLAIN_HOST_NAME = /^[\w.-]+$/

/**
 * Implements `proxy.confine_host`. A web server selects its site by `Host`, so a client that may
 * send any host to one endpoint reaches every site of the server behind it.
 */
export class HostConfinement {
  private readonly options: HostConfinementOptions
  private readonly publicUrl: URL | null

  constructor(options: HostConfinementOptions) {
    this.options = options
    this.publicUrl = URL.parse(options.publicUrl)
  }

  /**
   * Returns the host for the service: the client's if it belongs to the endpoint, or else the
   * endpoint's public host, or else its ID. The result is normalized, because some servers take a
   * trailing dot or another port for a different site.
   */
  selectHost(authorized: AuthorizedRequest, policy: HostPolicy): string {
    const { request, routeKey, mount } = authorized
    const { host, endpointId = '' } = request
    if (policy === 'any') return host
    const name = normalizeHost(host)
    if (this.belongsToEndpoint(name, routeKey, mount)) return withPort(name, this.selectPort(host))
    const publicName = this.findPublicName(authorized)
    const hasPublicName = publicName !== '' && this.belongsToEndpoint(publicName, routeKey)
    const mayBeNamed = policy === 'assigned-or-named' && (this.publicUrl === null || !hasPublicName)
    if (mayBeNamed && this.namesEndpoint(name, authorized))
      return withPort(name, this.selectPort(host))
    return hasPublicName
      ? withPort(publicName, this.publicUrl?.port ?? '')
      : encodeURIComponent(endpointId)
  }

  /** Whether the host's first label is the endpoint, and the host is assigned to nobody else. */
  private namesEndpoint(name: string, { request, tenantId }: AuthorizedRequest): boolean {
    const { hosts, findTenantByHost } = this.options
    return (
      endpointFromHost(name) === request.endpointId?.toLowerCase() &&
      PLAIN_HOST_NAME.test(name) &&
      hosts.find(name) === undefined &&
      (findTenantByHost(name) || tenantId) === tenantId
    )
  }

  private belongsToEndpoint(name: string, routeKey: RouteKey, mount?: Mount): boolean {
    const { hosts, publicOrigins } = this.options
    const claim = hosts.findConfigured(name) === undefined ? hosts.find(name) : undefined
    if (claim === undefined) return publicOrigins.getOrigin(name, routeKey, mount) !== undefined
    return isHostOrWildcard(name) && toRouteKey(claim.tenantId, claim.endpointId) === routeKey
  }

  private findPublicName({ request, routeKey, tenantId }: AuthorizedRequest): string {
    const { tenants, publicOrigins } = this.options
    const tenant = tenants.get(tenantId)
    const domain = tenant && getTenantDomains(tenant)[0]
    if (domain !== undefined) return `${request.endpointId}.${domain}`.toLowerCase()
    return normalizeHost(publicOrigins.formatDefaultHost(routeKey))
  }

  /** Keeps the client's port, unless `proxy.public_url` has a different one. */
  private selectPort(host: string): string {
    const port = /:(\d+)$/.exec(host)?.[1] ?? ''
    if (port === '' || this.publicUrl === null) return port
    const { protocol, port: publicPort } = this.publicUrl
    return port === (protocol === 'https:' ? '443' : '80') ? port : publicPort
  }
}

/** Replaces a request's host, also in the WebDAV headers that servers compare with it. */
export function withHost(request: EdgeRequest, host: string): EdgeRequest {
  const headers = mapResourceUrls(
    request.headers,
    ({ origin, path }) => replaceUrlHost(origin, request.host, host) + path,
  )
  return { ...request, host, headers }
}

/** Points a redirect to `serviceHost` back at the host that the client can reach. */
export function withClientLocation(
  headers: RawHeaders,
  serviceHost: string,
  clientHost: string,
): RawHeaders {
  if (clientHost === '' || headerValue(headers, 'location') === undefined) return headers
  return headers.map((text, i) =>
    i % 2 === 1 && isHeader(headers[i - 1] as string, 'location')
      ? replaceUrlHost(text, serviceHost, clientHost)
      : text,
  )
}

function replaceUrlHost(url: string, from: string, to: string): string {
  return url.replace(/(?<=^(?:https?:)?\/\/)[^/?#]+/i, (host) =>
    host.toLowerCase() === from.toLowerCase() ? to : host,
  )
}

function withPort(name: string, port: string): string {
  return port === '' ? name : `${name}:${port}`
}
