import { missingNodeSchema, WRITE_RESULT_PROPERTIES } from '../../../admin/api/property-schemas.ts'
import {
  flag,
  type InferValue,
  integer,
  list,
  object,
  stringEnum,
  text,
} from '../../../admin/api/schema.ts'
import type { ReportedDevice, UpdateSummary } from '../../update-reports.ts'
import { FINDING_REASONS } from './device-findings.ts'
import { describeHealth, ROLLOUT_HEALTHS, ROLLOUT_STATES } from './rollout-health.ts'
import {
  countKeys,
  countOffline,
  countVersions,
  isCurrentFailure,
  needsUpdate,
} from './rollout-progress.ts'
import type { RolloutStatus } from './rollout-view.ts'

const LISTED_DEVICES_MAX = 100

const ROLLOUT_PROPERTIES = {
  group: text('The update group.'),
  version: text('The version that devices install.'),
  percent: integer('The percentage of the group that is selected.'),
  attempt: integer('How many times an operator has asked the devices to retry this version.'),
  state: stringEnum(
    '`complete`: all known devices are updated. `not-served`: a node does not serve the signed ' +
      'build. `unsigned`: the signatures have expired or were withdrawn.',
    ROLLOUT_STATES,
  ),
  health: stringEnum(
    'The state, corrected by what the devices report. `complete`: all devices run the build and ' +
      'are online. `unconfirmed`: all are updated, but some are offline or not known to run the ' +
      'build. `degraded`: devices have failed or need attention. `rolling-back`, `rolled-back`: ' +
      'a rollback statement names the build, and some or no devices still run it.',
    ROLLOUT_HEALTHS,
  ),
  summary: text('The reasons for `health`, for people. Empty if there is nothing to add.'),
  devices: object('RolloutDevices', 'Device counts, based on what the devices report.', {
    total: integer('The known devices in the group, online or offline.'),
    selected: integer('The devices that the percentage includes.'),
    updated: integer('The devices that run this version or a later one.'),
    pending: integer(
      'The selected devices that have neither updated nor failed. 0 after a rollback.',
    ),
    failed: integer('The devices on which the update has failed since the last retry.'),
    offline: integer('The disconnected devices.'),
    silent: integer(
      'The devices that went offline during their probation period, within the last 24 hours.',
    ),
    other_build: integer('The devices that run this version, but no signed or served program.'),
    unknown_build: integer(
      'The devices that run this version, with a hash that cannot be checked.',
    ),
    check_failing: integer('The online devices whose update checks fail.'),
    not_returned: integer('The devices that still run a build that was taken back.'),
    cannot_return: integer('The devices in `not_returned` that will not return automatically.'),
  }),
}

const missingNodesSchema = list('The nodes whose devices may be missing.', missingNodeSchema)

const attentionSchema = list(
  `Up to ${LISTED_DEVICES_MAX} devices that need attention for each reason, most urgent first.`,
  object('RolloutAttention', 'A device that needs attention, other than for a failed update.', {
    name: text("The device's name."),
    tenant_id: text("The device's tenant; empty if it has none."),
    enrolled: flag('False if the device authenticates with a token.'),
    group: text('The update group.'),
    reason: stringEnum('The most urgent reason that applies to the device.', FINDING_REASONS),
    message: text('The details, for people.'),
  }),
)

const rolloutSchema = object(
  'Rollout',
  'The staged update of a group of devices.',
  ROLLOUT_PROPERTIES,
)

export const rolloutListSchema = object('Rollouts', 'All rollouts.', {
  rollouts: list('The rollouts, sorted by group.', rolloutSchema),
  attention: attentionSchema,
  missing_nodes: missingNodesSchema,
})

