import { FAILURE_OUTCOMES } from '#server/proxy/request-outcome.ts'
import { graphPanel, heatmapPanel, statPanel } from './panels.ts'
import { buildPikoDashboard } from './piko-dashboard.ts'
import {
  BASELINE,
  LIVE_NODES,
  quantile,
  rate,
  series,
  sumBy,
  topTen,
  withRates,
} from './queries.ts'

const REQUEST_RATE_QUERY = `sum(${rate('piko_proxy_requests_total')})`

const OUTCOMES_QUERY = rate('piko_proxy_outcomes_total')
const FAILURE_MATCHER = `outcome=~"${FAILURE_OUTCOMES.join('|')}"`

const OUTCOME_COLORS = {
  succeeded: 'semi-dark-green',
  service_error: 'semi-dark-orange',
  service_unreachable: 'semi-dark-red',
  no_agent: 'semi-dark-purple',
  overloaded: 'super-light-red',
  denied: 'semi-dark-blue',
  rate_limited: 'semi-dark-yellow',
  cancelled: 'gray',
}

const LATENCY_QUERY = rate('piko_proxy_request_latency_seconds_bucket')

const STATUS_COLORS = {
  '/^1/': 'semi-dark-blue',
  '/^2/': 'semi-dark-green',
  '/^3/': 'semi-dark-purple',
  '/^4/': 'semi-dark-yellow',
  '/^5/': 'semi-dark-red',
}

const LIFETIME_SECONDS_MAX = 90 * 86_400
const SECONDS_LEFT = `(${series('piko_tls_certificate_expiry_timestamp_seconds')} - time())`
const LIFETIME = series('piko_tls_certificate_lifetime_seconds')

/** The fraction of each certificate's lifetime that is left. An expired one may report none. */
const LIFETIME_LEFT = [
  `${SECONDS_LEFT} / clamp_max(${LIFETIME}, ${LIFETIME_SECONDS_MAX})`,
  `${SECONDS_LEFT} / ${LIFETIME_SECONDS_MAX}`,
].join(' or ')

const SUMMARY_PANELS = [
  statPanel({
    title: 'Nodes',
    description:
      'The number of ready nodes and the number of nodes known to the cluster. A difference ' +
      'means that a node is starting, stopping, down or not being scraped.',
    unit: 'short',
    queries: {
      ready: `sum(${series('piko_node_ready')})`,
      known: `max(sum by (job, instance) (${series('piko_cluster_nodes', 'status!="left"')}))`,
    },
    steps: [['red'], ['text', 1]],
    liveness: LIVE_NODES,
  }),
  statPanel({
    title: 'Tunnels',
    description:
      'Number of tunnels from agents and SDK programs. In a cluster, each listener opens two ' +
      'tunnels.',
    unit: 'short',
    queries: { tunnels: `sum(${series('piko_upstreams_connected_upstreams')})` },
    steps: [['red'], ['text', 1]],
    liveness: LIVE_NODES,
  }),
  statPanel({
    title: 'Endpoints',
    description: 'Distinct endpoints with a tunnel to at least one node.',
    unit: 'short',
    queries: { endpoints: `max(${series('piko_cluster_endpoints')})` },
    steps: [['red'], ['text', 1]],
    liveness: LIVE_NODES,
  }),
  statPanel({
    title: 'Requests',
    description: 'Completed client requests per second, across all nodes.',
    unit: 'reqps',
    queries: { requests: REQUEST_RATE_QUERY },
    emptyText: 'idle',
    liveness: withRates(LIVE_NODES),
  }),
  statPanel({
    title: 'Failed',
    description:
      'Percentage of requests with the outcome service_error, service_unreachable, no_agent or ' +
      'overloaded. Denied, rate-limited and cancelled requests are not failures.',
    unit: 'percentunit',
    queries: {
      failed: `sum(${rate('piko_proxy_outcomes_total', FAILURE_MATCHER)}) / sum(${OUTCOMES_QUERY})`,
    },
    steps: [['green'], ['yellow', 0.01], ['red', 0.05]],
    emptyText: 'idle',
    decimals: 2,
    liveness: withRates(LIVE_NODES),
  }),
  statPanel({
    title: 'p99 latency',
    description:
      '99th percentile of the time to the last byte of the response, including the time ' +
      'spent in services.',
    unit: 's',
    queries: { p99: quantile(0.99, LATENCY_QUERY) },
    emptyText: 'idle',
    liveness: withRates(LIVE_NODES),
  }),
  statPanel({
    title: 'Certificate life left',
    description:
      "The lowest percentage of any certificate's lifetime that is left. Only the last 90 days " +
      'of a longer lifetime count. Red matches the alert PikoCertificateExpiring.',
    unit: 'percentunit',
    queries: { left: `clamp(min(${LIFETIME_LEFT}), 0, 1)` },
    steps: [['red'], ['yellow', 7 / 90], ['green', 21 / 90]],
    emptyText: 'none',
    decimals: 0,
    liveness: LIVE_NODES,
  }),
  statPanel({
    title: 'Retries denied',
    description:
      'Failed requests per second that were not retried because the retry budget (20 % of ' +
      'requests) was exhausted. Any value above 0 means that many upstreams are failing at ' +
      'once.',
    unit: 'reqps',
    queries: { denied: `sum(${rate('piko_proxy_retries_total', 'result="denied"')})` },
    steps: [['green'], ['red', 0.01]],
    liveness: withRates(LIVE_NODES),
  }),
]

