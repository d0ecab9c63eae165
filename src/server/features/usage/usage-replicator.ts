import { describeError } from '#std/errors.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineCall, createCallHandler } from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import type { NodeServices } from '../feature.ts'
import { HOUR_MS, parseBucket } from './usage-bucket.ts'
import { INDEX_CALL, findNewestCopies, type BucketRef, type UsageIndex } from './usage-index.ts'
import { parseHourMs, RETENTION_MS, type BucketWithId, type UsageStore } from './usage-store.ts'

/**
 * RPC that fetches usage buckets by ID. The response contains as many buckets as fit in one batch,
 * in the requested order.
 */
const COPY_CALL = defineCall<{ readonly ids: readonly unknown[] }, readonly BucketWithId[]>({
  name: 'usage.copy',
  parse: shapeValidator({ ids: 'list' }),
  merge: 'primary',
})

const BUCKET_IDS_PER_CALL_MAX = 1_000

/**
 * How often buckets are saved and replicated. A killed node loses the counts since the last save.
 */
export const SAVE_INTERVAL_MS = 60_000

export interface UsageReplicatorOptions extends Pick<
  NodeServices,
  'nodeId' | 'calls' | 'table' | 'logger'
> {
  readonly store: UsageStore
}

/**
 * Replicates buckets so that two nodes have the newest copy of each. The nodes form a ring, ordered
 * by ID:
 *
 *     n1 ──▶ n2 ──▶ n3 ──▶ n1
 *
 * Each node runs a replication round every minute, and whenever a node joins or leaves. It reads
 * the indexes of all reachable nodes, and fetches the buckets that only its predecessor has. After
 * a node is lost, the next round therefore restores the second copy of its buckets.
 *
 * A round also records the ID of every bucket that it sees. If both copies of a bucket are lost
 * before the next round, the counts are gone, but the ID remains and the API reports a gap. These
 * IDs are kept in memory only; nodes share the IDs of lost buckets through their indexes.
 */
export class UsageReplicator {
  readonly handler = createCallHandler(COPY_CALL, ({ ids }) => {
    const [batch = []] = this.options.store.batches(ids.map(String))
    return batch
  })
  /** Every usage bucket from the last two weeks that has appeared in any node's index, by ID. */
  readonly knownBuckets = new Map<string, BucketRef>()
  /** The known usage buckets that no reachable node had in the last replication round. */
  lostBuckets: readonly BucketRef[] = []
  private readonly options: UsageReplicatorOptions
  /**
   * The comma-separated IDs of the nodes that were reachable in the last replication round. Used to
   * detect membership changes.
   */
  private lastNodeIds = ''
  private dueMs = 0
  private isReplicating = false

  constructor(options: UsageReplicatorOptions) {
    this.options = options
  }

  /**
   * Runs a replication round if one is due. `nowMs` is monotonic time and `dateMs` is wall-clock
   * time. Never rejects.
   */
  async tick(nowMs: number, dateMs: number): Promise<void> {
    const lastNodeIds = reachableIds(this.options.table).join()
    if (this.isReplicating || (lastNodeIds === this.lastNodeIds && nowMs < this.dueMs)) return
    this.lastNodeIds = lastNodeIds
    this.dueMs = nowMs + SAVE_INTERVAL_MS
    await this.runRound(dateMs, false)
  }

  /**
   * Runs the initial replication round, which fetches under-replicated buckets from any node. Never
   * rejects.
   */
  async restore(dateMs: number): Promise<void> {
    await this.runRound(dateMs, true)
  }

  private async runRound(dateMs: number, fetchFromAll: boolean): Promise<void> {
    const { calls, table, logger } = this.options
    // Skip the oldest hour: nodes expire it at slightly different times, which would look like data
    // loss.
    const period = { fromMs: dateMs - RETENTION_MS + HOUR_MS, toMs: dateMs + HOUR_MS }
    this.isReplicating = true
    try {
      const { results } = await gather(calls, reachableIds(table), INDEX_CALL, period)
      this.trackBuckets(results, period.fromMs)
      await Promise.all(
        Array.from(this.selectBucketsToFetch(results, fetchFromAll), async ([peerId, ids]) =>
          this.fetch(peerId, ids),
        ),
      )
    } catch (error) {
      logger.warn('failed to replicate usage data; retrying in a minute', {
        reason: describeError(error),
      })
    } finally {
      this.isReplicating = false
    }
  }

  private trackBuckets(indexes: readonly UsageIndex[], fromMs: number): void {
    const availableIds = new Set<string>()
    for (const { nodeId: holder, sheets, lost = [] } of indexes) {
      for (const { id } of sheets) availableIds.add(id)
      for (const { id, nodeId = holder } of [...sheets, ...lost])
        this.knownBuckets.set(id, { id, nodeId })
    }
    for (const id of this.knownBuckets.keys())
      if (parseHourMs(id) + HOUR_MS <= fromMs) this.knownBuckets.delete(id)
    this.lostBuckets = [...this.knownBuckets.values()].filter(({ id }) => !availableIds.has(id))
  }

  /**
   * Returns the IDs of the buckets that this node should fetch, grouped by the node that has them.
   */
  private selectBucketsToFetch(
    indexes: readonly UsageIndex[],
    fetchFromAll: boolean,
  ): Map<string, string[]> {
    const { nodeId, store } = this.options
    const ringNodeIds = indexes
      .filter(({ copies }) => copies === 'takes')
      .map((index) => index.nodeId)
    ringNodeIds.sort()
    const idsByHolder = new Map<string, string[]>()
    for (const { entry, holders } of findNewestCopies(indexes).values()) {
      const [{ nodeId: holder, copies }] = holders
      if (holders.length > 1 || copies === undefined || !store.shouldFetch(entry)) continue
      if (!fetchFromAll && (ringNodeIds.find((id) => id > holder) ?? ringNodeIds[0]) !== nodeId)
        continue
      if (idsByHolder.get(holder)?.push(entry.id) === undefined) idsByHolder.set(holder, [entry.id])
    }
    return idsByHolder
  }

  private async fetch(peerId: string, ids: readonly string[]): Promise<void> {
    const { calls, store } = this.options
    for (let offset = 0; offset < ids.length;) {
      const requestedIds = ids.slice(offset, offset + BUCKET_IDS_PER_CALL_MAX)
      const batch = new Map(await calls.call(peerId, COPY_CALL, { ids: requestedIds }))
      for (const id of requestedIds) {
        const bucket = parseBucket(batch.get(id))
        if (bucket !== undefined) store.put(id, bucket)
      }
      // Continue after the last bucket received. An empty response means that the peer has none of
      // the requested buckets, so skip them all.
      offset += requestedIds.findLastIndex((id) => batch.has(id)) + 1 || requestedIds.length
    }
    for (const id of ids) await store.save(id)
  }
}