export const rolloutDetailSchema = object('RolloutDetail', 'A rollout and its devices.', {
  ...ROLLOUT_PROPERTIES,
  versions: list(
    "The group's devices by version.",
    object('RolloutVersion', 'The devices that run one version.', {
      version: text('The version.'),
      online: integer('The number of connected devices.'),
      offline: integer('The number of disconnected devices.'),
    }),
  ),
  keys: list(
    "The group's devices by pinned key.",
    object('RolloutKey', 'The devices that pin one key.', {
      key: text("The key's fingerprint."),
      devices: integer('The number of devices.'),
    }),
  ),
  failures: list(
    `Up to ${LISTED_DEVICES_MAX} of the failed devices.`,
    object('RolloutFailure', 'A device on which the update failed.', {
      name: text("The device's name."),
      tenant_id: text("The device's tenant; empty if it has none."),
      reason: text('A short code, such as `signature` or `not-connected`.'),
      message: text("The device's description of the failure."),
    }),
  ),
  attention: attentionSchema,
  warnings: list('Reasons why devices may not update.', text('A warning.')),
  missing_nodes: missingNodesSchema,
})

export const writtenRolloutSchema = object('WrittenRollout', 'A rollout after a write.', {
  ...ROLLOUT_PROPERTIES,
  changed: flag('False if the rollout already had these settings.'),
  ...WRITE_RESULT_PROPERTIES,
})

export type RolloutDocument = InferValue<typeof rolloutSchema>
export type RolloutListDocument = InferValue<typeof rolloutListSchema>
export type RolloutDetailDocument = InferValue<typeof rolloutDetailSchema>
export type WrittenRolloutDocument = InferValue<typeof writtenRolloutSchema>

export function toRolloutDocument(status: RolloutStatus): RolloutDocument {
  const { group, rollout, state, cohorts, progress, findings } = status
  const { version, percent, attempt } = rollout
  const devices = {
    ...progress,
    offline: countOffline(cohorts),
    silent: findings.byReason.silent.length,
    other_build: findings.byReason['other-build'].length,
    unknown_build: findings.unknownBuildCount,
    check_failing: findings.byReason['check-failing'].length,
    not_returned: findings.notReturnedCount,
    cannot_return: findings.byReason['cannot-return'].length,
  }
  return { group, version, percent, attempt, state, ...describeHealth(status), devices }
}

export function toRolloutDetail(
  status: RolloutStatus,
  summary: UpdateSummary,
): RolloutDetailDocument {
  const { rollout, cohorts } = status
  const failedDevices = cohorts
    .filter((cohort) => needsUpdate(cohort, rollout) && isCurrentFailure(cohort.failed, rollout))
    .map(({ devices }) => devices)
  return {
    ...toRolloutDocument(status),
    versions: countVersions(cohorts),
    keys: countKeys(cohorts),
    failures: takeFirstByName(failedDevices, (device) => device).map((device) => {
      const { reason = '', message = '' } = device.update.failure ?? {}
      return { name: device.name, tenant_id: device.tenantId, reason, message }
    }),
    attention: listAttention([status]),
    warnings: status.warnings,
    missing_nodes: summary.missingNodes,
  }
}

export function listAttention(
  statuses: readonly RolloutStatus[],
): RolloutListDocument['attention'] {
  return FINDING_REASONS.flatMap((reason) => {
    const lists = statuses.map(({ findings }) => findings.byReason[reason])
    return takeFirstByName(lists, ({ device }) => device).map(({ device, message }) => ({
      name: device.name,
      tenant_id: device.tenantId,
      enrolled: device.isEnrolled,
      group: device.update.group,
      reason,
      message,
    }))
  })
}

/** Returns the first LISTED_DEVICES_MAX items of all lists, without sorting a whole fleet. */
function takeFirstByName<Item>(
  lists: readonly (readonly Item[])[],
  getDevice: (item: Item) => ReportedDevice,
): Item[] {
  const first: Item[] = []
  for (const items of lists) {
    for (const item of items) {
      const { name } = getDevice(item)
      const index = first.findLastIndex((other) => getDevice(other).name <= name) + 1
      if (index === LISTED_DEVICES_MAX) continue
      first.splice(index, 0, item)
      if (first.length > LISTED_DEVICES_MAX) first.pop()
    }
  }
  return first
}
