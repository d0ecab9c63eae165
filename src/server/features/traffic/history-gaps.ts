/** One run of a node. A node keeps its traffic history in memory, so each run has its own. */
export interface NodeRun {
  readonly nodeId: string
  readonly startedMs: number
}

/** A run that has stopped or is unreachable. Its traffic up to `endedMs` cannot be read. */
export interface EndedRun extends NodeRun {
  readonly endedMs: number
}

/** Remembers the runs that this node saw end, for longer than gossip remembers their nodes. */
export class HistoryGaps {
  private readonly retentionMs: number
  private liveRuns: readonly NodeRun[] = []
  private endedRuns: readonly EndedRun[] = []

  constructor(retentionMs: number) {
    this.retentionMs = retentionMs
  }

  /** Takes the runs that are reachable now, and returns those that have recently ended. */
  update(liveRuns: readonly NodeRun[], nowMs: number): readonly EndedRun[] {
    const previousRuns = this.liveRuns.map((run) => ({ ...run, endedMs: nowMs }))
    this.endedRuns = [...this.endedRuns, ...previousRuns].filter(
      (run) => run.endedMs > nowMs - this.retentionMs && !includesRun(liveRuns, run),
    )
    this.liveRuns = liveRuns
    return this.endedRuns
  }
}

/**
 * Merges the ended runs that all nodes report. Returns the end of each node's last run that is not
 * among `liveRuns`, oldest first.
 */
export function mergeEndedRuns(
  endedRuns: readonly EndedRun[],
  liveRuns: readonly NodeRun[],
): EndedRun[] {
  const runs = endedRuns
    .filter((run) => !includesRun(liveRuns, run))
    .toSorted((a, b) => a.endedMs - b.endedMs)
  return runs.filter((run) => run === runs.findLast(({ nodeId }) => nodeId === run.nodeId))
}

function includesRun(runs: readonly NodeRun[], { nodeId, startedMs }: NodeRun): boolean {
  return runs.some((run) => run.nodeId === nodeId && run.startedMs === startedMs)
}
