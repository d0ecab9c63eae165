import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { FAULTS } from './faults.ts'
import { readProjects, Workspace, type Verdict } from './workspace.ts'

/**
 * `npm run mutants -- [--jobs N] [--timeout SECONDS] [name ...]`: plants each fault alone in a copy
 * of the tree and runs its tests. Prints the seconds it took and the test that caught it. Exits
 * with 1 if a fault survived or could not be tested. Without names, all faults are planted.
 *
 * A test that hangs gets its whole timeout: with a shorter one, a fault that only delays a test
 * would count as caught. There are more jobs than cores, so the cores stay busy while it waits.
 */
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jobs: { type: 'string', default: String(2 * availableParallelism() + 1) },
    timeout: { type: 'string', default: '300' },
  },
})

/** The run without a fault has the tests of all faults, so it gets a multiple of the timeout. */
const SOUND_RUN_TIMEOUTS = 4

const jobs = Number(values.jobs)
const timeoutMs = Number(values.timeout) * 1_000
const unknown = positionals.filter((name) => !FAULTS.some((fault) => fault.name === name))
if (unknown.length > 0) {
  console.error(`unknown fault: ${unknown.join(', ')}`)
  console.error(`faults: ${FAULTS.map(({ name }) => name).join(' ')}`)
  process.exit(2)
}
if (![jobs, timeoutMs].every((value) => Number.isInteger(value) && value > 0)) {
  console.error('--jobs and --timeout take a whole number above 0')
  process.exit(2)
}
const chosen = FAULTS.filter(({ name }) => positionals.length === 0 || positionals.includes(name))
const projects = readProjects()
const first = new Workspace(projects)
const workspaces = [first]
while (workspaces.length < Math.min(jobs, chosen.length)) workspaces.push(new Workspace(projects))
process.once('exit', () => {
  for (const workspace of workspaces) workspace.remove()
})
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1))
process.exitCode = await campaign()

async function campaign(): Promise<number> {
  const tests = [...new Set(chosen.flatMap((fault) => fault.tests))]
  const sound = await first.run(tests, SOUND_RUN_TIMEOUTS * timeoutMs)
  if (sound.kind !== 'survived') {
    console.error(`the tests fail without any fault: ${detailOf(sound)}`)
    return 1
  }
  console.log(`${tests.length} test files pass without a fault, after ${secondsSince(0)}`)
  const waiting = [...chosen]
  const missed: string[] = []
  const work = async (workspace: Workspace): Promise<void> => {
    for (let fault = waiting.shift(); fault !== undefined; fault = waiting.shift()) {
      const startMs = performance.now()
      const verdict = await workspace.judge(fault, timeoutMs)
      if (verdict.kind !== 'caught') missed.push(fault.name)
      const time = secondsSince(startMs).padStart(7)
      console.log(`${verdict.kind.padEnd(8)} ${fault.name.padEnd(32)} ${time} ${detailOf(verdict)}`)
    }
  }
  await Promise.all(workspaces.map(work))
  console.log(`${chosen.length} faults in ${secondsSince(0)}, ${missed.length} not caught`)
  for (const { name, file, why } of FAULTS) {
    if (missed.includes(name)) console.log(`  ${name} (${file}): ${why}`)
  }
  return missed.length === 0 ? 0 : 1
}

function detailOf(verdict: Verdict): string {
  if (verdict.kind === 'caught') return verdict.by
  return verdict.kind === 'broken' ? verdict.reason : ''
}

function secondsSince(startMs: number): string {
  return `${((performance.now() - startMs) / 1_000).toFixed(1)} s`
}
