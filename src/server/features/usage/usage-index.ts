import { shaped } from '../../../std/shape.ts'
import { defineCall } from '../../calls/call.ts'
import { hourMsOf, isNewer, type BucketEntry } from './usage-store.ts'

export interface Period {
  /** Milliseconds since 1970; whole hours. */
  readonly fromMs: number
  readonly toMs: number
}

/** A bucket that is known to have existed. */
export interface BucketName {
  readonly id: string
  readonly nodeId: string
}

/** The buckets that a node has of a period. Nodes of 0.2.0 send no optional member. */
export interface UsageIndex {
  readonly nodeId: string
  /** The buckets, under the name that nodes of 0.2.0 read. */
  readonly sheets: readonly BucketEntry[]
  /** The first count of the node, in whichever hour. */
  readonly sinceMs: number
  /** The ids of the buckets in which its processes count now. */
  readonly counting?: readonly string[]
  /** Buckets that may have no copy any more. */
  readonly lost?: readonly BucketName[]
  /** It gives copies, and takes them unless it leaves. */
  readonly copies?: 'gives' | 'takes'
}

export const INDEX_CALL = defineCall<Period, UsageIndex>({
  name: 'usage.index',
  parse: shaped({ fromMs: 'integer', toMs: 'integer' }),
  merge: 'primary',
})

/** The newest copy of a bucket, and the nodes that have it. */
export interface NewestCopy {
  readonly entry: BucketEntry
  readonly holders: [UsageIndex, ...UsageIndex[]]
}

/** By the id of the bucket. */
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

/** Counts of a node that no node has, from this time until its process or the hour ended. */
export interface Gap {
  readonly nodeId: string
  readonly sinceMs: number
}

/**
 * The gaps, oldest first, one for each node and hour: buckets without any copy, and buckets whose
 * newest copy is open although nothing counts in them any more.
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
