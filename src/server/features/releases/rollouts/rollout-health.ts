import type { ReportedDevice } from '../../update-reports.ts'
import { FINDING_REASONS, type FindingReason, isRecent } from './device-findings.ts'
import { countDevices, countOffline, isAhead } from './rollout-progress.ts'
import type { RolloutStatus } from './rollout-view.ts'

export const ROLLOUT_STATES = ['active', 'paused', 'complete', 'not-served', 'unsigned'] as const

export const ROLLOUT_HEALTHS = [
  ...ROLLOUT_STATES,
  'unconfirmed',
  'degraded',
  'rolling-back',
  'rolled-back',
] as const

/** The headline of a rollout, which the CLI and the dashboard show instead of its state. */
export interface RolloutHeadline {
  readonly health: (typeof ROLLOUT_HEALTHS)[number]
  readonly summary: string
}

export function describeHealth(status: RolloutStatus): RolloutHeadline {
  const { rollout, state, cohorts, progress, findings, isTakenBack, isPartial } = status
  const { byReason, notReturnedCount, unknownBuildCount } = findings
  const counts = {
    'not returned': notReturnedCount,
    'cannot return': byReason['cannot-return'].length,
    failed: progress.failed,
    'silent since updating': byReason.silent.length,
    'on another build': byReason['other-build'].length,
    'with failing checks': byReason['check-failing'].length,
    offline: countOffline(cohorts),
    'on an unknown build': unknownBuildCount,
    'on a newer version': countDevices(cohorts.filter((cohort) => isAhead(cohort, rollout))),
  }
  const notes = Object.entries(counts).flatMap(([label, count]) =>
    count > 0 ? `${count} ${label}` : [],
  )
  if (isPartial) notes.push('some reports are missing')
  const isConfirmed = notes.length === 0
  const probationCount = cohorts
    .filter(({ version }) => version === rollout.version)
    .reduce((sum, { devices }) => sum + devices.filter(isOnProbation).length, 0)
  if (probationCount > 0 && isConfirmed) notes.push(`${probationCount} updated in the last hour`)
  const summary = notes.join(', ')
  if (isTakenBack) return { health: notReturnedCount > 0 ? 'rolling-back' : 'rolled-back', summary }
  if (state === 'not-served' || state === 'unsigned') return { health: state, summary }
  if (progress.failed > 0 || listAlarms(status).length > 0)
    return { health: 'degraded', summary: rollout.paused ? `paused, ${summary}` : summary }
  return { health: state === 'complete' && !isConfirmed ? 'unconfirmed' : state, summary }
}

function isOnProbation({ update, offlineForMs }: ReportedDevice): boolean {
  return update.on_probation === true && offlineForMs === undefined
}

/** Lists the reasons that raise a problem. */
export function listAlarms({ findings }: RolloutStatus): FindingReason[] {
  return FINDING_REASONS.filter((reason) =>
    findings.byReason[reason].some(({ device }) => isRecent(device)),
  )
}
