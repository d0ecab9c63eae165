import { isDeepStrictEqual } from 'node:util'
import { validateUpdateGroup } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { ApiError, toApiError } from '../../../admin/api/api-error.ts'
import { operation } from '../../../admin/api/operation.ts'
import { withWarning, WRITE_RESULT_PROPERTIES } from '../../../admin/api/property-schemas.ts'
import { integer, nonEmpty, object, optional, text } from '../../../admin/api/schema.ts'
import type { WriteResult } from '../../../state/records/record-backend.ts'
import {
  listAttention,
  rolloutDetailSchema,
  rolloutListSchema,
  toRolloutDetail,
  toRolloutDocument,
  type WrittenRolloutDocument,
  writtenRolloutSchema,
} from './rollout-documents.ts'
import { type RolloutServices, type RolloutStatus, RolloutView } from './rollout-view.ts'
import { ROLLOUT, type Rollout } from '../update-records.ts'

const GROUP_PARAMS = { group: text('The update group.', { maxLength: 63 }) }

const GROUP_WRITE = { scope: 'write', resource: 'rollout', params: GROUP_PARAMS } as const

const listRollouts = operation({
  id: 'listRollouts',
  method: 'GET',
  path: '/rollouts',
  scope: 'read',
  resource: 'rollout',
  summary: 'Lists the rollouts and their progress.',
  response: rolloutListSchema,
  respond: async (services: RolloutServices) => {
    const view = await RolloutView.fetch(services)
    const statuses = view.list()
    return {
      rollouts: statuses.map(toRolloutDocument),
      attention: listAttention(statuses),
      missing_nodes: view.summary.missingNodes,
    }
  },
})

const getRollout = operation({
  id: 'getRollout',
  method: 'GET',
  path: '/rollouts/{group}',
  scope: 'read',
  resource: 'rollout',
  summary: 'Gets a rollout, with its devices by version and those that need attention.',
  params: GROUP_PARAMS,
  response: rolloutDetailSchema,
  respond: async (services: RolloutServices, { params: { group } }) => {
    const rollout = services.records.get(ROLLOUT, group)?.value
    if (rollout === undefined) return notFoundError(group)
    const view = await RolloutView.fetch(services, group)
    return toRolloutDetail(view.describe(group, rollout), view.summary)
  },
})

const setRollout = operation({
  ...GROUP_WRITE,
  id: 'setRollout',
  method: 'PUT',
  path: '/rollouts/{group}',
  summary: "Sets the version and the percentage of a group's rollout.",
  description:
    'Starting or raising a rollout requires that all reachable nodes serve the build, and that ' +
    'it has an unexpired signature. A paused rollout stays paused, unless the version changes.',
  body: object('RolloutRequest', 'The target of a rollout.', {
    percent: integer('The percentage of the group to update.', { minimum: 0, maximum: 100 }),
    version: optional(nonEmpty(text("Defaults to the node's version.", { maxLength: 64 }))),
  }),
  response: writtenRolloutSchema,
  respond: async (services: RolloutServices, { params: { group }, body }) => {
    const error = validateUpdateGroup(group)
    if (error !== undefined) return new ApiError('invalid-request', error)
    const { percent, version = VERSION } = body
    return changeRollout(services, group, (rollout) =>
      rollout?.version === version
        ? { ...rollout, percent }
        : { version, percent, paused: false, attempt: 0 },
    )
  },
})

const pauseRollout = operation({
  ...GROUP_WRITE,
  id: 'pauseRollout',
  method: 'POST',
  path: '/rollouts/{group}/pause',
  summary: 'Pauses a rollout.',
  description: 'Updates that have already started continue.',
  response: writtenRolloutSchema,
  respond: async (services: RolloutServices, { params: { group } }) => {
    const previous = services.records.get(ROLLOUT, group)?.value
    if (previous === undefined) return notFoundError(group)
    // The write is unconditional and comes first, so that no other node can prevent a pause.
    const rollout = { ...previous, paused: true }
    const result = await services.records.put(ROLLOUT, group, rollout)
    const view = await RolloutView.fetch(services, group)
    return describeWrite(view.describe(group, rollout), previous, result)
  },
})

