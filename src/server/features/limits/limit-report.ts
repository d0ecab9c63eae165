import { timeText } from '../../admin/api/schema.ts'
import type { NodeServices } from '../feature.ts'
import type { NodeLimitsDocument } from './limit-documents.ts'

type Port = NodeLimitsDocument['bans'][number]['port']

/** The refusals of this process, and what it has left. */
export function limitReport({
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
    certificates: tls.expiries().map(({ port, expiresMs }) => ({
      port,
      expires_at: timeText(expiresMs),
    })),
    key_sets: authentication.keySets(),
  }
}

/** Zero is no limit. */
function quotaOf({ used, limit }: { readonly used: number; readonly limit: number }) {
  return limit === 0 ? { used } : { used, limit }
}

/** The report of a node, from those of its processes. */
export function mergeLimits(documents: readonly NodeLimitsDocument[]): NodeLimitsDocument {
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
