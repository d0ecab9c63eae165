import { Socket } from 'node:net'
import type { OnReadOpts } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { FairQueue } from '#std/fair-queue.ts'
import type { HostPort } from '#std/host-port.ts'
import type { ProcessMemory } from '../../memory/process-memory.ts'
import type { ResponseMemory } from '../../memory/response-memory.ts'
import { hasSmallBuffer, SERVICE_UNSENT_BYTES_MAX } from '../../memory/socket-buffers.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { ConnectionLimit } from './connection-limit.ts'
import type { HandshakeQueue } from './handshake-queue.ts'
import type { Http1AlpnProbe } from './http1-alpn-probe.ts'
import { PooledSocket } from './pooled-socket.ts'
import type { ConnectionLink, PooledSocketHandler } from './pooled-socket.ts'
import { DIAL_TIMED_OUT, DIAL_TIMEOUT_MS } from '../socket/dial-failure.ts'
import type { DialCallback, ServiceDialer, SocketOptions } from '../socket/socket-dialer.ts'
import type { BatchFlusher } from '../loop/batch-flusher.ts'
import { LoopQuota } from '../loop/loop-quota.ts'

export interface SocketPoolOptions {
  readonly address: HostPort
  /** Opens the TCP connections. The default dialer allows any address. */
  readonly dialer?: ServiceDialer
  /** The connect timeout. Defaults to DIAL_TIMEOUT_MS. */
  readonly dialTimeoutMs?: number
  /** Returns the TLS settings for each dial. Undefined for a plaintext service. */
  readonly tls: (() => ClientTls) | undefined
  /** The maximum number of connections, including others that are dialled through `limit`. */
  readonly connectionsMax?: number | undefined
  readonly limitGroup?: Set<ConnectionLimit> | undefined
  /** Closes one of those other connections. Returns false if none is idle. */
  readonly closeOtherIdle?: () => boolean
  /** The maximum number of idle sockets. */
  readonly idleSocketsMax: number
  /** Idle sockets are closed after this time. */
  readonly idleTimeoutMs: number
  /** The maximum connection age; 0 means unlimited. */
  readonly ageMaxMs: number
  /** Which requests may reuse a keep-alive connection. */
  readonly reuse: 'all' | 'idempotent' | 'none'
  /** The interval of TCP keep-alive probes. 0 disables them. */
  readonly keepAliveMs: number
  readonly flusher: BatchFlusher
  readonly budget?: {
    /** If true, reads are smaller, because the last read of a slow response stays in memory. */
    readonly shouldEconomize: boolean
    readonly memory: Pick<ProcessMemory, 'sockets'>
    /** Chooses the size of each socket's receive buffer. */
    readonly responses: Pick<
      ResponseMemory,
      'needsSmallBuffer' | 'prepareSocket' | 'tryEnlarge' | 'isSurplus'
    >
  }
  /**
   * The cached result of probing the service for HTTP/1.1 support. While the cache says that
   * HTTP/1.1 is supported, each TLS handshake rechecks this with ALPN.
   */
  readonly offer?: Pick<Http1AlpnProbe, 'isHttp1Supported' | 'invalidate'> | undefined
  /** Limits concurrent handshakes with a TLS service. */
  readonly handshakes?: HandshakeQueue | undefined
}

/** The size of a socket's receive buffer. See ResponseMemory. */
export type BufferSize = 'small' | 'ordinary'

interface Dial {
  readonly dialer: ServiceDialer
  readonly options: SocketOptions
}

/**
 * A pool of keep-alive connections to one service. Idle connections are reused in LIFO order,
 * because the service is least likely to have closed the most recently used one. A new
 * connection replaces an idle one, so there are never more than the peak of requests in flight.
 * Small devices have few sockets, and a single-threaded server serves only one.
 *
 *     idle    [ a  b  c ]◀──release──   any request takes c
 *     pinned  { 1f… → d }◀──release──   only requests of the client connection 1f… take d
 *     waiting { 10.0.0.1 → e f }        e and f wait for a handshake; e takes the next socket that
 *                                       10.0.0.1 releases, if that comes sooner
 */
