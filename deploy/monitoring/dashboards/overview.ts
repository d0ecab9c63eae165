import { graph, heatmap, stat } from './panels.ts'
import { pikoDashboard } from './piko-dashboard.ts'
import { quantile, rate, series, sumBy, topTen } from './queries.ts'

const REQUESTS = `sum(${rate('piko_proxy_requests_total')})`

/** Clients that leave or are refused say nothing about Piko or the services. */
const FAILURES = 'reason!~"client_.*|refused"'

const LATENCY = rate('piko_proxy_request_latency_seconds_bucket')

const STATUS_COLORS = {
  '/^1/': 'semi-dark-blue',
  '/^2/': 'semi-dark-green',
  '/^3/': 'semi-dark-purple',
  '/^4/': 'semi-dark-yellow',
  '/^5/': 'semi-dark-red',
}

const NOW = [
  stat({
    title: 'Nodes',
    description:
      'Nodes that take requests, beside those that the cluster knows. A difference is a node ' +
      'that starts, stops, has died, or is not scraped.',
    unit: 'short',
    queries: {
      ready: `sum(${series('piko_node_ready')})`,
      known: `max(sum by (job, instance) (${series('piko_cluster_nodes', 'status!="left"')}))`,
    },
  }),
  stat({
    title: 'Tunnels',
    description: 'Tunnels of agents and SDK programs. Each listener has two in a cluster.',
    unit: 'short',
    queries: { tunnels: `sum(${series('piko_upstreams_connected_upstreams')})` },
    steps: [['red'], ['text', 1]],
  }),
  stat({
    title: 'Endpoints',
    description: 'Endpoints that have a tunnel to any node, each counted once.',
    unit: 'short',
    queries: { endpoints: `max(${series('piko_cluster_endpoints')})` },
    steps: [['red'], ['text', 1]],
  }),
  stat({
    title: 'Requests',
    description: 'Requests of clients that ended, per second, on all nodes.',
    unit: 'reqps',
    queries: { requests: REQUESTS },
  }),
  stat({
    title: 'Failed',
    description:
      'Share of the requests that did not get the whole response of a service. Clients that ' +
      'left or were refused do not count. "Errors by reason" says what happened.',
    unit: 'percentunit',
    queries: { failed: `sum(${rate('piko_proxy_errors_total', FAILURES)}) / ${REQUESTS}` },
    steps: [['green'], ['yellow', 0.01], ['red', 0.05]],
    none: 'idle',
    decimals: 2,
  }),
  stat({
    title: 'Slowest 1 %',
    description:
      'Time until the last byte of the response, which 99 % of the requests stay below. It ' +
      'includes the time that the services take.',
    unit: 's',
    queries: { p99: quantile(0.99, LATENCY) },
    none: 'idle',
  }),
  stat({
    title: 'Certificates',
    description:
      'Time until the most urgent certificate expires. The colours suit a lifetime of 90 days.',
    unit: 's',
    queries: {
      expiry: `min(${series('piko_tls_certificate_expiry_timestamp_seconds')}) - time()`,
    },
    steps: [['red'], ['yellow', 7 * 86_400], ['green', 21 * 86_400]],
    none: 'no TLS',
  }),
  stat({
    title: 'Retries denied',
    description:
      'Requests per second that failed without another attempt, because retries were already a ' +
      'fifth of all requests. Above 0, many upstreams fail at the same time.',
    unit: 'reqps',
    queries: { denied: `sum(${rate('piko_proxy_retries_total', 'result="denied"')})` },
    steps: [['green'], ['red', 0.01]],
  }),
]

const REQUEST_PANELS = [
  graph({
    title: 'Requests by status',
    description: 'Ended requests. 499 means that the client left before the response began.',
    unit: 'reqps',
    queries: { '{{status}}': sumBy('status', rate('piko_proxy_requests_total')) },
    isStacked: true,
    colors: STATUS_COLORS,
  }),
  graph({
    title: 'Errors by reason',
    description:
      'Requests that did not get the whole response of a service. no_upstreams: no agent ' +
      'serves the endpoint. service_unreachable: the agent could not connect to its service. ' +
      'The access log has the details of each.',
    unit: 'reqps',
    queries: { '{{reason}}': sumBy('reason', rate('piko_proxy_errors_total')) },
    isStacked: true,
  }),
  graph({
    title: 'In flight',
    description:
      'Requests and TCP connections that have begun and not ended. A steady rise at constant ' +
      'traffic means that services have stopped responding.',
    unit: 'short',
    queries: {
      requests: `sum(${series('piko_proxy_requests_in_flight')})`,
      'TCP connections': `sum(${series('piko_proxy_tcp_connections_in_flight')})`,
    },
  }),
  heatmap({
    title: 'Latency',
    description: 'How many requests took how long, until the last byte of the response.',
    unit: 's',
    buckets: sumBy('le', rate('piko_proxy_request_latency_seconds_bucket')),
  }),
  graph({
    title: 'Latency percentiles',
    description: 'Time until the last byte of the response, services included.',
    unit: 's',
    queries: {
      '99 %': quantile(0.99, LATENCY),
      '95 %': quantile(0.95, LATENCY),
      '50 %': quantile(0.5, LATENCY),
    },
  }),
  graph({
    title: 'Bytes',
    description:
      'Bytes of requests from clients and of responses to clients, without TCP endpoints.',
    unit: 'Bps',
    queries: {
      received: `sum(${rate('piko_proxy_request_size_bytes_sum')})`,
      sent: `sum(${rate('piko_proxy_response_size_bytes_sum')})`,
    },
  }),
]

