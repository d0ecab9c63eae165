import type { Socket } from 'node:net'
import { connect as connectTls, TLSSocket } from 'node:tls'
import type { ReceiveBudget } from '#std/receive-budget.ts'
import type { HostPort } from '#std/host-port.ts'
import type { ProcessMemory } from '../../memory/process-memory.ts'
import { formatServiceHost } from '../http/head-rewrite.ts'
import { BatchFlusher } from '../loop/batch-flusher.ts'
import { DIAL_TIMED_OUT, DIAL_TIMEOUT_MS } from '../socket/dial-failure.ts'
import type { ServiceDialer } from '../socket/socket-dialer.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { ConnectionLimit } from './connection-limit.ts'
import { Http2Error, requiresHttp1 } from './http2-error.ts'
import { PooledHttp2Connection } from './pooled-http2-connection.ts'

export interface Http2PoolOptions {
  readonly address: HostPort
  /** Returns the current TLS settings for each dial. Undefined for a plaintext service. */
  readonly tls: (() => ClientTls) | undefined
  readonly limit?: ConnectionLimit
  readonly headBytesMax: number
  readonly idleTimeoutMs: number
  /** The maximum connection age; 0 means unlimited. */
  readonly ageMaxMs: number
  /** The TCP keep-alive interval; 0 disables it. */
  readonly keepAliveMs: number
  /** Receives a connection on which the service negotiated HTTP/1.1. */
  readonly onHttp1Socket: (socket: Socket) => void
  /** Called when the service rejects a request or connection with HTTP_1_1_REQUIRED. */
  readonly requiresHttp1?: () => void
  /** Maximum concurrent requests per connection. The service's own limit may be lower. */
  readonly streamsMax?: number
  /**
   * Limits the total growth of receive windows. Pass the same instance to share the limit between
   * pools.
   */
  readonly budget?: ReceiveBudget
  /** If set, connections get bounded socket buffers, and read slowly while it is nearly full. */
  readonly memory?: ProcessMemory
}

/** Called once, with an available connection, 'http/1.1' if the service chose that, or an error. */
export type Http2AcquireCallback = (outcome: PooledHttp2Connection | 'http/1.1' | Error) => void

interface PendingDial {
  /** Starts when the connection limit permits the dial. */
  timeout?: NodeJS.Timeout
  cancel: () => void
}

interface Waiter {
  readonly callback: Http2AcquireCallback
  readonly creditBytes: number
  readonly isActive: (() => boolean) | undefined
}

const STREAMS_MAX = 1_000
/** The fraction of the maximum age by which a connection may randomly expire early. */
const AGE_JITTER = 0.2

/**
 * A pool of HTTP/2 connections to one service. Each request goes to the first connection with
 * capacity, so a second is opened only when the first reaches its stream limit or exhausts its send
 * window. Requests that arrive during a dial share that dial:
 *
 *     acquire ──▶ an available connection ─────────────────────▶ request
 *        └─▶ queued ──▶ dial ──ALPN h2─▶ its SETTINGS ─────────▶ request
 *                         └─ALPN http/1.1─▶ the HTTP/1.1 connection pool
 */
export class Http2Pool {
  private readonly options: Http2PoolOptions
  private readonly limit: ConnectionLimit
  private readonly flusher = new BatchFlusher()
  private readonly streamsMax: number
  private readonly connections = new Set<PooledHttp2Connection>()
  private readonly pendingDials = new Set<PendingDial>()
  private waiters: Waiter[] = []

  constructor(options: Http2PoolOptions) {
    this.options = options
    this.limit = options.limit ?? new ConnectionLimit()
    this.streamsMax = options.streamsMax ?? STREAMS_MAX
  }

  /** The number of connections, including pending dials. */
  get size(): number {
    return this.connections.size + this.pendingDials.size
  }

  /** Finds a connection with a free stream and at least `creditBytes` of send window. */
  findAvailable(creditBytes: number): PooledHttp2Connection | undefined {
    for (const connection of this.connections) {
      if (connection.canAccept(creditBytes)) return connection
    }
    return undefined
  }

  /**
   * Acquires a connection, dialling if needed. `creditBytes` must fit in a connection's initial
   * window. `callback` may run synchronously, and may never run once `isActive` returns false.
   */
  acquire(callback: Http2AcquireCallback, creditBytes = 0, isActive?: () => boolean): void {
    const connection = this.findAvailable(creditBytes)
    if (connection !== undefined) return callback(connection)
    while (this.waiters[0]?.isActive?.() === false) this.waiters.shift()
    this.waiters.push({ callback, creditBytes, isActive })
    this.dialIfFull()
  }

  /** Closes one idle connection. Returns false if there is none. */
  closeIdle(): boolean {
    const connection = [...this.connections].find(({ isIdle }) => isIdle)
    connection?.retire()
    return connection !== undefined
  }

