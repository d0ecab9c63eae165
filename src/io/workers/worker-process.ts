import { spawn, type ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { WorkerChannel, type Api, type WireNames } from './worker-channel.ts'

/** The command that starts a worker process. */
export interface WorkerProgram {
  readonly file: string
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

/** Why a process exited, as log fields. */
export interface WorkerExit {
  readonly 'exit-code'?: number
  readonly signal?: string
  readonly reason?: string
}

/**
 * A worker child process and its RPC channel. An unresponsive worker is killed and then treated as
 * crashed.
 */
export class WorkerProcess<Remote extends Api<Remote>, Local extends Api<Local>> {
  readonly channel: WorkerChannel<Remote, Local>
  /** Resolves once the process has exited and all its output and messages have been read. */
  readonly exited: Promise<WorkerExit>
  private readonly child: ChildProcess
  private readonly watchdog = new WorkerWatchdog(performance.now())
  private killReason: Pick<WorkerExit, 'reason'> = {}

  /** `writeLines` receives the worker's log output. */
  constructor(
    { file, args, env }: WorkerProgram,
    methods: Local,
    writeLines: (lines: Uint8Array) => void,
    wireNames?: WireNames,
  ) {
    const child = spawn(file, args, {
      env,
      // Inheriting stdout would switch it to blocking mode for this process too.
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      serialization: 'advanced',
    })
    this.child = child
    const logBuffer = new LineBuffer(writeLines)
    child.stderr?.on('data', (chunk: Buffer) => logBuffer.data(chunk))
    child.stderr?.once('end', () => logBuffer.end())
    this.channel = new WorkerChannel(
      {
        // Ignore send errors. Messages to an exiting process are lost, and `exited` reports the
        // exit.
        send: (message, socket) =>
          child.send(message, detachFromServer(socket), { keepOpen: true }, () => {}),
        onMessage: (handler) => {
          child.on('message', (message, socket) => handler(message, socket as Socket | undefined))
        },
      },
      methods,
      wireNames,
    )
    child.on('message', () => this.watchdog.recordMessage())
    const pingTimer = setInterval(() => this.checkLiveness(), PING_INTERVAL_MS).unref()
    this.exited = new Promise((resolve) => {
      child.once('error', (error) => resolve({ reason: error.message }))
      child.once('close', (code, signal) => {
        resolve(signal === null ? { 'exit-code': code ?? 0 } : { signal, ...this.killReason })
      })
    })
    void this.exited.finally(() => {
      clearInterval(pingTimer)
      this.channel.close()
    })
  }

  get pid(): number | undefined {
    return this.child.pid
  }

  kill(): void {
    this.child.kill('SIGKILL')
  }

  /** Waits for the process to exit, and kills it after `timeoutMs`. */
  async waitForExit(timeoutMs: number): Promise<void> {
    const killTimer = setTimeout(() => this.kill(), timeoutMs)
    await this.exited
    clearTimeout(killTimer)
  }

  private checkLiveness(): void {
    if (!this.watchdog.isHung(performance.now(), () => readRunQueueMs(this.pid))) {
      return this.channel.ping()
    }
    this.killReason = { reason: 'it was frozen' }
    this.kill()
  }
}

/**
 * Returns how long a process has waited in the CPU run queue, or 0 if the system does not report
 * it.
 */
function readRunQueueMs(pid: number | undefined): number {
  try {
    const [, queuedNs] = readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')
    return Number(queuedNs ?? 0) / 1e6
  } catch {
    return 0
  }
}

/**
 * Detaches a socket from its `server` before sending it. Otherwise, when the port closes, Node
 * would ask the workers about the connection, and wait forever if they have all exited.
 */
function detachFromServer(socket: Socket | undefined): Socket | undefined {
  return socket && Object.assign(socket, { server: undefined })
}

const LINE_FEED = 0x0a

/** Buffers a byte stream and writes only complete lines, so that processes can share one log. */
export class LineBuffer {
  private readonly write: (lines: Uint8Array) => void
  private partialLine: Buffer = Buffer.alloc(0)

  constructor(write: (lines: Uint8Array) => void) {
    this.write = write
  }

  data(chunk: Buffer): void {
    const bytes = this.partialLine.length === 0 ? chunk : Buffer.concat([this.partialLine, chunk])
    const end = bytes.lastIndexOf(LINE_FEED) + 1
    if (end > 0) this.write(bytes.subarray(0, end))
    this.partialLine = bytes.subarray(end)
  }

  /** Writes any unterminated last line, such as one from a process that crashed. */
  end(): void {
    if (this.partialLine.length > 0)
      this.write(Buffer.concat([this.partialLine, Buffer.of(LINE_FEED)]))
    this.partialLine = Buffer.alloc(0)
  }
}

/** How often a worker is pinged and checked for responsiveness. */
export const PING_INTERVAL_MS = 500

/**
 * A worker is considered hung if it sends no message for this long, not counting time spent waiting
 * for a CPU.
 */
const HANG_TIMEOUT_MS = 8_000

/**
 * The hang timeout before a worker's first message. It is longer because loading the program from
 * disk may be slow.
 */
const STARTUP_HANG_TIMEOUT_MS = 60_000

/**
 * Detects a hung worker. It counts only time in which the worker could have responded. Time does
 * not count while the worker waits for a CPU or while the primary process is paused.
 */
export class WorkerWatchdog {
  private limitMs = STARTUP_HANG_TIMEOUT_MS
  private unresponsiveMs = 0
  private checkedAtMs: number
  /**
   * The worker's total CPU run queue time when it stopped responding. Undefined while it is
   * responsive.
   */
  private baselineRunQueueMs: number | undefined
  private hasNewMessage = false

  constructor(nowMs: number) {
    this.checkedAtMs = nowMs
  }

  /** Records that the worker sent a message. */
  recordMessage(): void {
    this.hasNewMessage = true
    this.limitMs = HANG_TIMEOUT_MS
  }

  /**
   * Returns true if the worker is hung. Call it every PING_INTERVAL_MS. `getRunQueueMs` returns the
   * worker's total CPU run queue time.
   */
  isHung(nowMs: number, getRunQueueMs: () => number): boolean {
    const elapsedMs = Math.min(nowMs - this.checkedAtMs, 2 * PING_INTERVAL_MS)
    this.checkedAtMs = nowMs
    if (this.hasNewMessage) {
      this.hasNewMessage = false
      this.unresponsiveMs = 0
      this.baselineRunQueueMs = undefined
      return false
    }
    this.unresponsiveMs += elapsedMs
    const runQueueMs = getRunQueueMs()
    this.baselineRunQueueMs ??= runQueueMs
    return this.unresponsiveMs - (runQueueMs - this.baselineRunQueueMs) >= this.limitMs
  }
}
