import { operation } from '../../admin/api/operation.ts'
import { text, formatTimestamp } from '../../admin/api/schema.ts'
import {
  defineCall,
  parseNoBody,
  parseTextBody,
  createCallHandler,
} from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { getFirstWarningAtMs } from '../../ingress/certificates/certificate-list.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import { limitListSchema, unbanResultSchema, type NodeLimitsDocument } from './limit-documents.ts'

type Port = NodeLimitsDocument['bans'][number]['port']

/** Builds this process's report of rejections, bans and quota usage. */
function buildLimitReport({
  nodeId,
  limits,
  quotas,
  tls,
  authentication,
}: NodeServices): Omit<NodeLimitsDocument, 'ports'> {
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
      until: formatTimestamp(Date.now() + leftMs),
    })),
    tenants: quotas.usage().map(({ tenantId, endpoints, connections, requests }) => ({
      id: tenantId,
      endpoints: toQuotaDocument(endpoints),
      connections: toQuotaDocument(connections),
      requests: toQuotaDocument(requests),
    })),
    certificates: tls.listFiles().map(({ port, validity }) => ({
      port,
      expires_at: formatTimestamp(validity.expiresMs),
      renew_by: formatTimestamp(getFirstWarningAtMs(validity)),
    })),
    key_sets: authentication.keySets(),
  }
}

/** Converts a quota to its API form. A limit of zero means unlimited, and is omitted. */
function toQuotaDocument({ used, limit }: { readonly used: number; readonly limit: number }) {
  return limit === 0 ? { used } : { used, limit }
}

/** Merges the reports of a node's processes into one. */
function mergeLimits(documents: readonly NodeLimitsDocument[]): NodeLimitsDocument {
  const [firstDocument, ...otherDocuments] = documents as readonly [
    NodeLimitsDocument,
    ...NodeLimitsDocument[],
  ]
  return {
    ...firstDocument,
    exceeded: sumByKey(
      documents.flatMap(({ exceeded: exceededLimits }) => exceededLimits),
      ({ limit }) => limit,
    ),
    refusals: sumByKey(
      documents.flatMap(({ refusals }) => refusals),
      ({ port, reason }) => `${port} ${reason}`,
    ),
    bans: [
      ...new Map(
        documents.flatMap(({ bans }) => bans).map((ban) => [`${ban.port} ${ban.address}`, ban]),
      ).values(),
    ],
    tenants: firstDocument.tenants.map((tenant) => {
      const otherTenantUsages = otherDocuments.flatMap(({ tenants }) =>
        tenants.filter(({ id }) => id === tenant.id),
      )
      const sumQuota = (quota: 'endpoints' | 'connections' | 'requests') => ({
        ...tenant[quota],
        used: otherTenantUsages.reduce(
          (sum, tenantUsage) => sum + tenantUsage[quota].used,
          tenant[quota].used,
        ),
      })
      const [endpoints, connections, requests] = [
        sumQuota('endpoints'),
        sumQuota('connections'),
        sumQuota('requests'),
      ]
      return { id: tenant.id, endpoints, connections, requests }
    }),
  }
}

/** Merges items with the same key by summing their totals. */
function sumByKey<Item extends { readonly total: number }>(
  items: readonly Item[],
  getKey: (item: Item) => string,
): Item[] {
  const itemsByKey = new Map<string, Item>()
  for (const item of items) {
    const total = item.total + (itemsByKey.get(getKey(item))?.total ?? 0)
    itemsByKey.set(getKey(item), { ...item, total })
  }
  return [...itemsByKey.values()]
}

const LIMITS_CALL = defineCall({ name: 'limits', parse: parseNoBody, merge: mergeLimits })

/**
 * RPC that lifts all bans on an address. The result contains the node's ID if the address was
 * banned there.
 */
const UNBAN_CALL = defineCall<string, readonly string[]>({
  name: 'unban',
  parse: parseTextBody,
  needsSecret: true,
  merge: (results) => results.flat().slice(0, 1),
})

type LimitServices = Pick<NodeServices, 'table' | 'calls'>

const getLimits = operation({
  id: 'getLimits',
  method: 'GET',
  path: '/limits',
  scope: 'read',
  resource: 'limit',
  summary:
    "Returns each node's exceeded limits, auth rejections, bans, tenant quotas, certificates " +
    'and key sets.',
  response: limitListSchema,
  respond: async ({ table, calls }: LimitServices) => {
    const { results, missing: missingNodes } = await gather(
      calls,
      reachableIds(table),
      LIMITS_CALL,
      null,
    )
    return { nodes: results, missing_nodes: missingNodes }
  },
})

const liftBan = operation({
  id: 'liftBan',
  method: 'DELETE',
  path: '/bans/{address}',
  scope: 'write',
  resource: 'ban',
  summary: 'Lifts all bans on an address, on every node and port.',
  params: { address: text('The address that was banned.') },
  response: unbanResultSchema,
  respond: async ({ table, calls }: LimitServices, { params: { address } }) => {
    const { results, missing: missingNodes } = await gather(
      calls,
      reachableIds(table),
      UNBAN_CALL,
      address,
    )
    return { address, nodes: results.flat(), missing_nodes: missingNodes }
  },
})

/** The admin API to inspect limits and rejections across the cluster, and to lift bans. */
export const limits = defineFeature({
  operations: [getLimits, liftBan],
  build: (node, primary) => ({
    table: node.table,
    calls: node.calls,
    handlers: [
      createCallHandler(LIMITS_CALL, () => ({
        ...buildLimitReport(node),
        ports: primary?.portAccess() ?? [],
      })),
      createCallHandler(UNBAN_CALL, (address) => (node.limits.unban(address) ? [node.nodeId] : [])),
    ],
  }),
})
