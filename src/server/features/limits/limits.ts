import { operation } from '../../admin/api/operation.ts'
import { text } from '../../admin/api/schema.ts'
import { defineCall, noBody, textBody, handler } from '../../calls/call.ts'
import { gather, reachableIds } from '../../calls/gather.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import { limitList, unbanned } from './limit-documents.ts'
import { mergeLimits, limitReport } from './limit-report.ts'

const LIMITS_CALL = defineCall({ name: 'limits', parse: noBody, merge: mergeLimits })

/** Lifts the bans of an address. The result has the id of the node if there was one. */
const UNBAN_CALL = defineCall<string, readonly string[]>({
  name: 'unban',
  parse: textBody,
  needsSecret: true,
  merge: (results) => results.flat().slice(0, 1),
})

type Source = Pick<NodeServices, 'table' | 'calls'>

const getLimits = operation({
  id: 'getLimits',
  method: 'GET',
  path: '/limits',
  scope: 'read',
  summary: 'What the nodes refuse: limits, tokens, bans; quotas of tenants, certificates, keys.',
  response: limitList,
  respond: async ({ table, calls }: Source) => {
    const { results, missing } = await gather(calls, reachableIds(table), LIMITS_CALL, null)
    return { nodes: results, missing_nodes: missing }
  },
})

const liftBan = operation({
  id: 'liftBan',
  method: 'DELETE',
  path: '/bans/{address}',
  scope: 'write',
  summary: 'Lifts the bans of an address on all nodes and ports.',
  params: { address: text('The address that was banned.') },
  response: unbanned,
  respond: async ({ table, calls }: Source, { params: { address } }) => {
    const { results, missing } = await gather(calls, reachableIds(table), UNBAN_CALL, address)
    return { address, nodes: results.flat(), missing_nodes: missing }
  },
})

/** Shows what all nodes refuse, and lifts bans. */
export const limits = defineFeature({
  operations: [getLimits, liftBan],
  build: (node, primary) => ({
    table: node.table,
    calls: node.calls,
    handlers: [
      handler(LIMITS_CALL, () => ({ ...limitReport(node), ports: primary?.portAccess() })),
      handler(UNBAN_CALL, (address) => (node.limits.unban(address) ? [node.nodeId] : [])),
    ],
  }),
})