  /** Closes all connections immediately. Pending callbacks are never called. */
  close(): void {
    this.waiters = []
    for (const { timeout, cancel } of this.pendingDials) {
      clearTimeout(timeout)
      cancel()
    }
    for (const connection of this.connections) connection.destroy()
  }

  /** The maximum number of requests that connections still being established could accept. */
  private get pendingCapacity(): number {
    let count = this.pendingDials.size
    for (const { isStarting } of this.connections) if (isStarting) count += 1
    return count * this.streamsMax
  }

  /** Dials unless the connections being established may have enough capacity for all waiters. */
  private dialIfFull(): void {
    if (this.waiters.length > 0 && this.waiters.length > this.pendingCapacity) this.dial()
  }

  private dial(): void {
    const dial: PendingDial = { cancel: () => {} }
    this.pendingDials.add(dial)
    dial.cancel = this.limit.reserve({
      start: (dialer) => this.connect(dial, dialer),
      // Open connections may have served the requests in the meantime.
      tryReuse: () =>
        this.waiters.length <= this.pendingCapacity - this.streamsMax &&
        this.pendingDials.delete(dial),
    })
  }

  private connect(dial: PendingDial, dialer: ServiceDialer): () => void {
    const { address, keepAliveMs } = this.options
    dial.timeout = setTimeout(() => {
      dial.cancel()
      this.onDialled(dial, DIAL_TIMED_OUT)
    }, DIAL_TIMEOUT_MS)
    const options = {
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
    }
    return dialer.dial(address, options, (tcpResult) => this.onConnected(dial, tcpResult))
  }

  /** Handles the result of the TCP dial, and starts the TLS handshake if needed. */
  private onConnected(dial: PendingDial, tcpResult: Socket | Error): void {
    const { address, tls } = this.options
    if (tls === undefined || tcpResult instanceof Error) return this.onDialled(dial, tcpResult)
    const socket = connectTls({
      ...tls().connectOptions(address.host),
      socket: tcpResult,
      ALPNProtocols: ['h2', 'http/1.1'],
    })
    const onError = (error: Error): void => this.onDialled(dial, error)
    socket.once('error', onError)
    socket.once('secureConnect', () => {
      socket.off('error', onError)
      this.onDialled(dial, socket)
    })
    dial.cancel = () => socket.destroy()
  }

  private onDialled(dial: PendingDial, outcome: Socket | Error): void {
    clearTimeout(dial.timeout)
    this.pendingDials.delete(dial)
    if (outcome instanceof Error) {
      this.notifyWaiters(outcome)
    } else if (outcome instanceof TLSSocket && outcome.alpnProtocol !== 'h2') {
      this.options.onHttp1Socket(outcome)
      this.notifyWaiters('http/1.1')
    } else {
      this.open(outcome)
    }
  }

  /**
   * Passes a dial error or an HTTP/1.1 fallback to the waiting requests that no other pending
   * connection can serve.
   */
  private notifyWaiters(outcome: 'http/1.1' | Error): void {
    for (const { callback } of this.waiters.splice(this.pendingCapacity)) callback(outcome)
  }

  private open(socket: Socket): void {
    const { address, tls, headBytesMax, idleTimeoutMs, ageMaxMs } = this.options
    const ageMs = ageMaxMs * (1 - AGE_JITTER * Math.random())
    this.options.memory?.sockets?.limitBoth(socket)
    const connection = new PooledHttp2Connection(socket, {
      scheme: tls === undefined ? 'http' : 'https',
      authority: formatServiceHost(address, tls !== undefined),
      streamsMax: this.streamsMax,
      headBytesMax,
      idleTimeoutMs,
      retireAtMs: ageMaxMs === 0 ? Number.POSITIVE_INFINITY : performance.now() + ageMs,
      requiresHttp1: () => this.options.requiresHttp1?.(),
      isReplaceable: () => !this.limit.isFull,
      flusher: this.flusher,
      budget: this.options.budget,
      memory: this.options.memory,
      onCapacityChange: () => this.serveWaiters(connection),
      onClosed: (error) => {
        this.connections.delete(connection)
        const wantsHttp1 = error instanceof Http2Error && requiresHttp1(error.closeCause)
        if (error !== undefined) this.notifyWaiters(wantsHttp1 ? 'http/1.1' : error)
        this.dialIfFull()
      },
    })
    this.connections.add(connection)
  }

  private serveWaiters(connection: PooledHttp2Connection): void {
    while (this.waiters[0] !== undefined && connection.canAccept(this.waiters[0].creditBytes)) {
      this.waiters.shift()?.callback(connection)
    }
    if (connection.isIdle) this.limit.wake()
    this.dialIfFull()
  }
}
