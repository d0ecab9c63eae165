import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import type { Calls } from '../../cluster/rpc/call.ts'
import type {
  UsageCountsDocument,
  UsageDocument,
  UsageSearch,
  UsageReader,
} from './usage-operations.ts'
import type { DeletedTenants } from '../../base/tenants/deleted-tenants.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { SAVE_INTERVAL_MS } from './usage-replicator.ts'
import {
  findGaps,
  INDEX_CALL,
  findNewestCopies,
  type Period,
  type UsageIndex,
} from './usage-index.ts'
import { SUM_CALL } from './usage-ledger.ts'
import { HOUR_MS } from './usage-bucket.ts'
import { parseHourMs, RETENTION_MS } from './usage-store.ts'
import { type UsageFilter, UsageSum } from './usage-sum.ts'
import type { Usage } from './usage-counts.ts'
import {
  gather,
  reachableIds,
  type GatherResult,
  type MissingNode,
} from '../../cluster/rpc/gather.ts'
import { type UsageTable, DATABASE_ID } from './usage-table.ts'
import { describeError } from '#std/errors.ts'

/**
 * Sums the usage of the whole cluster in two steps. First, all nodes and the database list their
 * buckets. Then each bucket is assigned to one replica that has its newest copy, and each replica
 * sums its assigned buckets. A bucket is thus counted once, however many copies exist.
 *
 * A failing replica does not fail the query. The replica is listed in `missing_nodes`, and the
 * total may be too low.
 */
export class UsageView implements UsageReader {
  private readonly table: ClusterTable
  private readonly calls: Calls
  private readonly deletedTenants: DeletedTenants
  private readonly database: UsageTable | undefined

  constructor(
    table: ClusterTable,
    calls: Calls,
    deletedTenants: DeletedTenants,
    database?: UsageTable,
  ) {
    this.deletedTenants = deletedTenants
    this.database = database
    this.table = table
    this.calls = calls
  }

  async read(search: UsageSearch): Promise<UsageDocument> {
    const { tenant, endpoint, limit } = search
    const nowMs = Date.now()
    const fromMs = Math.floor((search.fromMs ?? nowMs - RETENTION_MS) / HOUR_MS) * HOUR_MS
    const toMs = Math.ceil((search.toMs ?? nowMs) / HOUR_MS) * HOUR_MS
    // Include the previous hour, because a gap that starts in its last minute may extend into the
    // period.
    const period = { fromMs: fromMs - HOUR_MS, toMs }
    const indexes = await this.fetchIndexes(period)
    const usageSum = new UsageSum(this.deletedTenants)
    const failedReplicas = await Promise.all(
      Array.from(assignBuckets(indexes.results, fromMs), async ([holder, ids]) =>
        this.addTo(usageSum, holder, { ids, tenant, endpoint }),
      ),
    )
    const sinceMs = Math.min(nowMs, ...indexes.results.map((index) => index.sinceMs))
    return {
      from: formatTimestamp(fromMs),
      to: formatTimestamp(toMs),
      counted_since: formatTimestamp(sinceMs),
      total: toCountsDocument(usageSum.total),
      tenants: Array.from(usageSum.busiestTenants(), ([id, usage]) => ({
        tenant_id: id,
        ...toCountsDocument(usage),
      })),
      endpoints: Array.from(usageSum.busiestEndpoints(limit), ([routeKey, usage]) => {
        const { tenantId, endpointId } = splitRouteKey(routeKey)
        return { tenant_id: tenantId, endpoint_id: endpointId, ...toCountsDocument(usage) }
      }),
      gaps: findGaps(indexes.results)
        .filter((gap) => gap.sinceMs + SAVE_INTERVAL_MS > fromMs)
        .map((gap) => ({ node_id: gap.nodeId, since: formatTimestamp(gap.sinceMs) })),
      missing_nodes: [...this.listUnreachable(), ...indexes.missing, ...failedReplicas.flat()],
    }
  }

  /**
   * Fetches the bucket index of every node and of the database. The database's index comes last, so
   * its buckets are used only if no node has them.
   */
  private async fetchIndexes(
    period: Period,
  ): Promise<Pick<GatherResult<UsageIndex>, 'results' | 'missing'>> {
    const nodes = await gather(this.calls, reachableIds(this.table), INDEX_CALL, period)
    if (this.database === undefined) return nodes
    try {
      return { ...nodes, results: [...nodes.results, await this.database.index(period)] }
    } catch (error) {
      return { ...nodes, missing: [...nodes.missing, databaseErrorToMissingNode(error)] }
    }
  }

  /**
   * Adds the given buckets from one node or the database to `usageSum`. Returns the `missing_nodes`
   * entry if that source failed, or else an empty list.
   */
  private async addTo(
    usageSum: UsageSum,
    holder: string,
    request: UsageFilter & { readonly ids: readonly string[] },
  ): Promise<readonly MissingNode[]> {
    if (holder === DATABASE_ID && this.database !== undefined) {
      return this.database.addTo(usageSum, request.ids, request).then(
        () => [],
        (error: unknown) => [databaseErrorToMissingNode(error)],
      )
    }
    const { results, missing: missingNodes } = await gather(this.calls, [holder], SUM_CALL, request)
    for (const partialSum of results) usageSum.addSum(partialSum)
    return missingNodes
  }

  /** Lists the unreachable nodes, which may have counts that no other node has. */
  private listUnreachable(): MissingNode[] {
    return Array.from(this.table.nodes())
      .filter(({ status }) => status === 'unreachable')
      .map(({ id }) => ({ id, error: `node ${id} is unreachable` }))
  }
}

/**
 * Assigns each usage bucket to the first node that has its newest copy. Returns the bucket IDs
 * grouped by node.
 */
function assignBuckets(indexes: readonly UsageIndex[], fromMs: number): Map<string, string[]> {
  const idsByHolder = new Map<string, string[]>()
  for (const [id, { holders }] of findNewestCopies(indexes)) {
    if (parseHourMs(id) < fromMs) continue
    const [{ nodeId }] = holders
    if (idsByHolder.get(nodeId)?.push(id) === undefined) idsByHolder.set(nodeId, [id])
  }
  return idsByHolder
}

function databaseErrorToMissingNode(error: unknown): MissingNode {
  return { id: DATABASE_ID, error: describeError(error) }
}

function toCountsDocument(usage: Usage): UsageCountsDocument {
  return {
    requests: usage.requests,
    received_bytes: usage.receivedBytes,
    sent_bytes: usage.sentBytes,
    connection_seconds: Math.round(usage.connectionMs / 1_000),
    tunnel_seconds: Math.round(usage.tunnelMs / 1_000),
  }
}
