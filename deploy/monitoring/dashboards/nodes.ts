import { graph, matrix, table, yesOrNo } from './panels.ts'
import { pikoDashboard } from './piko-dashboard.ts'
import { byNode, rate, series, sumBy } from './queries.ts'

/** A line for each node, under its id. */
const eachNode = (expression: string) => ({ '{{node_id}}': byNode(expression) })

/** A value for each node, without labels that would part the rows of a table. */
const nodeValue = (expression: string) => `max by (node_id, instance) (${byNode(expression)})`

const TUNNELS = series('piko_upstreams_connected_upstreams')

/** Agents have a version, too: the second factor leaves them out. */
const VERSIONS = [
  series('piko_build_info'),
  '* on (job, instance) group_left ()',
  series('piko_node_info'),
].join(' ')

/** The label `node_id` of this counter names the other node, so that the own id becomes `from`. */
const RELAYS = [
  rate('piko_upstreams_remote_requests_total'),
  '* on (job, instance) group_left (from)',
  `label_replace(${series('piko_node_info')}, "from", "$1", "node_id", "(.*)")`,
].join(' ')

const CLUSTER_PANELS = [
  table({
    title: 'Nodes',
    description: 'Every node that is scraped. A node that drains finishes its requests and stops.',
    labels: { node_id: 'Node', instance: 'Instance' },
    columns: [
      {
        name: 'Ready',
        query: nodeValue(series('piko_node_ready')),
        mappings: [yesOrNo(['yes', 'green'], ['no', 'red'])],
      },
      {
        name: 'Draining',
        query: nodeValue(series('piko_node_draining')),
        mappings: [yesOrNo(['yes', 'yellow'], ['no', 'text'])],
      },
      {
        name: 'Running for',
        query: nodeValue(`(time() - ${series('process_start_time_seconds')})`),
        unit: 's',
      },
      { name: 'Tunnels', query: nodeValue(TUNNELS) },
      { name: 'Endpoints', query: nodeValue(series('piko_upstreams_registered_endpoints')) },
    ],
  }),
  graph({
    title: 'Nodes that each node sees',
    description:
      'Active nodes in the view of each node. The lines lie on each other; if they part for ' +
      'more than a minute, the cluster is split.',
    unit: 'short',
    queries: eachNode(series('piko_cluster_nodes', 'status="active"')),
    span: 6,
  }),
  graph({
    title: 'Versions',
    description: 'Nodes by version. Two versions are normal during a rolling update only.',
    unit: 'short',
    queries: {
      '{{version}}': `count by (version) (${VERSIONS})`,
    },
    isStacked: true,
    span: 6,
  }),
  graph({
    title: 'Problems',
    description:
      'Nodes that report a problem, by its code. "piko status problems" shows the reasons and ' +
      'the remedies.',
    unit: 'short',
    queries: { '{{code}}': sumBy('code', byNode(series('piko_problem'))) },
    span: 24,
  }),
]

const TUNNEL_PANELS = [
  graph({
    title: 'Tunnels by node',
    description: 'Tunnels of agents and SDK programs. upstream.rebalance evens them out.',
    unit: 'short',
    queries: eachNode(TUNNELS),
  }),
  graph({
    title: 'Skew of tunnels',
    description:
      'Tunnels of the fullest node, compared with the average. 1 is even; above 2, one node ' +
      'has twice its share: turn on upstream.rebalance.',
    unit: 'short',
    queries: {
      skew: `max(${TUNNELS}) / avg(${TUNNELS})`,
    },
    steps: [['transparent'], ['yellow', 2]],
  }),
  graph({
    title: 'Streams on tunnels',
    description:
      'Requests and connections in flight on the tunnels of each node, relayed ones included.',
    unit: 'short',
    queries: eachNode(series('piko_upstreams_open_streams')),
  }),
  matrix({
    title: 'Relays between nodes',
    description:
      'Requests per second that one node (row) relayed to another (column), because the ' +
      'endpoint has no tunnel to the first.',
    unit: 'reqps',
    query: sumBy('from, node_id', RELAYS),
    row: 'from',
    column: 'node_id',
  }),
  graph({
    title: 'Requests of clients by node',
    description:
      'What the load balancer sends to each node. A node without requests is not in rotation.',
    unit: 'reqps',
    queries: {
      '{{node_id}}': byNode(sumBy('job, instance', rate('piko_proxy_requests_total'))),
    },
    span: 12,
  }),
]

