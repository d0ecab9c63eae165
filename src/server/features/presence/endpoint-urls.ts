import { getTenantDomains } from '#io/auth/settings.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { isHostLabel } from '#std/host-label.ts'
import type { HostTarget } from '../../ingress/hosts/host-directory.ts'
import { type HostRule, LABEL_PLACEHOLDER } from '../../ingress/hosts/host-settings.ts'
import { PublicOrigins } from '../../ingress/hosts/public-origins.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import type { NodeServices } from '../feature.ts'
import { hasTls } from '#io/net/tls/settings.ts'

const URLS_MAX = 100

/**
 * Lists the URLs that reach an endpoint without routing headers. Each candidate host is resolved as
 * it is for a request, because a more specific rule may give the host to another endpoint.
 */
export function listEndpointUrls(
  node: NodeServices,
  { publicUrl, hosts: rules }: { readonly publicUrl: string; readonly hosts: readonly HostRule[] },
  routeKey: RouteKey,
): string[] {
  const { table, tenants, hosts, authentication, shareDomain } = node
  const isTls = table
    .getServingNodes(routeKey)
    .some(({ id }) => table.tlsEndpoints.hasOnNode(id, routeKey))
  if (!isTls && !table.mayServeHttp(routeKey)) return []
  const { tenantId, endpointId } = splitRouteKey(routeKey)
  const domains = tenants
    .all()
    .filter(({ id }) => tenants.getNamespace(id) === tenantId)
    .flatMap(getTenantDomains)
  const candidates = new Set([
    ...(publicUrl === '' ? [] : fillWildcard(new URL(publicUrl).hostname, endpointId)),
    ...domains.flatMap((domain) => fillWildcard(`*.${domain}`, endpointId)),
    ...rules.flatMap((rule) => getRuleHosts(rule, endpointId)),
    ...[...table.claimedHosts()].filter((host) => table.findEndpointByHost(host) === routeKey),
  ])
  // The primary's `node.publicOrigins` keeps the old `public_url` after a reload.
  const findTenantByHost = (host: string): string => authentication.proxyGate.findTenantByHost(host)
  const origins = new PublicOrigins({
    publicUrl: publicUrl || getDirectUrl(node),
    hosts,
    tenants,
    findTenantByHost,
  })
  const shareHost = shareDomain.getHost(routeKey)
  if (shareHost !== undefined) return [origins.formatOrigin(shareHost)]
  return [...candidates]
    .filter((host) => shareDomain.allows(host, routeKey))
    .flatMap((host) => getUrlsOnHost(node, origins, host, routeKey))
    .slice(0, URLS_MAX)
}

/** Without `public_url`, clients are assumed to use the proxy port's own scheme and number. */
function getDirectUrl({ config, proxy }: NodeServices): string {
  return `${hasTls(config.proxy.tls) ? 'https' : 'http'}://localhost:${proxy.port}`
}

function getUrlsOnHost(
  node: NodeServices,
  publicOrigins: PublicOrigins,
  host: string,
  routeKey: RouteKey,
): string[] {
  const { hosts, tenants, authentication } = node
  const target = hosts.find(host)
  if (target === undefined) {
    const origin = publicOrigins.getOrigin(host, routeKey)
    return origin === undefined ? [] : [origin]
  }
  const isMatch = ({ tenantId, endpointId, isIdFromHostLabel }: HostTarget): boolean => {
    const owner = tenantId || authentication.proxyGate.findTenantByHost(host)
    const key = tenants.toRouteKey(owner, endpointId)
    return isIdFromHostLabel ? key.toLowerCase() === routeKey.toLowerCase() : key === routeKey
  }
  const paths = target.paths ?? [{ ...target, prefix: '' }]
  return paths.filter(isMatch).map(({ prefix }) => publicOrigins.formatOrigin(host) + prefix)
}

/** Returns the rule's host, with the only label that could expand its template to `endpointId`. */
function getRuleHosts({ host, endpoint }: HostRule, endpointId: string): string[] {
  const literals = endpoint.split(LABEL_PLACEHOLDER)
  if (literals.length === 1) return endpoint === endpointId ? [host] : []
  const start = endpoint.indexOf(LABEL_PLACEHOLDER)
  const length = (endpointId.length - literals.join('').length) / (literals.length - 1)
  return fillWildcard(host, endpointId.slice(start, start + length))
}

function fillWildcard(host: string, label: string): string[] {
  return isHostLabel(label) ? [host.replace('*', label.toLowerCase())] : []
}
