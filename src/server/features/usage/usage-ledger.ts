import { randomBytes } from 'node:crypto'
import { setImmediate as nextTick } from 'node:timers/promises'
import { describeError } from '../../../std/errors.ts'
import { shaped } from '../../../std/shape.ts'
import { defineCall, noBody, type CallHandler, handler } from '../../calls/call.ts'
import type { NodeServices } from '../feature.ts'
import type { UsageMeter } from './usage-meter.ts'
import type { BucketJson } from './usage-bucket.ts'
import { UsageStore, type BucketEntry } from './usage-store.ts'
import { UsageSum, type UsageFilter, type UsageSumJson } from './usage-sum.ts'

/** Asks for the buckets that a node has of a period. */
export const INDEX_CALL = defineCall<Period, UsageIndex>({
  name: 'usage.index',
  parse: shaped({ fromMs: 'integer', toMs: 'integer' }),
  merge: 'primary',
})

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

/** A node that is killed loses what it counted since the last time. */
const SAVE_MS = 60_000

/** The endpoints with the most requests that a node names in a sum. */
const ENDPOINTS_SENT = 5_000

/** So much JSON, or a single bucket, goes into one call. */
const BATCH_BYTES = 1_024 * 1_024

interface Period {
  /** Milliseconds since 1970; whole hours. */
  readonly fromMs: number
  readonly toMs: number
}

interface SumRequest extends UsageFilter {
  readonly ids: readonly unknown[]
}

export interface UsageIndex {
  readonly nodeId: string
  /** The buckets, under the name that nodes of 0.2.0 read. */
  readonly sheets: readonly BucketEntry[]
  /** The first count of the node, in whichever hour. */
  readonly sinceMs: number
}

export interface UsageLedgerOptions extends Pick<
  NodeServices,
  'nodeId' | 'calls' | 'table' | 'logger'
> {
  readonly store: UsageStore
}

/** Hands the counts of a process to the ledger of its node. */
export function countsFor(
  { nodeId, calls }: Pick<NodeServices, 'nodeId' | 'calls'>,
  meter: UsageMeter,
): { readonly handler: CallHandler; readonly send: () => Promise<void> } {
  const processId = randomBytes(8).toString('hex')
  const sent = (bucket: BucketJson): SentBucket[] => [[UsageStore.idOf(bucket, processId), bucket]]
  // It fails only when the primary process is gone, and then this one ends.
  const send = async (bucket = meter.read()) =>
    calls.call(nodeId, KEEP_CALL, sent(bucket)).catch(() => {})
  meter.onHourEnd((bucket) => void send(bucket))
  return { handler: handler(HOUR_CALL, () => sent(meter.read())), send }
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
  readonly handlers = [
    handler(INDEX_CALL, async (period) => this.index(period)),
    handler(SUM_CALL, async (request) => this.sum(request)),
    handler(KEEP_CALL, async (buckets, { nodeId }) => {
      const isOwn = nodeId === this.options.nodeId
      if (this.isClosing && !isOwn) throw new Error('the node is leaving, too')
      await this.keep(buckets)
    }),
  ]
  private readonly options: UsageLedgerOptions
  private saving: NodeJS.Timeout | undefined
  private isClosing = false

  constructor(options: UsageLedgerOptions) {
    this.options = options
  }

  /** Reads what is in `state_dir`, and begins to save. */
  async load(): Promise<void> {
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

  /** Never rejects: the next minute saves the same counts. */
  private async save(): Promise<void> {
    const { nodeId, calls, store, logger } = this.options
    try {
      await this.keep(await calls.call(nodeId, HOUR_CALL, null))
    } catch (error) {
      logger.error('usage not saved', { reason: describeError(error) })
    }
    await store.forget(Date.now())
  }

  private async index({ fromMs, toMs }: Period): Promise<UsageIndex> {
    const { nodeId, calls, store } = this.options
    for (const [id, bucket] of await calls.call(nodeId, HOUR_CALL, null)) store.hold(id, bucket)
    return { nodeId, sheets: store.entries(fromMs, toMs), sinceMs: store.sinceMs }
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
    const { nodeId, table, logger, store } = this.options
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
    if (reason === undefined || store.isDurable) return
    logger.info('usage ends with this node: no other node keeps it', { reason })
  }

  private async handTo(nodeId: string): Promise<void> {
    const { calls, store } = this.options
    const period: Period = { fromMs: 0, toMs: Date.now() }
    const { sheets: buckets } = await calls.call(nodeId, INDEX_CALL, period)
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
