import type { Caller } from '../../calls/call.ts'
import type { Report } from './cluster-changes.ts'
import { defineListCall, readList } from '../../calls/peer-pages.ts'

/** Asks for the last report of each subject. A node that starts has no such list. */
export const REPORTS_CALL = defineListCall('event-reports')

const RETRY_MS = 500

/** How long a node that starts asks the others, before it goes on without them. */
const PATIENCE_MS = 10_000

export interface KnownReportsOptions {
  readonly calls: Caller
  /** Ids of the other live nodes that take calls, the oldest first. */
  readonly peers: () => readonly string[]
  /** Whether any other node is live. */
  readonly hasOthers: () => boolean
  /** Whether this node is the oldest. */
  readonly isOldest: () => boolean
}

/**
 * What the other nodes have reported, for a node that starts. Without it, the node would report
 * every endpoint again:
 *
 *     no other node, or all of them start and this one is the oldest    nothing: all is news
 *     a node that runs                                                  what it knows
 *     only older builds, or none responds                               undefined: nothing is news
 */
export async function knownReports(
  options: KnownReportsOptions,
): Promise<readonly Report[] | undefined> {
  const { calls, peers, hasOthers, isOldest } = options
  for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs;) {
    if (!hasOthers()) return []
    let areAllStarting = true
    for (const nodeId of peers()) {
      const reports = await readList(calls, nodeId, REPORTS_CALL).catch(() => null)
      if (reports !== undefined && reports !== null) return reports as readonly Report[]
      areAllStarting &&= reports === undefined
    }
    if (areAllStarting && peers().length > 0 && isOldest()) return []
    await new Promise<void>((resolve) => void setTimeout(resolve, RETRY_MS).unref())
  }
  return undefined
}
