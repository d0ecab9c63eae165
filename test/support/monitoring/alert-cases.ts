/** Series by name, with their values at each minute, as `promtool test rules` writes them. */
type Series = Readonly<Record<string, string>>

export interface AlertCase {
  /** The alert fires after two hours of these. */
  readonly fires: Series
  /** The alert does not fire after two hours of these similar series. */
  readonly silent: Series
  /** The labels of the alert, without its severity. */
  readonly labels: Readonly<Record<string, string>>
  /** The value in the summary or description, as it is shown. */
  readonly value?: string
}

const NODE = { job: 'piko', instance: 'n1' }
const OF_NODE = 'job="piko", instance="n1"'
/** A node that counts shares. The series of `n1` are those of an older node, which does not. */
const OF_SHARING = 'job="piko", instance="n3"'
const OF_SHARE = `${OF_SHARING}, endpoint="public-a--b"`
const OF_ACME = `${OF_NODE}, port="proxy", source="acme"`
const AGENT = { job: 'agents', instance: 'a1' }
const OF_AGENT = 'job="agents", instance="a1"'

/** A counter that grows by this much each minute. */
const growing = (step: number) => `0+${step}x120`
/** A counter that grew for one minute, five minutes ago. */
const ENDED_SPIKE = '0x114 10 20x4'
const constant = (value: number) => `${value}x120`

