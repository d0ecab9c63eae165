import { type ChildProcess, spawn } from 'node:child_process'
import { getDefaultResultOrder, type LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { isSea } from 'node:sea'
import { runInThisContext } from 'node:vm'
import type { Logger } from '../../log/logger.ts'
import { describeError, toError } from '../../std/errors.ts'

export type Addresses = readonly LookupAddress[]

/** The look-ups that run at once in one process. */
export const LOOKUPS_MAX = 64

/** How long the agent does without a process after one could not start. */
const START_PAUSE_MS = 60_000

/**
 * The program of the process. It is a text, so that Node starts it without loading Piko.
 *
 * - Terminals and service managers send signals to all processes of the agent, which still needs
 *   this one while it drains. SIGUSR1 would open Node's debugger.
 * - It ends by SIGKILL, because `exit` waits for the threads.
 * - The first job for the pool starts all its threads, or aborts the process.
 */
const PROGRAM = `{
  const { lookup } = process.getBuiltinModule('node:dns')
  const end = () => process.kill(process.pid, 'SIGKILL')
  const send = (message) => process.send(message, () => {})
  process.title = 'piko resolver'
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1', 'SIGUSR2']) {
    process.on(signal, () => {})
  }
  process.on('disconnect', end)
  if (!process.connected) end()
  process.on('message', ({ name, order }) => lookup(name, { all: true, order }, (error, found) =>
    send({ name, found, error: error && { ...error, message: error.message } })))
  process.getBuiltinModule('node:crypto').randomBytes(1, () => send('started'))
}`

type Message = 'started' | { name: string; found?: Addresses; error: { message: string } | null }

type Found = (outcome: Addresses | Error) => void

/** Runs the program in a single executable, which takes no program as an argument. Never ends. */
export async function runResolver(): Promise<never> {
  runInThisContext(PROGRAM)
  return new Promise(() => {})
}

/**
 * Looks up names with the system's `getaddrinfo`, in a child process that starts with the first.
 *
 * Only `getaddrinfo` knows all sources of names: hosts files, search domains, mDNS, the resolvers
 * of a VPN. But it blocks a thread and cannot be cancelled, and Node has two such threads for the
 * whole process, including its worker threads. A child process has its own, and can be killed.
 */
export class ResolverProcess {
  private readonly logger: Pick<Logger, 'warn'>
  private readonly file: string
  /** What the child was asked, by name. */
  private readonly asked = new Map<string, Found>()
  private child: ChildProcess | undefined
  private nextStartMs = 0

  constructor(logger: Pick<Logger, 'warn'>, file = process.execPath) {
    this.logger = logger
    this.file = file
  }

  /** Calls `found` later. The caller asks for a name again only after that, or a restart. */
  lookup(name: string, found: Found): void {
    this.start()
    if (this.child === undefined) return lookUpHere(name, found)
    this.asked.set(name, found)
    // Without descriptors a child has no channel. Its failure follows.
    if (this.child.connected) this.child.send({ name, order: getDefaultResultOrder() }, () => {})
  }

  /** Ends all look-ups without an answer. The next process starts now, before anybody waits. */
  restart(): void {
    this.stop()
    this.start()
  }

  /** Kills the child, and returns the look-ups that it has not answered. */
  stop(): readonly (readonly [string, Found])[] {
    const ended = [...this.asked]
    this.asked.clear()
    // A child that could not start has no process.
    if (this.child?.pid !== undefined) this.child.kill('SIGKILL')
    this.child = undefined
    return ended
  }

  private start(): void {
    if (this.child !== undefined || performance.now() < this.nextStartMs) return
    try {
      this.child = spawn(this.file, isSea() ? [] : ['-e', PROGRAM], {
        env: {
          ...process.env,
          NODE_OPTIONS: '',
          PIKO_WORKER: 'resolver',
          // libuv lets look-ups use half of its threads.
          UV_THREADPOOL_SIZE: String(2 * LOOKUPS_MAX),
        },
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
        windowsHide: true,
      })
      this.follow(this.child)
    } catch (error) {
      this.couldNotStart(describeError(error))
    }
  }

  private follow(child: ChildProcess): void {
    let hasStarted = false
    const ended = (reason: string): void => {
      if (this.child !== child) return
      if (!hasStarted) return this.couldNotStart(reason)
      this.logger.warn('the process that resolves names died', { reason })
      for (const [, found] of this.stop()) found(new Error('the resolver of the agent died'))
    }
    child.on('error', (error) => ended(describeError(error)))
    child.once('exit', (code, signal) => ended(signal ?? `exit code ${code}`))
    child.on('message', (message: Message) => {
      hasStarted = true
      if (message === 'started' || this.child !== child) return
      const { name, found = [], error } = message
      const answer = this.asked.get(name)
      this.asked.delete(name)
      answer?.(error === null ? found : Object.assign(new Error(error.message), error))
    })
    child.unref()
    child.channel?.unref()
  }

  /** Names still resolve where the system allows no further processes or threads. */
  private couldNotStart(reason: string): void {
    this.logger.warn('no process for names could start: slow names delay others', { reason })
    this.nextStartMs = performance.now() + START_PAUSE_MS
    for (const [name, found] of this.stop()) lookUpHere(name, found)
  }
}

function lookUpHere(name: string, found: Found): void {
  void lookup(name, { all: true }).catch(toError).then(found)
}
