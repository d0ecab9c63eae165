import { randomBytes } from 'node:crypto'
import { setImmediate as nextTick } from 'node:timers/promises'
import { describeError } from '../../../std/errors.ts'
import { shaped } from '../../../std/shape.ts'
import { defineCall, noBody, type CallHandler, handler } from '../../calls/call.ts'
import type { NodeServices } from '../feature.ts'
import type { UsageMeter } from './usage-meter.ts'
import { HOUR_MS, type BucketJson } from './usage-bucket.ts'
import { BATCH_BYTES, SAVE_MS, UsageCopies, type UsageCopiesOptions } from './usage-copies.ts'
import { INDEX_CALL, type Period, type UsageIndex } from './usage-index.ts'
import { hourMsOf, isNewer, UsageStore, type SentBucket } from './usage-store.ts'
import { UsageSum, type UsageFilter, type UsageSumJson } from './usage-sum.ts'
import type { UsageTable } from './usage-table.ts'

/** Asks for the sum of some of them. */
export const SUM_CALL = defineCall<SumRequest, UsageSumJson>({
  name: 'usage.sum',
  parse: shaped({ ids: 'list', tenant: 'text?', endpoint: 'text?' }),
  merge: 'primary',
})

/** Gives a node buckets to keep: those of a node that leaves, or of one of its own processes. */
const KEEP_CALL = defineCall<readonly SentBucket[], void>({
  name: 'usage.keep',
  parse: (body) => (Array.isArray(body) ? (body as SentBucket[]) : undefined),
  needsSecret: true,
  merge: 'primary',
})

/** A node asks its processes what they have counted in this hour. */
const HOUR_CALL = defineCall<null, readonly SentBucket[]>({
  name: 'usage.hour',
  parse: noBody,
  needsSecret: true,
  merge: (results) => results.flat(),
})

/** How often the node looks whether copies are due. */
const TICK_MS = 1_000

/** The endpoints with the most requests that a node names in a sum. */
const ENDPOINTS_SENT = 5_000

interface SumRequest extends UsageFilter {
  readonly ids: readonly unknown[]
}

/** Hands the counts of a process to the ledger of its node. */
export function countsFor(
  { nodeId, calls }: Pick<NodeServices, 'nodeId' | 'calls'>,
  meter: UsageMeter,
): { readonly handler: CallHandler; send(): Promise<void>; end(): Promise<void> } {
  const processId = randomBytes(8).toString('hex')
  let hasEnded = false
  const sent = (bucket: BucketJson): SentBucket[] => [
    [UsageStore.idOf(bucket, processId), { ...bucket, nodeId }],
  ]
  const read = () => ({ ...meter.read(), openAtMs: hasEnded ? undefined : Date.now() })
  // It fails only when the primary process is gone, and then this one ends.
  const send = async (bucket: BucketJson = read()) =>
    calls.call(nodeId, KEEP_CALL, sent(bucket)).catch(() => {})
  // The next bucket follows at once: only a bucket that is known can be missed.
  meter.onHourEnd((bucket) => void send(bucket).then(async () => send()))
  const end = async () => {
    hasEnded = true
    await send()
  }
  return { handler: handler(HOUR_CALL, () => sent(read())), send, end }
}

export interface UsageLedgerOptions extends UsageCopiesOptions {
  readonly database?: UsageTable | undefined
}

/**
 * Keeps what was used, over restarts and departures:
 *
 *     meter ─ every minute ─▶ store ─┬─▶ files in `state_dir`
 *                                    ├─▶ the database of `state_url`
 *                                    └─▶ a second node (usage-copies.ts)
 *
 * Copies of a bucket have the same id, so that a sum over the cluster counts each bucket once.
 */
export class UsageLedger {
  readonly handlers: readonly CallHandler[]
  readonly copies: UsageCopies
  private readonly options: UsageLedgerOptions
  private readonly timers: NodeJS.Timeout[] = []
  private isClosing = false

  constructor(options: UsageLedgerOptions) {
    this.options = options
    this.copies = new UsageCopies(options)
    this.handlers = [
      this.copies.handler,
      handler(INDEX_CALL, async (period, { nodeId }) => this.index(period, nodeId)),
      handler(SUM_CALL, async (request) => this.sum(request)),
      handler(KEEP_CALL, async (buckets, { nodeId }) => {
        const isOwn = nodeId === options.nodeId
        if (this.isClosing && !isOwn) throw new Error('the node is leaving, too')
        await this.keep(buckets)
      }),
    ]
  }

