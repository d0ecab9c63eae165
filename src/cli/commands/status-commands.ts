import type { Section } from '#io/config/schema/section.ts'
import { section } from '#io/config/schema/section.ts'
import { defineCommand } from '#io/command/command.ts'
import type { Command, Invocation } from '#io/command/command.ts'
import { withAdminContext } from '../contexts/admin-context.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { StatusError, fetchStatus } from '../api/admin-client.ts'
import { endpointDetailFlags, nodeFilterFlags, statusConfig } from '../api/settings.ts'
import type { StatusConfig } from '../api/settings.ts'
import {
  buildClusterNodeDocument,
  buildClusterNodesDocument,
  buildEndpointsDocument,
  buildProxyEndpointsDocument,
  buildUpstreamsDocument,
} from '../api/status-documents.ts'
import type {
  ClusterNodeDetail,
  ClusterNodeSummary,
  EndpointCounts,
  EndpointUpstreams,
} from '../api/status-documents.ts'
import { renderStatus } from '../api/status-output.ts'
import type { StatusDocument } from '../api/status-output.ts'
import { fetchGossip } from '../api/fetch-gossip.ts'

const NO_FLAGS = section({})

interface StatusCommandOptions<Flags extends Section> {
  /** The words after `piko status`. */
  readonly words: readonly [string, string]
  readonly replacedBy: string
  readonly arguments: string
  readonly summary: string
  readonly description: string
  readonly examples: readonly string[]
  readonly flags: Flags
  readonly fetchDocument: (
    invocation: Invocation<typeof statusConfig, Flags>,
  ) => Promise<StatusDocument>
}

/**
 * Defines a `piko status …` command with the alias `piko server status …`, its name in the Go Piko.
 */
function defineStatusCommand<Flags extends Section>(options: StatusCommandOptions<Flags>): Command {
  const { fetchDocument, words, ...helpInfo } = options
  return defineCommand({
    ...helpInfo,
    words: ['status', ...words],
    aliases: [['server', 'status', ...words]],
    root: statusConfig,
    async run(invocation) {
      const document = await fetchDocument({ ...invocation, config: withAdminContext(invocation) })
      invocation.context.print(renderStatus(document, invocation.config.output))
      return ExitCode.ok
    },
  })
}

const clusterNodesCommand = defineStatusCommand({
  words: ['cluster', 'nodes'],
  replacedBy: 'node list',
  arguments: '',
  summary: 'Show the nodes of the cluster',
  description:
    'Shows every node known to the queried node, with its endpoint and upstream counts. A ' +
    'node\'s status is "active", "unreachable" (not responding) or "left" (shut down). Nodes ' +
    'that are unreachable or have left are removed from the list after a minute.',
  examples: [
    'piko status cluster nodes --output table',
    'piko status cluster nodes --status unreachable',
    'piko status cluster nodes --server.url http://10.0.0.1:8002 --forward n2',
  ],
  flags: nodeFilterFlags,
  async fetchDocument({ config, flags }) {
    const nodes = await fetchStatus(config, { operation: 'cluster nodes', path: 'cluster/nodes' })
    return buildClusterNodesDocument(nodes as ClusterNodeSummary[], flags.status)
  },
})

const clusterNodeCommand = defineStatusCommand({
  words: ['cluster', 'node'],
  replacedBy: 'node get',
  arguments: '<id|local>',
  summary: 'Show a node and its endpoints',
  description:
    'Shows what the queried node knows about a node: addresses, status, and the number of ' +
    'upstreams of each endpoint. The id "local" means the queried node.',
  examples: ['piko status cluster node local', 'piko status cluster node n2 --output json'],
  flags: NO_FLAGS,
  async fetchDocument({ config, positionals }) {
    const id = positionals[0] as string
    const node = await fetchStatus(config, {
      operation: 'cluster node',
      path: `cluster/nodes/${encodeURIComponent(id)}`,
      notFound: `unknown node ${JSON.stringify(id)}`,
    })
    return buildClusterNodeDocument(node as ClusterNodeDetail)
  },
})

const gossipNodesCommand = defineStatusCommand({
  words: ['gossip', 'nodes'],
  replacedBy: 'node gossip',
  arguments: '',
  summary: 'Show the gossip state of all nodes',
  description: 'Shows every node with its gossip address and the version of its state.',
  examples: ['piko status gossip nodes --output table'],
  flags: NO_FLAGS,
  fetchDocument: async ({ config }) => fetchGossip(config),
})

const gossipNodeCommand = defineStatusCommand({
  words: ['gossip', 'node'],
  replacedBy: 'node gossip',
  arguments: '<id>',
  summary: 'Show the gossip entries of a node',
  description: "Shows the queried node's copy of one node's gossip entries, including tombstones.",
  examples: ['piko status gossip node n2', 'piko status gossip node n2 --forward n3'],
  flags: NO_FLAGS,
  fetchDocument: async ({ config, positionals: [id] }) => fetchGossip(config, id),
})

const upstreamEndpointsCommand = defineStatusCommand({
  words: ['upstream', 'endpoints'],
  replacedBy: 'endpoint list',
  arguments: '',
  summary: "Show a node's endpoints and upstream counts",
  description:
    'Shows the endpoints with upstreams connected to the queried node, and the number of ' +
    'upstreams of each. Use --forward for the upstreams of another node.',
  examples: [
    'piko status upstream endpoints',
    'piko status upstream endpoints --verbose --output table',
    'piko status upstream endpoints --forward n2',
  ],
  flags: endpointDetailFlags,
  async fetchDocument({ config, flags }) {
    const request = { operation: 'upstream endpoints', path: 'upstream/endpoints' }
    return flags.verbose
      ? buildUpstreamsDocument(await fetchUpstreams(config, request.operation))
      : buildEndpointsDocument((await fetchStatus(config, request)) as EndpointCounts)
  },
})

const proxyEndpointsCommand = defineStatusCommand({
  words: ['proxy', 'endpoints'],
  replacedBy: 'tunnel list',
  arguments: '',
  summary: "Show a node's endpoints and upstream addresses",
  description:
    'Shows the endpoints with upstreams connected to the queried node, and the address of each ' +
    'upstream. "upstream endpoints" shows the number of upstreams.',
  examples: ['piko status proxy endpoints', 'piko status proxy endpoints --forward n2'],
  flags: endpointDetailFlags,
  async fetchDocument({ config, flags }) {
    const upstreams = await fetchUpstreams(config, 'proxy endpoints')
    if (!flags.verbose) return buildProxyEndpointsDocument(upstreams)
    const document = buildUpstreamsDocument(upstreams)
    return { ...document, value: { endpoints: document.value } }
  },
})

/** Fetches the upstreams of every endpoint. The Go Piko only reports counts. */
async function fetchUpstreams(config: StatusConfig, operation: string): Promise<EndpointUpstreams> {
  const status = await fetchStatus(config, { operation, path: 'upstream/endpoints?verbose' })
  const upstreams = status as EndpointUpstreams
  if (Object.values(upstreams).every(Array.isArray)) return upstreams
  const hint = 'run piko status upstream endpoints to see upstream counts'
  throw new StatusError(operation, `this node does not report upstream addresses; ${hint}`)
}

export const COMMANDS: readonly Command[] = [
  clusterNodesCommand,
  clusterNodeCommand,
  gossipNodesCommand,
  gossipNodeCommand,
  upstreamEndpointsCommand,
  proxyEndpointsCommand,
]