export class SocketPool {
  /** Every connection to the service must be dialled through this limit. */
  readonly limit: ConnectionLimit
  /** The number of sockets that are finishing a request whose client has left. */
  abandonedCount = 0
  /** The number of requests for whose responses memory is reserved. */
  awaitedCount = 0
  private readonly options: SocketPoolOptions
  private readonly quota = new LoopQuota(LONG_RESPONSE_QUOTA_MS)
  private readonly idleSockets: PooledSocket[] = []
  /**
   * Idle sockets that are pinned to one client connection (NTLM or Negotiate authentication), keyed
   * by the connection's id, oldest first.
   */
  private readonly pinnedSockets = new Map<string, PooledSocket>()
  /**
   * Sockets waiting for a TLS handshake slot. If the same client releases a connection in the
   * meantime, a waiting socket reuses that connection instead.
   */
  private readonly waitingSockets = new FairQueue<PooledSocket>()
  /**
   * All sockets read into this buffer. Received bytes are processed or copied before the next read.
   */
  private readonly readBuffer = Buffer.allocUnsafeSlow(READ_BYTES)
  private readonly smallReadBuffer = this.readBuffer.subarray(0, SMALL_READ_BYTES)
  private readonly tinyReadBuffer = this.readBuffer.subarray(0, TINY_READ_BYTES)
  /**
   * The service's estimated keep-alive timeout: the shortest idle time after which it has closed a
   * socket. The estimate expires at `earlyCloseExpiresAtMs`.
   */
  private earlyCloseMs = Number.POSITIVE_INFINITY
  private earlyCloseExpiresAtMs = 0
  private sweepTimer: NodeJS.Timeout | undefined
  private isClosed = false

  constructor(options: SocketPoolOptions) {
    this.options = options
    this.limit = new ConnectionLimit({
      connectionsMax: options.connectionsMax,
      group: options.limitGroup,
      dialer: options.dialer,
      // Requests that wait for a handshake have no connection yet, so as many may stay idle.
      beforeDial: () => this.idleSockets.length > this.waitingSockets.size && this.closeIdle(),
      closeIdle: () =>
        this.closeIdle() || options.closeOtherIdle?.() === true || this.closePinned(),
    })
  }

  get isTls(): boolean {
    return this.options.tls !== undefined
  }

  /** Takes a socket that has been idle for less than `idleMaxMs`, if there is one. */
  take(user: PooledSocketHandler, idleMaxMs: number, size?: BufferSize): PooledSocket | undefined {
    const { idleSockets } = this
    const nowMs = performance.now()
    for (let index = idleSockets.length - 1; index >= 0; index--) {
      const pooledSocket = idleSockets[index] as PooledSocket
      if (nowMs - pooledSocket.idleSinceMs > idleMaxMs) return undefined
      if (size === (pooledSocket.link.hasSmallBuffer ? 'ordinary' : 'small')) continue
      // Unlike `splice`, this allocates nothing.
      idleSockets.copyWithin(index, index + 1).pop()
      if (!pooledSocket.isUsable) continue
      if (pooledSocket.retireAtMs <= nowMs) {
        pooledSocket.destroy()
        continue
      }
      pooledSocket.user = user
      pooledSocket.receivedBytes = 0
      return pooledSocket
    }
    return undefined
  }

  /** Whether an idle socket is pinned to this client connection. */
  hasPinned(connectionId: string): boolean {
    return this.pinnedSockets.has(connectionId)
  }

  /**
   * Takes the idle socket that is pinned to this client connection, regardless of its idle time.
   */
  takePinned(user: PooledSocketHandler, connectionId: string): PooledSocket | undefined {
    const pooledSocket = this.pinnedSockets.get(connectionId)
    if (pooledSocket === undefined) return undefined
    this.pinnedSockets.delete(connectionId)
    if (!pooledSocket.isUsable) return undefined
    pooledSocket.user = user
    pooledSocket.receivedBytes = 0
    return pooledSocket
  }

