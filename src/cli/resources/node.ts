import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import type { NodeDocument } from '#server/features/nodes/cluster-operations.ts'
import type { SettingDocument } from '#server/features/nodes/effective-config.ts'
import { customCommand, getCommand, listCommand, writeCommand } from '../api/api-command.ts'
import type { Collection } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { fetchGossip } from '../api/fetch-gossip.ts'
import { renderStatus } from '../api/status-output.ts'

export const NODES: Collection<NodeDocument> = {
  command: 'node list',
  route: 'GET /nodes',
  key: 'nodes',
  id: 'id',
  columns: {
    NODE: 'id',
    STATUS: formatNodeStatus,
    ENDPOINTS: 'endpoints',
    TUNNELS: 'tunnels',
    VERSION: ({ report }) => report?.version,
    STARTED: ({ report }) => report?.started_at,
    ADDRESS: 'admin_addr',
    ERROR: 'error',
  },
  optional: ['TUNNELS', 'VERSION', 'STARTED', 'ENDPOINTS', 'ADDRESS'],
}

const SETTINGS: Collection<SettingDocument> = {
  command: 'node config',
  route: 'GET /config',
  key: 'settings',
  label: 'changed settings',
  id: 'name',
  columns: {
    SETTING: 'name',
    SOURCE: ({ source, needs_restart: needsRestart }) =>
      needsRestart ? `${source} (needs restart)` : source,
    VALUE: 'value',
  },
}

const ONE_NODE = { arguments: '<node|local>', examples: ['n2'], of: NODES }

export const COMMANDS: readonly Command[] = [
  listCommand(NODES, { summary: 'List the nodes of the cluster' }),
  getCommand({
    ...ONE_NODE,
    name: 'node get',
    summary: 'Show a node and its load',
    route: 'GET /nodes/{id}',
  }),
  customCommand({
    name: SETTINGS.command,
    summary: 'Show the settings of the queried node',
    flags: section({ all: flag({ help: 'Include the settings that have their default value.' }) }),
    routes: [SETTINGS.route],
    async run({ api, output, flags }) {
      const settings = await api.list(SETTINGS)
      output.list(
        SETTINGS,
        settings.filter(
          (setting) => flags.all || setting.source !== 'default' || setting.needs_restart,
        ),
      )
    },
  }),
  customCommand({
    name: 'node gossip',
    arguments: '[<node>]',
    summary: "Show the queried node's gossip state",
    description: "With a node's id, shows that node's entries, including tombstones.",
    examples: ['', 'n2'],
    routes: [],
    async run({ config, context, output, id }) {
      const document = await fetchGossip({ ...config, forward: '' }, id || undefined)
      context.print(renderStatus(document, config.output, output.width))
    },
  }),
  writeCommand({
    ...ONE_NODE,
    name: 'node drain',
    summary: 'Drain a node before maintenance',
    description:
      'The node reports itself as not ready, so load balancers route around it, and its ' +
      'tunnels move to other nodes. It keeps serving clients. An agent that can reach only ' +
      'this node goes offline. "local" ' +
      'means the node that receives this command.',
    route: 'POST /nodes/{id}/drain',
    done: 'node %s is draining; it is done when "piko node list" shows no tunnels',
  }),
  writeCommand({
    ...ONE_NODE,
    name: 'node undrain',
    summary: 'Return a drained node to service',
    description: 'The node becomes ready again and accepts tunnels. A restart has the same effect.',
    route: 'DELETE /nodes/{id}/drain',
    done: 'node %s is back in service',
  }),
  writeCommand({
    ...ONE_NODE,
    name: 'node rebalance',
    summary: "Move a node's excess tunnels to other nodes",
    description:
      'If the node has more tunnels than the cluster average, asks agents to move the excess ' +
      'to nodes that have fewer. No requests fail. If upstream.rebalance is set, nodes do this ' +
      'automatically and gradually.',
    route: 'POST /nodes/{id}/rebalance',
    done: 'node %s is rebalancing',
  }),
]

export function formatNodeStatus({ status, report }: NodeDocument): string {
  return report?.draining === true ? 'draining' : status
}
