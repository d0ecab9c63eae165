import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { onTestFinished } from 'vitest'

/** The built program, from the root of the project. */
export const BUNDLE = 'build/piko.cjs'

/** The exit status and the output of a program. */
export interface ProgramResult {
  readonly code: number | null
  readonly signal: string | null
  readonly stdout: string
  readonly stderr: string
}

/** A program in a separate process. It is killed after the test. */
export class RunningProgram {
  readonly child: ChildProcess
  /** Resolves when the program has ended and all of its output has been read. */
  readonly ended: Promise<ProgramResult>
  private readonly lines: string[] = []
  private readonly news = new EventEmitter<{ line: [] }>().setMaxListeners(0)
  private readonly output = { stdout: '', stderr: '' }

  /** Runs Node with these arguments. `under` is a command prefix, such as `ip netns exec x`. */
  constructor(
    args: readonly string[],
    env: Readonly<Record<string, string>> = {},
    under: readonly string[] = [],
  ) {
    const [program, ...rest] = [...under, process.execPath, ...args] as [string, ...string[]]
    this.child = spawn(program, rest, {
      stdio: ['ignore', 'pipe', 'pipe'],
      // Loading the machine's extra CA certificates costs more CPU time than a short command.
      env: { ...process.env, NODE_EXTRA_CA_CERTS: '', ...env },
    })
    this.read('stdout')
    this.read('stderr')
    this.ended = this.waitForExit()
    onTestFinished(async () => {
      this.child.kill('SIGKILL')
      await this.ended
    })
  }

  /** Resolves with the match of the first line, past or future, that matches `pattern`. */
  async line(pattern: RegExp): Promise<RegExpExecArray> {
    return this.lineFrom(0, pattern)
  }

  /** Resolves with the match of the first future line that matches `pattern`. */
  async nextLine(pattern: RegExp): Promise<RegExpExecArray> {
    return this.lineFrom(this.lines.length, pattern)
  }

  /** Sends a signal and resolves when the program has ended. */
  async stop(signal: NodeJS.Signals): Promise<ProgramResult> {
    this.child.kill(signal)
    return this.ended
  }

  /** Returns the command line that other users see in the process list. */
  commandLine(): string {
    const pid = String(this.child.pid)
    // macOS has no /proc, and minimal Linux images have no ps.
    if (existsSync('/proc/self/cmdline')) return readFileSync(`/proc/${pid}/cmdline`, 'latin1')
    return execFileSync('ps', ['-ww', '-o', 'command=', '-p', pid], { encoding: 'latin1' })
  }

  private async lineFrom(from: number, pattern: RegExp): Promise<RegExpExecArray> {
    for (let seen = from; ;) {
      for (; seen < this.lines.length; seen++) {
        const match = pattern.exec(this.lines[seen] as string)
        if (match !== null) return match
      }
      const end = await Promise.race([once(this.news, 'line'), this.ended])
      if (!Array.isArray(end) && seen === this.lines.length) {
        throw new Error(`ended without a line like ${pattern}: ${JSON.stringify(end)}`)
      }
    }
  }

  private read(name: 'stdout' | 'stderr'): void {
    const input = this.child[name]
    if (input === null) return
    createInterface({ input }).on('line', (line) => {
      this.output[name] += `${line}\n`
      this.lines.push(line)
      this.news.emit('line')
    })
  }

  private async waitForExit(): Promise<ProgramResult> {
    const [code, signal] = (await once(this.child, 'close')) as [number | null, string | null]
    return { code, signal, ...this.output }
  }
}

/** Whether a process with this id exists. */
export function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}
