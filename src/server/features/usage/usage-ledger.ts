import { randomBytes } from 'node:crypto'
import { setImmediate as nextTick } from 'node:timers/promises'
import { describeError } from '#std/errors.ts'
import { shapeValidator } from '#std/shape.ts'
import {
  defineCall,
  parseNoBody,
  type CallHandler,
  createCallHandler,
} from '../../cluster/rpc/call.ts'
import type { DeletedTenants } from '../../base/tenants/deleted-tenants.ts'
import type { NodeServices } from '../feature.ts'
import type { UsageMeter } from './usage-meter.ts'
import { HOUR_MS, type BucketJson } from './usage-bucket.ts'
import {
  SAVE_INTERVAL_MS,
  UsageReplicator,
  type UsageReplicatorOptions,
} from './usage-replicator.ts'
import { INDEX_CALL, type Period, type UsageIndex } from './usage-index.ts'
import { parseHourMs, UsageStore, type BucketWithId } from './usage-store.ts'
import { UsageSum, type UsageFilter, type UsageSumJson } from './usage-sum.ts'
import type { UsageTable } from './usage-table.ts'

/** RPC that sums the buckets with the given IDs. */
export const SUM_CALL = defineCall<SumRequest, UsageSumJson>({
  name: 'usage.sum',
  parse: shapeValidator({ ids: 'list', tenant: 'text?', endpoint: 'text?' }),
  merge: 'primary',
})

/**
 * RPC that stores buckets on a node. Sent by the node's own processes, and by a peer that is
 * shutting down.
 */
const STORE_CALL = defineCall<readonly BucketWithId[], void>({
  name: 'usage.keep',
  parse: (body) => (Array.isArray(body) ? (body as BucketWithId[]) : undefined),
  needsSecret: true,
  merge: 'primary',
})

/** RPC that fetches the current hour's bucket from each process of the local node. */
const CURRENT_HOUR_CALL = defineCall<null, readonly BucketWithId[]>({
  name: 'usage.hour',
  parse: parseNoBody,
  needsSecret: true,
  merge: (results) => results.flat(),
})

/** How often the node checks whether a replication round is due. */
const CHECK_INTERVAL_MS = 1_000

/**
 * The maximum number of endpoints in a usage sum RPC response; only the busiest are included. The
 * tenant list is never truncated.
 */
const SUM_ENDPOINTS_MAX = 5_000

interface SumRequest extends UsageFilter {
  readonly ids: readonly unknown[]
}

/**
 * Connects a process's usage meter to the node's ledger. `handler` serves the ledger's RPCs for the
 * current bucket, `send` pushes that bucket to the ledger, and `end` pushes the final snapshot.
 */
export function createMeterReporter(
  { nodeId, calls }: Pick<NodeServices, 'nodeId' | 'calls'>,
  meter: UsageMeter,
): { readonly handler: CallHandler; send(): Promise<void>; end(): Promise<void> } {
  const processId = randomBytes(8).toString('hex')
  let hasEnded = false
  const toPayload = (bucket: BucketJson): BucketWithId[] => [
    [UsageStore.makeId(bucket, processId), { ...bucket, nodeId }],
  ]
  const read = () => ({ ...meter.read(), openAtMs: hasEnded ? undefined : Date.now() })
  // The RPC fails only if the primary process is gone, in which case this process exits too.
  const send = async (bucket: BucketJson = read()) =>
    calls.call(nodeId, STORE_CALL, toPayload(bucket)).catch(() => {})
  // At the end of an hour, send the finished bucket and then the new, empty one. The ledger can
  // only report a lost bucket as a gap if it knows that the bucket existed.
  meter.onHourEnd((bucket) => void send(bucket).then(async () => send()))
  const end = async () => {
    hasEnded = true
    await send()
  }
  return { handler: createCallHandler(CURRENT_HOUR_CALL, () => toPayload(read())), send, end }
}

interface UsageLedgerOptions extends UsageReplicatorOptions {
  readonly database?: UsageTable | undefined
  readonly deletedTenants: DeletedTenants
  /**
   * Returns the time used to expire buckets. This is the record store's GC watermark rather than
   * the local clock, so a clock that runs ahead cannot erase usage data.
   */
  readonly getGcWatermarkMs: () => number
}

/**
 * Collects the buckets of a node's processes, and preserves them when the node restarts or leaves
 * the cluster. It runs in the primary process.
 *
 *     meter ─ every minute ─▶ store ─┬─▶ files in `state_dir`
 *                                    ├─▶ the `state_url` database
 *                                    └─▶ a second node (usage-replicator.ts)
 *
 * On graceful shutdown, a node saves its final counts and hands its buckets over to a peer. A
 * killed node loses its counts since the last save. If its disk is lost too, the node loses its
 * counts since the last replication. Either way the bucket never gets a final snapshot, so
 * `findGaps` reports a gap.
 */
export class UsageLedger {
  readonly handlers: readonly CallHandler[]
  readonly replicator: UsageReplicator
  private readonly options: UsageLedgerOptions
  private readonly timers: NodeJS.Timeout[] = []
  private isClosing = false

