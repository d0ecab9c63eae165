import { ListenerNotices } from '../balancing/listener-notices.ts'
import type { Foundation } from './node-foundation.ts'
import type { Announcer } from '../peers/membership.ts'
import type { Routing } from './routing-parts.ts'
import { ClaimedHosts } from '../tunnels/claimed-hosts.ts'
import { Placement } from '../tunnels/placement.ts'
import { PublicUrls } from '../tunnels/public-urls.ts'
import { TlsNotices } from '../tunnels/tls-notices.ts'
import { UpstreamPort } from '../tunnels/upstream-port.ts'

/** Builds the upstream port, and the parts that decide about its listeners. */
export function buildTunnels(
  foundation: Foundation,
  { registry, table, hosts, policies }: Routing,
  advertiseHost: Announcer['advertiseHost'],
) {
  const { nodeId, config, logger, metrics } = foundation
  const claimedHosts = new ClaimedHosts({
    advertise: advertiseHost,
    find: (host) => hosts.find(host),
    lingerMs: config.proxy.holdMs,
    logger: logger.child('upstream'),
  })
  const placement = new Placement(nodeId, () => table.stayingCount)
  const upstream = new UpstreamPort({
    security: foundation.tls.security('upstream'),
    registry,
    runtime: foundation.runtime,
    gate: foundation.authentication.upstream,
    policies,
    origins: foundation.webPages.upstream,
    quotas: foundation.quotas,
    tenantNamespaces: foundation.tenantNamespaces,
    graceMs: config.gracePeriodMs,
    placement,
    caseVariants: (prefix, endpointId) => table.caseVariants(prefix, endpointId),
    claimedHosts,
    tenantHosts: { get: (id) => foundation.tenants.get(id)?.hosts },
    emit: (event) => foundation.events.emit(event),
    usage: foundation.usageMeter,
    logger: logger.child('upstream'),
    metrics,
    publicUrls: new PublicUrls({
      publicUrl: config.proxy.publicUrl,
      tenants: foundation.tenants,
    }),
    passesTls: config.proxy.tls.passthrough !== 'off',
    proxyTimeoutMs: config.proxy.timeoutMs,
    limits: config.upstream.limits,
    ...foundation.limits.forPort('upstream'),
    windowBytesMax: config.stream.maxWindowSize,
  })
  return { upstream, placement, claimedHosts }
}

/** Builds what tells other nodes more of listeners than their number. */
export function buildNotices(
  { config }: Foundation,
  { registry, rules, table }: Routing,
  membership: Announcer,
) {
  return {
    notices: new ListenerNotices({ registry, rules, table, membership }),
    tlsNotices: new TlsNotices({ registry, membership, lingerMs: config.proxy.holdMs }),
  }
}