const resumeRollout = operation({
  ...GROUP_WRITE,
  id: 'resumeRollout',
  method: 'POST',
  path: '/rollouts/{group}/resume',
  summary: 'Resumes a paused rollout.',
  response: writtenRolloutSchema,
  respond: async (services: RolloutServices, { params: { group } }) =>
    changeRollout(services, group, (rollout) => rollout && { ...rollout, paused: false }),
})

const retryRollout = operation({
  ...GROUP_WRITE,
  id: 'retryRollout',
  method: 'POST',
  path: '/rollouts/{group}/retry',
  summary: 'Asks the devices on which the update failed to try again at their next check.',
  response: writtenRolloutSchema,
  respond: async (services: RolloutServices, { params: { group } }) =>
    changeRollout(
      services,
      group,
      (rollout) => rollout && { ...rollout, attempt: rollout.attempt + 1 },
    ),
})

const deleteRollout = operation({
  ...GROUP_WRITE,
  id: 'deleteRollout',
  method: 'DELETE',
  path: '/rollouts/{group}',
  summary: 'Deletes a rollout. Devices keep the version that they run.',
  response: object('DeletedRollout', 'The rollout was deleted.', WRITE_RESULT_PROPERTIES),
  respond: async ({ records }: RolloutServices, { params: { group } }) =>
    records.has(ROLLOUT, group) ? records.delete(ROLLOUT, group) : notFoundError(group),
})

export const ROLLOUT_OPERATIONS = [
  listRollouts,
  getRollout,
  setRollout,
  pauseRollout,
  resumeRollout,
  retryRollout,
  deleteRollout,
]

/** Writes conditionally, so that a concurrent pause is not undone. */
async function changeRollout(
  services: RolloutServices,
  group: string,
  change: (previous: Rollout | undefined) => Rollout | undefined,
): Promise<WrittenRolloutDocument | ApiError> {
  const { records } = services
  const view = await RolloutView.fetch(services, group)
  const { value: previous, swap } = await records.beginCompareAndSet(ROLLOUT, group, 'best-effort')
  const rollout = change(previous)
  if (rollout === undefined) return notFoundError(group)
  if (startsUpdates(rollout, previous)) {
    const error = view.findError(rollout.version)
    if (error !== undefined) return new ApiError('conflict', `${error.text}; ${error.remedy}`)
    if (view.callErrors.length > 0) return toApiError(view.callErrors[0])
  }
  const result = await swap({ value: rollout })
  if (result === undefined)
    return new ApiError('concurrent-change', 'another request changed the rollout; try again')
  const isRetry = previous !== undefined && rollout.attempt > previous.attempt
  const hasNothingToRetry = isRetry && view.describe(group, previous).progress.failed === 0
  return withWarning(
    describeWrite(view.describe(group, rollout), previous, result),
    hasNothingToRetry ? 'no known device has a failure to retry' : undefined,
  )
}

function startsUpdates(rollout: Rollout, previous: Rollout | undefined): boolean {
  return (
    rollout.version !== previous?.version ||
    rollout.percent > previous.percent ||
    rollout.attempt !== previous.attempt ||
    (previous.paused && !rollout.paused)
  )
}

function describeWrite(
  status: RolloutStatus,
  previous: Rollout | undefined,
  result: WriteResult,
): WrittenRolloutDocument {
  const changed = !isDeepStrictEqual(status.rollout, previous)
  const warnings = [...status.warnings, ...(result.warnings ?? [])]
  if (changed && status.rollout.paused && previous?.paused === true)
    warnings.push(`the rollout is still paused; run "piko rollout resume ${status.group}"`)
  return {
    ...toRolloutDocument(status),
    changed,
    ...result,
    ...(warnings.length > 0 && { warnings }),
  }
}

function notFoundError(group: string): ApiError {
  return new ApiError('not-found', `the group ${JSON.stringify(group)} has no rollout`)
}