  /** Closes the socket that is pinned to a client connection, once that connection has closed. */
  unpin(connectionId: string): void {
    this.pinnedSockets.get(connectionId)?.destroy()
    this.pinnedSockets.delete(connectionId)
  }

  /**
   * Returns an idle socket or dials a new one. A request that is not safe to retry gets a new
   * socket if the service might close the idle one before the request arrives. A request that
   * prefers an ordinary buffer takes a small one if no other is idle, but not the reverse.
   */
  acquire(user: PooledSocketHandler, isReplayable: boolean, size?: BufferSize): PooledSocket {
    const { reuse } = this.options
    if (reuse === 'none' || (reuse === 'idempotent' && !isReplayable)) return this.dial(user)
    // A client that already has dials queued gets no idle socket. Otherwise its burst would take
    // every connection that other clients release.
    const hasQueuedDials =
      this.waitingSockets.size > 0 && this.waitingSockets.peek(user.client ?? '') !== undefined
    const mustWait = hasQueuedDials || this.limit.hasWaiters
    const idleMaxMs = this.getIdleMaxMs(isReplayable)
    let pooledSocket = mustWait ? undefined : this.take(user, idleMaxMs, size)
    if (!mustWait && size === 'ordinary') pooledSocket ??= this.take(user, idleMaxMs)
    if (pooledSocket === undefined) return this.dial(user, isReplayable ? 'any' : 'checked')
    if (!isReplayable) this.checkAliveBeforeWrite(pooledSocket)
    return pooledSocket
  }

  private checkAliveBeforeWrite(pooledSocket: PooledSocket): void {
    pooledSocket.checkAliveBeforeWrite(() => {
      this.recordIdleClose(pooledSocket)
      pooledSocket.reuse = 'none'
      this.connect(pooledSocket, this.readOptions(pooledSocket))
    })
  }

  /** Gives an idle connection to a socket that waits at the limit. Returns false if none suits. */
  private tryReuse(pooledSocket: PooledSocket): boolean {
    const { user, reuse } = pooledSocket
    if (user === undefined || reuse === 'none') return false
    const idleSocket = this.take(user, this.getIdleMaxMs(reuse === 'any'))
    if (idleSocket !== undefined) this.handOver(idleSocket, pooledSocket)
    return idleSocket !== undefined
  }

  /**
   * If `releasedSocket` is still idle, hands its connection to the client's first queued socket.
   */
  private handOverToQueued(client: string, releasedSocket: PooledSocket): void {
    const pooledSocket = this.waitingSockets.peek(client)
    const idleIndex = this.idleSockets.lastIndexOf(releasedSocket)
    if (pooledSocket === undefined || idleIndex < 0 || !releasedSocket.isUsable) return
    this.idleSockets.splice(idleIndex, 1)
    this.handOver(releasedSocket, pooledSocket)
  }

  private handOver(idleSocket: PooledSocket, waitingSocket: PooledSocket): void {
    if (waitingSocket.reuse === 'checked') this.checkAliveBeforeWrite(waitingSocket)
    waitingSocket.takeOver(idleSocket)
  }

  /** Opens a new connection. Writes are queued until it is established. */
  dial(user: PooledSocketHandler, reuse: PooledSocket['reuse'] = 'none'): PooledSocket {
    const pooledSocket: PooledSocket = new PooledSocket(user, this.options.flusher, this.quota)
    pooledSocket.reuse = reuse
    pooledSocket.onIdleClose = () => this.recordIdleClose(pooledSocket)
    this.connect(pooledSocket, this.readOptions(pooledSocket))
    return pooledSocket
  }

  private readOptions({ link }: PooledSocket): OnReadOpts {
    return {
      buffer: () => this.getReadBuffer(link),
      callback: (byteCount, buffer) => link.owner.read(buffer.subarray(0, byteCount)),
    }
  }