/** One case for each alert of deploy/monitoring/alerts. */
export const ALERT_CASES: Readonly<Record<string, AlertCase>> = {
  PikoRequestsFailing: {
    fires: {
      [`piko_proxy_errors_total{${OF_NODE}, reason="timeout"}`]: growing(60),
      [`piko_proxy_requests_total{${OF_NODE}, status="200"}`]: growing(600),
      // Busy shares do not dilute the ratio, and Piko's failures on their requests count.
      [`piko_proxy_errors_total{${OF_SHARING}, reason="relay"}`]: growing(150),
      [`piko_proxy_errors_total{${OF_SHARING}, reason="timeout"}`]: growing(6_000),
      [`piko_proxy_share_errors_total{${OF_SHARING}, reason="timeout"}`]: growing(6_000),
      [`piko_proxy_requests_total{${OF_SHARING}, status="502"}`]: growing(60_150),
      [`piko_proxy_share_requests_total{${OF_SHARING}}`]: growing(60_000),
    },
    silent: {
      [`piko_proxy_errors_total{${OF_SHARING}, reason="timeout"}`]: growing(600),
      [`piko_proxy_share_errors_total{${OF_SHARING}, reason="timeout"}`]: growing(600),
      [`piko_proxy_requests_total{${OF_SHARING}, status="504"}`]: growing(600),
      [`piko_proxy_share_requests_total{${OF_SHARING}}`]: growing(600),
      [`piko_proxy_errors_total{${OF_NODE}, reason="refused"}`]: growing(600),
      [`piko_proxy_errors_total{${OF_NODE}, reason="client_closed"}`]: growing(600),
      [`piko_proxy_errors_total{${OF_NODE}, reason="timeout"}`]: growing(24),
      [`piko_proxy_requests_total{${OF_NODE}, status="200"}`]: growing(600),
    },
    labels: { job: 'piko' },
    value: '28%',
  },
  PikoEndpointFailing: {
    fires: {
      [`piko_endpoint_errors_total{${OF_NODE}, endpoint="a", reason="timeout"}`]: growing(60),
      [`piko_endpoint_requests_total{${OF_NODE}, endpoint="a", status="5xx"}`]: growing(60),
      [`piko_endpoint_requests_total{${OF_NODE}, endpoint="b", status="2xx"}`]: growing(600),
    },
    silent: {
      [`piko_endpoint_errors_total{${OF_NODE}, endpoint="a", reason="refused"}`]: growing(30),
      [`piko_endpoint_errors_total{${OF_NODE}, endpoint="a", reason="timeout"}`]: growing(30),
      [`piko_endpoint_requests_total{${OF_NODE}, endpoint="a", status="5xx"}`]: growing(60),
      [`piko_endpoint_errors_total{${OF_NODE}, endpoint="other", reason="no_upstreams"}`]:
        growing(60),
      [`piko_endpoint_requests_total{${OF_NODE}, endpoint="other", status="5xx"}`]: growing(60),
      [`piko_endpoint_errors_total{${OF_SHARE}, reason="timeout"}`]: growing(60),
      [`piko_endpoint_share_errors_total{${OF_SHARE}, reason="timeout"}`]: growing(60),
      [`piko_endpoint_requests_total{${OF_SHARE}, status="5xx"}`]: growing(60),
    },
    labels: { job: 'piko', endpoint: 'a' },
    value: '100%',
  },
  PikoRetriesDenied: {
    fires: { [`piko_proxy_retries_total{${OF_NODE}, result="denied"}`]: growing(1) },
    silent: {
      [`piko_proxy_retries_total{${OF_NODE}, result="sent"}`]: growing(1),
      [`piko_proxy_retries_total{${OF_NODE}, result="denied"}`]: ENDED_SPIKE,
      [`piko_proxy_retries_total{${OF_SHARING}, result="denied"}`]: growing(1),
      [`piko_proxy_share_retries_denied_total{${OF_SHARING}}`]: growing(1),
    },
    labels: { job: 'piko' },
  },
  PikoNodeDown: {
    fires: { [`up{${OF_NODE}}`]: constant(0), [`piko_node_ready{${OF_NODE}}`]: '1x90' },
    silent: { [`up{${OF_NODE}}`]: constant(0), [`piko_agent_service_up{${OF_NODE}}`]: '1x90' },
    labels: NODE,
  },
  PikoNodeLost: {
    fires: { [`piko_cluster_nodes{${OF_NODE}, status="unreachable"}`]: '0x114 1x1 0x5' },
    silent: {
      [`piko_cluster_nodes{${OF_NODE}, status="unreachable"}`]: constant(0),
      [`piko_cluster_nodes{${OF_NODE}, status="left"}`]: constant(1),
    },
    labels: { job: 'piko' },
  },
  PikoNodeNotReady: {
    fires: {
      [`piko_node_ready{${OF_NODE}}`]: constant(0),
      [`piko_node_draining{${OF_NODE}}`]: constant(0),
    },
    silent: {
      [`piko_node_ready{${OF_NODE}}`]: constant(0),
      [`piko_node_draining{${OF_NODE}}`]: constant(1),
    },
    labels: NODE,
  },
  PikoNodeUninformed: {
    fires: { [`piko_node_uninformed{${OF_NODE}}`]: constant(1) },
    silent: { [`piko_node_uninformed{${OF_NODE}}`]: '1x60 0x60' },
    labels: NODE,
  },
  PikoDatabaseDown: {
    fires: { [`piko_database_up{${OF_NODE}}`]: constant(0) },
    silent: { [`piko_database_up{${OF_NODE}}`]: '0x3 1x120' },
    labels: NODE,
  },
  PikoNodeHasProblem: {
    fires: {
      [`piko_problem{${OF_NODE}, code="disk-unwritable"}`]: constant(1),
      [`piko_problem{${OF_NODE}, code="database-unwritable"}`]: constant(1),
      [`piko_database_up{${OF_NODE}}`]: constant(0),
    },
    silent: {
      [`piko_problem{${OF_NODE}, code="disk-unwritable"}`]: '1x60 0x60',
      [`piko_problem{${OF_NODE}, code="uninformed"}`]: constant(1),
      [`piko_problem{${OF_NODE}, code="isolated"}`]: constant(1),
      [`piko_problem{${OF_NODE}, code="secret-mismatch"}`]: constant(1),
      [`piko_problem{${OF_NODE}, code="certificate-expiring"}`]: constant(1),
    },
    labels: { ...NODE, code: 'disk-unwritable' },
  },
  PikoClusterSplit: {
    fires: {
      [`piko_cluster_nodes{${OF_NODE}, status="active"}`]: constant(3),
      'piko_cluster_nodes{job="piko", instance="n2", status="active"}': constant(1),
    },
    silent: {
      [`piko_cluster_nodes{${OF_NODE}, status="active"}`]: constant(3),
      'piko_cluster_nodes{job="piko", instance="n2", status="active"}': constant(3),
      'piko_cluster_nodes{job="piko-test", instance="n9", status="active"}': constant(1),
    },
    labels: { job: 'piko' },
  },
  PikoTunnelsLost: {
    fires: {
      [`piko_upstreams_connected_upstreams{${OF_NODE}}`]: '100x114 40x6',
      [`piko_upstreams_connected_upstreams{${OF_SHARING}}`]: constant(500),
      [`piko_upstreams_share_upstreams{${OF_SHARING}}`]: constant(500),
    },
    silent: {
      [`piko_upstreams_connected_upstreams{${OF_SHARING}}`]: '500x114 0x6',
      [`piko_upstreams_share_upstreams{${OF_SHARING}}`]: '500x114 0x6',
      [`piko_upstreams_connected_upstreams{${OF_NODE}}`]: '100x114 40x6',
      'piko_upstreams_connected_upstreams{job="piko", instance="n2"}': '0x114 60x6',
    },
    labels: { job: 'piko' },
    value: '40',
  },
  PikoEventLoopBusy: {
    fires: { [`piko_event_loop_busy_seconds_total{${OF_NODE}}`]: growing(54) },
    silent: { [`piko_event_loop_busy_seconds_total{${OF_NODE}}`]: growing(48) },
    labels: NODE,
    value: '90%',
  },
  PikoHeapNearLimit: {
    fires: {
      [`nodejs_heap_size_used_bytes{${OF_NODE}}`]: constant(95),
      [`piko_heap_limit_bytes{${OF_NODE}}`]: constant(100),
    },
    silent: {
      [`nodejs_heap_size_used_bytes{${OF_NODE}}`]: constant(85),
      [`piko_heap_limit_bytes{${OF_NODE}}`]: constant(100),
    },
    labels: NODE,
    value: '95%',
  },
  PikoFilesNearLimit: {
    fires: {
      [`process_open_fds{${OF_NODE}}`]: constant(900),
      [`process_max_fds{${OF_NODE}}`]: constant(1_000),
      [`piko_build_info{${OF_NODE}}`]: constant(1),
    },
    silent: {
      [`process_open_fds{${OF_NODE}}`]: constant(900),
      [`process_max_fds{${OF_NODE}}`]: constant(1_000),
    },
    labels: NODE,
    value: '90%',
  },
  PikoLimitReached: {
    fires: { [`piko_limits_exceeded_total{${OF_NODE}, limit="open_files"}`]: growing(1) },
    silent: {
      [`piko_limits_exceeded_total{${OF_NODE}, limit="proxy.http.read_header_timeout"}`]:
        growing(1),
      [`piko_limits_exceeded_total{${OF_NODE}, limit="overload"}`]: ENDED_SPIKE,
    },
    labels: { ...NODE, limit: 'open_files' },
  },
  PikoTenantNearLimit: {
    fires: {
      [`piko_tenant_usage{${OF_NODE}, tenant="acme", limit="requests"}`]: constant(19),
      [`piko_tenant_limit{${OF_NODE}, tenant="acme", limit="requests"}`]: constant(20),
    },
    silent: {
      [`piko_tenant_usage{${OF_NODE}, tenant="acme", limit="requests"}`]: constant(19),
      [`piko_tenant_limit{${OF_NODE}, tenant="acme", limit="endpoints"}`]: constant(20),
    },
    labels: { job: 'piko', tenant: 'acme', limit: 'requests' },
    value: '95%',
  },
  PikoCertificateExpiring: {
    // The time of these series begins at 0: two hours later, a day is left.
    fires: {
      [`piko_tls_certificate_expiry_timestamp_seconds{${OF_NODE}, port="proxy"}`]: constant(93_600),
    },
    silent: {
      [`piko_tls_certificate_expiry_timestamp_seconds{${OF_NODE}, port="proxy"}`]: constant(2e6),
      // The certificate is valid for six days, and is renewed at least one day before it expires.
      [`piko_tls_certificate_expiry_timestamp_seconds{${OF_ACME}}`]: constant(93_600),
      [`piko_tls_certificate_lifetime_seconds{${OF_ACME}}`]: constant(518_400),
    },
    labels: { ...NODE, port: 'proxy' },
    value: '1d 0h 0m 0s',
  },
  PikoCertificateNotIssued: {
    fires: { [`piko_acme_certificates{${OF_NODE}, state="failing"}`]: constant(2) },
    silent: {
      [`piko_acme_certificates{${OF_NODE}, state="failing"}`]: constant(0),
      [`piko_acme_certificates{${OF_NODE}, state="valid"}`]: constant(2),
    },
    labels: { job: 'piko', state: 'failing' },
    value: '2',
  },
  PikoWebhookFailing: {
    fires: { [`piko_webhooks_failed_total{${OF_NODE}, webhook="ops.example.com"}`]: growing(1) },
    silent: {
      [`piko_webhooks_failed_total{${OF_NODE}, webhook="ops.example.com"}`]: growing(1),
      [`piko_webhooks_sent_total{${OF_NODE}, webhook="ops.example.com"}`]: growing(1),
    },
    labels: { job: 'piko', webhook: 'ops.example.com' },
  },
  PikoAgentsRefused: {
    fires: {
      [`piko_auth_refusals_total{${OF_NODE}, port="upstream", reason="expired-token"}`]: growing(6),
    },
    silent: {
      [`piko_auth_refusals_total{${OF_NODE}, port="proxy", reason="expired-token"}`]: growing(6),
    },
    labels: { job: 'piko', reason: 'expired-token' },
  },
  PikoKeySetNotLoaded: {
    fires: {
      [`piko_auth_key_set_loads_total{${OF_NODE}, result="failed"}`]: growing(1),
      [`piko_auth_key_set_loads_total{${OF_NODE}, result="loaded"}`]: constant(3),
    },
    silent: {
      [`piko_auth_key_set_loads_total{${OF_NODE}, result="failed"}`]: growing(1),
      [`piko_auth_key_set_loads_total{${OF_NODE}, result="loaded"}`]: growing(1),
    },
    labels: { ...NODE, result: 'failed' },
  },
  PikoConfigNotReloaded: {
    fires: { [`piko_config_last_reload_successful{${OF_NODE}}`]: constant(0) },
    silent: { [`piko_config_last_reload_successful{${OF_NODE}}`]: constant(1) },
    labels: NODE,
  },
  PikoAgentDown: {
    fires: {
      [`up{${OF_AGENT}}`]: constant(0),
      [`piko_agent_listeners_on_one_node{${OF_AGENT}}`]: '0x90',
    },
    silent: { [`up{${OF_AGENT}}`]: constant(0), [`piko_node_ready{${OF_AGENT}}`]: '1x90' },
    labels: AGENT,
  },
  PikoAgentDisconnected: {
    fires: {
      [`piko_agent_connected_tunnels{${OF_AGENT}, endpoint="shop"}`]: constant(0),
      [`piko_agent_connected_tunnels{${OF_AGENT}, endpoint="wiki"}`]: constant(2),
    },
    silent: {
      [`piko_agent_connected_tunnels{${OF_AGENT}, endpoint="shop"}`]: constant(0),
      'piko_agent_connected_tunnels{job="agents", instance="a2", endpoint="shop"}': constant(2),
    },
    labels: { job: 'agents', endpoint: 'shop' },
  },
  PikoServiceDown: {
    fires: { [`piko_agent_service_up{${OF_AGENT}, endpoint="shop"}`]: constant(0) },
    silent: { [`piko_agent_service_up{${OF_AGENT}, endpoint="shop"}`]: '1x110 0x1 1x9' },
    labels: { ...AGENT, endpoint: 'shop' },
  },
  PikoAgentOnOneNode: {
    fires: { [`piko_agent_listeners_on_one_node{${OF_AGENT}}`]: constant(2) },
    silent: { [`piko_agent_listeners_on_one_node{${OF_AGENT}}`]: '0x110 2x10' },
    labels: AGENT,
    value: '2',
  },
}
