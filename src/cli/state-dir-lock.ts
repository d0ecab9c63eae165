import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { mkdir, readdir, rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import type { Logger } from '#io/log/logger.ts'
import { describeError, errorCode } from '#std/errors.ts'

/** How long to wait for the lock if its owner is not shutting down. */
const ACQUIRE_TIMEOUT_MS = 5_000
/** How often the lock owner scans the state directory for other processes' sockets. */
const WATCH_INTERVAL_MS = 1_000
/** How many scan intervals to wait before assuming that a lock owner on another host is dead. */
const REMOTE_OWNER_TIMEOUT_INTERVALS = 3
const RETRY_MS = 200
/**
 * Probe timeout. An owner that takes longer to reply is busy or frozen, but still holds the lock.
 */
const PROBE_TIMEOUT_MS = 1_000
/**
 * The size of `sun_path` on macOS, minus the terminating NUL. Node silently truncates longer paths.
 */
const SOCKET_PATH_BYTES_MAX = 103

/**
 * `owner.<program>.<pid>.<host>.<boot>.<random>`. The owner's identity is in the file name because
 * a frozen owner cannot report its identity over the socket.
 */
const SOCKET_NAME_PATTERN = /^owner\.([a-z]+)\.(\d+)\.([\w-]*)\.([0-9a-f]{8})\.[0-9a-f]{8}$/

export interface StateDirLockOptions {
  readonly directory: string
  readonly program: 'server' | 'agent' | 'login'
  readonly logger?: Logger
  readonly acquireTimeoutMs?: number
  readonly watchMs?: number
}

interface Owner {
  /** A description of the lock owner, for logs and errors. */
  readonly text: string
  readonly isStopping: boolean
}

/** A placeholder lock owner, used when our socket was removed but no other socket was found. */
const UNKNOWN_OWNER: Owner = { text: 'another program', isStopping: false }

interface LockSocket {
  readonly name: string
  close(): void
}

/**
 * An exclusive lock on a `state_dir`. The owner listens on a Unix socket in the directory, so the
 * kernel tracks whether it is alive. Connecting succeeds as long as the process exists, even if it
 * is frozen or in another container, and is refused after `kill -9`, after a reboot, or in a copy
 * of the directory. The lock does not depend on clocks or process ids.
 *
 *     listen on a new socket ─▶ probe every other socket ─┬─ all dead: remove them; lock acquired
 *        ▲                                                │
 *        └───────── wait ◀── close our socket ◀───────────┴─ one is alive
 *
 * Each process creates its socket before scanning for others, so if two start together, at least
 * one sees the other. Socket names are never reused, so a socket found dead cannot come back to
 * life before it is removed.
 *
 * A socket created on another host (NFS) refuses connections just like a dead one. The owner
 * therefore removes all other sockets once a second, and a process that finds a socket with a
 * different boot id waits 3 s to see whether its own socket disappears. An owner on another host
 * that is frozen for that long loses the lock, and finds out through `lost` when it resumes.
 *
 * Windows has no sockets in directories, so a named pipe derived from the directory's real path is
 * used instead, which only excludes processes on the same machine. If no socket can be created, as
 * in an agent's read-only directory, the process runs without the lock.
 */
export class StateDirLock {
  /**
   * Resolves if another process takes over the directory. This process must then stop writing to
   * it.
   */
  readonly lost: Promise<Error>
  private readonly options: StateDirLockOptions
  private readonly directory: string
  private readonly currentBootId = readBootId()
  private lockSocket: LockSocket | undefined
  /** The error from the last failed attempt to listen. */
  private listenError: unknown
  private state: 'claiming' | 'running' | 'stopping' | 'released' = 'claiming'
  private resolveLockLost: (error: Error) => void = () => {}

  constructor(options: StateDirLockOptions) {
    this.options = options
    this.directory = resolve(options.directory)
    this.lost = new Promise((settle) => (this.resolveLockLost = settle))
  }

  /**
   * Acquires the lock. Rejects if another process still holds the lock after 5 s. The timeout does
   * not apply while that process reports that it is shutting down.
   */
  async acquire(): Promise<void> {
    const { logger, acquireTimeoutMs = ACQUIRE_TIMEOUT_MS } = this.options
    await mkdir(this.directory, { recursive: true, mode: 0o700 }).catch(() => {})
    let deadlineMs = performance.now() + acquireTimeoutMs
    for (let tries = 0, owner; (owner = await this.tryAcquire()) !== undefined; tries++) {
      if (owner.isStopping) deadlineMs = performance.now() + acquireTimeoutMs + RETRY_MS
      if (performance.now() >= deadlineMs) throw this.inUseError(owner)
      if (tries === 0) logger?.info('waiting for state_dir', { owner: owner.text })
      await wait(RETRY_MS * (0.5 + Math.random()))
    }
    if (this.state === 'claiming') this.state = 'running'
    if (this.lockSocket === undefined) {
      const isReadOnly = ['EROFS', 'EACCES'].includes(errorCode(this.listenError) ?? '')
      const logFields = { path: this.directory, reason: describeError(this.listenError) }
      logger?.[isReadOnly ? 'debug' : 'warn']('state_dir is not locked', logFields)
      if (isReadOnly) return
    }
    if (process.platform !== 'win32') void this.watch()
  }

  /** Reports this process as shutting down, so that a successor keeps waiting for the lock. */
  markStopping(): void {
    this.state = 'stopping'
  }

  release(): void {
    this.state = 'released'
    this.closeSocket()
  }

  /** Tries to take the lock. Resolves with the current owner if another process holds it. */
  private async tryAcquire(): Promise<Owner | undefined> {
    this.closeSocket()
    this.lockSocket = await this.listen().catch((error: unknown) => void (this.listenError = error))
    const owner = await (process.platform === 'win32'
      ? this.findPipeOwner()
      : this.findSocketOwner())
    if (owner !== undefined || this.state === 'released') this.closeSocket()
    return owner
  }

  private async findPipeOwner(): Promise<Owner | undefined> {
    if (this.lockSocket !== undefined || errorCode(this.listenError) !== 'EADDRINUSE')
      return undefined
    return { text: 'another piko process', isStopping: (await this.probe('')) === 'stopping' }
  }

  private async findSocketOwner(): Promise<Owner | undefined> {
    const { lockSocket } = this
    const otherSockets = (await this.listSockets()).filter((name) => name !== lockSocket?.name)
    let remoteSocket: string | undefined
    // Prefer to report the actual lock owner over a process that is only trying to acquire the
    // lock.
    let contender: Owner | undefined
    for (const name of otherSockets) {
      const ownerState = await this.probe(name)
      if (ownerState === 'running' || ownerState === 'stopping') {
        return { text: describeOwner(name), isStopping: ownerState === 'stopping' }
      }
      if (ownerState === 'claiming') contender = { text: describeOwner(name), isStopping: false }
      if (ownerState === 'unknown' || SOCKET_NAME_PATTERN.exec(name)?.[4] !== this.currentBootId)
        remoteSocket = name
    }
    if (contender !== undefined || lockSocket === undefined) return contender
    if (remoteSocket !== undefined)
      await wait(REMOTE_OWNER_TIMEOUT_INTERVALS * (this.options.watchMs ?? WATCH_INTERVAL_MS))
    // Remove the other sockets only if ours still exists, because a live owner would have removed
    // ours. Then check ours again, in case a competing process removed it at the same time.
    if ((await this.listSockets()).includes(lockSocket.name)) await this.remove(otherSockets)
    if ((await this.listSockets()).includes(lockSocket.name)) return undefined
    return remoteSocket === undefined
      ? UNKNOWN_OWNER
      : { text: describeOwner(remoteSocket), isStopping: false }
  }

  /** Periodically removes other processes' sockets, and reacquires the lock if ours was removed. */
  private async watch(): Promise<void> {
    for (;;) {
      await wait(this.options.watchMs ?? WATCH_INTERVAL_MS, undefined, { ref: false })
      // A failed scan, e.g. from running out of file descriptors, is no reason to give up the lock.
      const names = await readSocketNames(this.directory).catch(() => undefined)
      if (this.state === 'released') return
      if (names === undefined) continue
      const ourSocket = this.lockSocket?.name ?? ''
      if (names.includes(ourSocket)) await this.remove(names.filter((name) => name !== ourSocket))
      else {
        const owner = await this.tryAcquire()
        if (owner !== undefined && owner !== UNKNOWN_OWNER)
          return this.resolveLockLost(this.inUseError(owner))
      }
    }
  }

  private async listen(): Promise<LockSocket> {
    const host = hostname()
      .replaceAll(/[^\w-]/g, '-')
      .slice(0, 32)
    const randomSuffix = randomBytes(4).toString('hex')
    const name = [
      'owner',
      this.options.program,
      process.pid,
      host,
      this.currentBootId,
      randomSuffix,
    ].join('.')
    const server = createServer((socket) => {
      socket.on('error', () => {}).end(this.state, () => socket.destroy())
    }).unref()
    const { path, free } = openSocketAddress(this.directory, name)
    const close = () => {
      // Closing unlinks the socket by path, so close the server before freeing the path.
      server.close()
      free()
    }
    try {
      // The directory's permissions restrict access. The socket is world-writable because the next
      // owner may run as a different user.
      await once(server.listen({ path, writableAll: true }), 'listening')
    } catch (error) {
      close()
      throw error
    }
    server.on('error', () => {})
    return { name, close }
  }

  private async probe(
    name: string,
  ): Promise<'claiming' | 'running' | 'stopping' | 'dead' | 'unknown'> {
    let address: SocketAddress | undefined
    try {
      address = openSocketAddress(this.directory, name)
      const socket = connect({ path: address.path, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })
      const state = (await socket.toArray()).join('')
      return state === 'claiming' || state === 'stopping' ? state : 'running'
    } catch (error) {
      const code = errorCode(error) ?? ''
      // EAGAIN means that a frozen owner's accept backlog is full.
      if (['ABORT_ERR', 'EAGAIN', 'ECONNRESET'].includes(code)) return 'running'
      return ['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(code) ? 'dead' : 'unknown'
    } finally {
      address?.free()
    }
  }

  private async listSockets(): Promise<string[]> {
    return readSocketNames(this.directory).catch(() => [])
  }

  private async remove(names: readonly string[]): Promise<void> {
    await Promise.allSettled(names.map(async (name) => rm(join(this.directory, name))))
  }

  private closeSocket(): void {
    this.lockSocket?.close()
    this.lockSocket = undefined
  }

  private inUseError({ text }: Owner): Error {
    return new Error(
      `state_dir ${this.directory} is in use by ${text}; stop that process, or give each ` +
        'process its own directory',
    )
  }
}

async function readSocketNames(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter((name) => SOCKET_NAME_PATTERN.test(name))
}

function describeOwner(name: string): string {
  const [, program, pid, host] = SOCKET_NAME_PATTERN.exec(name) ?? []
  return `piko ${program} (process ${pid} on ${host})`
}

/**
 * Returns an id shared by all containers on the same running kernel. Outside Linux, it is derived
 * from the host name.
 */
function readBootId(): string {
  try {
    return sha256Hex(readFileSync('/proc/sys/kernel/random/boot_id', 'utf8')).slice(0, 8)
  } catch {
    return sha256Hex(hostname()).slice(0, 8)
  }
}

function sha256Hex(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

interface SocketAddress {
  readonly path: string
  readonly free: () => void
}

/**
 * Returns a path to `name` that is short enough for a socket. It stays valid until `free` is
 * called.
 */
function openSocketAddress(directory: string, name: string): SocketAddress {
  if (process.platform === 'win32') {
    const id = sha256Hex(realpathSync.native(directory).toLowerCase())
    return { path: `\\\\.\\pipe\\piko-state-${id}`, free: () => {} }
  }
  const path = join(directory, name)
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return { path, free: () => {} }
  if (process.platform === 'linux') {
    const descriptor = openSync(directory, 'r')
    return { path: `/proc/self/fd/${descriptor}/${name}`, free: () => closeSync(descriptor) }
  }
  // Use /tmp, because TMPDIR on macOS is itself too long.
  const symlinkPath = `/tmp/piko-${randomBytes(8).toString('hex')}`
  symlinkSync(directory, symlinkPath)
  return { path: join(symlinkPath, name), free: () => rmSync(symlinkPath, { force: true }) }
}
