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

/** How long a trial may take beyond the times of its row. */
const START_SECONDS_MAX = 90
/** A trial that starts leaves the processor to those that measure. */
const STARTING_NICE = 5
/** An idle trial counts as this much, because its programs take memory. */
const BUSY_MBIT_MIN = 4

/**
 * Starts trials one at a time, in the order of the calls. They run side by side while the sum of
 * their rates is within a bound. Their programs and files are removed when this process exits.
 */
export class TrialRunner {
  private readonly folder = new ProcessGroup().folder
  private readonly script = join(this.folder, 'run-trial.mjs')
  private readonly wireProgram = join(this.folder, 'wire')
  private readonly mbitMax: number
  /** The Mbit/s of each running trial. */
  private readonly running = new Map<Promise<Figures>, number>()
  /** Settles when the next trial in line may look for room. */
  private turn: Promise<void> = Promise.resolve()

  constructor(rows: readonly Row[], mbitMax: number) {
    this.mbitMax = mbitMax
    // Hundreds of trials start, and a bundle starts in a fraction of the time of its sources.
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
      // Nothing of the caller's environment, such as a proxy, changes the programs.
      env: { PATH: SEARCH_PATH, TMPDIR: this.folder },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // JSON has no Infinity.
      serialization: 'advanced',
      timeout: (2 * seconds + outageSeconds + START_SECONDS_MAX) * 1_000,
      detached: true,
    })
    const pid = child.pid as number
    setSessionNice(pid, STARTING_NICE)
    // The group includes a program that starts while the others are being ended.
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

/** Linux shares the processors between sessions first ("autogroup" in sched(7)). */
function setSessionNice(pid: number, nice: number): void {
  try {
    if (process.getuid?.() === 0) writeFileSync(`/proc/${pid}/autogroup`, `${nice}`)
  } catch {
    // The kernel has no such groups, or the trial has ended.
  }
}

function sourceOf(file: string): string {
  return fileURLToPath(new URL(file, import.meta.url))
}
