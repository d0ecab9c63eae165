import type { Writable } from 'node:stream'
import { describeError, errorCode } from '#std/errors.ts'
import { ExitCode } from '#io/command/exit-code.ts'

/**
 * Error codes that mean the reader closed the pipe or socket, as `head` does. This is not a
 * failure.
 */
const READER_CLOSED_CODES: ReadonlySet<unknown> = new Set(['EPIPE', 'ECONNRESET', 'EOF'])

/**
 * Wraps a command's stdout and stderr. Writes to a pipe are asynchronous, so the process must await
 * `finish` before exiting.
 */
export class StandardStreams {
  /** Resolves when stdout can no longer be written to. */
  readonly outputClosed: Promise<void>
  private readonly stdout: Writable
  private readonly stderr: Writable
  private stdoutFlushed = Promise.resolve()
  private stderrFlushed = Promise.resolve()
  private stdoutError: Error | undefined

  constructor({ stdout, stderr }: { readonly stdout: Writable; readonly stderr: Writable }) {
    this.stdout = stdout
    this.stderr = stderr
    // Without an error listener, the first stream error would crash the process.
    this.outputClosed = new Promise((resolve) => {
      stdout.on('error', () => resolve())
    })
    stderr.on('error', () => {})
  }

  print(text: string): void {
    this.stdoutFlushed = new Promise((resolve) => {
      this.stdout.write(text, (error) => {
        this.stdoutError ??= error ?? undefined
        resolve()
      })
    })
  }

  warn(text: string): void {
    this.stderrFlushed = new Promise((resolve) => {
      this.stderr.write(text, () => resolve())
    })
  }

  /**
   * Waits for all output to be flushed. Resolves with the exit code, which becomes a failure if
   * output was lost.
   */
  async finish(code: number): Promise<number> {
    await this.stdoutFlushed
    const { stdoutError } = this
    const isOutputLost =
      stdoutError !== undefined && !READER_CLOSED_CODES.has(errorCode(stdoutError))
    if (isOutputLost) this.warn(`piko: failed to write output: ${describeError(stdoutError)}\n`)
    await this.stderrFlushed
    return isOutputLost && code === ExitCode.ok ? ExitCode.failure : code
  }
}
