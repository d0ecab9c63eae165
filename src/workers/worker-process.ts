import { spawn, type ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { WorkerChannel, type Api } from './worker-channel.ts'

/** The command that starts a worker process. */
export interface WorkerProgram {
  readonly file: string
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

/** Why a process exited, as log fields. */
export interface WorkerEnd {
  readonly 'exit-code'?: number
  readonly signal?: string
  readonly reason?: string
}

/**
 * A worker child process and its RPC channel. A frozen worker is killed and then treated like one
 * that crashed.
 */
export class WorkerProcess<Theirs extends Api<Theirs>, Ours extends Api<Ours>> {
  readonly channel: WorkerChannel<Theirs, Ours>
  /** Resolves once the process has exited and all its output and messages have been read. */
  readonly ended: Promise<WorkerEnd>
  private readonly child: ChildProcess
  private readonly silence = new WorkerSilence(performance.now())
  private killedFor: Pick<WorkerEnd, 'reason'> = {}

  /** `writeLines` receives the worker's log output. */
  constructor(
    { file, args, env }: WorkerProgram,
    methods: Ours,
    writeLines: (lines: Uint8Array) => void,
  ) {
    const child = spawn(file, args, {
      env,
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
      serialization: 'advanced',
    })
    this.child = child
    const log = new WholeLines(writeLines)
    child.stderr?.on('data', (chunk: Buffer) => log.data(chunk))
    child.stderr?.once('end', () => log.end())
    this.channel = new WorkerChannel(
      {
        // Ignore send errors. Messages to an exiting process are lost, and `ended` reports the
        // exit.
        send: (message, socket) =>
          child.send(message, withoutServer(socket), { keepOpen: true }, () => {}),
        onMessage: (handler) => {
          child.on('message', (message, socket) => handler(message, socket as Socket | undefined))
        },
      },
      methods,
    )
    child.on('message', () => this.silence.heard())
    const watch = setInterval(() => this.watch(), PING_MS).unref()
    this.ended = new Promise((resolve) => {
      child.once('error', (error) => resolve({ reason: error.message }))
      child.once('close', (code, signal) => {
        resolve(signal === null ? { 'exit-code': code ?? 0 } : { signal, ...this.killedFor })
      })
    })
    void this.ended.finally(() => {
      clearInterval(watch)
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
  async endedWithin(withinMs: number): Promise<void> {
    const late = setTimeout(() => this.kill(), withinMs)
    await this.ended
    clearTimeout(late)
  }

  private watch(): void {
    if (!this.silence.isFrozen(performance.now(), () => queuedMsOf(this.pid))) {
      return this.channel.ping()
    }
    this.killedFor = { reason: 'it was frozen' }
    this.kill()
  }
}

/**
 * Returns how long a process has waited in the CPU run queue, or 0 if the system does not report
 * it.
 */
function queuedMsOf(pid: number | undefined): number {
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
function withoutServer(socket: Socket | undefined): Socket | undefined {
  return socket && Object.assign(socket, { server: undefined })
}

const LINE_END = 0x0a

/** Buffers a byte stream and writes only complete lines, so that processes can share one log. */
export class WholeLines {
  private readonly write: (lines: Uint8Array) => void
  private rest: Buffer = Buffer.alloc(0)

  constructor(write: (lines: Uint8Array) => void) {
    this.write = write
  }

  data(chunk: Buffer): void {
    const bytes = this.rest.length === 0 ? chunk : Buffer.concat([this.rest, chunk])
    const end = bytes.lastIndexOf(LINE_END) + 1
    if (end > 0) this.write(bytes.subarray(0, end))
    this.rest = bytes.subarray(end)
  }

  /** Writes any unterminated last line, such as one from a process that crashed. */
  end(): void {
    if (this.rest.length > 0) this.write(Buffer.concat([this.rest, Buffer.of(LINE_END)]))
    this.rest = Buffer.alloc(0)
  }
}

/** How often a worker is pinged and checked for responsiveness. */
export const PING_MS = 500

/** A worker that has been able to run for this long without sending anything is frozen. */
const FROZEN_MS = 8_000

/** The limit before a worker's first message, since loading the program from disk may be slow. */
const FROZEN_AT_START_MS = 60_000

/**
 * Detects a frozen worker. It counts only time in which the worker could have responded, excluding
 * time that the worker waited for a CPU or that the watching process was itself paused.
 */
export class WorkerSilence {
  private limitMs = FROZEN_AT_START_MS
  private silentMs = 0
  private lookedMs: number
  /**
   * The run queue time when the silence began. Undefined until the second check after a message.
   */
  private firstQueuedMs: number | undefined
  private wasHeard = false

  constructor(nowMs: number) {
    this.lookedMs = nowMs
  }

  /** Records that the worker sent a message. */
  heard(): void {
    this.wasHeard = true
    this.limitMs = FROZEN_MS
  }

  /** Called every PING_INTERVAL_MS. `queuedMs` returns the worker's total run queue time. */
  isFrozen(nowMs: number, queuedMs: () => number): boolean {
    const passedMs = Math.min(nowMs - this.lookedMs, 2 * PING_MS)
    this.lookedMs = nowMs
    if (this.wasHeard) {
      this.wasHeard = false
      this.silentMs = 0
      this.firstQueuedMs = undefined
      return false
    }
    this.silentMs += passedMs
    const queued = queuedMs()
    this.firstQueuedMs ??= queued
    return this.silentMs - (queued - this.firstQueuedMs) >= this.limitMs
  }
}
