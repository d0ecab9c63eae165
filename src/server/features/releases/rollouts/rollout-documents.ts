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
import { LISTED_FAILURES_MAX, type UpdateSummary } from '../../update-reports.ts'
import { countKeys, countVersions, isCurrentFailure, needsUpdate } from './rollout-progress.ts'
import type { RolloutStatus } from './rollout-view.ts'

const ROLLOUT_PROPERTIES = {
  group: text('The update group.'),
  version: text('The version that devices install.'),
  percent: integer('The percentage of the group that is selected.'),
  attempt: integer('How many times an operator has asked the devices to retry this version.'),
  state: stringEnum(
    '`complete`: all known devices are updated. `not-served`: a node does not serve the signed ' +
      'build. `unsigned`: the signatures have expired or were withdrawn.',
    ['active', 'paused', 'complete', 'not-served', 'unsigned'],
  ),
  devices: object('RolloutDevices', 'Device counts, based on what the devices report.', {
    total: integer('The known devices in the group, online or offline.'),
    selected: integer('The devices that the percentage includes.'),
    updated: integer('The devices that run this version or a later one.'),
    pending: integer('The selected devices that have neither updated nor failed.'),
    failed: integer('The devices on which the update has failed since the last retry.'),
  }),
}

const missingNodesSchema = list('The nodes whose devices may be missing.', missingNodeSchema)

const rolloutSchema = object(
  'Rollout',
  'The staged update of a group of devices.',
  ROLLOUT_PROPERTIES,
)

export const rolloutListSchema = object('Rollouts', 'All rollouts.', {
  rollouts: list('The rollouts, sorted by group.', rolloutSchema),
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
    `Up to ${LISTED_FAILURES_MAX} of the failed devices.`,
    object('RolloutFailure', 'A device on which the update failed.', {
      name: text("The device's name."),
      tenant_id: text("The device's tenant; empty if it has none."),
      reason: text('A short code, such as `signature` or `not-connected`.'),
      message: text("The device's description of the failure."),
    }),
  ),
  warnings: list('Reasons why devices may not update.', text('A warning.')),
  missing_nodes: missingNodesSchema,
})

export const writtenRolloutSchema = object('WrittenRollout', 'A rollout after a write.', {
  ...ROLLOUT_PROPERTIES,
  changed: flag('False if the rollout already had these settings.'),
  ...WRITE_RESULT_PROPERTIES,
})

export type RolloutDocument = InferValue<typeof rolloutSchema>
export type RolloutDetailDocument = InferValue<typeof rolloutDetailSchema>
export type WrittenRolloutDocument = InferValue<typeof writtenRolloutSchema>

export function toRolloutDocument(status: RolloutStatus): RolloutDocument {
  const { group, rollout, state, progress } = status
  const { version, percent, attempt } = rollout
  return { group, version, percent, attempt, state, devices: progress }
}

/** `summary` must cover only the rollout's group. */
export function toRolloutDetail(
  status: RolloutStatus,
  summary: UpdateSummary,
): RolloutDetailDocument {
  return {
    ...toRolloutDocument(status),
    versions: countVersions(status.cohorts),
    keys: countKeys(status.cohorts),
    failures: summary.failures
      .filter((device) => needsUpdate(device, status.rollout))
      .filter(({ failure }) => isCurrentFailure(failure, status.rollout))
      .map(({ name, tenantId, failure: { reason, message } }) => ({
        name,
        tenant_id: tenantId,
        reason,
        message,
      })),
    warnings: status.warnings,
    missing_nodes: summary.missingNodes,
  }
}
