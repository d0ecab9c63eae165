import type { Writable } from 'node:stream'
import { describeError, errorCode } from '../std/errors.ts'
import { ExitCode } from './exit-code.ts'

/** The reader has closed its pipe or socket, as `head` does: it has all that it wants. */
const READER_GONE: ReadonlySet<unknown> = new Set(['EPIPE', 'ECONNRESET', 'EOF'])

/**
 * Standard output and standard error of a command. Writes to a pipe are asynchronous, so the
 * process must wait for `finish` before it exits.
 */
export class StandardStreams {
  /** Resolves when standard output takes no more text. */
  readonly outputClosed: Promise<void>
  private readonly stdout: Writable
  private readonly stderr: Writable
  private printed = Promise.resolve()
  private warned = Promise.resolve()
  private printError: Error | undefined

  constructor({ stdout, stderr }: { readonly stdout: Writable; readonly stderr: Writable }) {
    this.stdout = stdout
    this.stderr = stderr
    // A stream without a listener would end the process at its first error.
    this.outputClosed = new Promise((resolve) => {
      stdout.on('error', () => resolve())
    })
    stderr.on('error', () => {})
  }

  print(text: string): void {
    this.printed = new Promise((resolve) => {
      this.stdout.write(text, (error) => {
        this.printError ??= error ?? undefined
        resolve()
      })
    })
  }

  warn(text: string): void {
    this.warned = new Promise((resolve) => {
      this.stderr.write(text, () => resolve())
    })
  }

  /** Resolves when all text is written, with the exit code: a failure if output was lost. */
  async finish(code: number): Promise<number> {
    await this.printed
    const { printError } = this
    const isLost = printError !== undefined && !READER_GONE.has(errorCode(printError))
    if (isLost) this.warn(`piko: the output could not be written: ${describeError(printError)}\n`)
    await this.warned
    return isLost && code === ExitCode.ok ? ExitCode.failure : code
  }
}
