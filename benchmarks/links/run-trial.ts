import { toError } from '#std/errors.ts'
import { measureDeadLink, measureNewAddress, measureOutage } from './interruptions.ts'
import { measureReaders, measureTransfers } from './loads.ts'
import { Path } from './path.ts'
import type { TrialResult, Trial } from './trial.ts'

/**
 * Runs the trial passed as JSON in the first argument. Sends the parent process a `started`
 * message, then the results. Each trial has its own process, so a fast link cannot delay the timers
 * of a slow one.
 */
async function runTrial(trial: Trial): Promise<TrialResult> {
  const { row } = trial
  const path = await Path.open(trial)
  const route = await path.route()
  process.send?.('started')
  switch (row.load) {
    case 'readers':
      return measureReaders(path, route, row)
    case 'outage':
      return measureOutage(path, route, row)
    case 'dead-link':
      return measureDeadLink(path, route, row)
    case 'new-address':
      return measureNewAddress(path, route, row)
    default:
      return measureTransfers(path, route, row)
  }
}

// Exit when terminated or orphaned, so that the exit handler of `ProcessGroup` kills the child
// processes.
process.once('SIGTERM', () => process.exit(130)).once('disconnect', () => process.exit(130))

const result = await runTrial(JSON.parse(process.argv[2] ?? '') as Trial).catch(
  (error: unknown) => ({ failure: toError(error).message }),
)
process.send?.(result, () => process.exit(0))
