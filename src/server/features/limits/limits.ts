import { operation } from '../../admin/api/operation.ts'
import { text, timeText } from '../../admin/api/schema.ts'
import { defineCall, noBody, textBody, handler } from '../../rpc/call.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import { warnedFromMs } from '../../certificates/certificate-list.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import { limitList, unbanned, type NodeLimitsDocument } from './limit-documents.ts'

type Port = NodeLimitsDocument['bans'][number]['port']

/** The refusals of this process, and what it has left. */
function limitReport({
  nodeId,
  limits,
  quotas,
  tls,
  authentication,
}: NodeServices): NodeLimitsDocument {
  return {
    node_id: nodeId,
    exceeded: limits.totals(),
    refusals: Array.from(authentication.refusals.entries(), ({ labels, member }) => ({
      port: labels['port'] as Port,
      reason: labels['reason'] as string,
      total: member.value,
    })),
    bans: limits.bans().map(({ port, address, leftMs }) => ({
      port,
      address,
      until: timeText(Date.now() + leftMs),
    })),
    tenants: quotas.usage().map(({ tenantId, endpoints, connections, requests }) => ({
      id: tenantId,
      endpoints: quotaOf(endpoints),
      connections: quotaOf(connections),
      requests: quotaOf(requests),
    })),
    certificates: tls.files().map(({ port, validity }) => ({
      port,
      expires_at: timeText(validity.expiresMs),
      renew_by: timeText(warnedFromMs(validity)),
    })),
    key_sets: authentication.keySets(),
  }
}

/** Zero is no limit. */
function quotaOf({ used, limit }: { readonly used: number; readonly limit: number }) {
  return limit === 0 ? { used } : { used, limit }
}

/** The report of a node, from those of its processes. */
function mergeLimits(documents: readonly NodeLimitsDocument[]): NodeLimitsDocument {
  const [own, ...others] = documents as readonly [NodeLimitsDocument, ...NodeLimitsDocument[]]
  return {
    ...own,
    exceeded: summed(
      documents.flatMap(({ exceeded }) => exceeded),
      ({ limit }) => limit,
    ),
    refusals: summed(
      documents.flatMap(({ refusals }) => refusals),
      ({ port, reason }) => `${port} ${reason}`,
    ),
    bans: [
      ...new Map(
        documents.flatMap(({ bans }) => bans).map((ban) => [`${ban.port} ${ban.address}`, ban]),
      ).values(),
    ],
    tenants: own.tenants.map((tenant) => {
      const parts = others.flatMap(({ tenants }) => tenants.filter(({ id }) => id === tenant.id))
      const used = (quota: 'endpoints' | 'connections' | 'requests') => ({
        ...tenant[quota],
        used: parts.reduce((sum, part) => sum + part[quota].used, tenant[quota].used),
      })
      const [endpoints, connections, requests] = [
        used('endpoints'),
        used('connections'),
        used('requests'),
      ]
      return { id: tenant.id, endpoints, connections, requests }
    }),
  }
}

/** Adds the totals of items with the same key. */
function summed<Item extends { readonly total: number }>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): Item[] {
  const byKey = new Map<string, Item>()
  for (const item of items) {
    const total = item.total + (byKey.get(keyOf(item))?.total ?? 0)
    byKey.set(keyOf(item), { ...item, total })
  }
  return [...byKey.values()]
}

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
