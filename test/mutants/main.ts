import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { MUTANTS } from './mutants.ts'
import { readProjects, Workspace, type Verdict } from './workspace.ts'

/**
 * `npm run mutants -- [--jobs N] [--timeout SECONDS] [name ...]`: applies each mutant alone to a
 * copy of the tree and runs its tests. Prints the duration and the test that caught it. Exits with
 * 1 if a mutant survived or could not be tested. Without names, all mutants are tested.
 *
 * A test that hangs gets its whole timeout: with a shorter one, a mutant that only delays a test
 * would count as caught. There are more jobs than cores, so the cores stay busy while it waits.
 */
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jobs: { type: 'string', default: String(2 * availableParallelism() + 1) },
    timeout: { type: 'string', default: '300' },
  },
})

/** The run without a mutant has the tests of all mutants, so it gets a multiple of the timeout. */
const SOUND_RUN_TIMEOUTS = 4

const jobs = Number(values.jobs)
const timeoutMs = Number(values.timeout) * 1_000
const unknown = positionals.filter((name) => !MUTANTS.some((mutant) => mutant.name === name))
if (unknown.length > 0) {
  console.error(`unknown mutant: ${unknown.join(', ')}`)
  console.error(`mutants: ${MUTANTS.map(({ name }) => name).join(' ')}`)
  process.exit(2)
}
if (![jobs, timeoutMs].every((value) => Number.isInteger(value) && value > 0)) {
  console.error('--jobs and --timeout take a whole number above 0')
  process.exit(2)
}
const chosen = MUTANTS.filter(({ name }) => positionals.length === 0 || positionals.includes(name))
const projects = readProjects()
const first = new Workspace(projects)
const workspaces = [first]
while (workspaces.length < Math.min(jobs, chosen.length)) workspaces.push(new Workspace(projects))
process.once('exit', () => {
  for (const workspace of workspaces) workspace.remove()
})
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1))
process.exitCode = await testMutants()

async function testMutants(): Promise<number> {
  const tests = [...new Set(chosen.flatMap((mutant) => mutant.tests))]
  const sound = await first.run(tests, SOUND_RUN_TIMEOUTS * timeoutMs)
  if (sound.kind !== 'survived') {
    console.error(`the tests fail without any mutant: ${detailOf(sound)}`)
    return 1
  }
  console.log(`${tests.length} test files pass without a mutant, after ${secondsSince(0)}`)
  const waiting = [...chosen]
  const missed: string[] = []
  const work = async (workspace: Workspace): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const startMs = performance.now()
      const verdict = await workspace.judge(mutant, timeoutMs)
      if (verdict.kind !== 'caught') missed.push(mutant.name)
      const time = secondsSince(startMs).padStart(7)
      console.log(
        `${verdict.kind.padEnd(8)} ${mutant.name.padEnd(32)} ${time} ${detailOf(verdict)}`,
      )
    }
  }
  await Promise.all(workspaces.map(work))
  console.log(`${chosen.length} mutants in ${secondsSince(0)}, ${missed.length} not caught`)
  for (const { name, file, why } of MUTANTS) {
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
