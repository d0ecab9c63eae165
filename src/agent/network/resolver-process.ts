import { type ChildProcess, spawn } from 'node:child_process'
import { getDefaultResultOrder, type LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { isSea } from 'node:sea'
import { runInThisContext } from 'node:vm'
import type { Logger } from '#io/log/logger.ts'
import { describeError, toError } from '#std/errors.ts'

export type Addresses = readonly LookupAddress[]

/** Maximum number of concurrent lookups per resolver process. */
export const CONCURRENT_LOOKUPS_MAX = 64

/** How long to wait before retrying after the resolver process fails to start. */
const START_RETRY_MS = 60_000

/**
 * Source code of the resolver process. It is a string so that Node can run it without loading Piko.
 *
 * - It ignores signals. Terminals and service managers signal all of the agent's processes, but the
 *   agent needs the resolver while it drains. SIGUSR1 would start Node's debugger.
 * - It exits with SIGKILL, because `process.exit` would wait for blocked lookup threads.
 * - It submits one thread pool job at startup, which either starts all threads or aborts the
 *   process.
 */
const RESOLVER_SCRIPT = `{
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

type LookupCallback = (result: Addresses | Error) => void

/** Runs the resolver inside the single executable, which does not support `-e`. Never returns. */
export async function runResolver(): Promise<never> {
  runInThisContext(RESOLVER_SCRIPT)
  return new Promise(() => {})
}

/**
 * Resolves names with the system's `getaddrinfo` in a child process, started on first use.
 *
 * Only `getaddrinfo` covers every name source: hosts files, search domains, mDNS and VPN resolvers.
 * But it blocks a thread and cannot be cancelled, and Node allows only two concurrent calls per
 * process, including worker threads. A child process has its own thread pool and can be killed.
 */
export class ResolverProcess {
  private readonly logger: Pick<Logger, 'warn'>
  private readonly execPath: string
  /** Callbacks of the pending lookups, by name. */
  private readonly pendingCallbacks = new Map<string, LookupCallback>()
  private child: ChildProcess | undefined
  private nextStartMs = 0

  constructor(logger: Pick<Logger, 'warn'>, execPath = process.execPath) {
    this.logger = logger
    this.execPath = execPath
  }

  /**
   * Resolves `name` and calls `callback` asynchronously. The caller must not look up the same name
   * again until the callback has run or the process has been restarted.
   */
  lookup(name: string, callback: LookupCallback): void {
    this.start()
    if (this.child === undefined) return lookUpInProcess(name, callback)
    this.pendingCallbacks.set(name, callback)
    // If file descriptors ran out, the child has no IPC channel. An error event will follow.
    if (this.child.connected) this.child.send({ name, order: getDefaultResultOrder() }, () => {})
  }

  /** Drops all pending lookups and starts a new process right away, ready for the next lookup. */
  restart(): void {
    this.stop()
    this.start()
  }

  /** Kills the child process and returns the lookups that were still pending. */
  stop(): readonly (readonly [string, LookupCallback])[] {
    const pendingLookups = [...this.pendingCallbacks]
    this.pendingCallbacks.clear()
    // A child that failed to spawn has no PID.
    if (this.child?.pid !== undefined) this.child.kill('SIGKILL')
    this.child = undefined
    return pendingLookups
  }

  private start(): void {
    if (this.child !== undefined || performance.now() < this.nextStartMs) return
    try {
      this.child = spawn(this.execPath, isSea() ? [] : ['-e', RESOLVER_SCRIPT], {
        env: {
          ...process.env,
          NODE_OPTIONS: '',
          PIKO_WORKER: 'resolver',
          // libuv uses at most half of its threads for DNS lookups.
          UV_THREADPOOL_SIZE: String(2 * CONCURRENT_LOOKUPS_MAX),
        },
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
        windowsHide: true,
      })
      this.watchChild(this.child)
    } catch (error) {
      this.onStartFailure(describeError(error))
    }
  }

  private watchChild(child: ChildProcess): void {
    let hasStarted = false
    const onExit = (reason: string): void => {
      if (this.child !== child) return
      if (!hasStarted) return this.onStartFailure(reason)
      this.logger.warn('DNS resolver process died', { reason })
      for (const [, callback] of this.stop())
        callback(new Error('the DNS resolver process of the agent exited'))
    }
    child.on('error', (error) => onExit(describeError(error)))
    child.once('exit', (code, signal) => onExit(signal ?? `exit code ${code}`))
    child.on('message', (message: Message) => {
      hasStarted = true
      if (message === 'started' || this.child !== child) return
      const { name, found = [], error } = message
      const callback = this.pendingCallbacks.get(name)
      this.pendingCallbacks.delete(name)
      callback?.(error === null ? found : Object.assign(new Error(error.message), error))
    })
    child.unref()
    child.channel?.unref()
  }

  /**
   * Falls back to in-process lookups when the child process cannot start, for example because of a
   * process or thread limit.
   */
  private onStartFailure(reason: string): void {
    this.logger.warn(
      'failed to start the DNS resolver process; slow lookups may delay other lookups',
      { reason },
    )
    this.nextStartMs = performance.now() + START_RETRY_MS
    for (const [name, callback] of this.stop()) lookUpInProcess(name, callback)
  }
}

function lookUpInProcess(name: string, onResult: LookupCallback): void {
  void lookup(name, { all: true }).catch(toError).then(onResult)
}