  /**
   * Node asks ahead of each read, and first before the socket connects. A small receive buffer does
   * not bound a read, because a nearby service refills it meanwhile.
   */
  private getReadBuffer(link: ConnectionLink): Buffer {
    if (!link.owner.hasReceivedData || link.hasSmallBuffer) return this.tinyReadBuffer
    return this.options.budget?.shouldEconomize === true ? this.smallReadBuffer : this.readBuffer
  }

  /** Returns how long a socket may have been idle and still be reused for a request. */
  private getIdleMaxMs(isReplayable: boolean): number {
    if (isReplayable) return Number.POSITIVE_INFINITY
    const hasEstimate = performance.now() < this.earlyCloseExpiresAtMs
    return hasEstimate
      ? Math.min(SAFE_IDLE_MS, this.earlyCloseMs * EARLY_CLOSE_FRACTION)
      : SAFE_IDLE_MS
  }

  /**
   * Records the idle time after which the service closed a socket, to estimate its keep-alive
   * timeout.
   */
  private recordIdleClose({ idleSinceMs }: PooledSocket): void {
    const nowMs = performance.now()
    const idleMs = nowMs - idleSinceMs
    const hasEstimate = nowMs < this.earlyCloseExpiresAtMs
    this.earlyCloseMs = hasEstimate ? Math.min(this.earlyCloseMs, idleMs) : idleMs
    this.earlyCloseExpiresAtMs = nowMs + EARLY_CLOSE_TTL_MS
  }

  /** Dials a connection that can be detached from the pool after a protocol upgrade. */
  dialDetachable(user: PooledSocketHandler): PooledSocket {
    const pooledSocket = new PooledSocket(user, this.options.flusher, this.quota)
    this.connect(pooledSocket, undefined)
    return pooledSocket
  }

  /** Adds an already established connection to the pool. */
  adopt(socket: Socket): void {
    const pooledSocket: PooledSocket = new PooledSocket(undefined, this.options.flusher, this.quota)
    pooledSocket.onIdleClose = () => this.recordIdleClose(pooledSocket)
    this.setMaxAge(pooledSocket)
    this.limitBuffers(pooledSocket, socket)
    pooledSocket.connect(socket)
    this.release(pooledSocket)
  }

  private limitBuffers({ link }: PooledSocket, socket: Socket): void {
    const { budget } = this.options
    budget?.memory.sockets?.limitBoth(socket, SERVICE_UNSENT_BYTES_MAX)
    link.hasSmallBuffer = hasSmallBuffer(socket)
    if (link.hasSmallBuffer) link.tryEnlarge = () => budget?.responses.tryEnlarge(socket) === true
  }

  /**
   * Sets the socket's maximum age, with jitter so that sockets opened together do not expire
   * together.
   */
  private setMaxAge(pooledSocket: PooledSocket): void {
    const { ageMaxMs } = this.options
    const ageMs = ageMaxMs * (1 - AGE_JITTER * Math.random())
    pooledSocket.retireAtMs = ageMaxMs === 0 ? Number.POSITIVE_INFINITY : performance.now() + ageMs
  }