const PROCESS_PANELS = [
  graph({
    title: 'Event loop in use',
    description:
      'Share of the time that the event loop works. It is the capacity of a node: near 100 % ' +
      'requests queue. Add nodes from 70 % on.',
    unit: 'percentunit',
    queries: eachNode(rate('piko_event_loop_busy_seconds_total')),
    max: 1,
    steps: [['transparent'], ['yellow', 0.7], ['red', 0.9]],
  }),
  graph({
    title: 'Event loop delay',
    description: 'How late the slowest 1 % of timers run: each request waits about as long.',
    unit: 's',
    queries: eachNode(series('nodejs_eventloop_lag_p99_seconds')),
    steps: [['transparent'], ['yellow', 0.1]],
  }),
  graph({
    title: 'CPU',
    description:
      'Cores in use. Garbage collection and TLS handshakes use more than the event loop.',
    unit: 'short',
    queries: eachNode(rate('process_cpu_seconds_total')),
  }),
  graph({
    title: 'Memory',
    description: 'Resident memory of the process: what the limit of a container applies to.',
    unit: 'bytes',
    queries: eachNode(series('process_resident_memory_bytes')),
  }),
  graph({
    title: 'Heap in use',
    description:
      'Share of the heap limit. The process ends at 100 %; NODE_OPTIONS=--max-old-space-size ' +
      'raises the limit.',
    unit: 'percentunit',
    queries: eachNode(
      `${series('nodejs_heap_size_used_bytes')} / ${series('piko_heap_limit_bytes')}`,
    ),
    max: 1,
    steps: [['transparent'], ['yellow', 0.8], ['red', 0.9]],
  }),
  graph({
    title: 'File descriptors in use',
    description: 'Share of the limit (ulimit -n). Each tunnel and each connection takes one.',
    unit: 'percentunit',
    queries: eachNode(`${series('process_open_fds')} / ${series('process_max_fds')}`),
    max: 1,
    steps: [['transparent'], ['yellow', 0.8], ['red', 0.95]],
  }),
]

const GOSSIP_PANELS = [
  graph({
    title: 'Gossip traffic',
    description:
      'Bytes of datagrams that each node sends. It grows with the number of nodes and of ' +
      'changes.',
    unit: 'Bps',
    queries: eachNode(rate('piko_gossip_packet_bytes_outbound_total')),
  }),
  graph({
    title: 'Entries that each node holds',
    description: 'Keys of all nodes. The lines lie on each other when all nodes know the same.',
    unit: 'short',
    queries: {
      '{{node_id}}': byNode(sumBy('job, instance', series('piko_gossip_entries'))),
    },
  }),
  graph({
    title: 'Datagrams dropped',
    description:
      'Datagrams that were malformed, of an unknown sender, or sealed with another ' +
      'cluster.secret. Steady drops mean that a node has the wrong secret, or that the port is ' +
      'open to strangers.',
    unit: 'pps',
    queries: eachNode(rate('piko_gossip_packets_dropped_total')),
  }),
]

export const nodes = pikoDashboard({
  uid: 'piko-nodes',
  title: 'Piko / Nodes',
  description: 'Is the cluster one, is the load even, and how much capacity is left on each node?',
  variables: {
    Job: 'label_values(piko_node_info, job)',
    Instance: 'label_values(piko_node_info{job=~"$job"}, instance)',
    Node: 'label_values(piko_node_info{job=~"$job", instance=~"$instance"}, node_id)',
  },
  rows: {
    '': CLUSTER_PANELS,
    'Tunnels and relays': TUNNEL_PANELS,
    Processes: PROCESS_PANELS,
    Gossip: GOSSIP_PANELS,
  },
})