  /** Reads what is in `state_dir`, and begins to save. */
  async load(): Promise<void> {
    await this.options.store.load()
    this.timers.push(setInterval(() => void this.save(), SAVE_MS).unref())
  }

  /** Fetches the buckets that lack a second copy, and begins to keep them so. */
  async restore(): Promise<void> {
    const tick = () => void this.copies.tick(performance.now(), Date.now())
    this.timers.push(setInterval(tick, TICK_MS).unref())
    await Promise.all([this.save(), this.copies.restore(Date.now())])
  }

  /** Saves the last counts, and gives another node a copy: its disk may go with this node. */
  async close(): Promise<void> {
    this.isClosing = true
    for (const timer of this.timers) clearInterval(timer)
    await this.save()
    await this.handOver()
  }

  /** Never rejects: the next minute saves the same counts. */
  private async save(): Promise<void> {
    const { store, database, logger } = this.options
    try {
      await this.keep(await this.counted())
      await database?.save(store, Date.now())
    } catch (error) {
      logger.error('usage not saved', { reason: describeError(error) })
    }
    await store.forget(Date.now())
  }

  /** The buckets of this hour. They are the last copies when the node is closing. */
  private async counted(): Promise<readonly SentBucket[]> {
    const { nodeId, calls } = this.options
    const buckets = await calls.call(nodeId, HOUR_CALL, null)
    if (!this.isClosing) return buckets
    return Array.from(buckets, ([id, bucket]) => [id, { ...bucket, openAtMs: undefined }])
  }

  private async index({ fromMs, toMs }: Period, callerId: string): Promise<UsageIndex> {
    const { nodeId, store } = this.options
    const counted = await this.counted()
    for (const [id, bucket] of counted) store.hold(id, bucket)
    // This node looks for all that it knows, so that it misses a bucket before the next round.
    const names = callerId === nodeId ? [...this.copies.known.values()] : this.copies.lost
    return {
      nodeId,
      sheets: store.entries(fromMs, toMs),
      sinceMs: store.sinceMs,
      counting: counted.map(([id]) => id),
      lost: names.filter(({ id }) => hourMsOf(id) + HOUR_MS > fromMs && hourMsOf(id) < toMs),
      copies: this.isClosing ? 'gives' : 'takes',
    }
  }

  private async sum({ ids, ...filter }: SumRequest): Promise<UsageSumJson> {
    const sum = new UsageSum()
    for (const id of ids) {
      const bucket = this.options.store.get(String(id))
      if (bucket !== undefined) sum.addBucket(bucket, filter)
      // Two weeks of buckets take a while: requests go on between them.
      await nextTick()
    }
    return sum.toJson(ENDPOINTS_SENT)
  }

  private async keep(buckets: readonly SentBucket[]): Promise<void> {
    const { store } = this.options
    for (const [id, bucket] of buckets) store.hold(id, bucket)
    await Promise.all(buckets.map(async ([id]) => store.save(id)))
  }

  /** Nodes are asked one after the other, those that stay first, until one has taken everything. */
  private async handOver(): Promise<void> {
    const { nodeId, table, logger, store, database } = this.options
    const peers = [...table.nodes()]
      .filter(({ id, status }) => id !== nodeId && status === 'reachable')
      .toSorted((a, b) => Number(a.isLeaving) - Number(b.isLeaving))
    let reason: string | undefined
    for (const { id } of peers) {
      try {
        return await this.handTo(id)
      } catch (error) {
        reason = describeError(error)
      }
    }
    if (reason === undefined || store.isDurable || database !== undefined) return
    logger.info('usage ends with this node: no other node keeps it', { reason })
  }

  private async handTo(nodeId: string): Promise<void> {
    const { calls, store } = this.options
    const period: Period = { fromMs: 0, toMs: Date.now() }
    const { sheets: buckets } = await calls.call(nodeId, INDEX_CALL, period)
    const theirs = new Map(buckets.map((entry) => [entry.id, entry]))
    const missing = store
      .entries(period.fromMs, period.toMs)
      .filter((entry) => isNewer(entry, theirs.get(entry.id)))
    for (const batch of store.batches(missing, BATCH_BYTES)) {
      await calls.call(nodeId, KEEP_CALL, batch)
    }
  }
}
