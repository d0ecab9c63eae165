import { shaped } from '../../../std/shape.ts'
import { defineCall } from '../../rpc/call.ts'
import { hourMsOf, isNewer, type BucketEntry } from './usage-store.ts'

export interface Period {
  /** Milliseconds since 1970. A period includes every hour that it overlaps. */
  readonly fromMs: number
  readonly toMs: number
}

/** The id of a bucket that is known to have existed, and the node that counted in it. */
export interface BucketName {
  readonly id: string
  readonly nodeId: string
}

/** Lists a node's buckets of a period. Nodes of 0.2.0 send none of the optional members. */
export interface UsageIndex {
  readonly nodeId: string
  /** The buckets. The member has this name because nodes of 0.2.0 read it. */
  readonly sheets: readonly BucketEntry[]
  /** When the node's oldest bucket began, even if that is outside of the period. */
  readonly sinceMs: number
  /** The ids of the buckets in which its processes count now. */
  readonly counting?: readonly string[]
  /** Buckets that may be lost. They are, unless the `sheets` of some index list them. */
  readonly lost?: readonly BucketName[]
  /** `takes`: the node gives and fetches copies. `gives`: it is leaving, and fetches none. */
  readonly copies?: 'gives' | 'takes'
}

export const INDEX_CALL = defineCall<Period, UsageIndex>({
  name: 'usage.index',
  parse: shaped({ fromMs: 'integer', toMs: 'integer' }),
  merge: 'primary',
})

/** The newest copy of a bucket, and the nodes that have it. */
interface NewestCopy {
  readonly entry: BucketEntry
  readonly holders: [UsageIndex, ...UsageIndex[]]
}

/** The newest copy of each bucket, by id. Its holders are in the order of `indexes`. */
export function newestCopies(indexes: readonly UsageIndex[]): Map<string, NewestCopy> {
  const newest = new Map<string, NewestCopy>()
  for (const index of indexes) {
    for (const entry of index.sheets) {
      const known = newest.get(entry.id)
      if (known === undefined || isNewer(entry, known.entry)) {
        newest.set(entry.id, { entry, holders: [index] })
      } else if (!isNewer(known.entry, entry)) {
        known.holders.push(index)
      }
    }
  }
  return newest
}

/** Counts of a node that are missing, from `sinceMs` until its process or the hour ended. */
interface Gap {
  readonly nodeId: string
  readonly sinceMs: number
}

/**
 * The gaps, oldest first, and at most one for each node and hour. A gap has one of two causes:
 *
 * - The newest copy of a bucket is open, but no process that responded counts in it. The process
 *   has died or is unreachable, and the counts since that copy are missing.
 * - A bucket is known, but no index has a copy. Its whole hour is missing.
 */
export function gapsOf(indexes: readonly UsageIndex[]): Gap[] {
  const newest = newestCopies(indexes)
  const counting = new Set(indexes.flatMap((index) => index.counting ?? []))
  const gaps = new Map<string, Gap>()
  const add = (id: string, nodeId: string, sinceMs: number): void => {
    const key = `${hourMsOf(id)} ${nodeId}`
    if (sinceMs < (gaps.get(key)?.sinceMs ?? Infinity)) gaps.set(key, { nodeId, sinceMs })
  }
  for (const [id, { entry }] of newest) {
    const { nodeId = '', openAtMs } = entry
    if (openAtMs !== undefined && !counting.has(id)) add(id, nodeId, openAtMs)
  }
  for (const { id, nodeId } of indexes.flatMap(({ lost = [] }) => lost)) {
    if (!newest.has(id)) add(id, nodeId, hourMsOf(id))
  }
  return [...gaps.values()].toSorted((a, b) => a.sinceMs - b.sinceMs)
}
