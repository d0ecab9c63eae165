import type { NodeReport } from '../features/nodes/cluster-operations.ts'
import type { NodeLimitsDocument } from '../features/limits/limit-operations.ts'
import { joinParts, type CapturePart } from '../features/inspector/capture-log.ts'

/** Makes one result of those of all processes of a node; that of the primary process is first. */
type Merge = (results: readonly unknown[]) => unknown

/**
 * The calls between nodes (server/presence) whose result has a part of each worker. All others are
 * about what the node has as a whole, and the primary process responds alone.
 */
const MERGES: Readonly<Record<string, Merge>> = {
  'node-report': (results) => mergeReports(results as readonly NodeReport[]),
  'node-upstreams': flat,
  tunnels: sumOfFields,
  'endpoint-tunnels': flat,
  tunnel: firstFound,
  'disconnect-tunnel': firstFound,
  traffic: flat,
  'failing-endpoints': flat,
  requests: sumOfFields,
  'captured-requests': (results) => joinParts(flat(results) as CapturePart[]),
  limits: (results) => mergeLimits(results as readonly NodeLimitsDocument[]),
  unban: (results) => flat(results).slice(0, 1),
}

/** Whether the workers have to be asked as well. */
export function isMerged(call: string): boolean {
  return Object.hasOwn(MERGES, call)
}

export function mergeResults(call: string, results: readonly unknown[]): unknown {
  return MERGES[call]?.(results)
}

function flat(results: readonly unknown[]): unknown[] {
  return results.flat()
}

function firstFound(results: readonly unknown[]): unknown {
  return results.find((result) => result !== undefined && result !== null)
}

/** Adds numbers and joins lists, field by field. */
function sumOfFields(results: readonly unknown[]): Record<string, unknown> {
  const [first, ...others] = results as readonly Readonly<Record<string, unknown>>[]
  const merged = { ...first }
  for (const other of others) {
    for (const [key, value] of Object.entries(other)) {
      const before = merged[key]
      merged[key] = Array.isArray(before)
        ? [...(before as unknown[]), ...(value as unknown[])]
        : Number(before) + Number(value)
    }
  }
  return merged
}

function mergeReports(reports: readonly NodeReport[]): NodeReport {
  const total = (valueOf: (report: NodeReport) => number): number =>
    reports.reduce((sum, report) => sum + valueOf(report), 0)
  return {
    ...(reports[0] as NodeReport),
    tunnels: total((report) => report.tunnels),
    requests_in_flight: total((report) => report.requests_in_flight),
    streams_in_flight: total((report) => report.streams_in_flight),
    relayed_out: total((report) => report.relayed_out ?? 0),
    relayed_in: total((report) => report.relayed_in ?? 0),
    // The busiest process is the first that is saturated.
    event_loop_busy: Math.max(...reports.map((report) => report.event_loop_busy)),
    memory_bytes: total((report) => report.memory_bytes),
    heap_bytes: total((report) => report.heap_bytes),
    heap_limit_bytes: total((report) => report.heap_limit_bytes),
  }
}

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
