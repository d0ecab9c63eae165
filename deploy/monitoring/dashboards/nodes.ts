import { OVERLOAD_WAIT_MS } from '#std/overload-queue.ts'
import { graphPanel, matrixPanel, tablePanel, mapBoolean } from './panels.ts'
import { buildPikoDashboard } from './piko-dashboard.ts'
import { BASELINE, withNodeId, rate, series, sumBy } from './queries.ts'

/** Builds a query with one series per node, labelled with the node id. */
const perNode = (expression: string) => ({ '{{node_id}}': withNodeId(expression) })

/** Reduces an expression to one value per node, dropping labels that would split table rows. */
const nodeValue = (expression: string) => `max by (node_id, instance) (${withNodeId(expression)})`

const TUNNELS_QUERY = series('piko_upstreams_connected_upstreams')

/**
 * Selects `piko_build_info` for nodes only. Agents also export this metric, and the join with
 * `piko_node_info` filters them out.
 */
const VERSIONS_QUERY = [
  series('piko_build_info'),
  '* on (job, instance) group_left ()',
  series('piko_node_info'),
].join(' ')

/**
 * The rate of requests relayed between nodes. The counter's `node_id` label is the destination
 * node, so the source node's id is added as the `from` label.
 */
const RELAYS_QUERY = [
  rate('piko_upstreams_remote_requests_total'),
  '* on (job, instance) group_left (from)',
  `label_replace(${series('piko_node_info')}, "from", "$1", "node_id", "(.*)")`,
].join(' ')

const CLUSTER_PANELS = [
  tablePanel({
    title: 'Nodes',
    description:
      'All nodes that Prometheus scrapes. A draining node finishes its in-flight requests ' +
      'and stops.',
    labels: { node_id: 'Node', instance: 'Instance' },
    columns: [
      {
        name: 'Ready',
        query: nodeValue(series('piko_node_ready')),
        mappings: [mapBoolean(['yes', 'green'], ['no', 'red'])],
      },
      {
        name: 'Draining',
        query: nodeValue(series('piko_node_draining')),
        mappings: [mapBoolean(['yes', 'yellow'], ['no', 'text'])],
      },
      {
        name: 'Uptime',
        query: nodeValue(`(time() - ${series('process_start_time_seconds')})`),
        unit: 's',
      },
      { name: 'Tunnels', query: nodeValue(TUNNELS_QUERY) },
      { name: 'Endpoints', query: nodeValue(series('piko_upstreams_registered_endpoints')) },
    ],
  }),
  graphPanel({
    title: 'Cluster size seen by each node',
    description:
      'The number of active nodes that each node sees. The lines should overlap. If they ' +
      'diverge for more than a minute, the cluster is partitioned.',
    unit: 'short',
    queries: perNode(series('piko_cluster_nodes', 'status="active"')),
    span: 6,
  }),
  graphPanel({
    title: 'Versions',
    description: 'Nodes by version. Two versions are expected only during a rolling update.',
    unit: 'short',
    queries: {
      '{{version}}': `count by (version) (${VERSIONS_QUERY})`,
    },
    isStacked: true,
    span: 6,
  }),
  graphPanel({
    title: 'Problems',
    description:
      'Nodes that report a problem, by problem code. Run "piko problem list" for causes ' +
      'and fixes.',
    unit: 'short',
    queries: { '{{code}}': sumBy('code', withNodeId(series('piko_problem'))), baseline: BASELINE },
    span: 24,
  }),
]

const TUNNEL_PANELS = [
  graphPanel({
    title: 'Tunnels by node',
    description:
      'Number of tunnels from agents and SDK programs. Enable upstream.rebalance to spread ' +
      'them evenly across nodes.',
    unit: 'short',
    queries: perNode(TUNNELS_QUERY),
  }),
  graphPanel({
    title: 'Tunnel imbalance',
    description:
      'Load imbalance: the tunnel count of the busiest node, divided by the average per ' +
      'node. 1 is perfectly balanced. If the value exceeds 2 (twice the average), enable ' +
      'upstream.rebalance.',
    unit: 'short',
    queries: {
      skew: `max(${TUNNELS_QUERY}) / avg(${TUNNELS_QUERY})`,
    },
    steps: [['transparent'], ['yellow', 2]],
  }),
  graphPanel({
    title: 'Streams on tunnels',
    description:
      "Requests and connections in flight on each node's tunnels, including relayed ones.",
    unit: 'short',
    queries: perNode(series('piko_upstreams_open_streams')),
  }),
  matrixPanel({
    title: 'Relays between nodes',
    description:
      'Requests per second relayed from one node (row) to another (column). A node relays a ' +
      'request when it has no local tunnel for the endpoint.',
    unit: 'reqps',
    query: sumBy('from, node_id', RELAYS_QUERY),
    row: 'from',
    column: 'node_id',
  }),
  graphPanel({
    title: 'Client requests by node',
    description:
      'The traffic that the load balancer sends to each node. A node with no requests is out ' +
      'of rotation.',
    unit: 'reqps',
    queries: {
      '{{node_id}}': withNodeId(sumBy('job, instance', rate('piko_proxy_requests_total'))),
    },
    span: 12,
  }),
]

