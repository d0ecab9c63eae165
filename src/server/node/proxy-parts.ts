import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { AccessLog } from '../../log/access-log.ts'
import { ConnectionMetrics } from '../../metrics/connection-metrics.ts'
import type { ListenerChoices } from '../balancing/listener-choices.ts'
import type { Foundation } from './node-foundation.ts'
import { AccessControl } from '../proxy/access-control.ts'
import { ProxyPort } from '../proxy/proxy-port.ts'
import { RequestTelemetry, type RequestWatcher } from '../proxy/request-telemetry.ts'
import type { EndpointPolicies } from '../policy/endpoint-policy.ts'
import type { HostDirectory } from '../policy/host-directory.ts'
import { RetryAllowance } from '../routing/retry-budget.ts'
import type { Router } from '../routing/router.ts'

/** The parts by which the proxy port finds upstreams. */
export interface ProxyRouting {
  readonly table: ClusterTable
  readonly router: Router
  readonly hosts: HostDirectory
  readonly choices: ListenerChoices
  readonly policies: EndpointPolicies
}

/** What operators see of requests. */
export interface RequestViews {
  readonly requestTap: RequestWatcher
  readonly recorder: RequestWatcher
}

/** Builds the proxy port, and the parts that count its requests. */
export function buildProxy(
  foundation: Foundation,
  { table, router, hosts, choices, policies }: ProxyRouting,
  { requestTap, recorder }: RequestViews,
) {
  const { config, logger, metrics, runtime, quotas, tenantNamespaces } = foundation
  const retryAllowance = new RetryAllowance(metrics)
  const telemetry = new RequestTelemetry({
    metrics,
    accessLog: new AccessLog(logger.child('proxy.access'), config.proxy.accessLog),
    endpointMetricsMax: config.proxy.endpointMetrics,
  })
  for (const watcher of [foundation.usageMeter, requestTap, recorder]) telemetry.watch(watcher)
  const proxy = new ProxyPort({
    config: config.proxy,
    security: foundation.tls.security('proxy'),
    upstreams: router,
    choices,
    policies,
    tracer: foundation.tracing?.requests,
    retryAllowance,
    origins: foundation.webPages.proxy,
    access: new AccessControl({
      gate: foundation.authentication.proxy,
      policies,
      quotas,
      tenantNamespaces,
      endpointOfLabel: (prefix, label) => table.endpointOfLabel(prefix, label, performance.now()),
      hosts,
    }),
    turn: runtime.turn,
    timer: runtime.timer,
    ...foundation.limits.forPort('proxy'),
    metrics,
    logger: logger.child('proxy'),
    telemetry,
    tcpCounters: new ConnectionMetrics(metrics, 'piko_proxy').scope(),
  })
  return { proxy, telemetry, retryAllowance }
}
