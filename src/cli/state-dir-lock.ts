import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { mkdir, readdir, rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import type { Logger } from '../log/logger.ts'
import { describeError, errorCode } from '../std/errors.ts'

/** How long a process waits for an owner that is not stopping. */
const PATIENCE_MS = 5_000
/** How often the owner looks at the directory. */
const WATCH_MS = 1_000
/** An owner on another host has to show itself within so many of its looks. */
const WATCHES_MAX = 3
const RETRY_MS = 200
/** An owner that takes longer to answer is busy or frozen, and still the owner. */
const ANSWER_MS = 1_000
/** The size of `sun_path` on macOS, less its final zero. Node cuts longer paths silently. */
const SOCKET_PATH_MAX = 103

/** `owner.<program>.<pid>.<host>.<boot>.<random>`; a frozen owner could not tell its name. */
const SOCKET_NAME = /^owner\.([a-z]+)\.(\d+)\.([\w-]*)\.([0-9a-f]{8})\.[0-9a-f]{8}$/

export interface StateDirLockOptions {
  readonly folder: string
  readonly program: 'server' | 'agent'
  readonly logger: Logger
  readonly patienceMs?: number
  readonly watchMs?: number
}

interface Owner {
  /** Who it is, for the operator. */
  readonly text: string
  readonly isStopping: boolean
}

/** Something has removed the socket of this process, but no other socket was seen. */
const UNSEEN: Owner = { text: 'another program', isStopping: false }

interface Claim {
  readonly name: string
  close(): void
}

/**
 * Makes one process the owner of a `state_dir`. The owner listens on a Unix socket in the
 * directory, so the kernel knows whether it is alive: a connection succeeds while the process
 * exists, even if it is frozen or in another container, and is refused after `kill -9`, after a
 * reboot, and in a copy of the directory. No clock and no process id decides.
 *
 *     listen on a socket of its own ─▶ connect to each other socket ─┬─ all dead: remove them, own
 *        ▲                                                           │
 *        └────────────── wait ◀── close its own ◀────────────────────┴─ one is alive
 *
 * Each process shows its socket before it looks for others, so of two that start together at least
 * one sees the other. Names are never used twice, so nobody removes a socket that has come to life.
 *
 * A socket of another host (NFS) refuses connections as a dead one does. Therefore the owner
 * removes all other sockets once a second, and a process that finds a socket from another boot
 * waits 3 s to see whether its own disappears. An owner on another host that is frozen for that
 * long loses the directory, and learns it from `lost` when it wakes.
 *
 * Windows has no sockets in directories. There a named pipe stands for the directory's real path,
 * which protects it on one machine. Where no socket can be made, as in the read-only directory of
 * an agent, the process runs without owning the directory.
 */
export class StateDirLock {
  /** Resolves if another process has taken the directory. This one must then write no more. */
  readonly lost: Promise<Error>
  private readonly options: StateDirLockOptions
  private readonly folder: string
  private readonly boot = bootId()
  private claim: Claim | undefined
  /** Why this process could not listen. */
  private obstacle: unknown
  private state: 'claiming' | 'running' | 'stopping' | 'released' = 'claiming'
  private lose: (error: Error) => void = () => {}

  constructor(options: StateDirLockOptions) {
    this.options = options
    this.folder = resolve(options.folder)
    this.lost = new Promise((settle) => (this.lose = settle))
  }

  /** Waits 5 s for an owner to end, and as long as it says that it is stopping. Then it rejects. */
  async acquire(): Promise<void> {
    const { logger, patienceMs = PATIENCE_MS } = this.options
    await mkdir(this.folder, { recursive: true, mode: 0o700 }).catch(() => {})
    let deadlineMs = performance.now() + patienceMs
    for (let tries = 0, owner; (owner = await this.attempt()) !== undefined; tries++) {
      if (owner.isStopping) deadlineMs = performance.now() + patienceMs + RETRY_MS
      if (performance.now() >= deadlineMs) throw this.inUse(owner)
      if (tries === 0) logger.info('waiting for state_dir', { owner: owner.text })
      await wait(RETRY_MS * (0.5 + Math.random()))
    }
    if (this.state === 'claiming') this.state = 'running'
    if (this.claim === undefined) {
      const isReadOnly = ['EROFS', 'EACCES'].includes(errorCode(this.obstacle) ?? '')
      const about = { path: this.folder, reason: describeError(this.obstacle) }
      logger[isReadOnly ? 'debug' : 'warn']('state_dir is not locked', about)
      if (isReadOnly) return
    }
    if (process.platform !== 'win32') void this.watch()
  }

  /** Lets a successor wait for this process. */
  stopping(): void {
    this.state = 'stopping'
  }

  release(): void {
    this.state = 'released'
    this.withdraw()
  }

  /** Resolves with the other owner, if there is one. */
  private async attempt(): Promise<Owner | undefined> {
    this.withdraw()
    this.claim = await this.listen().catch((error: unknown) => void (this.obstacle = error))
    const owner = await (process.platform === 'win32' ? this.ownerOfPipe() : this.ownerOfSockets())
    if (owner !== undefined || this.state === 'released') this.withdraw()
    return owner
  }

  private async ownerOfPipe(): Promise<Owner | undefined> {
    if (this.claim !== undefined || errorCode(this.obstacle) !== 'EADDRINUSE') return undefined
    return { text: 'another piko', isStopping: (await this.ask('')) === 'stopping' }
  }

  private async ownerOfSockets(): Promise<Owner | undefined> {
    const { claim } = this
    const others = (await this.sockets()).filter((name) => name !== claim?.name)
    let distant: string | undefined
    // One that only tries, too, is named last: the operator needs to know the owner.
    let rival: Owner | undefined
    for (const name of others) {
      const answer = await this.ask(name)
      if (answer === 'running' || answer === 'stopping') {
        return { text: ownerText(name), isStopping: answer === 'stopping' }
      }
      if (answer === 'claiming') rival = { text: ownerText(name), isStopping: false }
      if (answer === 'unknown' || SOCKET_NAME.exec(name)?.[4] !== this.boot) distant = name
    }
    if (rival !== undefined || claim === undefined) return rival
    if (distant !== undefined) await wait(WATCHES_MAX * (this.options.watchMs ?? WATCH_MS))
    // Check before and after the removal: the first check spares a living owner's socket, and the
    // second one notices a process that did the same at the same time.
    if ((await this.sockets()).includes(claim.name)) await this.remove(others)
    if ((await this.sockets()).includes(claim.name)) return undefined
    return distant === undefined ? UNSEEN : { text: ownerText(distant), isStopping: false }
  }

  /** Turns other processes away, and claims the directory again if the socket was removed. */
  private async watch(): Promise<void> {
    for (;;) {
      await wait(this.options.watchMs ?? WATCH_MS, undefined, { ref: false })
      // A failure to look, such as a lack of descriptors, is no reason to give up the socket.
      const names = await socketsIn(this.folder).catch(() => undefined)
      if (this.state === 'released') return
      if (names === undefined) continue
      const own = this.claim?.name ?? ''
      if (names.includes(own)) await this.remove(names.filter((name) => name !== own))
      else {
        const owner = await this.attempt()
        if (owner !== undefined && owner !== UNSEEN) return this.lose(this.inUse(owner))
      }
    }
  }

  private async listen(): Promise<Claim> {
    const host = hostname()
      .replaceAll(/[^\w-]/g, '-')
      .slice(0, 32)
    const random = randomBytes(4).toString('hex')
    const name = ['owner', this.options.program, process.pid, host, this.boot, random].join('.')
    const server = createServer((socket) => {
      socket.on('error', () => {}).end(this.state, () => socket.destroy())
    }).unref()
    const { path, free } = socketAddress(this.folder, name)
    const close = () => {
      // Closing removes the socket by its path, so the path must still lead there.
      server.close()
      free()
    }
    try {
      // The mode of the directory keeps strangers out. Its next owner may be another user.
      await once(server.listen({ path, writableAll: true }), 'listening')
    } catch (error) {
      close()
      throw error
    }
    server.on('error', () => {})
    return { name, close }
  }

  private async ask(
    name: string,
  ): Promise<'claiming' | 'running' | 'stopping' | 'dead' | 'unknown'> {
    let address: SocketAddress | undefined
    try {
      address = socketAddress(this.folder, name)
      const socket = connect({ path: address.path, signal: AbortSignal.timeout(ANSWER_MS) })
      const state = (await socket.toArray()).join('')
      return state === 'claiming' || state === 'stopping' ? state : 'running'
    } catch (error) {
      const code = errorCode(error) ?? ''
      // EAGAIN: the queue of a frozen owner is full.
      if (['ABORT_ERR', 'EAGAIN', 'ECONNRESET'].includes(code)) return 'running'
      return ['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(code) ? 'dead' : 'unknown'
    } finally {
      address?.free()
    }
  }

  private async sockets(): Promise<string[]> {
    return socketsIn(this.folder).catch(() => [])
  }

  private async remove(names: readonly string[]): Promise<void> {
    await Promise.allSettled(names.map(async (name) => rm(join(this.folder, name))))
  }

  private withdraw(): void {
    this.claim?.close()
    this.claim = undefined
  }

  private inUse({ text }: Owner): Error {
    return new Error(
      `state_dir ${this.folder} is in use by ${text}; stop that process, or give each process ` +
        'a directory of its own',
    )
  }
}

async function socketsIn(folder: string): Promise<string[]> {
  return (await readdir(folder)).filter((name) => SOCKET_NAME.test(name))
}

function ownerText(name: string): string {
  const [, program, pid, host] = SOCKET_NAME.exec(name) ?? []
  return `piko ${program} (process ${pid} on ${host})`
}

/** Is the same for all containers on one running kernel. Without Linux, it stands for the host. */
function bootId(): string {
  try {
    return hashOf(readFileSync('/proc/sys/kernel/random/boot_id', 'utf8')).slice(0, 8)
  } catch {
    return hashOf(hostname()).slice(0, 8)
  }
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

interface SocketAddress {
  readonly path: string
  readonly free: () => void
}

/** Returns a path that is short enough for a socket, and leads to `name` until `free` is called. */
function socketAddress(folder: string, name: string): SocketAddress {
  if (process.platform === 'win32') {
    const id = hashOf(realpathSync.native(folder).toLowerCase())
    return { path: `\\\\.\\pipe\\piko-state-${id}`, free: () => {} }
  }
  const path = join(folder, name)
  if (Buffer.byteLength(path) <= SOCKET_PATH_MAX) return { path, free: () => {} }
  if (process.platform === 'linux') {
    const descriptor = openSync(folder, 'r')
    return { path: `/proc/self/fd/${descriptor}/${name}`, free: () => closeSync(descriptor) }
  }
  // The TMPDIR of macOS is too long itself.
  const link = `/tmp/piko-${randomBytes(8).toString('hex')}`
  symlinkSync(folder, link)
  return { path: join(link, name), free: () => rmSync(link, { force: true }) }
}
