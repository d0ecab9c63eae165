import { randomBytes } from 'node:crypto'
import { setImmediate as nextTick } from 'node:timers/promises'
import { describeError } from '../../../std/errors.ts'
import { shaped } from '../../../std/shape.ts'
import { defineCall, noBody, type CallHandler, handler } from '../../rpc/call.ts'
import type { NodeServices } from '../feature.ts'
import type { UsageMeter } from './usage-meter.ts'
import { HOUR_MS, type BucketJson } from './usage-bucket.ts'
import { SAVE_MS, UsageCopies, type UsageCopiesOptions } from './usage-copies.ts'
import { INDEX_CALL, type Period, type UsageIndex } from './usage-index.ts'
import { hourMsOf, UsageStore, type SentBucket } from './usage-store.ts'
import { UsageSum, type UsageFilter, type UsageSumJson } from './usage-sum.ts'
import type { UsageTable } from './usage-table.ts'

/** Asks a node to add up the buckets with these ids. */
export const SUM_CALL = defineCall<SumRequest, UsageSumJson>({
  name: 'usage.sum',
  parse: shaped({ ids: 'list', tenant: 'text?', endpoint: 'text?' }),
  merge: 'primary',
})

/** Gives buckets to a node. Its own processes send it, and so does another node that leaves. */
const KEEP_CALL = defineCall<readonly SentBucket[], void>({
  name: 'usage.keep',
  parse: (body) => (Array.isArray(body) ? (body as SentBucket[]) : undefined),
  needsSecret: true,
  merge: 'primary',
})

/** Asks each process of the caller's own node for its bucket of this hour. */
const HOUR_CALL = defineCall<null, readonly SentBucket[]>({
  name: 'usage.hour',
  parse: noBody,
  needsSecret: true,
  merge: (results) => results.flat(),
})

/** How often the node checks whether a round of UsageCopies is due. */
const TICK_MS = 1_000

/** How many endpoints a response to SUM_CALL lists: the busiest ones. Its tenants are complete. */
const ENDPOINTS_SENT = 5_000

interface SumRequest extends UsageFilter {
  readonly ids: readonly unknown[]
}

/**
 * Connects the meter of a process to the ledger of its node. `handler` responds when the ledger
 * asks for the current bucket, `send` sends that bucket unasked, and `end` sends its final copy.
 */
export function meterReporter(
  { nodeId, calls }: Pick<NodeServices, 'nodeId' | 'calls'>,
  meter: UsageMeter,
): { readonly handler: CallHandler; send(): Promise<void>; end(): Promise<void> } {
  const processId = randomBytes(8).toString('hex')
  let hasEnded = false
  const sent = (bucket: BucketJson): SentBucket[] => [
    [UsageStore.idOf(bucket, processId), { ...bucket, nodeId }],
  ]
  const read = () => ({ ...meter.read(), openAtMs: hasEnded ? undefined : Date.now() })
  // The call fails only when the primary process is gone, and then this process ends, too.
  const send = async (bucket: BucketJson = read()) =>
    calls.call(nodeId, KEEP_CALL, sent(bucket)).catch(() => {})
  // The new hour's bucket is sent at once, because only the loss of a known bucket shows as a gap.
  meter.onHourEnd((bucket) => void send(bucket).then(async () => send()))
  const end = async () => {
    hasEnded = true
    await send()
  }
  return { handler: handler(HOUR_CALL, () => sent(read())), send, end }
}

interface UsageLedgerOptions extends UsageCopiesOptions {
  readonly database?: UsageTable | undefined
  /** Buckets age by this time, so that a fast clock erases none (`RecordStore.certainMs`). */
  readonly certainMs: () => number
}

/**
 * Collects the buckets of a node's processes, and keeps them across restarts and departures. It
 * runs in the primary process.
 *
 *     meter ─ every minute ─▶ store ─┬─▶ files in `state_dir`
 *                                    ├─▶ the database of `state_url`
 *                                    └─▶ a second node (usage-copies.ts)
 *
 * A node that stops saves its final counts, and hands its buckets to another node. A node that is
 * killed loses what it counted since the last save; if its disk is lost too, since the last copy.
 * The newest copy of its bucket then stays open, which `gapsOf` reports.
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

  /** Fetches the buckets that only one node has, and begins the regular rounds of copying. */
  async restore(): Promise<void> {
    const tick = () => void this.copies.tick(performance.now(), Date.now())
    this.timers.push(setInterval(tick, TICK_MS).unref())
    await Promise.all([this.save(), this.copies.restore(Date.now())])
  }

  /** Saves the final counts and hands all buckets to another node, since this disk may go away. */
  async close(): Promise<void> {
    this.isClosing = true
    for (const timer of this.timers) clearInterval(timer)
    await this.save()
    await this.handOver()
  }

  /** Saves the current buckets and drops old ones. Never rejects: the next save makes up for it. */
  private async save(): Promise<void> {
    const { store, database, certainMs, logger } = this.options
    try {
      await this.keep(await this.counted())
      await database?.save(store, Date.now(), certainMs())
    } catch (error) {
      logger.error('usage not saved', { reason: describeError(error) })
    }
    await store.forget(certainMs())
  }

  /** The current bucket of each process. While the node closes, they are marked as final. */
  private async counted(): Promise<readonly SentBucket[]> {
    const { nodeId, calls } = this.options
    const buckets = await calls.call(nodeId, HOUR_CALL, null)
    if (!this.isClosing) return buckets
    return Array.from(buckets, ([id, bucket]) => [id, { ...bucket, openAtMs: undefined }])
  }

  /** Lists this node's buckets, after it has fetched the current ones from its processes. */
  private async index({ fromMs, toMs }: Period, callerId: string): Promise<UsageIndex> {
    const { nodeId, store } = this.options
    const counted = await this.counted()
    for (const [id, bucket] of counted) store.hold(id, bucket)
    // For its own query the node lists every bucket that it knows of, and `gapsOf` picks those that
    // nobody has. So a loss shows at once, and not only after the next round of UsageCopies.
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
      // Adding up two weeks of buckets takes a while, so requests get a turn after each one.
      await nextTick()
    }
    return sum.toJson(ENDPOINTS_SENT)
  }

  private async keep(buckets: readonly SentBucket[]): Promise<void> {
    const { store } = this.options
    for (const [id, bucket] of buckets) store.hold(id, bucket)
    await Promise.all(buckets.map(async ([id]) => store.save(id)))
  }

  /** Tries one node after the other until one has taken all buckets. Leaving nodes come last. */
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

  /** Sends the buckets that the other node lacks, or has older copies of. */
  private async handTo(nodeId: string): Promise<void> {
    const { calls, store } = this.options
    const period: Period = { fromMs: 0, toMs: Date.now() }
    const { sheets } = await calls.call(nodeId, INDEX_CALL, period)
    const missing = store.newerThan(sheets, period.fromMs, period.toMs)
    for (const batch of store.batches(missing)) await calls.call(nodeId, KEEP_CALL, batch)
  }
}
