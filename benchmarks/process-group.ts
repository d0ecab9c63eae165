import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, chmodSync, openSync, closeSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { withDescendants } from './process-usage.ts'
import { SEARCH_PATH } from './requirements.ts'

/** The number of a processor core, or those of several. */
export type Cores = number | readonly number[]

/** A running program, and the file of its output. */
export interface Running {
  readonly name: string
  readonly pid: number
  readonly child: ChildProcess
  readonly logPath: string
}

/** How long a program may take to exit after SIGTERM. */
const LEAVE_MS = 3_000

/**
 * The programs of a run and their folder. All of them end with `close`, or when this process exits
 * for any reason; each by its own pid.
 */
export class ProcessGroup {
  /** For configurations and logs. Workers of nginx can read it. */
  readonly folder = mkdtempSync(join(tmpdir(), 'piko-bench-'))
  private readonly running = new Set<Running>()
  private readonly atExit = (): void => this.killAll()

  constructor() {
    chmodSync(this.folder, 0o755)
    process.once('exit', this.atExit)
  }

  /** Starts a program on one core or several, with its output in a file. */
  start(name: string, cores: Cores, command: readonly string[]): Running {
    const logPath = join(this.folder, `${name}.log`)
    const log = openSync(logPath, 'a')
    const child = spawn('taskset', ['-c', [cores].flat().join(','), ...command], {
      cwd: this.folder,
      env: { ...process.env, PATH: SEARCH_PATH },
      stdio: ['ignore', log, log],
    })
    closeSync(log)
    // A missing command never becomes ready, and its log has the message of taskset.
    const started = { name, pid: child.pid ?? -1, child, logPath }
    this.running.add(started)
    return started
  }

  /** Stops programs and waits for their exit. */
  async stop(processes: Iterable<Running> = [...this.running]): Promise<void> {
    await Promise.all([...processes].map(async (running) => this.stopOne(running)))
  }

  /** Stops everything and removes the folder. */
  async close(): Promise<void> {
    await this.stop()
    process.off('exit', this.atExit)
    this.removeFolder()
  }

  private async stopOne(running: Running): Promise<void> {
    const { child } = running
    if (isAlive(child)) {
      const gone = once(child, 'exit')
      const impatience = setTimeout(() => child.kill('SIGKILL'), LEAVE_MS)
      child.kill('SIGTERM')
      await gone
      clearTimeout(impatience)
    }
    this.running.delete(running)
  }

  private killAll(): void {
    // Includes loads and counters, which are not in the list, and workers of nginx, which outlive a
    // killed master.
    for (const pid of withDescendants([process.pid])) if (pid !== process.pid) kill(pid)
    this.removeFolder()
  }

  private removeFolder(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}

/** Ends a process, or with a negative number a group of processes. */
export function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process has already ended.
  }
}

function isAlive(child: ChildProcess): boolean {
  return child.exitCode === null && child.signalCode === null
}

export function hasEnded({ child }: Running): boolean {
  return !isAlive(child)
}

/** The last lines of a program's log, which show why it did not start. */
export function lastWords({ logPath }: Running): string {
  return readFileSync(logPath, 'utf8').trimEnd().split('\n').slice(-5).join('\n')
}