  private connect(pooledSocket: PooledSocket, onread: OnReadOpts | undefined): void {
    const { tls, keepAliveMs, connectionsMax, budget } = this.options
    this.setMaxAge(pooledSocket)
    // Nothing would enlarge the receive buffer of a detached socket.
    const responses = onread && budget?.responses
    const isSmall = responses?.needsSmallBuffer === true
    pooledSocket.link.hasSmallBuffer = isSmall
    pooledSocket.idleSinceMs = performance.now()
    const options: SocketOptions = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
      // A TLS socket has its own buffers.
      ...(onread !== undefined && tls === undefined && { onread }),
      beforeConnect: (socket, family) => responses?.prepareSocket(socket, family, isSmall),
    }
    pooledSocket.dial((done) =>
      this.limit.reserve({
        client: connectionsMax === undefined ? '' : pooledSocket.user?.forwardedClient,
        tryReuse: () => this.tryReuse(pooledSocket),
        start: (dialer) => this.openWithSlot(pooledSocket, { dialer, options }, done),
      }),
    )
  }

  /**
   * Dials once a handshake slot is free. The wait does not count towards the dial timeout, because
   * one client's burst would then make the service appear unreachable to all clients.
   */
  private openWithSlot(pooledSocket: PooledSocket, dial: Dial, done: DialCallback): () => void {
    const { handshakes: handshakeQueue } = this.options
    if (handshakeQueue === undefined) return this.open(pooledSocket, dial, done)
    const client = pooledSocket.user?.client ?? ''
    const mayTakeOver = handshakeQueue.isFull && pooledSocket.reuse !== 'none'
    const ticket = mayTakeOver ? this.waitingSockets.add(client, pooledSocket) : undefined
    let cancel: (() => void) | undefined
    const dequeue = handshakeQueue.add(client, (release) => {
      this.waitingSockets.remove(ticket)
      const cancelDial = this.open(pooledSocket, dial, (outcome) => {
        if (outcome instanceof Socket) outcome.once('secureConnect', release).once('close', release)
        else release()
        done(outcome)
      })
      cancel = () => {
        cancelDial()
        release()
      }
    })
    return () => {
      this.waitingSockets.remove(ticket)
      dequeue()
      cancel?.()
    }
  }

  /** Dials within the timeout. Returns a function that cancels the dial. */
  private open(
    pooledSocket: PooledSocket,
    { dialer, options }: Dial,
    done: DialCallback,
  ): () => void {
    pooledSocket.isQueued = false
    const { address, tls, dialTimeoutMs = DIAL_TIMEOUT_MS } = this.options
    const host = address.host === '' ? 'localhost' : address.host
    let tlsSocket: Socket | undefined
    const timer = setTimeout(() => {
      cancel()
      if (tlsSocket === undefined) done(DIAL_TIMED_OUT)
      else tlsSocket.destroy(DIAL_TIMED_OUT)
    }, dialTimeoutMs).unref()
    const stopTimer = (): void => clearTimeout(timer)
    let cancel = dialer.dial({ ...address, host }, options, (outcome) => {
      cancel = () => {}
      if (outcome instanceof Socket) this.limitBuffers(pooledSocket, outcome)
      if (tls === undefined || !(outcome instanceof Socket)) {
        stopTimer()
        return done(outcome)
      }
      tlsSocket = this.startTls({ ...tls().connectOptions(host), socket: outcome })
      done(tlsSocket.once('secureConnect', stopTimer).once('close', stopTimer))
    })
    return () => {
      stopTimer()
      cancel()
    }
  }

  private startTls(options: ConnectionOptions): Socket {
    const { offer: http1Offer } = this.options
    if (http1Offer?.isHttp1Supported !== true) return connectTls(options)
    const socket = connectTls({ ...options, ALPNProtocols: ['http/1.1'] })
    const verifyPeer = (): void => {
      if (socket.alpnProtocol !== 'http/1.1') http1Offer.invalidate()
    }
    return socket.once('error', verifyPeer).once('secureConnect', () => {
      socket.off('error', verifyPeer)
      verifyPeer()
    })
  }

  /** Returns a socket to the pool after a complete exchange. */
  release(pooledSocket: PooledSocket): void {
    const nowMs = performance.now()
    if (!this.shouldKeep(pooledSocket, nowMs)) {
      pooledSocket.destroy()
      return
    }
    if (this.waitingSockets.size > 0) {
      const client = pooledSocket.user?.client ?? ''
      // Hand the socket over asynchronously, because it may still be closed if extra bytes follow
      // the response.
      setImmediate(() => this.handOverToQueued(client, pooledSocket))
    }
    pooledSocket.user = undefined
    pooledSocket.isReused = true
    pooledSocket.idleSinceMs = nowMs
    if (pooledSocket.pinnedConnectionId === undefined) this.idleSockets.push(pooledSocket)
    else this.keepPinned(pooledSocket.pinnedConnectionId, pooledSocket)
    this.sweepTimer ??= setInterval(() => this.sweep(), SWEEP_INTERVAL_MS).unref()
    this.limit.wake()
  }

  private shouldKeep(pooledSocket: PooledSocket, nowMs: number): boolean {
    const { link, retireAtMs, idleSinceMs } = pooledSocket
    const { reuse, idleSocketsMax, budget } = this.options
    if (this.isClosed || pooledSocket.isUnreusable || !pooledSocket.isUsable) return false
    // NTLM and Negotiate authenticate the connection, and closing it would lose the login.
    if (pooledSocket.pinnedConnectionId !== undefined) return true
    if (reuse === 'none' || this.idleSockets.length >= idleSocketsMax) return false
    if (retireAtMs <= nowMs) return false
    return link.hasSmallBuffer || budget?.responses.isSurplus(nowMs - idleSinceMs) !== true
  }

  /** Closes the unpinned connection that has been idle longest. Returns false if there is none. */
  private closeIdle(): boolean {
    let oldest = this.idleSockets.shift()
    while (oldest?.isUsable === false) oldest = this.idleSockets.shift()
    oldest?.destroy()
    return oldest !== undefined
  }

  /** Closes the pinned connection that has been idle longest. */
  private closePinned(): boolean {
    for (const [connectionId, { isUsable }] of this.pinnedSockets) {
      this.unpin(connectionId)
      if (isUsable) return true
    }
    return false
  }

  /** Closes the idle sockets. Sockets in use are closed when they are released. */
  close(): void {
    this.isClosed = true
    for (const pooledSocket of [...this.idleSockets.splice(0), ...this.pinnedSockets.values()])
      pooledSocket.destroy()
    this.pinnedSockets.clear()
    this.stopSweeping()
  }

  /**
   * Pins a socket to a client connection, so that all its requests use the authenticated
   * connection. Pinned sockets have a separate limit, so they do not displace other idle sockets.
   */
  private keepPinned(connectionId: string, pooledSocket: PooledSocket): void {
    this.unpin(connectionId)
    this.pinnedSockets.set(connectionId, pooledSocket)
    if (this.pinnedSockets.size <= this.options.idleSocketsMax) return
    for (const oldestId of this.pinnedSockets.keys()) return this.unpin(oldestId)
  }

  /** Closes sockets that have exceeded the idle timeout. The oldest sockets come first. */
  private sweep(): void {
    const idleCutoffMs = performance.now() - this.options.idleTimeoutMs
    const firstFreshIndex = this.idleSockets.findIndex(
      ({ idleSinceMs }) => idleSinceMs >= idleCutoffMs,
    )
    for (const pooledSocket of this.idleSockets.splice(
      0,
      firstFreshIndex === -1 ? this.idleSockets.length : firstFreshIndex,
    )) {
      pooledSocket.destroy()
    }
    for (const [connectionId, { idleSinceMs }] of this.pinnedSockets) {
      if (idleSinceMs >= idleCutoffMs) break
      this.unpin(connectionId)
    }
    if (this.idleSockets.length + this.pinnedSockets.size === 0) this.stopSweeping()
  }

  private stopSweeping(): void {
    clearInterval(this.sweepTimer)
    this.sweepTimer = undefined
  }
}

const SWEEP_INTERVAL_MS = 1_000

/**
 * The time per event-loop iteration for reading long responses. The real cost is several times
 * higher, because Node decrypts TLS records outside the timed reads.
 */
const LONG_RESPONSE_QUOTA_MS = 0.1

/**
 * A request that is not safe to retry only reuses connections that have been idle for less than
 * this.
 */
const SAFE_IDLE_MS = 1_000
/**
 * A non-retryable request only reuses sockets that have been idle for less than this fraction of
 * the service's observed keep-alive timeout.
 */
const EARLY_CLOSE_FRACTION = 0.1
const EARLY_CLOSE_TTL_MS = 60_000

/** Jitter for the maximum connection age, which is randomly shortened by up to this fraction. */
const AGE_JITTER = 0.2

const READ_BYTES = 64 * 1024
const SMALL_READ_BYTES = 16 * 1024
const TINY_READ_BYTES = 4 * 1024