const REQUEST_PANELS = [
  graphPanel({
    title: 'Requests by outcome',
    description:
      "Completed requests and opened connections. service_error is a service's own 5xx. " +
      'Only service_error, service_unreachable, no_agent and overloaded are failures.',
    unit: 'reqps',
    queries: { '{{outcome}}': sumBy('outcome', OUTCOMES_QUERY) },
    isStacked: true,
    colors: OUTCOME_COLORS,
    span: 24,
  }),
  graphPanel({
    title: 'Requests by status',
    description:
      'Completed requests. 499 means that the client disconnected before the response started.',
    unit: 'reqps',
    queries: { '{{status}}': sumBy('status', rate('piko_proxy_requests_total')) },
    isStacked: true,
    colors: STATUS_COLORS,
  }),
  graphPanel({
    title: 'Errors by reason',
    description:
      'Requests that did not get a complete response from a service. no_upstreams: no agent ' +
      'serves the endpoint. service_unreachable: the agent could not connect to its service. ' +
      'See the access log for details.',
    unit: 'reqps',
    queries: { '{{reason}}': sumBy('reason', rate('piko_proxy_errors_total')) },
    isStacked: true,
  }),
  graphPanel({
    title: 'In flight',
    description:
      'Requests and TCP connections in flight. A steady rise under constant traffic means ' +
      'that services have stopped responding.',
    unit: 'short',
    queries: {
      requests: `sum(${series('piko_proxy_requests_in_flight')})`,
      'TCP connections': `sum(${series('piko_proxy_tcp_connections_in_flight')})`,
    },
  }),
  heatmapPanel({
    title: 'Latency',
    description: 'Distribution of request latency, measured to the last byte of the response.',
    unit: 's',
    buckets: sumBy('le', rate('piko_proxy_request_latency_seconds_bucket')),
  }),
  graphPanel({
    title: 'Latency percentiles',
    description: 'Time to the last byte of the response, including the time spent in services.',
    unit: 's',
    queries: {
      p99: quantile(0.99, LATENCY_QUERY),
      p95: quantile(0.95, LATENCY_QUERY),
      p50: quantile(0.5, LATENCY_QUERY),
    },
  }),
  graphPanel({
    title: 'Bytes',
    description:
      'Request bytes received from clients and response bytes sent to them, excluding TCP ' +
      'endpoints.',
    unit: 'Bps',
    queries: {
      received: `sum(${rate('piko_proxy_request_size_bytes_sum')})`,
      sent: `sum(${rate('piko_proxy_response_size_bytes_sum')})`,
    },
  }),
]

const ENDPOINT_MATCHER = 'endpoint=~"$endpoint"'

function topEndpointOutcomes(outcomeMatcher: string): Record<string, string> {
  const requests = rate('piko_endpoint_outcomes_total', `${ENDPOINT_MATCHER}, ${outcomeMatcher}`)
  return {
    '{{endpoint}}: {{outcome}}': topTen(sumBy('endpoint, outcome', requests)),
    baseline: BASELINE,
  }
}

const ENDPOINT_PANELS = [
  graphPanel({
    title: 'Busiest endpoints',
    span: 12,
    description:
      'The ten endpoints with the most requests. Endpoints without per-endpoint metrics are ' +
      'grouped as "other".',
    unit: 'reqps',
    queries: {
      '{{endpoint}}': topTen(
        sumBy('endpoint', rate('piko_endpoint_requests_total', ENDPOINT_MATCHER)),
      ),
    },
  }),
  graphPanel({
    title: 'Failures by endpoint',
    span: 12,
    description: 'The ten endpoints with the most failed requests, by outcome.',
    unit: 'reqps',
    queries: topEndpointOutcomes(FAILURE_MATCHER),
  }),
  graphPanel({
    title: 'Denied and rate limited',
    span: 12,
    description: 'The ten endpoints with the most rejected requests. These are not an outage.',
    unit: 'reqps',
    queries: topEndpointOutcomes('outcome=~"denied|rate_limited"'),
  }),
  graphPanel({
    title: 'Slowest endpoints',
    span: 12,
    description: 'The ten endpoints with the highest p99 latency.',
    unit: 's',
    queries: {
      '{{endpoint}}': topTen(
        quantile(
          0.99,
          rate('piko_endpoint_request_latency_seconds_bucket', ENDPOINT_MATCHER),
          'le, endpoint',
        ),
      ),
    },
  }),
]

