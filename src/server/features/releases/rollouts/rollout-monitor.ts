import type { ProblemDetails } from '../../../base/problems/problem-list.ts'
import type { NodeOrder } from '../../../cluster/rpc/node-order.ts'
import { needsUpdate } from './rollout-progress.ts'
import { type RolloutServices, type RolloutStatus, RolloutView } from './rollout-view.ts'
import { ROLLOUT } from '../update-records.ts'

const REFRESH_INTERVAL_MS = 10_000

/** Finds the problems of rollouts. They are cluster-wide, so only the coordinator reports them. */
export class RolloutMonitor {
  private readonly services: RolloutServices
  private readonly nodeOrder: NodeOrder
  private problems: readonly ProblemDetails[] = []
  private refreshAtMs = 0
  private isRefreshing = false

  constructor(services: RolloutServices, nodeOrder: NodeOrder) {
    this.services = services
    this.nodeOrder = nodeOrder
  }

  /** Returns the latest findings, and refreshes them in the background if they are stale. */
  getProblems(): readonly ProblemDetails[] {
    if (this.services.records.list(ROLLOUT).length === 0 || this.nodeOrder.rank > 0)
      this.problems = []
    else if (!this.isRefreshing && performance.now() >= this.refreshAtMs) void this.refresh()
    return this.problems
  }

  invalidate(): void {
    this.refreshAtMs = 0
  }

  private async refresh(): Promise<void> {
    this.isRefreshing = true
    this.refreshAtMs = performance.now() + REFRESH_INTERVAL_MS
    const view = await RolloutView.fetch(this.services)
    this.problems = view.list().flatMap((status) => Array.from(findProblems(status)))
    this.isRefreshing = false
  }
}

function* findProblems(status: RolloutStatus): Iterable<ProblemDetails> {
  const { group, rollout, cohorts, progress, error } = status
  const name = `the rollout of ${rollout.version} to the group "${group}"`
  if (progress.failed > 0) {
    yield {
      code: 'update-failed',
      subject: group,
      text: `${name} failed on ${progress.failed} of ${progress.total} devices`,
      remedy:
        `see "piko rollout get ${group}", fix the cause, ` +
        `and run "piko rollout retry ${group}"`,
    }
  }
  // Offline devices do not count, or a retired device would keep every rollout unfinished.
  const isUnfinished = cohorts.some((cohort) => cohort.online > 0 && needsUpdate(cohort, rollout))
  if (error !== undefined && isUnfinished && !rollout.paused && rollout.percent > 0) {
    yield {
      code: 'rollout-stalled',
      subject: group,
      text: `${name} has stalled: ${error.text}`,
      remedy: `${error.remedy}; or run "piko rollout pause ${group}"`,
    }
  }
}
