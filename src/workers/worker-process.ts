import { spawn, type ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { WholeLines } from './whole-lines.ts'
import { WorkerChannel, type Api } from './worker-channel.ts'
import { PING_MS, WorkerSilence } from './worker-silence.ts'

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
    if (!this.silence.isFrozen(performance.now(), () => queuedMs(this.pid))) {
      return this.channel.ping()
    }
    this.killedFor = { reason: 'it was frozen' }
    this.kill()
  }
}

/** How long a process has waited for a core; 0 where the system does not tell. */
function queuedMs(pid: number | undefined): number {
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
