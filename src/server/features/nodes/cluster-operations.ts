import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  number,
  object,
  optional,
  dictionary,
  text,
  time,
  stringEnum,
  type InferValue,
} from '../../admin/api/schema.ts'

const status = stringEnum(
  "The node's status. Only `active` nodes receive requests. `left` means that the node shut " +
    'down gracefully, and an `unreachable` node may recover.',
  ['active', 'unreachable', 'left'],
)

const nodeReportSchema = object('NodeReport', "A node's self-reported status.", {
  version: text('The Piko version that the node runs.'),
  commit: optional(text('The Git commit of the build, if known.')),
  node_version: text('The Node.js version.'),
  started_at: time('When the process started.'),
  draining: flag(
    'Whether the node is draining, because of a shutdown or an operator request. Its tunnels ' +
      'are reconnecting to other nodes.',
  ),
  tunnels: integer('The number of tunnels on this node that are accepting requests.'),
  requests_in_flight: integer(
    'The number of in-flight client requests and connections on this node.',
  ),
  streams_in_flight: integer(
    "The number of in-flight requests and connections on this node's tunnels.",
  ),
  relayed_out: optional(
    integer('The number of requests and connections relayed to other nodes since startup.'),
  ),
  relayed_in: optional(
    integer('The number of requests and connections relayed from other nodes since startup.'),
  ),
  event_loop_busy: number(
    'Event loop utilization over the last few seconds, from 0 (idle) to 1 (saturated).',
    { minimum: 0, maximum: 1 },
  ),
  memory_bytes: integer('The resident set size (RSS) of the process.'),
  heap_bytes: integer('The heap memory in use.'),
  heap_limit_bytes: integer('The heap size limit. The process exits if it is reached.'),
  sees: dictionary('The status of each node known to this node, including itself.', status),
})

const node = object('Node', 'A cluster node.', {
  id: text('The node ID.'),
  status,
  proxy_addr: text('The address of the proxy port. Empty until the node has advertised it.'),
  admin_addr: text('The address of the admin port. Empty until the node has advertised it.'),
  gossip_addr: text('The address of the gossip port, which other nodes connect to.'),
  endpoints: integer('The number of endpoints with a tunnel to this node.'),
  tunnels: integer('The number of tunnels to this node, according to the responding node.'),
  report: optional(nodeReportSchema),
  error: optional(text("The error that occurred when fetching the node's status report.")),
})

const clusterSummarySchema = object('Cluster', 'Summary statistics for the cluster.', {
  node_id: text('The ID of the responding node.'),
  version: text('The Piko version of the responding node.'),
  nodes: object('', 'The number of nodes in each status.', {
    active: integer('Nodes that receive requests.'),
    unreachable: integer('Nodes that do not respond.'),
    left: integer('Nodes that were shut down.'),
  }),
  agreeing_nodes: integer(
    'The number of active nodes that agree with the responding node about which nodes are ' +
      'active. The responding node counts itself. If this is less than `nodes.active`, either ' +
      'the cluster is partitioned, or a node is joining or leaving.',
  ),
  endpoints: integer('The number of distinct endpoints that have a tunnel.'),
  tunnels: integer('The total number of tunnels to active nodes.'),
  requests_in_flight: integer(
    'The total number of in-flight client requests and connections, across all nodes that ' +
      'responded.',
  ),
  may_write: flag('Whether the caller has write access.'),
})

export type NodeReport = InferValue<typeof nodeReportSchema>
export type NodeDocument = InferValue<typeof node>
export type ClusterDocument = InferValue<typeof clusterSummarySchema>

/** Provides the cluster data for the admin API. */
export interface ClusterInfoProvider {
  summary(): Promise<Omit<ClusterDocument, 'may_write'>>
  /** Returns all known nodes, starting with the local node. */
  nodes(): Promise<readonly NodeDocument[]>
  /** Returns a node, or undefined if the ID is unknown. The ID `local` means the local node. */
  node(id: string): Promise<NodeDocument | undefined>
}

const getCluster = operation({
  id: 'getCluster',
  method: 'GET',
  path: '/cluster',
  scope: 'read',
  resource: 'cluster',
  summary: 'Returns summary statistics for the cluster.',
  response: clusterSummarySchema,
  respond: async (cluster: ClusterInfoProvider, { canWrite }) => ({
    ...(await cluster.summary()),
    may_write: canWrite,
  }),
})

const listNodes = operation({
  id: 'listNodes',
  method: 'GET',
  path: '/nodes',
  scope: 'read',
  resource: 'node',
  summary: 'Lists all nodes with their self-reported status.',
  description:
    'If a node does not respond within two seconds, its entry has `error` instead of ' +
    "`report`. The entry's other properties then show what the responding node knows about " +
    'that node.',
  response: object('Nodes', 'The nodes known to the responding node, starting with itself.', {
    nodes: list('The nodes.', node),
  }),
  respond: async (cluster: ClusterInfoProvider) => ({ nodes: await cluster.nodes() }),
})

const getNode = operation({
  id: 'getNode',
  method: 'GET',
  path: '/nodes/{id}',
  scope: 'read',
  resource: 'node',
  summary: 'Returns one node.',
  params: { id: text('A node ID, or `local` for the responding node.') },
  response: node,
  respond: async (cluster: ClusterInfoProvider, { params }) =>
    (await cluster.node(params.id)) ?? unknownNodeError(params.id),
})

/** Returns the 404 error for an unknown node ID. */
export function unknownNodeError(id: string): ApiError {
  return new ApiError('not-found', `no node ${JSON.stringify(id.slice(0, 100))} is in the cluster`)
}

export const CLUSTER_OPERATIONS = [getCluster, listNodes, getNode] as const
