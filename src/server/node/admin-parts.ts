import type { Authentication } from '../../auth/authentication.ts'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { builtPages } from '../../built-pages.ts'
import { isLoopback } from '../../std/host-port.ts'
import { AdminServer } from '../admin/admin-server.ts'
import { type ApiSource, OPERATIONS } from './operations.ts'
import { StaticPages } from '../../net/http/static-pages.ts'
import { clientAddresses } from './client-addresses.ts'
import type { BalancingRules } from '../balancing/balancing-rules.ts'
import {
  endpointCounts,
  mergedDetails,
  upstreamDetails,
  type UpstreamEntries,
} from './endpoint-status.ts'
import type { EffectiveConfig } from './effective-config.ts'
import { limitReport } from '../features/limits/limit-report.ts'
import type { NodeLimits } from '../limits/node-limits.ts'
import { nodeReport } from './node-report.ts'
import type { NodeRecords } from './node-records.ts'
import type { ClusterStatus } from '../peers/cluster-status.ts'
import type { PortTls } from '../certificates/port-tls.ts'
import { ClusterView } from '../features/nodes/cluster-view.ts'
import { EndpointHistory } from '../features/presence/endpoint-history.ts'
import { EndpointView } from '../features/presence/endpoint-view.ts'
import type { EventView } from '../features/event-feed/event-view.ts'
import { HistorySync } from '../features/presence/history-sync.ts'
import { LimitView } from '../features/limits/limit-view.ts'
import { NodeActions } from '../features/nodes/node-actions.ts'
import { NodeVitals } from '../features/nodes/node-vitals.ts'
import { RequestFeed } from '../features/inspector/request-feed.ts'
import type { RequestTap } from '../features/inspector/request-tap.ts'
import { TrafficView } from '../features/traffic/traffic-view.ts'
import { TunnelView } from '../features/presence/tunnel-view.ts'
import { UsageView } from '../features/usage/usage-view.ts'
import type { ProxyPort } from '../proxy/proxy-port.ts'
import type { RequestTelemetry } from '../proxy/request-telemetry.ts'
import type { NodeCalls } from '../calls/node-calls.ts'
import type { RelaySessions } from '../relay/relay-sessions.ts'
import type { RetryAllowance } from '../routing/retry-budget.ts'
import type { Router } from '../routing/router.ts'
import type { ServerConfig } from '../settings.ts'
import type { TenantQuotas } from '../tenants/quotas.ts'
import type { UpstreamPort } from '../tunnels/upstream-port.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import type { WebPageGuard } from './web-page-guard.ts'

/** The call by which a node lists its upstreams. */
const UPSTREAMS_CALL = 'node-upstreams'

/** The parts of a process that serves, as far as they are shown. */
export interface TrafficViewParts {
  readonly limits: NodeLimits
  readonly tls: PortTls
  readonly authentication: Authentication
  readonly registry: EndpointRegistry
  readonly table: ClusterTable
  readonly calls: NodeCalls
  readonly router: Router
  readonly relays: RelaySessions
  readonly rules: BalancingRules
  readonly upstream: UpstreamPort
  readonly proxy: ProxyPort
  readonly quotas: TenantQuotas
  readonly requestTap: RequestTap
  readonly telemetry: RequestTelemetry
  readonly retryAllowance: RetryAllowance
}

/** The parts of a node that its admin port shows and changes. */
export interface AdminParts
  extends
    TrafficViewParts,
    Pick<NodeRecords, 'blocks' | 'captures' | 'revocations' | 'shares' | 'tenantRecords'> {
  readonly config: ServerConfig
  readonly logger: Logger
  readonly metrics: Metrics
  readonly webPages: WebPageGuard
  readonly status: ClusterStatus
  readonly configuration: EffectiveConfig
  readonly eventView: EventView
}

/** Builds the admin port, last of all ports: it sees the others. */
export function buildAdmin(parts: AdminParts): AdminServer {
  const { config, metrics, limits, tls, authentication, webPages, table, calls, status } = parts
  const source = apiSource(parts)
  return new AdminServer({
    operations: OPERATIONS.map(({ bind }) => bind(source)),
    status: {
      nodeReport: () => nodeReport(parts.configuration.inForce, { authentication, tls }),
      upstreamEndpoints: () => endpointCounts(table.localNode),
      upstreamDetails: async () => {
        const found = await calls.call(table.localNode.id, UPSTREAMS_CALL)
        return mergedDetails(found as UpstreamEntries)
      },
      cluster: status,
    },
    metrics,
    guard: limits.forPort('admin').guard,
    logger: parts.logger.child('admin'),
    security: tls.security('admin'),
    forwardTls: () => tls.forward,
    gate: authentication.admin,
    isOwnHost: webPages.isAdminHost,
    isLoopbackPort: isLoopback(config.admin.bindAddr.host),
    openMetrics: config.admin.openMetrics,
    dashboard: config.admin.ui ? new StaticPages(builtPages().dashboard) : undefined,
  })
}

/** What the API shows of the traffic of this process; with workers, the parts of each of them. */
export function buildTrafficViews(parts: TrafficViewParts) {
  const { table, calls, upstream, proxy, limits, registry } = parts
  const vitals = new NodeVitals()
  calls.handle(UPSTREAMS_CALL, () => upstreamDetails({ registry, table, rules: parts.rules }))
  return {
    cluster: new ClusterView({
      table,
      calls,
      report: () => ({
        ...vitals.read(),
        draining: table.localNode.isLeaving,
        tunnels: upstream.tunnels.stayingCount,
        requests_in_flight: proxy.requestCount,
        streams_in_flight: upstream.tunnels.streamCount,
        relayed_out: parts.router.relayedCount,
        relayed_in: parts.relays.receivedCount,
      }),
    }),
    tunnels: new TunnelView({ table, calls, tunnels: upstream.tunnels }),
    traffic: new TrafficView({
      table,
      calls,
      telemetry: parts.telemetry,
      counts: () => ({
        retries: parts.retryAllowance.sentCount,
        limited: limits.totals().reduce((sum, { total }) => sum + total, 0),
      }),
    }),
    requests: new RequestFeed({ table, calls, tap: parts.requestTap }),
    limits: new LimitView({
      table,
      calls,
      read: () => limitReport(parts),
      unban: (address) => limits.unban(address),
    }),
  }
}

/** Endpoints without a tunnel that the API shows. */
const GONE_MAX = 20_000

/** What the operations of the API read and change. */
function apiSource(parts: AdminParts): ApiSource {
  const { config, logger, table, calls } = parts
  const views = buildTrafficViews(parts)
  const history = new EndpointHistory({
    rememberMs: config.admin.rememberGoneMs,
    goneMax: GONE_MAX,
  })
  void new HistorySync({ table, calls, history, logger: logger.child('admin') })
  return {
    ...views,
    addresses: () => clientAddresses({ ...parts, config: parts.configuration.inForce }),
    usage: new UsageView(table, calls),
    nodeActions: new NodeActions(table, calls),
    endpoints: new EndpointView({ table, history, tunnels: views.tunnels }),
    events: parts.eventView,
    configuration: parts.configuration,
    blocks: parts.blocks,
    captures: parts.captures,
    revocations: parts.revocations,
    shares: parts.shares,
    tenants: parts.tenantRecords,
  }
}
