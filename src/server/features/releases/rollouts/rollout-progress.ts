import { compareVersions, isNewerVersion } from '#io/release/version-order.ts'
import { isSelected } from '#core/protocol/updates.ts'
import { compareNaturally } from '#std/natural-order.ts'
import type { UpdateCohort } from '../../update-reports.ts'
import type { Rollout } from '../update-records.ts'

/** Device counts. The API's `RolloutDevices` schema describes them. */
export type RolloutProgress = Readonly<
  Record<'total' | 'selected' | 'updated' | 'pending' | 'failed', number>
>

/** Counts how far a rollout has come among the cohorts of its group. */
export function countProgress(
  rollout: Rollout,
  cohorts: readonly UpdateCohort[],
  isTakenBack: boolean,
): RolloutProgress {
  const progress = { total: 0, selected: 0, updated: 0, pending: 0, failed: 0 }
  for (const cohort of cohorts) {
    const { devices, failed } = cohort
    const selected = devices.filter(({ update }) => isSelected(update.bucket, rollout.percent))
    progress.total += devices.length
    progress.selected += selected.length
    if (!needsUpdate(cohort, rollout)) progress.updated += devices.length
    else if (isCurrentFailure(failed, rollout)) progress.failed += devices.length
    else if (!isTakenBack) progress.pending += selected.length
  }
  return progress
}

/** False for a failure of another version, or one that the operator has since asked to retry. */
export function isCurrentFailure(failure: UpdateCohort['failed'], rollout: Rollout): boolean {
  return failure?.version === rollout.version && failure.attempt === rollout.attempt
}

/** Also true for devices that run the version, but failed to install the Node.js that it pins. */
export function needsUpdate({ version, failed }: UpdateCohort, rollout: Rollout): boolean {
  if (version === rollout.version) return failed?.version === version
  return !isNewerVersion(version, rollout.version)
}

export function isAhead({ version }: UpdateCohort, rollout: Rollout): boolean {
  return isNewerVersion(version, rollout.version)
}

export function countDevices(cohorts: readonly UpdateCohort[]): number {
  return cohorts.reduce((sum, { devices }) => sum + devices.length, 0)
}

export function countOffline(cohorts: readonly UpdateCohort[]): number {
  return cohorts.reduce((sum, { offline }) => sum + offline, 0)
}

/** Counts the devices that run each version, with the highest version first. */
export function countVersions(
  cohorts: readonly UpdateCohort[],
): { version: string; online: number; offline: number }[] {
  const counts = new Map<string, { version: string; online: number; offline: number }>()
  for (const { version, online, offline } of cohorts) {
    const sum = counts.get(version) ?? { online: 0, offline: 0 }
    counts.set(version, { version, online: sum.online + online, offline: sum.offline + offline })
  }
  return [...counts.values()].toSorted((a, b) => compareVersions(b.version, a.version))
}

/** Counts the devices that pin each key. */
export function countKeys(cohorts: readonly UpdateCohort[]): { key: string; devices: number }[] {
  const counts = new Map<string, number>()
  for (const { keys, devices } of cohorts)
    for (const key of new Set(keys)) counts.set(key, (counts.get(key) ?? 0) + devices.length)
  return Array.from(counts, ([key, devices]) => ({ key, devices })).toSorted((a, b) =>
    compareNaturally(a.key, b.key),
  )
}
