import { spawn, type ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { WorkerChannel, type Api } from './worker-channel.ts'

/** How to start a worker: the program and its arguments. */
export interface WorkerProgram {
  readonly file: string
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

/** Why a process ended, for the log. */
export interface WorkerEnd {
  readonly 'exit-code'?: number
  readonly signal?: string
  readonly reason?: string
}

/**
 * A worker process of this program, with the methods that each side calls on the other. One that
 * is frozen is killed, and ends like one that died.
 */
export class WorkerProcess<Theirs extends Api<Theirs>, Ours extends Api<Ours>> {
  readonly channel: WorkerChannel<Theirs, Ours>
  /** Resolves when the process has ended, and all that it sent has been read. */
  readonly ended: Promise<WorkerEnd>
  private readonly child: ChildProcess
  private readonly silence = new WorkerSilence(performance.now())
  private killedFor: Pick<WorkerEnd, 'reason'> = {}

  /** `writeLines` gets the log of the process. */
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
        // What is sent to a process that is ending is lost; `ended` tells of it.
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

  /** Resolves when the process has ended. It is killed if that takes longer. */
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

/** How long a process has waited for a core; 0 where the system does not tell. */
function queuedMsOf(pid: number | undefined): number {
  try {
    const [, queuedNs] = readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')
    return Number(queuedNs ?? 0) / 1e6
  } catch {
    return 0
  }
}

/**
 * Node would ask the worker for the end of the connection when the port closes, and wait for ever
 * once all workers that it asks have ended. It looks for the port at `server`.
 */
function withoutServer(socket: Socket | undefined): Socket | undefined {
  return socket && Object.assign(socket, { server: undefined })
}

const LINE_END = 0x0a

/** Cuts a stream of bytes after its last complete line, so that processes can share a log. */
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

  /** Writes a last line without an end, such as one of a process that crashed. */
  end(): void {
    if (this.rest.length > 0) this.write(Buffer.concat([this.rest, Buffer.of(LINE_END)]))
    this.rest = Buffer.alloc(0)
  }
}

/** How often a worker is asked for a sign of life, and its silence is looked at. */
export const PING_MS = 500

/** A worker that could have run for so long and has sent nothing is frozen. */
const FROZEN_MS = 8_000

/** The same before its first message: it reads the program from a disk that may be slow. */
const FROZEN_AT_START_MS = 60_000

/**
 * Decides when a worker is frozen. Only time in which it could have responded counts: not the time
 * that it waited for a core, nor the time in which the watching process stood still itself.
 */
export class WorkerSilence {
  private limitMs = FROZEN_AT_START_MS
  private silentMs = 0
  private lookedMs: number
  /** Undefined until the second look after a message. */
  private firstQueuedMs: number | undefined
  private wasHeard = false

  constructor(nowMs: number) {
    this.lookedMs = nowMs
  }

  /** The worker sent a message. */
  heard(): void {
    this.wasHeard = true
    this.limitMs = FROZEN_MS
  }

  /** Called every PING_MS. `queuedMs`: how long the worker has waited for a core, in all. */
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
