import type { Socket } from 'node:net'
import { connect as connectTls, TLSSocket } from 'node:tls'
import type { HostPort } from '../../std/host-port.ts'
import { ownHost } from '../http/head-rewrite.ts'
import { TurnFlush } from '../loop/turn-flush.ts'
import { DIAL_TIMED_OUT, DIAL_TIMEOUT_MS } from '../socket/dial-failure.ts'
import { SocketDialer } from '../socket/socket-dialer.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { GrowthBudget } from './growth-budget.ts'
import { PooledHttp2Connection } from './pooled-http2-connection.ts'

export interface Http2PoolOptions {
  readonly address: HostPort
  /** For a TLS service. Called for every dial. */
  readonly tls: (() => ClientTls) | undefined
  readonly headBytesMax: number
  readonly idleTimeoutMs: number
  /** The maximum age of a connection. 0 is no limit. */
  readonly ageMaxMs: number
  /** Interval of TCP keep-alive probes; 0 is none. */
  readonly keepAliveMs: number
  /** Receives the connection on which the service chose HTTP/1.1. */
  readonly http1: (socket: Socket) => void
}

/** Called once: with a connection that has room, or with the protocol that the service chose. */
export type Http2Obtained = (outcome: PooledHttp2Connection | 'http/1.1' | Error) => void

interface Dial {
  readonly timeout: NodeJS.Timeout
  cancel: () => void
}

/** How long a service that chose HTTP/1.1 is not offered HTTP/2 again. */
const HTTP1_MEMORY_MS = 10 * 60_000
/** The share of the maximum age by which connections may expire sooner. */
const AGE_JITTER = 0.2
/** The most that the windows of all responses of a service grow together. */
const GROWTH_BYTES_MAX = 64 * 1024 * 1024

/**
 * The HTTP/2 connections to one service. The first one with room takes each request, so there is
 * only one until the service's limit of concurrent streams requires another. Requests that come
 * during a dial wait for it together:
 *
 *     obtain ──▶ a connection with room ──────────────────────▶ request
 *        └─▶ waiting ──▶ dial ──ALPN h2─▶ its SETTINGS ───────▶ request
 *                          └─ALPN http/1.1─▶ the pool of HTTP/1.1 connections
 */
export class Http2Pool {
  private readonly options: Http2PoolOptions
  private readonly dialer = new SocketDialer()
  private readonly turn = new TurnFlush()
  private readonly budget = new GrowthBudget(GROWTH_BYTES_MAX)
  private readonly connections = new Set<PooledHttp2Connection>()
  private waiting: Http2Obtained[] = []
  private dialling: Dial | undefined
  private http1UntilMs = 0

  constructor(options: Http2PoolOptions) {
    this.options = options
  }

  /** `obtained` may be called before this returns. */
  obtain(obtained: Http2Obtained): void {
    if (performance.now() < this.http1UntilMs) return obtained('http/1.1')
    for (const connection of this.connections) {
      if (connection.hasRoom) return obtained(connection)
    }
    this.waiting.push(obtained)
    this.dialIfFull()
  }

  /** Closes all connections at once. Requests that wait for one are forgotten. */
  close(): void {
    this.waiting = []
    clearTimeout(this.dialling?.timeout)
    this.dialling?.cancel()
    for (const connection of this.connections) connection.destroy()
  }

  /** Dials for the requests that wait, unless a new connection may still have room for them. */
  private dialIfFull(): void {
    if (this.waiting.length === 0 || this.dialling !== undefined) return
    if (![...this.connections].some(({ isStarting }) => isStarting)) this.dialling = this.dial()
  }

  private dial(): Dial {
    const { address, keepAliveMs } = this.options
    const timeout = setTimeout(() => {
      this.dialling?.cancel()
      this.dialled(DIAL_TIMED_OUT)
    }, DIAL_TIMEOUT_MS)
    const options = {
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
    }
    return { timeout, cancel: this.dialer.dial(address, options, (tcp) => this.connected(tcp)) }
  }

  /** TCP is connected, or failed to. */
  private connected(tcp: Socket | Error): void {
    const { address, tls } = this.options
    if (tls === undefined || tcp instanceof Error) return this.dialled(tcp)
    const socket = connectTls({
      ...tls().connectOptions(address.host),
      socket: tcp,
      ALPNProtocols: ['h2', 'http/1.1'],
    })
    const failed = (error: Error): void => this.dialled(error)
    socket.once('error', failed)
    socket.once('secureConnect', () => {
      socket.off('error', failed)
      this.dialled(socket)
    })
    if (this.dialling !== undefined) this.dialling.cancel = () => socket.destroy()
  }

  private dialled(outcome: Socket | Error): void {
    clearTimeout(this.dialling?.timeout)
    this.dialling = undefined
    if (outcome instanceof Error) {
      this.tellWaiting(outcome)
    } else if (outcome instanceof TLSSocket && outcome.alpnProtocol !== 'h2') {
      this.options.http1(outcome)
      this.useHttp1()
    } else {
      this.open(outcome)
    }
  }

  /** The service wants HTTP/1.1. */
  private useHttp1(): void {
    this.http1UntilMs = performance.now() + HTTP1_MEMORY_MS
    this.tellWaiting('http/1.1')
  }

  private tellWaiting(outcome: 'http/1.1' | Error): void {
    for (const obtained of this.waiting.splice(0)) obtained(outcome)
  }

  private open(socket: Socket): void {
    const { address, tls, headBytesMax, idleTimeoutMs, ageMaxMs } = this.options
    const ageMs = ageMaxMs * (1 - AGE_JITTER * Math.random())
    const connection = new PooledHttp2Connection(socket, {
      scheme: tls === undefined ? 'http' : 'https',
      authority: ownHost(address, tls !== undefined),
      headBytesMax,
      idleTimeoutMs,
      retireAtMs: ageMaxMs === 0 ? Number.POSITIVE_INFINITY : performance.now() + ageMs,
      requiresHttp1: () => this.useHttp1(),
      turn: this.turn,
      budget: this.budget,
      changed: () => this.share(connection),
      closed: (error) => {
        this.connections.delete(connection)
        if (error !== undefined) this.tellWaiting(error)
        this.dialIfFull()
      },
    })
    this.connections.add(connection)
  }

  private share(connection: PooledHttp2Connection): void {
    while (this.waiting.length > 0 && connection.hasRoom) this.waiting.shift()?.(connection)
    this.dialIfFull()
  }
}
