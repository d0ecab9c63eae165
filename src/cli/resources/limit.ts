import type { LimitsDocument, UnbannedDocument } from '#server/features/limits/limit-documents.ts'
import { customCommand } from '../api/api-command.ts'
import type { Command } from '#io/command/command.ts'
import { AdminError } from '../api/admin-client.ts'

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'limit list',
    summary: "Show each node's exceeded limits, rejections and quotas",
    routes: ['GET /limits'],
    async run({ api, output }) {
      const limits = await api.call<LimitsDocument>('GET /limits')
      const nodes = limits.nodes.map(({ node_id: id, exceeded, refusals, tenants }) => [
        id,
        { exceeded_limits: exceeded.length === 0 ? 'none' : exceeded, refusals, tenants },
      ])
      output.details(limits, Object.fromEntries(nodes))
    },
  }),
  customCommand({
    name: 'ban list',
    summary: 'List banned client addresses',
    routes: ['GET /limits'],
    async run({ api, output }) {
      const { nodes } = await api.call<LimitsDocument>('GET /limits')
      const bans = nodes.flatMap(({ node_id, bans: nodeBans }) =>
        nodeBans.map(({ address, port, until }) => ({ address, port, until, node_id })),
      )
      output.list<(typeof bans)[number]>(
        {
          key: 'bans',
          columns: { ADDRESS: 'address', PORT: 'port', UNTIL: 'until', NODE: 'node_id' },
        },
        bans,
      )
    },
  }),
  customCommand({
    name: 'ban delete',
    arguments: '<address>',
    summary: 'Lift the bans on an address, on every node',
    examples: ['203.0.113.7'],
    routes: ['DELETE /bans/{address}'],
    async run({ api, output, id }) {
      const result = await api.call<UnbannedDocument>('DELETE /bans/{address}')
      if (result.nodes.length + result.missing_nodes.length === 0)
        throw new AdminError(`${JSON.stringify(id)} is not banned; see "piko ban list"`)
      output.written('ban lifted', result)
    },
  }),
]
