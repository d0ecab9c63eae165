import { randomBytes } from 'node:crypto'
import { setImmediate as nextTick } from 'node:timers/promises'
import type { ClusterNode } from '../../../cluster/node.ts'
import type { Logger } from '../../../log/logger.ts'
import { describeError } from '../../../std/errors.ts'
import type { NodeCalls } from '../../calls/node-calls.ts'
import type { UsageMeter } from './usage-meter.ts'
import type { BucketJson } from './usage-bucket.ts'
import { UsageStore, type BucketEntry } from './usage-store.ts'
import { UsageSum, type UsageFilter, type UsageSumJson } from './usage-sum.ts'

/** The buckets that a node has of a period. */
export const INDEX_CALL = 'usage.index'
/** The sum of some of them. */
export const SUM_CALL = 'usage.sum'
/** Gives a node the buckets of one that leaves. */
const KEEP_CALL = 'usage.keep'

/** A node that is killed loses what it counted since the last time. */
const SAVE_MS = 60_000

/** The endpoints with the most requests that a node names in a sum. */
const ENDPOINTS_SENT = 5_000

/** So much JSON, or a single bucket, goes into one call. */
const BATCH_BYTES = 1_024 * 1_024

export interface Period {
  /** Milliseconds since 1970; whole hours. */
  readonly fromMs: number
  readonly toMs: number
}

export interface SumRequest extends UsageFilter {
  readonly ids: readonly string[]
}

export interface UsageIndex {
  readonly nodeId: string
  /** The buckets, under the name that nodes of 0.2.0 read. */
  readonly sheets: readonly BucketEntry[]
  /** The first count of the node, in whichever hour. */
  readonly sinceMs: number
}

/** The bucket of a process, whose id is unique in the cluster. */
export interface ProcessBucket {
  readonly processId: string
  readonly bucket: BucketJson
}

export interface UsageLedgerOptions {
  readonly nodeId: string
  readonly meter: UsageMeter
  /** What other processes of this node have counted in this hour, if it has any. */
  readonly processes?: (() => Promise<readonly ProcessBucket[]>) | undefined
  readonly store: UsageStore
  readonly calls: Pick<NodeCalls, 'call' | 'handle'>
  /** The other nodes that take calls, those that stay first. */
  readonly peers: () => readonly ClusterNode[]
  readonly logger: Logger
}

/**
 * Keeps what was used, over restarts and departures:
 *
 *     meter ─ every minute ─▶ store ─┬─▶ files in `state_dir`
 *                                    └─▶ another node, when this one leaves
 *
 * Copies of a bucket have the same id, so that a sum over the cluster counts each bucket once.
 */
export class UsageLedger {
  private readonly options: UsageLedgerOptions
  private readonly processId = randomBytes(8).toString('hex')
  private saving: NodeJS.Timeout | undefined
  private isClosing = false

  constructor(options: UsageLedgerOptions) {
    const { meter, calls } = options
    this.options = options
    meter.onHourEnd((bucket) => void this.keep(bucket))
    calls.handle(INDEX_CALL, async (period) => this.index(period as Period))
    calls.handle(SUM_CALL, async (body) => this.sum(body as SumRequest))
    calls.handle(KEEP_CALL, async (buckets) => this.adopt(buckets as readonly SentBucket[]), {
      needsSecret: true,
    })
  }

  /** Reads what is in `state_dir`, and begins to save. */
  async start(): Promise<void> {
    await this.options.store.load()
    this.saving = setInterval(() => void this.save(), SAVE_MS).unref()
  }

  /** Saves the last counts, and gives another node a copy: its disk may go with this node. */
  async close(): Promise<void> {
    this.isClosing = true
    clearInterval(this.saving)
    await this.save()
    await this.handOver()
  }

  /** Keeps a bucket whose hour is over. */
  async keep(bucket: BucketJson, processId = this.processId): Promise<void> {
    await this.options.store.save(this.hold(bucket, processId))
  }

  private async save(): Promise<void> {
    await this.keep(this.options.meter.read())
    for (const { processId, bucket } of await this.processBuckets())
      await this.keep(bucket, processId)
    await this.options.store.forget(Date.now())
  }

  private async processBuckets(): Promise<readonly ProcessBucket[]> {
    return (await this.options.processes?.()) ?? []
  }

  private hold(bucket: BucketJson, processId: string): string {
    const id = UsageStore.idOf(bucket, processId)
    this.options.store.hold(id, bucket)
    return id
  }

  private async index({ fromMs, toMs }: Period): Promise<UsageIndex> {
    const { nodeId, meter, store } = this.options
    this.hold(meter.read(), this.processId)
    for (const { processId, bucket } of await this.processBuckets()) this.hold(bucket, processId)
    return { nodeId, sheets: store.entries(fromMs, toMs), sinceMs: store.sinceMs }
  }

  private async sum({ ids, ...filter }: SumRequest): Promise<UsageSumJson> {
    const sum = new UsageSum()
    for (const id of ids) {
      const bucket = this.options.store.get(id)
      if (bucket !== undefined) sum.addBucket(bucket, filter)
      // Two weeks of buckets take a while: requests go on between them.
      await nextTick()
    }
    return sum.toJson(ENDPOINTS_SENT)
  }

  private async adopt(buckets: readonly SentBucket[]): Promise<void> {
    if (this.isClosing) throw new Error('the node is leaving, too')
    const { store } = this.options
    for (const [id, bucket] of buckets) store.hold(id, bucket)
    await Promise.all(buckets.map(async ([id]) => store.save(id)))
  }

  /** Nodes are asked one after the other, until one has taken everything. */
  private async handOver(): Promise<void> {
    const { peers, logger, store } = this.options
    let reason: string | undefined
    for (const { id } of peers()) {
      try {
        return await this.handTo(id)
      } catch (error) {
        reason = describeError(error)
      }
    }
    if (reason === undefined || store.isDurable) return
    logger.info('usage ends with this node: no other node keeps it', { reason })
  }

  private async handTo(nodeId: string): Promise<void> {
    const { calls, store } = this.options
    const period: Period = { fromMs: 0, toMs: Date.now() }
    const { sheets: buckets } = (await calls.call(nodeId, INDEX_CALL, period)) as UsageIndex
    const weights = new Map(buckets.map(({ id, weight }) => [id, weight]))
    const missing = store
      .entries(period.fromMs, period.toMs)
      .filter(({ id, weight }) => weight > (weights.get(id) ?? 0))
    for (const batch of store.batches(missing, BATCH_BYTES)) {
      await calls.call(nodeId, KEEP_CALL, batch)
    }
  }
}

type SentBucket = readonly [id: string, bucket: BucketJson]
