import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, chmodSync, openSync, closeSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { withDescendants } from './process-usage.ts'
import { SEARCH_PATH } from './requirements.ts'

/** One CPU core index, or a list of them. */
export type Cores = number | readonly number[]

/** A child process and the path of its log file. */
export interface Running {
  readonly name: string
  readonly pid: number
  readonly child: ChildProcess
  readonly logPath: string
}

/** How long a process has to exit after SIGTERM before it gets SIGKILL. */
const LEAVE_MS = 3_000

/**
 * Manages the child processes and the temporary directory of a benchmark run. The children are
 * killed by PID on `close`, or when this process exits.
 */
export class ProcessGroup {
  /** The temporary directory for configuration and log files. It is readable by nginx workers. */
  readonly folder = mkdtempSync(join(tmpdir(), 'piko-bench-'))
  private readonly running = new Set<Running>()
  private readonly atExit = (): void => this.killAll()

  constructor() {
    chmodSync(this.folder, 0o755)
    process.once('exit', this.atExit)
  }

  /** Starts a process pinned to `cores`, with its stdout and stderr redirected to a log file. */
  start(name: string, cores: Cores, command: readonly string[]): Running {
    const logPath = join(this.folder, `${name}.log`)
    const log = openSync(logPath, 'a')
    const child = spawn('taskset', ['-c', [cores].flat().join(','), ...command], {
      cwd: this.folder,
      env: { ...process.env, PATH: SEARCH_PATH },
      stdio: ['ignore', log, log],
    })
    closeSync(log)
    // A missing executable is detected later: the readiness check fails, and the log contains the
    // error from taskset.
    const started = { name, pid: child.pid ?? -1, child, logPath }
    this.running.add(started)
    return started
  }

  /** Stops the given processes (by default, all of them) and waits for them to exit. */
  async stop(processes: Iterable<Running> = [...this.running]): Promise<void> {
    await Promise.all([...processes].map(async (running) => this.stopOne(running)))
  }

  /** Stops all processes and removes the temporary directory. */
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
    // Kill all descendants, not just the tracked processes. This covers load generators and perf,
    // as well as nginx workers, which would outlive a killed master.
    for (const pid of withDescendants([process.pid])) if (pid !== process.pid) kill(pid)
    this.removeFolder()
  }

  private removeFolder(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}

/** Sends SIGKILL to a process, or to a process group if `pid` is negative. */
export function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process has already exited.
  }
}

function isAlive(child: ChildProcess): boolean {
  return child.exitCode === null && child.signalCode === null
}

export function hasEnded({ child }: Running): boolean {
  return !isAlive(child)
}

/** Returns the last lines of a process's log, to help diagnose a failed start. */
export function lastWords({ logPath }: Running): string {
  return readFileSync(logPath, 'utf8').trimEnd().split('\n').slice(-5).join('\n')
}
