import { describeError } from '../../../std/errors.ts'
import { shaped } from '../../../std/shape.ts'
import { defineCall, handler } from '../../calls/call.ts'
import { gather, reachableIds } from '../../calls/gather.ts'
import type { NodeServices } from '../feature.ts'
import { HOUR_MS, parseBucket } from './usage-bucket.ts'
import { INDEX_CALL, newestCopies, type BucketName, type UsageIndex } from './usage-index.ts'
import { hourMsOf, KEPT_MS, type SentBucket, type UsageStore } from './usage-store.ts'

/** Asks for buckets by their ids. The response has the first ones, as many as fit a batch. */
const COPY_CALL = defineCall<{ readonly ids: readonly unknown[] }, readonly SentBucket[]>({
  name: 'usage.copy',
  parse: shaped({ ids: 'list' }),
  merge: 'primary',
})

/** So much JSON, or a single bucket, goes into one call. */
export const BATCH_BYTES = 1_024 * 1_024

const IDS_MAX = 1_000

/** A node that is killed loses what it counted since the last save, or the last copy. */
export const SAVE_MS = 60_000

export interface UsageCopiesOptions extends Pick<
  NodeServices,
  'nodeId' | 'calls' | 'table' | 'logger'
> {
  readonly store: UsageStore
}

/**
 * Sees to it that two nodes have each bucket. Every minute, and when nodes come or go, a node reads
 * what all have. It fetches the buckets that only the node before it has, in the order of ids:
 *
 *     n1 ──▶ n2 ──▶ n3 ──▶ n1
 *
 * It also remembers the names of all buckets, to name those that lose both copies.
 */
export class UsageCopies {
  readonly handler = handler(COPY_CALL, ({ ids }) => {
    const entries = ids.map((id) => ({ id: String(id) }))
    const [batch = []] = this.options.store.batches(entries, BATCH_BYTES)
    return batch
  })
  /** By id. */
  readonly known = new Map<string, BucketName>()
  /** Those of them that no node had in the last round. */
  lost: readonly BucketName[] = []
  private readonly options: UsageCopiesOptions
  private members = ''
  private dueMs = 0
  private isBusy = false

  constructor(options: UsageCopiesOptions) {
    this.options = options
  }

  /** Makes a round if one is due. `dateMs`: now, in milliseconds since 1970. Never rejects. */
  async tick(nowMs: number, dateMs: number): Promise<void> {
    const members = reachableIds(this.options.table).join()
    if (this.isBusy || (members === this.members && nowMs < this.dueMs)) return
    this.members = members
    this.dueMs = nowMs + SAVE_MS
    await this.round(dateMs, false)
  }

  /** For a starting node: fetches every bucket that has one copy only. Never rejects. */
  async restore(dateMs: number): Promise<void> {
    await this.round(dateMs, true)
  }

  private async round(dateMs: number, takesAll: boolean): Promise<void> {
    const { calls, table, logger } = this.options
    // Without the oldest hour, which the nodes drop at different moments.
    const period = { fromMs: dateMs - KEPT_MS + HOUR_MS, toMs: dateMs + HOUR_MS }
    this.isBusy = true
    try {
      const { results } = await gather(calls, reachableIds(table), INDEX_CALL, period)
      this.remember(results, period.fromMs)
      await Promise.all(
        Array.from(this.wanted(results, takesAll), async ([from, ids]) => this.fetch(from, ids)),
      )
    } catch (error) {
      logger.warn('usage not copied; retrying in a minute', { reason: describeError(error) })
    } finally {
      this.isBusy = false
    }
  }

  private remember(indexes: readonly UsageIndex[], fromMs: number): void {
    const held = new Set<string>()
    for (const { nodeId: holder, sheets, lost = [] } of indexes) {
      for (const { id } of sheets) held.add(id)
      for (const { id, nodeId = holder } of [...sheets, ...lost]) this.known.set(id, { id, nodeId })
    }
    for (const id of this.known.keys()) if (hourMsOf(id) + HOUR_MS <= fromMs) this.known.delete(id)
    this.lost = [...this.known.values()].filter(({ id }) => !held.has(id))
  }

  /** The ids of the buckets that this node has to fetch, by the node that has them. */
  private wanted(indexes: readonly UsageIndex[], takesAll: boolean): Map<string, string[]> {
    const { nodeId, store } = this.options
    const takers = indexes.filter(({ copies }) => copies === 'takes').map((index) => index.nodeId)
    takers.sort()
    const wanted = new Map<string, string[]>()
    for (const { entry, holders } of newestCopies(indexes).values()) {
      const [{ nodeId: holder, copies }] = holders
      if (holders.length > 1 || copies === undefined || !store.wants(entry)) continue
      if (!takesAll && (takers.find((id) => id > holder) ?? takers[0]) !== nodeId) continue
      if (wanted.get(holder)?.push(entry.id) === undefined) wanted.set(holder, [entry.id])
    }
    return wanted
  }

  private async fetch(from: string, ids: readonly string[]): Promise<void> {
    const { calls, store } = this.options
    for (let next = 0; next < ids.length;) {
      const asked = ids.slice(next, next + IDS_MAX)
      const batch = new Map(await calls.call(from, COPY_CALL, { ids: asked }))
      for (const id of asked) {
        const bucket = parseBucket(batch.get(id))
        if (bucket !== undefined) store.hold(id, bucket)
      }
      next += asked.findLastIndex((id) => batch.has(id)) + 1 || asked.length
    }
    for (const id of ids) await store.save(id)
  }
}
