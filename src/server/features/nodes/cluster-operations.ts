import { ApiError, operation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  number,
  object,
  optional,
  table,
  text,
  time,
  word,
  type ValueOf,
} from '../../admin/api/schema.ts'

const status = word(
  'Only active nodes get requests. A node that left was stopped; an unreachable one may come back.',
  ['active', 'unreachable', 'left'],
)

const nodeReport = object('NodeReport', 'What a node reports of itself.', {
  version: text('The version of Piko that runs there.'),
  commit: optional(text('The commit that it was built from, where the build knew one.')),
  node_version: text('The version of Node.js.'),
  started_at: time('When the process started.'),
  draining: flag('The node was told to stop, or an operator drains it: its tunnels move away.'),
  tunnels: integer('Tunnels to this node that take requests.'),
  requests_in_flight: integer('Requests and connections of clients of this node.'),
  streams_in_flight: integer('Requests and connections on the tunnels of this node.'),
  relayed_out: optional(
    integer('Requests and connections that it relayed to other nodes since its start.'),
  ),
  relayed_in: optional(
    integer('Requests and connections that other nodes relayed to it since its start.'),
  ),
  event_loop_busy: number(
    'Share of the time in which the event loop worked, over the last seconds: 1 is saturated.',
    { minimum: 0, maximum: 1 },
  ),
  memory_bytes: integer('Memory of the process (RSS).'),
  heap_bytes: integer('Used memory of the heap.'),
  heap_limit_bytes: integer('Size of the heap at which the process exits.'),
  sees: table('The nodes that it knows, itself included, with their status.', status),
})

const node = object('Node', 'A node of the cluster.', {
  id: text('The id of the node.'),
  status,
  proxy_addr: text('Where clients connect; empty until the node has told it.'),
  admin_addr: text('Where operators connect; empty until the node has told it.'),
  gossip_addr: text('Where other nodes connect.'),
  endpoints: integer('Endpoints with a tunnel to this node.'),
  tunnels: integer('Tunnels to this node, as the responding node knows it.'),
  report: optional(nodeReport),
  error: optional(text('Why the node did not report.')),
})

const clusterSummary = object('Cluster', 'The cluster in numbers.', {
  node_id: text('The node that responded.'),
  version: text('Its version.'),
  nodes: object('', 'How many nodes have each status.', {
    active: integer('Nodes that get requests.'),
    unreachable: integer('Nodes that do not respond.'),
    left: integer('Nodes that were stopped.'),
  }),
  agreeing_nodes: integer(
    'Active nodes that see the same active nodes as the responding one, itself included. If they ' +
      'are fewer than `nodes.active`, the cluster is split or a node is just joining or leaving.',
  ),
  endpoints: integer('Endpoints with a tunnel, each counted once.'),
  tunnels: integer('Tunnels to all active nodes.'),
  requests_in_flight: integer('Requests and connections of clients, on all nodes that report.'),
  may_write: optional(flag('Whether the caller may change the cluster. Missing before 0.4.0.')),
})

export type NodeReport = ValueOf<typeof nodeReport>
export type NodeDocument = ValueOf<typeof node>
export type ClusterDocument = ValueOf<typeof clusterSummary>

/** The cluster as the API shows it. */
export interface ClusterSource {
  summary(): Promise<ClusterDocument>
  /** All known nodes, the responding one first. */
  nodes(): Promise<readonly NodeDocument[]>
  /** Undefined for an unknown id; `local` is the responding node. */
  node(id: string): Promise<NodeDocument | undefined>
}

const getCluster = operation({
  id: 'getCluster',
  method: 'GET',
  path: '/cluster',
  scope: 'read',
  summary: 'The cluster in numbers.',
  response: clusterSummary,
  respond: async (cluster: ClusterSource, { mayWrite }) => ({
    ...(await cluster.summary()),
    may_write: mayWrite,
  }),
})

const listNodes = operation({
  id: 'listNodes',
  method: 'GET',
  path: '/nodes',
  scope: 'read',
  summary: 'All nodes, with what each reports of itself.',
  description:
    'A node that does not respond within two seconds has `error` in place of `report`; the rest ' +
    'of its members is what the responding node knows.',
  response: object('Nodes', 'The nodes that the responding node knows, itself first.', {
    nodes: list('The nodes.', node),
  }),
  respond: async (cluster: ClusterSource) => ({ nodes: await cluster.nodes() }),
})

const getNode = operation({
  id: 'getNode',
  method: 'GET',
  path: '/nodes/{id}',
  scope: 'read',
  summary: 'One node.',
  params: { id: text('The id of a node, or `local` for the one that responds.') },
  response: node,
  respond: async (cluster: ClusterSource, { params }) =>
    (await cluster.node(params.id)) ?? unknownNode(params.id),
})

/** The response to a request that names a node that the cluster does not have. */
export function unknownNode(id: string): ApiError {
  return new ApiError(
    404,
    `no node ${JSON.stringify(id.slice(0, 100))}; GET /api/v1/nodes lists all`,
  )
}

export const CLUSTER_OPERATIONS = [getCluster, listNodes, getNode] as const
