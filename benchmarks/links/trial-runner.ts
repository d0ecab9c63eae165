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
import type { Contender, Figures, Trial } from './trial.ts'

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
  private readonly folder = new ProcessGroup().folder
  private readonly script = join(this.folder, 'run-trial.mjs')
  private readonly wireProgram = join(this.folder, 'wire')
  private readonly mbitMax: number
  /** Maps each running trial to its bandwidth in Mbit/s. */
  private readonly running = new Map<Promise<Figures>, number>()
  /** The tail of the start queue. Resolves once the most recently queued trial has started. */
  private turn: Promise<void> = Promise.resolve()

  constructor(rows: readonly Row[], mbitMax: number) {
    this.mbitMax = mbitMax
    // Bundle the trial script once. It runs hundreds of times, and a bundle starts much faster than
    // the TypeScript sources.
    const files = { entryPoints: [sourceOf('run-trial.ts')], outfile: this.script }
    buildSync({ ...files, bundle: true, platform: 'node', format: 'esm' })
    if (rows.some(({ packets }) => packets !== undefined)) {
      execFileSync('cc', ['-O2', '-o', this.wireProgram, sourceOf('wire.c')])
    }
  }

  async run(row: Row, contender: Contender): Promise<Figures> {
    const mbit = Math.max(row.busyMbit, BUSY_MBIT_MIN)
    const before = this.turn
    let passTurn = (): void => {}
    this.turn = new Promise((resolve) => (passTurn = resolve))
    await before
    while (!this.hasRoomFor(mbit)) await Promise.race(this.running.keys())
    const trial = { row, contender, wireProgram: this.wireProgram }
    const figures: Promise<Figures> = this.runProcess(trial, passTurn).finally(() => {
      this.running.delete(figures)
      passTurn()
    })
    this.running.set(figures, mbit)
    return figures
  }

  private hasRoomFor(mbit: number): boolean {
    const sum = [...this.running.values()].reduce((a, b) => a + b, mbit)
    return this.running.size === 0 || sum <= this.mbitMax
  }

  private async runProcess(trial: Trial, onStarted: () => void): Promise<Figures> {
    const { packets, seconds, outageSeconds = 0 } = trial.row
    const command = [process.execPath, this.script, JSON.stringify(trial)]
    const [program = '', ...args] = packets ? [...IN_NEW_NAMESPACE, ...command] : command
    const child = spawn(program, args, {
      // Use a minimal environment, so that variables such as proxy settings do not affect the
      // trial.
      env: { PATH: SEARCH_PATH, TMPDIR: this.folder },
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
    let figures: Figures = { failure: 'the trial ended without figures' }
    child.on('message', (message) => {
      if (message !== 'started') figures = message as Figures
      setSessionNice(pid, 0)
      onStarted()
    })
    await once(child, 'close')
    process.off('exit', killGroup)
    killGroup()
    return figures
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

function sourceOf(file: string): string {
  return fileURLToPath(new URL(file, import.meta.url))
}
