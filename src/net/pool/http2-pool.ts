import type { Socket } from 'node:net'
import { connect as connectTls, TLSSocket } from 'node:tls'
import type { HeldBudget } from '../../std/held-budget.ts'
import type { HostPort } from '../../std/host-port.ts'
import { ownHost } from '../http/head-rewrite.ts'
import { TurnFlush } from '../loop/turn-flush.ts'
import { DIAL_TIMED_OUT, DIAL_TIMEOUT_MS } from '../socket/dial-failure.ts'
import { SocketDialer } from '../socket/socket-dialer.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { GrowthBudget } from './growth-budget.ts'
import { Http2Error, requiresHttp1 } from './http2-error.ts'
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
  /** The service refused a request or a connection because it was not HTTP/1.1. */
  readonly requiresHttp1?: () => void
  /** The most requests that share a connection, if the service allows as many. */
  readonly streamsMax?: number
  /** For the windows of responses, if several pools have one limit. */
  readonly budget?: HeldBudget
}

/** Called once: with a connection that has room, or with the protocol that the service chose. */
export type Http2Obtained = (outcome: PooledHttp2Connection | 'http/1.1' | Error) => void

interface Dial {
  readonly timeout: NodeJS.Timeout
  cancel: () => void
}

interface Waiter {
  readonly obtained: Http2Obtained
  readonly creditBytes: number
}

const STREAMS_MAX = 1_000
/** The share of the maximum age by which connections may expire sooner. */
const AGE_JITTER = 0.2
/** The most that the windows of all responses of a service grow together. */
export const GROWTH_BYTES_MAX = 64 * 1024 * 1024

/**
 * The HTTP/2 connections to one service. The first one with room takes each request, so there is
 * only one until the limit of concurrent streams, or a window that is used up, requires another.
 * Requests that come during a dial wait for it together:
 *
 *     obtain ──▶ a connection with room ──────────────────────▶ request
 *        └─▶ waiting ──▶ dial ──ALPN h2─▶ its SETTINGS ───────▶ request
 *                          └─ALPN http/1.1─▶ the pool of HTTP/1.1 connections
 */
export class Http2Pool {
  private readonly options: Http2PoolOptions
  private readonly dialer = new SocketDialer()
  private readonly turn = new TurnFlush()
  private readonly budget: HeldBudget
  private readonly streamsMax: number
  private readonly connections = new Set<PooledHttp2Connection>()
  private readonly dials = new Set<Dial>()
  private waiting: Waiter[] = []

  constructor(options: Http2PoolOptions) {
    this.options = options
    this.budget = options.budget ?? new GrowthBudget(GROWTH_BYTES_MAX)
    this.streamsMax = options.streamsMax ?? STREAMS_MAX
  }

  /** Its connections, with those that are being dialled. */
  get size(): number {
    return this.connections.size + this.dials.size
  }

  /** A connection that takes a request now, and `creditBytes` of its body. */
  withRoom(creditBytes: number): PooledHttp2Connection | undefined {
    for (const connection of this.connections) {
      if (connection.takes(creditBytes)) return connection
    }
    return undefined
  }

  /**
   * `creditBytes` must fit the first window of a connection. `obtained` may be called before this
   * returns.
   */
  obtain(obtained: Http2Obtained, creditBytes = 0): void {
    const connection = this.withRoom(creditBytes)
    if (connection !== undefined) return obtained(connection)
    this.waiting.push({ obtained, creditBytes })
    this.dialIfFull()
  }

  /** Closes all connections at once. Requests that wait for one are forgotten. */
  close(): void {
    this.waiting = []
    for (const { timeout, cancel } of this.dials) {
      clearTimeout(timeout)
      cancel()
    }
    for (const connection of this.connections) connection.destroy()
  }

  /** The most requests that the connections which have not started yet may take. */
  private get comingRoom(): number {
    let count = this.dials.size
    for (const { isStarting } of this.connections) if (isStarting) count += 1
    return count * this.streamsMax
  }

  /** Dials for the requests that wait, unless new connections may still have room for them. */
  private dialIfFull(): void {
    if (this.waiting.length > 0 && this.waiting.length > this.comingRoom) this.dial()
  }

  private dial(): void {
    const { address, keepAliveMs } = this.options
    const timeout = setTimeout(() => {
      dial.cancel()
      this.dialled(dial, DIAL_TIMED_OUT)
    }, DIAL_TIMEOUT_MS)
    const options = {
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
    }
    const cancel = this.dialer.dial(address, options, (tcp) => this.connected(dial, tcp))
    const dial: Dial = { timeout, cancel }
    this.dials.add(dial)
  }

  /** TCP is connected, or failed to. */
  private connected(dial: Dial, tcp: Socket | Error): void {
    const { address, tls } = this.options
    if (tls === undefined || tcp instanceof Error) return this.dialled(dial, tcp)
    const socket = connectTls({
      ...tls().connectOptions(address.host),
      socket: tcp,
      ALPNProtocols: ['h2', 'http/1.1'],
    })
    const failed = (error: Error): void => this.dialled(dial, error)
    socket.once('error', failed)
    socket.once('secureConnect', () => {
      socket.off('error', failed)
      this.dialled(dial, socket)
    })
    dial.cancel = () => socket.destroy()
  }

  private dialled(dial: Dial, outcome: Socket | Error): void {
    clearTimeout(dial.timeout)
    this.dials.delete(dial)
    if (outcome instanceof Error) {
      this.tellWaiting(outcome)
    } else if (outcome instanceof TLSSocket && outcome.alpnProtocol !== 'h2') {
      this.options.http1(outcome)
      this.tellWaiting('http/1.1')
    } else {
      this.open(outcome)
    }
  }

  /** A connection has not started. That concerns the requests for which no other one is coming. */
  private tellWaiting(outcome: 'http/1.1' | Error): void {
    for (const { obtained } of this.waiting.splice(this.comingRoom)) obtained(outcome)
  }

  private open(socket: Socket): void {
    const { address, tls, headBytesMax, idleTimeoutMs, ageMaxMs } = this.options
    const ageMs = ageMaxMs * (1 - AGE_JITTER * Math.random())
    const connection = new PooledHttp2Connection(socket, {
      scheme: tls === undefined ? 'http' : 'https',
      authority: ownHost(address, tls !== undefined),
      streamsMax: this.streamsMax,
      headBytesMax,
      idleTimeoutMs,
      retireAtMs: ageMaxMs === 0 ? Number.POSITIVE_INFINITY : performance.now() + ageMs,
      requiresHttp1: () => this.options.requiresHttp1?.(),
      turn: this.turn,
      budget: this.budget,
      changed: () => this.share(connection),
      closed: (error) => {
        this.connections.delete(connection)
        const wantsHttp1 = error instanceof Http2Error && requiresHttp1(error.ending)
        if (error !== undefined) this.tellWaiting(wantsHttp1 ? 'http/1.1' : error)
        this.dialIfFull()
      },
    })
    this.connections.add(connection)
  }

  private share(connection: PooledHttp2Connection): void {
    while (this.waiting[0] !== undefined && connection.takes(this.waiting[0].creditBytes)) {
      this.waiting.shift()?.obtained(connection)
    }
    this.dialIfFull()
  }
}
