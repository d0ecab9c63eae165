import { UPDATE_PATH } from '#core/protocol/updates.ts'
import type { ProblemDetails } from '../../../base/problems/problem-list.ts'
import type { NodeOrder } from '../../../cluster/rpc/node-order.ts'
import type { FindingReason } from './device-findings.ts'
import { listAlarms } from './rollout-health.ts'
import { needsUpdate } from './rollout-progress.ts'
import {
  OTHER_BUILD_REMEDY,
  type RolloutServices,
  type RolloutStatus,
  RolloutView,
} from './rollout-view.ts'
import { ROLLOUT } from '../update-records.ts'

const REFRESH_INTERVAL_MS = 10_000

const FINDING_PROBLEMS: Record<FindingReason, ProblemDetails> = {
  'cannot-return': {
    code: 'rollback-blocked',
    text: 'cannot return from a build that was taken back',
    remedy: 'publish a rollback statement that covers them, or roll out a higher version',
  },
  silent: {
    code: 'update-silent',
    text: 'went offline soon after updating',
    remedy: 'pause the rollout and check the devices; if the release is bad, take it back',
  },
  'other-build': {
    code: 'update-build-mismatch',
    text: "run the rollout's version, but not its build",
    remedy: OTHER_BUILD_REMEDY,
  },
  'check-failing': {
    code: 'update-check-failing',
    text: 'cannot check for updates',
    remedy: `make sure that they can fetch ${UPDATE_PATH} from the server`,
  },
}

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
  const { group, rollout, cohorts, progress, findings, error } = status
  for (const reason of listAlarms(status)) {
    const { code, text, remedy } = FINDING_PROBLEMS[reason]
    const count = findings.byReason[reason].length
    yield {
      code,
      subject: group,
      text: `${count} of ${progress.total} devices in the group "${group}" ${text}`,
      remedy: `see "piko rollout get ${group}"; ${remedy}`,
    }
  }
  // Nobody should retry or resume a build that was taken back.
  if (status.isTakenBack) return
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