const TCP_PANELS = [
  graphPanel({
    title: 'TCP connections opened',
    description: 'Connections per second from piko forward and the SDK.',
    unit: 'ops',
    queries: { connections: `sum(${rate('piko_proxy_tcp_connections_total')})` },
    span: 12,
  }),
  graphPanel({
    title: 'TCP bytes',
    description: 'Throughput from clients to services and back.',
    unit: 'Bps',
    queries: {
      received: `sum(${rate('piko_proxy_tcp_received_bytes_total')})`,
      sent: `sum(${rate('piko_proxy_tcp_sent_bytes_total')})`,
    },
    span: 12,
  }),
]

const TENANT_UTILIZATION = [
  series('piko_tenant_usage'),
  '/ on (job, instance, tenant, limit)',
  series('piko_tenant_limit'),
].join(' ')

const LIMIT_PANELS = [
  graphPanel({
    title: 'Limits exceeded',
    description:
      'Requests and connections that were rejected or closed because they exceeded a limit, ' +
      "grouped by the limit's setting. A few are normal on the public Internet, but " +
      'limits.max_buffered_bytes and open_files should never be exceeded.',
    unit: 'ops',
    queries: {
      '{{limit}}': `sum by (limit) (${rate('piko_limits_exceeded_total')}) > 0`,
      baseline: BASELINE,
    },
  }),
  graphPanel({
    title: 'Rejected requests',
    description:
      'Requests that the proxy port rejected before routing them, grouped by the error ' +
      'returned to the client.',
    unit: 'reqps',
    queries: {
      '{{reason}}': sumBy('reason', rate('piko_proxy_refused_requests_total')),
      baseline: BASELINE,
    },
  }),
  graphPanel({
    title: 'Rejected tokens',
    description:
      'Requests and listeners that were rejected because of their token, by port and reason.',
    unit: 'ops',
    queries: {
      '{{port}}: {{reason}}': sumBy('port, reason', rate('piko_auth_refusals_total')),
      baseline: BASELINE,
    },
  }),
  graphPanel({
    title: 'Retries',
    description:
      'Retries of failed requests on another upstream. Also shows the retries that were ' +
      'denied because the retry budget (20 % of requests) was exhausted.',
    unit: 'reqps',
    queries: { '{{result}}': sumBy('result', rate('piko_proxy_retries_total')) },
    colors: { denied: 'semi-dark-red' },
  }),
  graphPanel({
    title: 'Bytes buffered for clients',
    description:
      'Response bytes that slow clients have not read yet. Capped by limits.max_buffered_bytes.',
    unit: 'bytes',
    queries: { '{{instance}}': series('piko_buffered_bytes') },
  }),
  graphPanel({
    title: 'Tenants near their limits',
    description:
      'The ten tenant quotas with the highest usage on any node, as a percentage of the ' +
      "limit. At 100 %, the tenant's traffic is rejected.",
    unit: 'percentunit',
    queries: {
      '{{tenant}}: {{limit}}': topTen(`max by (tenant, limit) (${TENANT_UTILIZATION})`),
      baseline: BASELINE,
    },
    steps: [['transparent'], ['yellow', 0.8], ['red', 1]],
  }),
]

export const overviewDashboard = buildPikoDashboard({
  uid: 'piko-overview',
  title: 'Piko / Overview',
  description: 'Are clients getting responses? If not, since when, on which endpoints, and why?',
  variables: {
    Job: 'label_values(piko_node_info, job)',
    Instance: 'label_values(piko_node_info{job=~"$job"}, instance)',
    Endpoint: 'label_values(piko_endpoint_outcomes_total{job=~"$job"}, endpoint)',
  },
  rows: {
    '': SUMMARY_PANELS,
    Requests: REQUEST_PANELS,
    Endpoints: ENDPOINT_PANELS,
    'TCP endpoints': TCP_PANELS,
    'Limits and rejections': LIMIT_PANELS,
  },
})
