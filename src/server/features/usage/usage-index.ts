import { shapeValidator } from '#std/shape.ts'
import { defineCall } from '../../cluster/rpc/call.ts'
import { parseHourMs, isNewer, type BucketEntry } from './usage-store.ts'

export interface Period {
  /** The start of the period, as Unix time in ms. A period includes every hour that it overlaps. */
  readonly fromMs: number
  readonly toMs: number
}

/** The ID of a bucket that is known to have existed, and the node that recorded it. */
export interface BucketRef {
  readonly id: string
  readonly nodeId: string
}

/** Lists a node's buckets for a period. */
export interface UsageIndex {
  readonly nodeId: string
  /** The node's usage buckets. The name `sheets` is part of the RPC, so it must not change. */
  readonly sheets: readonly BucketEntry[]
  /** When the node's oldest bucket started, even if that is outside the period. */
  readonly sinceMs: number
  /** The IDs of the buckets that the node's processes are currently writing to. */
  readonly counting?: readonly string[]
  /**
   * Usage buckets that may have been lost. A bucket is considered lost only if no node has a copy.
   */
  readonly lost?: readonly BucketRef[]
  /**
   * The node's replication role. `takes`: the node fetches buckets from peers and lets peers fetch
   * its own. `gives`: the node is shutting down and no longer fetches buckets.
   */
  readonly copies?: 'gives' | 'takes'
}

export const INDEX_CALL = defineCall<Period, UsageIndex>({
  name: 'usage.index',
  parse: shapeValidator({ fromMs: 'integer', toMs: 'integer' }),
  merge: 'primary',
})

/** The newest copy of a bucket, and the nodes that have it. */
interface NewestCopy {
  readonly entry: BucketEntry
  readonly holders: [UsageIndex, ...UsageIndex[]]
}

/**
 * Finds the newest copy of each usage bucket and the nodes that hold it, keyed by bucket ID. The
 * nodes are listed in the order of `indexes`.
 */
export function findNewestCopies(indexes: readonly UsageIndex[]): Map<string, NewestCopy> {
  const newestCopies = new Map<string, NewestCopy>()
  for (const index of indexes) {
    for (const entry of index.sheets) {
      const currentNewest = newestCopies.get(entry.id)
      if (currentNewest === undefined || isNewer(entry, currentNewest.entry)) {
        newestCopies.set(entry.id, { entry, holders: [index] })
      } else if (!isNewer(currentNewest.entry, entry)) {
        currentNewest.holders.push(index)
      }
    }
  }
  return newestCopies
}

/**
 * A gap in a node's usage data. It lasts from `sinceMs` until the process exited or the hour ended.
 */
interface UsageGap {
  readonly nodeId: string
  readonly sinceMs: number
}

/**
 * Finds the gaps, oldest first, with at most one per node and hour. A gap has one of two causes:
 *
 * - The newest copy of a bucket is not final, but no responding process writes to the bucket. The
 *   process has died or is unreachable, and the counts since that copy are missing.
 * - A bucket is known to have existed, but no index has a copy. Its whole hour is missing.
 */
export function findGaps(indexes: readonly UsageIndex[]): UsageGap[] {
  const newestCopies = findNewestCopies(indexes)
  const activeIds = new Set(indexes.flatMap((index) => index.counting ?? []))
  const gaps = new Map<string, UsageGap>()
  const add = (id: string, nodeId: string, sinceMs: number): void => {
    const key = `${parseHourMs(id)} ${nodeId}`
    if (sinceMs < (gaps.get(key)?.sinceMs ?? Infinity)) gaps.set(key, { nodeId, sinceMs })
  }
  for (const [id, { entry }] of newestCopies) {
    const { nodeId = '', openAtMs } = entry
    if (openAtMs !== undefined && !activeIds.has(id)) add(id, nodeId, openAtMs)
  }
  for (const { id, nodeId } of indexes.flatMap(({ lost = [] }) => lost)) {
    if (!newestCopies.has(id)) add(id, nodeId, parseHourMs(id))
  }
  return [...gaps.values()].toSorted((a, b) => a.sinceMs - b.sinceMs)
}