const ENDPOINT = 'endpoint=~"$endpoint"'

const ENDPOINT_PANELS = [
  graph({
    title: 'Busiest endpoints',
    description:
      'The ten endpoints with the most requests. Endpoints without series of their own share ' +
      'the name "other".',
    unit: 'reqps',
    queries: {
      '{{endpoint}}': topTen(sumBy('endpoint', rate('piko_endpoint_requests_total', ENDPOINT))),
    },
  }),
  graph({
    title: 'Errors by endpoint',
    description: 'The ten endpoints with the most failed requests, with the reason.',
    unit: 'reqps',
    queries: {
      '{{endpoint}}: {{reason}}': topTen(
        sumBy('endpoint, reason', rate('piko_endpoint_errors_total', ENDPOINT)),
      ),
    },
    none: 'no errors',
  }),
  graph({
    title: 'Slowest endpoints',
    description: 'The ten endpoints whose slowest 1 % of requests take the longest.',
    unit: 's',
    queries: {
      '{{endpoint}}': topTen(
        quantile(
          0.99,
          rate('piko_endpoint_request_latency_seconds_bucket', ENDPOINT),
          'le, endpoint',
        ),
      ),
    },
  }),
]

const TCP_PANELS = [
  graph({
    title: 'TCP connections opened',
    description: 'Connections of piko forward and the SDK, per second.',
    unit: 'ops',
    queries: { connections: `sum(${rate('piko_proxy_tcp_connections_total')})` },
    span: 12,
  }),
  graph({
    title: 'TCP bytes',
    description: 'Bytes from clients to services, and from services to clients.',
    unit: 'Bps',
    queries: {
      received: `sum(${rate('piko_proxy_tcp_received_bytes_total')})`,
      sent: `sum(${rate('piko_proxy_tcp_sent_bytes_total')})`,
    },
    span: 12,
  }),
]

const TENANT_SHARE = [
  series('piko_tenant_usage'),
  '/ on (job, instance, tenant, limit)',
  series('piko_tenant_limit'),
].join(' ')

const LIMIT_PANELS = [
  graph({
    title: 'Limits exceeded',
    description:
      'What was refused or closed because of a limit, by its setting. On the Internet some of ' +
      'it is normal; limits.max_buffered_bytes and open_files are not.',
    unit: 'ops',
    queries: { '{{limit}}': `sum by (limit) (${rate('piko_limits_exceeded_total')}) > 0` },
    none: 'no limit exceeded',
  }),
  graph({
    title: 'Refused requests',
    description:
      'Requests that the proxy port refused before routing, by the error that clients read.',
    unit: 'reqps',
    queries: { '{{reason}}': sumBy('reason', rate('piko_proxy_refused_requests_total')) },
    none: 'none refused',
  }),
  graph({
    title: 'Refused tokens',
    description: 'Requests and listeners that were refused for their token, by port and reason.',
    unit: 'ops',
    queries: {
      '{{port}}: {{reason}}': sumBy('port, reason', rate('piko_auth_refusals_total')),
    },
    none: 'none refused',
  }),
  graph({
    title: 'Retries',
    description:
      'Requests that were sent to another upstream after one failed, and those that were not ' +
      'because retries were already a fifth of all requests.',
    unit: 'reqps',
    queries: { '{{result}}': sumBy('result', rate('piko_proxy_retries_total')) },
    colors: { denied: 'semi-dark-red' },
  }),
  graph({
    title: 'Bytes waiting for clients',
    description:
      'Bytes of responses that slow clients have not taken yet. They are bounded by ' +
      'limits.max_buffered_bytes.',
    unit: 'bytes',
    queries: { '{{instance}}': series('piko_buffered_bytes') },
  }),
  graph({
    title: 'Tenants near their limits',
    description:
      'The ten highest shares of a limit that a tenant uses on a node. At 100 % it is refused.',
    unit: 'percentunit',
    queries: {
      '{{tenant}}: {{limit}}': topTen(`max by (tenant, limit) (${TENANT_SHARE})`),
    },
    steps: [['transparent'], ['yellow', 0.8], ['red', 1]],
    none: 'no tenant has limits',
  }),
]

export const overview = pikoDashboard({
  uid: 'piko-overview',
  title: 'Piko / Overview',
  description: 'Do clients get their responses? If not: since when, on which endpoints, and why?',
  variables: {
    Job: 'label_values(piko_node_info, job)',
    Instance: 'label_values(piko_node_info{job=~"$job"}, instance)',
    Endpoint: 'label_values(piko_endpoint_requests_total{job=~"$job"}, endpoint)',
  },
  rows: {
    '': NOW,
    Requests: REQUEST_PANELS,
    Endpoints: ENDPOINT_PANELS,
    'TCP endpoints': TCP_PANELS,
    'Limits and refusals': LIMIT_PANELS,
  },
})
