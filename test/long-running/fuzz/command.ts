import { randomSeed, type CampaignCommand, type Flags } from '../command.ts'
import { cpuUs } from '../../../benchmarks/process-usage.ts'
import { fork } from 'node:child_process'
import type { FuzzTarget } from './fuzz-target.ts'
import { WORKER_PROGRAM, type WorkerProgress } from './fuzz-worker.ts'
import { TARGETS } from './targets.ts'

/**
 * Runs each target in its own process, in turn, until the time is up. A process that reports
 * nothing for too long hangs, and one that exceeds its memory limit holds too much. Both are
 * failures.
 */
export const FUZZ: CampaignCommand = {
  name: 'fuzz',
  summary: 'Sends damaged input to parsers and protocols.',
  flags: {
    minutes: { value: 'n', help: 'how long', default: '1' },
    target: { value: 'names', help: 'only these, separated by commas' },
    seed: { value: 'n', help: 'starts with the inputs of a report' },
  },
  run,
}

/** How long one target runs before the next one starts. */
const SLICE_MS = 20_000
/** In processor time, because on a busy machine a process may wait for minutes. */
const SILENCE_US = 60_000_000
/** For a process that waits for something that never happens, and uses no processor time. */
const SILENCE_MS = 600_000
const WATCH_MS = 5_000
const HEAP_MEGABYTES = 256

async function run(flags: Flags): Promise<boolean> {
  const minutes = flags.number('minutes')
  const names = flags.choice(
    'target',
    TARGETS.map(({ name }) => name),
  )
  const targets = TARGETS.filter(({ name }) => names.includes(name))
  const endMs = performance.now() + minutes * 60_000
  let seed = flags.seed('seed', randomSeed)
  const inputs = new Map(targets.map(({ name }) => [name, 0]))
  const failures: string[] = []
  console.log(`seed ${seed}, ${minutes} minutes`)
  const sliceMs = Math.min(SLICE_MS, (minutes * 60_000) / targets.length)
  while (performance.now() < endMs) {
    for (const target of targets) {
      const { last, failure } = await runWorker(target, seed, sliceMs)
      inputs.set(target.name, (inputs.get(target.name) ?? 0) + last.inputs)
      if (failure !== undefined) {
        failures.push(`${target.name}, seed ${last.seed}: ${failure}`)
        console.log(failures.at(-1))
      }
    }
    seed += 1_000_000
    console.log(`${totalOf(inputs)} inputs, ${failures.length} failures`)
  }
  for (const [name, count] of inputs) console.log(`${name.padEnd(16)} ${count}`)
  console.log(`${totalOf(inputs)} inputs, ${failures.length} failures`)
  return failures.length === 0
}

/** Runs the target in a process and watches it. */
async function runWorker(
  target: FuzzTarget,
  seed: number,
  sliceMs: number,
): Promise<{ last: WorkerProgress; failure: string | undefined }> {
  const child = fork(WORKER_PROGRAM, [target.name, String(seed), String(sliceMs)], {
    execArgv: [...process.execArgv, `--max-old-space-size=${HEAP_MEGABYTES}`],
  })
  let last: WorkerProgress = { seed, inputs: 0 }
  let failure: string | undefined
  const usedUs = (): number => (child.exitCode === null ? cpuUs([child.pid as number]) : 0)
  let lastReportUs = 0
  let lastReportMs = performance.now()
  const watch = setInterval(() => {
    const [silentUs, silentMs] = [usedUs() - lastReportUs, performance.now() - lastReportMs]
    if (silentUs < SILENCE_US && silentMs < SILENCE_MS) return
    const [seconds, usedSeconds] = [silentMs / 1_000, silentUs / 1_000_000].map(Math.round)
    failure ??= `hangs: no report for ${seconds} s, ${usedSeconds} s of them on a processor`
    child.kill('SIGKILL')
  }, WATCH_MS)
  child.on('message', (progress: WorkerProgress) => {
    lastReportUs = usedUs()
    lastReportMs = performance.now()
    last = progress
    failure ??= progress.failure
  })
  const code = await new Promise<number | null>((resolve) => child.once('exit', resolve))
  clearInterval(watch)
  if (code !== 0) failure ??= `the process ended with ${code}`
  return { last, failure }
}

function totalOf(inputs: ReadonlyMap<string, number>): number {
  return [...inputs.values()].reduce((sum, count) => sum + count, 0)
}
