import { errorCode } from '#std/errors.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { gather, reachableIds } from '../../../cluster/rpc/gather.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import type { UpdateCohort, UpdateSummary } from '../../update-reports.ts'
import { type GroupFindings, inspectDevices } from './device-findings.ts'
import {
  countDevices,
  countProgress,
  isAhead,
  needsUpdate,
  type RolloutProgress,
} from './rollout-progress.ts'
import {
  findOfferError,
  type OfferError,
  SERVED_BUILD_CALL,
  type ServedBuild,
} from '../served-build.ts'
import { isExpired, listSignatures, ROLLOUT, type Rollout } from '../update-records.ts'
import { describeBuilds, type VersionBuilds } from './version-builds.ts'

export interface RolloutStatus {
  readonly group: string
  readonly rollout: Rollout
  readonly state: 'active' | 'paused' | 'complete' | OfferError['state']
  readonly cohorts: readonly UpdateCohort[]
  readonly progress: RolloutProgress
  readonly findings: GroupFindings
  readonly isTakenBack: boolean
  /** True if the reports of some devices are missing or stale. */
  readonly isPartial: boolean
  /** Set if a node cannot offer the version, unless the rollout is complete. */
  readonly error: OfferError | undefined
  readonly warnings: readonly string[]
}

export type RolloutServices = Pick<NodeServices, 'records' | 'calls' | 'table'> & {
  readonly primary: Pick<PrimaryServices, 'features'>
}

export const OTHER_BUILD_REMEDY =
  'devices never install a build of their own version, so release it under a higher version'

const NO_REPORTS: UpdateSummary = { cohorts: [], truncatedGroups: new Set(), missingNodes: [] }

/** A snapshot of what the nodes serve and the devices report, against which rollouts are judged. */
export class RolloutView {
  readonly summary: UpdateSummary
  /** The failed calls to nodes whose build is therefore unknown. */
  readonly callErrors: Error[] = []
  private readonly services: RolloutServices
  private readonly builds: ServedBuild[] = []
  private readonly oldNodeIds: string[] = []
  private readonly buildsByVersion = new Map<string, VersionBuilds>()

  private constructor(services: RolloutServices, summary: UpdateSummary) {
    this.services = services
    this.summary = summary
  }

  /** Queries all reachable nodes, for the devices of one group or of all. Never rejects. */
  static async fetch(services: RolloutServices, group?: string): Promise<RolloutView> {
    const summary = await services.primary.features.updateReports?.summarize(group)
    const view = new RolloutView(services, summary ?? NO_REPORTS)
    const { results, errorsByNode } = await gather(
      services.calls,
      reachableIds(services.table),
      SERVED_BUILD_CALL,
      null,
    )
    view.builds.push(...results)
    for (const [nodeId, error] of errorsByNode) {
      // The handler cannot fail, so a node that responds with an error does not have it.
      if (errorCode(error) === 'failed' || errorCode(error) === 'unsupported')
        view.oldNodeIds.push(nodeId)
      else view.callErrors.push(error)
    }
    return view
  }

  list(): RolloutStatus[] {
    return this.services.records
      .list(ROLLOUT)
      .toSorted((a, b) => compareNaturally(a.key, b.key))
      .map(({ key, value }) => this.describe(key, value))
  }

  describe(group: string, rollout: Rollout): RolloutStatus {
    const cohorts = this.summary.cohorts.filter((cohort) => cohort.group === group)
    const { isTakenBack } = this.getBuilds(rollout.version)
    const progress = countProgress(rollout, cohorts, isTakenBack)
    const findings = inspectDevices(rollout, cohorts, (version) => this.getBuilds(version))
    const { missingNodes, truncatedGroups } = this.summary
    const isPartial = missingNodes.length > 0 || truncatedGroups.has(group)
    const isComplete = progress.total > 0 && progress.updated === progress.total
    const error = isComplete ? undefined : this.findError(rollout.version)
    const unpausedState = isComplete ? 'complete' : (error?.state ?? 'active')
    const status = { group, rollout, cohorts, progress, findings, isTakenBack, isPartial, error }
    const warnings = [...this.getWarnings(status)]
    return { ...status, state: rollout.paused ? 'paused' : unpausedState, warnings }
  }

  /** Returns an error if a node that responded cannot offer the version. */
  findError(version: string): OfferError | undefined {
    const [oldNodeId] = this.oldNodeIds
    if (oldNodeId !== undefined) {
      const text = `node ${oldNodeId} runs a version that does not support rollouts`
      return { state: 'not-served', text, remedy: 'upgrade all nodes' }
    }
    const signatures = listSignatures(this.services.records, version)
    const [error] = this.builds.flatMap((build) => findOfferError(build, version, signatures) ?? [])
    if (!this.getBuilds(version).isTakenBack) return error
    return { state: error?.state ?? 'unsigned', ...describeTakenBack(version) }
  }

  private getBuilds(version: string): VersionBuilds {
    const builds =
      this.buildsByVersion.get(version) ??
      describeBuilds(this.services.records, this.builds, version)
    this.buildsByVersion.set(version, builds)
    return builds
  }

  private *getWarnings(status: Omit<RolloutStatus, 'state' | 'warnings'>): Iterable<string> {
    const { group, rollout, cohorts, progress, findings, isTakenBack } = status
    const error = isTakenBack ? describeTakenBack(rollout.version) : status.error
    if (error !== undefined) yield `${error.text}; ${error.remedy}`
    if (isTakenBack) return
    const otherBuildCount = findings.byReason['other-build'].length
    if (otherBuildCount > 0) {
      yield (
        `${otherBuildCount} of ${progress.total} devices run another build of ` +
        `${rollout.version}; ${OTHER_BUILD_REMEDY}`
      )
    }
    if (progress.total === 0) {
      yield (
        `no known device is in the group "${group}"; devices join it with "piko install ` +
        `agent --update-key <file> --update-group ${group}"`
      )
    } else if (rollout.percent > 0 && progress.selected === 0 && progress.updated < progress.total)
      yield `${rollout.percent}% selects no device of the group's ${progress.total}`
    const newer = cohorts.filter((cohort) => isAhead(cohort, rollout))
    if (newer.length > 0) {
      yield (
        `${countDevices(newer)} of ${progress.total} devices run a version newer than ` +
        `${rollout.version}; they count as updated, and will not downgrade`
      )
    }
    const signers = listSignatures(this.services.records, rollout.version)
      .filter(({ manifest }) => !isExpired(manifest))
      .map(({ keyFingerprint }) => keyFingerprint)
    const outdated = cohorts.filter((cohort) => needsUpdate(cohort, rollout))
    const rejecting = outdated.filter(({ keys }) => !keys.some((key) => signers.includes(key)))
    if (signers.length > 0 && rejecting.length > 0) {
      yield (
        `${countDevices(rejecting)} of ${progress.total} devices will reject ` +
        `${rollout.version}, because they pin no key with an unexpired signature ` +
        `(${signers.join(', ')})`
      )
    }
  }
}

function describeTakenBack(version: string): Omit<OfferError, 'state'> {
  return {
    text: `${version} was taken back by a rollback statement`,
    remedy: 'publish a fixed build, and roll that out',
  }
}
