import type { NewEvent } from '../../../base/events/event.ts'
import { recordHandler } from '../../../state/records/record-kind.ts'
import { definePrimaryFeature } from '../../feature.ts'
import type { FailedDevice } from '../../update-reports.ts'
import { RELEASE_OPERATIONS } from '../release-operations.ts'
import { RolloutMonitor } from './rollout-monitor.ts'
import { ROLLOUT_OPERATIONS } from './rollout-operations.ts'
import type { RolloutServices } from './rollout-view.ts'
import { RELEASE_ROLLBACK, RELEASE_SIGNATURE, ROLLOUT } from '../update-records.ts'

/** The admin API, problems and events of agent updates. `downloads` serves the devices. */
export const rollouts = definePrimaryFeature<RolloutServices>({
  operations: [...RELEASE_OPERATIONS, ...ROLLOUT_OPERATIONS],
  build: ({ records, calls, table, events }, primary) => {
    const services = { records, calls, table, primary }
    const monitor = new RolloutMonitor(services, primary.nodeOrder)
    return {
      ...services,
      recordHandlers: [
        recordHandler(ROLLOUT, () => monitor.invalidate()),
        recordHandler(RELEASE_SIGNATURE, () => monitor.invalidate()),
        recordHandler(RELEASE_ROLLBACK, () => monitor.invalidate()),
      ],
      load: async () =>
        primary.features.updateReports?.onFailure((device) => {
          events.emit(toFailureEvent(device))
          monitor.invalidate()
        }),
      start: async () => primary.problems.watch(() => monitor.getProblems()),
    }
  },
})

function toFailureEvent(device: FailedDevice): NewEvent {
  const { name, tenantId, group } = device
  const { version, attempt, reason, message } = device.failure
  const data = { group, version, attempt, running_version: device.version, reason, message }
  return { type: 'update.failed', subject: name, tenantId, data }
}
