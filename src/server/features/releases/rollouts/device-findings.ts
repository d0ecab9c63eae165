import { isSelected, type UpdateStatus } from '#core/protocol/updates.ts'
import { allowsReturnTo } from '#io/release/rollback-statement.ts'
import { DAY_MS } from '#std/duration.ts'
import type { ReportedDevice, UpdateCohort } from '../../update-reports.ts'
import { isExpired, type Rollout } from '../update-records.ts'
import { needsUpdate } from './rollout-progress.ts'
import type { VersionBuilds } from './version-builds.ts'

/** After this long offline, a device may have been retired, and raises no problem. */
const RECENT_MS = DAY_MS
/** One failed check matters only on a device that is waiting for an update or a rollback. */
const FAILED_CHECKS_MIN = 2

/** Why a device needs attention, most urgent first. A device gets the first that applies. */
export const FINDING_REASONS = ['cannot-return', 'silent', 'other-build', 'check-failing'] as const
export type FindingReason = (typeof FINDING_REASONS)[number]

export interface Finding {
  readonly device: ReportedDevice
  readonly reason: FindingReason
  readonly message: string
}

/** What the reports of a group's devices show, beyond their versions. */
export interface GroupFindings {
  readonly byReason: Readonly<Record<FindingReason, readonly Finding[]>>
  /** The devices that run the rollout's version, but whose hash cannot be checked. */
  readonly unknownBuildCount: number
  /** The devices that still run a release that was taken back, whether they can return or not. */
  readonly notReturnedCount: number
}

export function isRecent({ offlineForMs = 0 }: ReportedDevice): boolean {
  return offlineForMs < RECENT_MS
}

export function inspectDevices(
  rollout: Rollout,
  cohorts: readonly UpdateCohort[],
  getBuilds: (version: string) => VersionBuilds,
): GroupFindings {
  const byReason: Record<FindingReason, Finding[]> = {
    'cannot-return': [],
    silent: [],
    'other-build': [],
    'check-failing': [],
  }
  const add = (device: ReportedDevice, reason: FindingReason, message: string): void =>
    void byReason[reason].push({ device, reason, message })
  let unknownBuildCount = 0
  let notReturnedCount = 0
  for (const cohort of cohorts) {
    const { version } = cohort
    const builds = getBuilds(version)
    const isTarget = version === rollout.version
    const isOutdated = needsUpdate(cohort, rollout) && !getBuilds(rollout.version).isTakenBack
    for (const device of cohort.devices) {
      const { update } = device
      // During a trial, the status still describes the program that is being replaced.
      const hash = update.build?.version === version ? update.build.sha256 : undefined
      const isUnproven = update.on_probation === true || hash === undefined
      // Unless a fixed build has been published, every program of the version counts as bad.
      const mustReturn = builds.isTakenBack || isNamedByRollback(hash, builds)
      const isUnconfirmed = isTarget && !mustReturn && !builds.hashes.has(hash ?? '')
      const isOtherBuild = isUnconfirmed && hash !== undefined && builds.hasAllHashes
      const isWaiting = mustReturn || (isOutdated && isSelected(update.bucket, rollout.percent))
      if (mustReturn) notReturnedCount += 1
      if (isUnconfirmed && !isOtherBuild) unknownBuildCount += 1

      const isOnline = device.offlineForMs === undefined
      const returnError = mustReturn ? findReturnError(update, version, builds) : undefined
      if (returnError !== undefined) add(device, 'cannot-return', returnError)
      else if (isTarget && !isOnline && isUnproven && isRecent(device))
        add(device, 'silent', `it went offline soon after it updated to ${version}`)
      else if (isOtherBuild)
        add(
          device,
          'other-build',
          `its program (${hash.slice(0, 12)}) is not the signed ${version}`,
        )
      else if (isOnline && update.check_error !== undefined) {
        if (isWaiting || (update.failed_checks ?? 0) >= FAILED_CHECKS_MIN)
          add(device, 'check-failing', update.check_error)
      }
    }
  }
  return { byReason, unknownBuildCount, notReturnedCount }
}

function isNamedByRollback(hash: string | undefined, { rollbacks }: VersionBuilds): boolean {
  return rollbacks.some(({ statement }) => statement.from.includes(hash ?? ''))
}

/** Predicts why a device that runs a bad build of `version` will not return at its next check. */
function findReturnError(
  { build, previous, keys, rollback_error: reportedError }: UpdateStatus,
  version: string,
  builds: VersionBuilds,
): string | undefined {
  if (build === undefined) return 'it reports neither its build nor a previous program'
  // If the trial succeeds, the device reports its previous program.
  if (build.version !== version) return undefined
  if (previous === undefined)
    return 'it has no previous program; it was installed by hand, or by an older updater'
  if (!isNamedByRollback(build.sha256, builds))
    return "the rollback statement does not name its build; pass the release's directory to --from"
  const trusted = builds.rollbacks.filter(
    ({ keyFingerprint, statement }) =>
      keys.includes(keyFingerprint) && statement.from.includes(build.sha256),
  )
  if (trusted.length === 0) return 'it pins no key that signed the rollback statement'
  const allowing = trusted.filter(({ statement }) => allowsReturnTo(statement, previous))
  if (allowing.length === 0) {
    const name = `${previous.version} (${previous.sha256.slice(0, 12)})`
    return `the rollback statement does not name its previous build, ${name}`
  }
  if (allowing.every(({ statement }) => isExpired(statement)))
    return 'the rollback statement has expired'
  return reportedError
}