const OVERLOAD_PANELS = [
  graphPanel({
    title: 'Longest wait by queue',
    description:
      'A queue is overloaded above the line. The "agent" queue waits for agents, "relay" for ' +
      "other nodes, and the rest for this node's CPU.",
    unit: 's',
    queries: { '{{node_id}} {{queue}}': withNodeId(series('piko_queue_wait_seconds')) },
    steps: [['transparent'], ['red', OVERLOAD_WAIT_MS / 1_000]],
  }),
  graphPanel({
    title: 'Queue length',
    description: 'Connections and requests that are waiting in each queue.',
    unit: 'short',
    queries: { '{{node_id}} {{queue}}': withNodeId(series('piko_queue_length')) },
  }),
  graphPanel({
    title: 'Listen backlog',
    description:
      'How many new connections may wait in the kernel. A node lowers this limit while TLS ' +
      'clients connect faster than it can accept them.',
    unit: 'short',
    queries: perNode(series('piko_listen_backlog_length')),
  }),
]

const PROCESS_PANELS = [
  graphPanel({
    title: 'Event loop utilization',
    description:
      "Percentage of time that the event loop is busy. This shows how much of a node's " +
      'capacity is in use. Near 100 %, requests start to queue. Add nodes when utilization ' +
      'exceeds 70 %.',
    unit: 'percentunit',
    queries: perNode(rate('piko_event_loop_busy_seconds_total')),
    max: 1,
    steps: [['transparent'], ['yellow', 0.7], ['red', 0.9]],
  }),
  graphPanel({
    title: 'Event loop delay',
    description:
      '99th percentile of event loop delay, measured by how late timers fire. Each request ' +
      'is delayed by about this much.',
    unit: 's',
    queries: perNode(series('nodejs_eventloop_lag_p99_seconds')),
    steps: [['transparent'], ['yellow', 0.1]],
  }),
  graphPanel({
    title: 'CPU',
    description:
      'CPU cores in use. This can exceed event loop utilization because of garbage ' +
      'collection and TLS handshakes.',
    unit: 'short',
    queries: perNode(rate('process_cpu_seconds_total')),
  }),
  graphPanel({
    title: 'Memory',
    description:
      "Resident memory of the process, which is what a container's memory limit applies to.",
    unit: 'bytes',
    queries: perNode(series('process_resident_memory_bytes')),
  }),
  graphPanel({
    title: 'Heap in use',
    description:
      'Heap usage as a percentage of the limit. The process crashes at 100 %. Raise the ' +
      'limit with NODE_OPTIONS=--max-old-space-size.',
    unit: 'percentunit',
    queries: perNode(
      `${series('nodejs_heap_size_used_bytes')} / ${series('piko_heap_limit_bytes')}`,
    ),
    max: 1,
    steps: [['transparent'], ['yellow', 0.8], ['red', 0.9]],
  }),
  graphPanel({
    title: 'File descriptors in use',
    description:
      'Open file descriptors as a percentage of the limit (ulimit -n). Each tunnel and ' +
      'connection uses one.',
    unit: 'percentunit',
    queries: perNode(`${series('process_open_fds')} / ${series('process_max_fds')}`),
    max: 1,
    steps: [['transparent'], ['yellow', 0.8], ['red', 0.95]],
  }),
]

const GOSSIP_PANELS = [
  graphPanel({
    title: 'Gossip traffic',
    description:
      'UDP gossip traffic sent by each node. It grows with the cluster size and the rate of ' +
      'changes.',
    unit: 'Bps',
    queries: perNode(rate('piko_gossip_packet_bytes_outbound_total')),
  }),
  graphPanel({
    title: 'Gossip entries by node',
    description:
      'The number of gossip keys that each node holds for the whole cluster. The lines ' +
      'overlap when all nodes have converged.',
    unit: 'short',
    queries: {
      '{{node_id}}': withNodeId(sumBy('job, instance', series('piko_gossip_entries'))),
    },
  }),
  graphPanel({
    title: 'Datagrams dropped',
    description:
      'Datagrams that were malformed, came from an unknown sender, or were encrypted with a ' +
      'different cluster.secret. Steady drops mean that a node has the wrong secret or that ' +
      'the port is exposed to untrusted hosts.',
    unit: 'pps',
    queries: perNode(rate('piko_gossip_packets_dropped_total')),
  }),
]

export const nodes = buildPikoDashboard({
  uid: 'piko-nodes',
  title: 'Piko / Nodes',
  description:
    'Is the cluster partitioned, is the load balanced, and how much capacity does each node ' +
    'have left?',
  variables: {
    Job: 'label_values(piko_node_info, job)',
    Instance: 'label_values(piko_node_info{job=~"$job"}, instance)',
    Node: 'label_values(piko_node_info{job=~"$job", instance=~"$instance"}, node_id)',
  },
  rows: {
    '': CLUSTER_PANELS,
    'Tunnels and relays': TUNNEL_PANELS,
    Overload: OVERLOAD_PANELS,
    Processes: PROCESS_PANELS,
    Gossip: GOSSIP_PANELS,
  },
})
