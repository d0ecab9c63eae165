import { toError } from '../../src/std/errors.ts'
import { ProcessGroup } from '../process-group.ts'
import { Load } from './load.ts'
import type { Figures } from './load.ts'
import { Path } from './path.ts'
import type { Trial } from './path.ts'

/**
 * Runs the trial in the argument, and prints its figures; both are JSON. Each trial is a process,
 * so that a fast link does not delay the timers of a slow one.
 */
async function runTrial(trial: Trial): Promise<Figures> {
  const path = new Path(trial, new ProcessGroup())
  await path.open()
  return new Load(path, trial.row).measure()
}

// The process group ends its programs when this process exits.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

const figures = await runTrial(JSON.parse(process.argv[2] ?? '') as Trial).catch(
  (error: unknown) => ({ failure: toError(error).message }),
)
process.stdout.write(JSON.stringify(figures), () => process.exit(0))
