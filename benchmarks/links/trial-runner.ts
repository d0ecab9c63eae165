import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { kill, ProcessGroup } from '../process-group.ts'
import { SEARCH_PATH } from '../requirements.ts'
import { IN_NEW_NAMESPACE } from './packet-link.ts'
import type { Row } from './rows.ts'
import type { Contender, TrialResult, Trial } from './trial.ts'

/** Startup time added to a trial's timeout, on top of the scenario's own duration. */
const START_SECONDS_MAX = 90
/**
 * The nice value of a trial during startup, so that it yields the CPU to trials that are already
 * measuring.
 */
const STARTING_NICE = 5
/**
 * The minimum bandwidth that a trial counts as when scheduling, because even an idle trial's
 * processes use memory.
 */
const BUSY_MBIT_MIN = 4

/**
 * Schedules trials. Trials start one at a time, in call order, and run concurrently while their
 * combined bandwidth is within `mbitMax`. Their processes and files are cleaned up when this
 * process exits.
 */
export class TrialRunner {
  private readonly directory = new ProcessGroup().directory
  private readonly script = join(this.directory, 'run-trial.mjs')
  private readonly wireProgram = join(this.directory, 'wire')
  private readonly mbitMax: number
  /** Maps each running trial to its bandwidth in Mbit/s. */
  private readonly running = new Map<Promise<TrialResult>, number>()
  /** The tail of the start queue. Resolves once the most recently queued trial has started. */
  private startQueue: Promise<void> = Promise.resolve()

  constructor(rows: readonly Row[], mbitMax: number) {
    this.mbitMax = mbitMax
    // Bundle the trial script once. It runs hundreds of times, and a bundle starts much faster than
    // the TypeScript sources.
    const files = { entryPoints: [getSourcePath('run-trial.ts')], outfile: this.script }
    buildSync({ ...files, bundle: true, platform: 'node', format: 'esm' })
    if (rows.some(({ packets }) => packets !== undefined)) {
      execFileSync('cc', ['-O2', '-o', this.wireProgram, getSourcePath('wire.c')])
    }
  }

  async run(row: Row, contender: Contender): Promise<TrialResult> {
    const mbit = Math.max(row.busyMbit, BUSY_MBIT_MIN)
    const previousStart = this.startQueue
    let releaseQueue = (): void => {}
    this.startQueue = new Promise((resolve) => (releaseQueue = resolve))
    await previousStart
    while (!this.hasRoomFor(mbit)) await Promise.race(this.running.keys())
    const trial = { row, contender, wireProgram: this.wireProgram }
    const result: Promise<TrialResult> = this.runProcess(trial, releaseQueue).finally(() => {
      this.running.delete(result)
      releaseQueue()
    })
    this.running.set(result, mbit)
    return result
  }

  private hasRoomFor(mbit: number): boolean {
    const sum = [...this.running.values()].reduce((a, b) => a + b, mbit)
    return this.running.size === 0 || sum <= this.mbitMax
  }

  private async runProcess(trial: Trial, onStarted: () => void): Promise<TrialResult> {
    const { packets, seconds, outageSeconds = 0 } = trial.row
    const command = [process.execPath, this.script, JSON.stringify(trial)]
    const [program = '', ...args] = packets ? [...IN_NEW_NAMESPACE, ...command] : command
    const child = spawn(program, args, {
      // Use a minimal environment, so that variables such as proxy settings do not affect the
      // trial.
      env: { PATH: SEARCH_PATH, TMPDIR: this.directory },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // The default JSON serialization cannot represent Infinity.
      serialization: 'advanced',
      timeout: (2 * seconds + outageSeconds + START_SECONDS_MAX) * 1_000,
      detached: true,
    })
    const pid = child.pid as number
    setSessionNice(pid, STARTING_NICE)
    // Kill the whole process group, which also catches a process spawned during the cleanup.
    const killGroup = (): void => kill(-pid)
    process.once('exit', killGroup)
    let result: TrialResult = { failure: 'the trial ended without figures' }
    child.on('message', (message) => {
      if (message !== 'started') result = message as TrialResult
      setSessionNice(pid, 0)
      onStarted()
    })
    await once(child, 'close')
    process.off('exit', killGroup)
    killGroup()
    return result
  }
}

/**
 * Sets the nice value of a process's session. Linux divides CPU time between sessions before it
 * considers individual processes ("autogroup" in sched(7)).
 */
function setSessionNice(pid: number, nice: number): void {
  try {
    if (process.getuid?.() === 0) writeFileSync(`/proc/${pid}/autogroup`, `${nice}`)
  } catch {
    // The kernel does not support autogroups, or the trial has already exited.
  }
}

function getSourcePath(file: string): string {
  return fileURLToPath(new URL(file, import.meta.url))
}