  constructor(options: UsageLedgerOptions) {
    this.options = options
    this.replicator = new UsageReplicator(options)
    this.handlers = [
      this.replicator.handler,
      createCallHandler(INDEX_CALL, async (period, { nodeId }) => this.buildIndex(period, nodeId)),
      createCallHandler(SUM_CALL, async (request) => this.sum(request)),
      createCallHandler(STORE_CALL, async (buckets, { nodeId }) => {
        const isLocal = nodeId === options.nodeId
        if (this.isClosing && !isLocal) throw new Error('the receiving node is also shutting down')
        await this.storeBuckets(buckets)
      }),
    ]
  }

  /** Loads the buckets from `state_dir` and starts periodic saving. */
  async load(): Promise<void> {
    await this.options.store.load()
    this.timers.push(setInterval(() => void this.save(), SAVE_INTERVAL_MS).unref())
  }

  /** Fetches under-replicated usage buckets from peers, and starts periodic replication. */
  async restore(): Promise<void> {
    const tick = () => void this.replicator.tick(performance.now(), Date.now())
    this.timers.push(setInterval(tick, CHECK_INTERVAL_MS).unref())
    await Promise.all([this.save(), this.replicator.restore(Date.now())])
  }

  /**
   * Saves the final counts and hands all buckets over to a peer, since this node's disk may not
   * survive.
   */
  async close(): Promise<void> {
    this.isClosing = true
    for (const timer of this.timers) clearInterval(timer)
    await this.save()
    await this.handOver()
  }

  /**
   * Saves the current usage buckets and evicts expired ones. Never rejects; a failed save is
   * retried at the next interval.
   */
  private async save(): Promise<void> {
    const { store, database, getGcWatermarkMs, logger } = this.options
    try {
      await this.storeBuckets(await this.collectCurrentBuckets())
      await database?.save(store, Date.now(), getGcWatermarkMs())
    } catch (error) {
      logger.error('failed to save usage data', { reason: describeError(error) })
    }
    await store.evict(getGcWatermarkMs())
  }

  /** Collects each process's current bucket. During shutdown they are marked as final. */
  private async collectCurrentBuckets(): Promise<readonly BucketWithId[]> {
    const { nodeId, calls } = this.options
    const buckets = await calls.call(nodeId, CURRENT_HOUR_CALL, null)
    if (!this.isClosing) return buckets
    return Array.from(buckets, ([id, bucket]) => [id, { ...bucket, openAtMs: undefined }])
  }

  /** Lists this node's buckets, after collecting the current ones from its processes. */
  private async buildIndex({ fromMs, toMs }: Period, callerId: string): Promise<UsageIndex> {
    const { nodeId, store } = this.options
    const currentBuckets = await this.collectCurrentBuckets()
    for (const [id, bucket] of currentBuckets) store.put(id, bucket)
    // For a query from this node, list every known bucket as possibly lost; `findGaps` filters out
    // the buckets that still have a copy on any node. A loss then shows up immediately, rather than
    // after the next replication round.
    const bucketRefs =
      callerId === nodeId ? [...this.replicator.knownBuckets.values()] : this.replicator.lostBuckets
    return {
      nodeId,
      sheets: store.entries(fromMs, toMs),
      sinceMs: store.sinceMs,
      counting: currentBuckets.map(([id]) => id),
      lost: bucketRefs.filter(
        ({ id }) => parseHourMs(id) + HOUR_MS > fromMs && parseHourMs(id) < toMs,
      ),
      copies: this.isClosing ? 'gives' : 'takes',
    }
  }

  private async sum({ ids, ...filter }: SumRequest): Promise<UsageSumJson> {
    const usageSum = new UsageSum(this.options.deletedTenants)
    for (const id of ids) {
      const bucket = this.options.store.get(String(id))
      if (bucket !== undefined) usageSum.addBucket(bucket, filter)
      // Summing two weeks of buckets takes a while, so yield to the event loop after each one.
      await nextTick()
    }
    return usageSum.toJson(SUM_ENDPOINTS_MAX)
  }

  private async storeBuckets(buckets: readonly BucketWithId[]): Promise<void> {
    const { store } = this.options
    for (const [id, bucket] of buckets) store.put(id, bucket)
    await Promise.all(buckets.map(async ([id]) => store.save(id)))
  }

  /**
   * Hands this node's usage buckets over to a peer, trying each peer until one accepts them all.
   * Peers that are also shutting down are tried last.
   */
  private async handOver(): Promise<void> {
    const { nodeId, table, logger, store, database } = this.options
    const peers = [...table.nodes()]
      .filter(({ id, status }) => id !== nodeId && status === 'reachable')
      .toSorted((a, b) => Number(a.isLeaving) - Number(b.isLeaving))
    let reason: string | undefined
    for (const { id } of peers) {
      try {
        return await this.sendBucketsTo(id)
      } catch (error) {
        reason = describeError(error)
      }
    }
    if (reason === undefined || store.isDurable || database !== undefined) return
    logger.info('usage data lost on shutdown: failed to hand it over to another node', { reason })
  }

  /** Sends a peer the buckets that are missing or outdated on that peer. */
  private async sendBucketsTo(nodeId: string): Promise<void> {
    const { calls, store } = this.options
    const period: Period = { fromMs: 0, toMs: Date.now() }
    const { sheets } = await calls.call(nodeId, INDEX_CALL, period)
    const missingIds = store.findNewerBuckets(sheets, period.fromMs, period.toMs)
    for (const batch of store.batches(missingIds)) await calls.call(nodeId, STORE_CALL, batch)
  }
}
