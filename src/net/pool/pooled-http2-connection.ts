import type { Socket } from 'node:net'
import type { Cause } from '../../http2/cause.ts'
import { ClientConnection } from '../../http2/client-connection.ts'
import { DEFAULT_CONNECTION_CONFIG } from '../../http2/config.ts'
import type { HeldBudget } from '../../std/held-budget.ts'
import type { ConnectionHost } from '../../http2/connection.ts'
import { ErrorCode } from '../../http2/frame/frame.ts'
import type { RequestHead } from '../../http2/message.ts'
import type { Stream, StreamHandler } from '../../http2/stream/stream.ts'
import { assert } from '../../std/assert.ts'
import type { TurnFlush } from '../loop/turn-flush.ts'
import { DIAL_TIMED_OUT } from '../socket/dial-failure.ts'
import { Http2Error, requiresHttp1 } from './http2-error.ts'
import { Http2Socket } from './http2-socket.ts'

const FIELDS_MAX = 2_000

/**
 * Requests that either side may reset on one connection. Servers end a connection, with all other
 * requests on it, when there are too many: nginx when 385 streams arrive at once, and Node after
 * 1,000 requests that were cancelled or malformed.
 */
const RESETS_MAX = 100

/**
 * Bytes of bodies that the service may have discarded, on one connection. nginx takes 8 MiB of them
 * for a flood, and ends the connection.
 */
const UNREAD_BYTES_MAX = 6 * 1024 * 1024

/** A cancelled request that waited for so long without a byte from the service is a bad sign. */
const SILENCE_MS = 1_000

/** A service begins with its SETTINGS (RFC 9113 §3.4), which must allow a request. */
const SETTINGS_TIMEOUT_MS = 10_000

const TICK_MS = 1_000

export interface Http2ConnectionOptions {
  readonly scheme: 'http' | 'https'
  /** For requests without a host. */
  readonly authority: string
  /** The most requests at once, if the service allows as many. */
  readonly streamsMax: number
  readonly headBytesMax: number
  /** How long it is kept without a request; 0 is no limit. */
  readonly idleTimeoutMs: number
  /** When it gets no more requests; those in progress are completed. */
  readonly retireAtMs: number
  readonly turn: TurnFlush
  readonly budget: HeldBudget
  /** The service refused a request because it was not HTTP/1.1. */
  readonly requiresHttp1: () => void
  /** The connection may have room now. */
  readonly changed: () => void
  /** The last call, with an error if the connection never had room. */
  readonly closed: (error: Error | undefined) => void
}

/**
 * A connection to a service that speaks HTTP/2 (RFC 9113), shared by many requests. It takes none
 * before the service has said how many it allows, so that none is refused for that reason.
 */
export class PooledHttp2Connection implements ConnectionHost {
  private readonly options: Http2ConnectionOptions
  private readonly socket: Http2Socket
  private readonly core: ClientConnection
  private readonly ticker: NodeJS.Timeout
  /** Runs until the connection has room for the first time. */
  private deadline: NodeJS.Timeout | undefined
  private isLate = false
  private resetCount = 0
  private unreadBytes = 0
  private usedMs = performance.now()
  /** The time of the first request after the service's last byte. */
  private silentSinceMs: number | undefined
  /** Whether it has completed a request, so that the service may have closed it meanwhile. */
  hasServed = false

  constructor(socket: Socket, options: Http2ConnectionOptions) {
    this.options = options
    this.socket = new Http2Socket(socket, options.turn)
    const config = {
      ...DEFAULT_CONNECTION_CONFIG,
      streamsMax: options.streamsMax,
      headBytesMax: options.headBytesMax,
      fieldsMax: FIELDS_MAX,
      // The windows and the budget bound the memory. A slow client is no reason for a reset.
      heldBytesMax: Number.POSITIVE_INFINITY,
      budget: options.budget,
    }
    this.core = new ClientConnection(config, this, performance.now())
    this.socket.start(this.core, () => this.received())
    this.ticker = setInterval(() => this.tick(), TICK_MS).unref()
    this.deadline = setTimeout(() => {
      this.isLate = true
      this.core.close(ErrorCode.none)
    }, SETTINGS_TIMEOUT_MS).unref()
  }

  /** Whether it still waits for settings that allow a request. */
  get isStarting(): boolean {
    return this.deadline !== undefined
  }

  /** Whether it takes another request now. */
  get hasRoom(): boolean {
    if (this.isStarting) return false
    // However short its life, a connection serves the requests that waited for it.
    if (this.core.hasOpened && performance.now() >= this.options.retireAtMs) this.retire()
    return this.core.canOpen
  }

  /**
   * Whether it has room, and credit for these bytes. Go's server returns the credit of a connection
   * only when a handler reads, so a body that one has not read holds up all others.
   */
  takes(creditBytes: number): boolean {
    return this.hasRoom && this.core.sendWindowBytes >= creditBytes
  }

  /** Why the socket failed, if it did. */
  get socketError(): Error | undefined {
    return this.socket.error
  }

  /** Sends the head of a request. The connection must have room. */
  request(head: Omit<RequestHead, 'scheme'>, hasBody: boolean, handler: StreamHandler): Stream {
    const { scheme } = this.options
    const { method, authority = this.options.authority, path, fields } = head
    const stream = this.core.open({ method, scheme, authority, path, fields }, hasBody, handler)
    assert(stream !== undefined, 'a request gets a connection that has room')
    this.usedMs = performance.now()
    this.silentSinceMs ??= this.usedMs
    return stream
  }

  /** Ends a stream at once, and drops its bytes. Its handler is not called any more. */
  cancel(stream: Stream, code: number = ErrorCode.cancel): void {
    const { isClosed } = stream
    stream.reset(code)
    if (isClosed) return
    // The service may be unreachable by now, and a dead connection must not get every request.
    const isSilent = performance.now() - (this.silentSinceMs ?? Infinity) > SILENCE_MS
    this.countReset()
    if (isSilent) this.retire()
  }

  /** Counts bytes that the service may discard. Negative: it has read them. */
  countUnread(byteCount: number): void {
    this.unreadBytes += byteCount
    if (this.unreadBytes > UNREAD_BYTES_MAX) this.retire()
  }

  /** Learns from the end of a stream, for the requests that follow. */
  streamClosed(cause: Cause | undefined): void {
    if (cause === undefined || cause.code === ErrorCode.none) this.hasServed = true
    else if (requiresHttp1(cause)) this.options.requiresHttp1()
    // Node refuses requests with this code while others use up the memory of their connection.
    else if (cause.code === ErrorCode.enhanceYourCalm) this.retire()
    else this.countReset()
  }

  /** Takes no more requests, and closes when those in progress are complete. */
  retire(): void {
    this.core.goAway()
  }

  destroy(): void {
    this.core.close(ErrorCode.none)
  }

  // Services for the core.

  write(bytes: Uint8Array): void {
    this.socket.write(bytes)
  }

  clockMs(): number {
    return performance.now()
  }

  closed(cause: Cause | undefined): void {
    clearInterval(this.ticker)
    clearTimeout(this.deadline)
    this.socket.close()
    if (this.isStarting && cause !== undefined && requiresHttp1(cause)) this.options.requiresHttp1()
    this.options.closed(this.isStarting ? this.startError(cause) : undefined)
  }

  private countReset(): void {
    this.resetCount += 1
    if (this.resetCount === RESETS_MAX) this.retire()
  }

  private startError(cause: Cause | undefined): Error {
    if (this.isLate) return DIAL_TIMED_OUT
    if (this.socket.error !== undefined) return this.socket.error
    const left: Cause = { kind: 'peer-go-away', code: ErrorCode.none, detail: 'going away' }
    const ending: Cause = { ...(cause ?? left), isUnprocessed: true }
    if (this.core.peerSettings !== undefined) return new Http2Error(ending)
    return new Http2Error(ending, 'the service sent no HTTP/2 settings: it may not speak HTTP/2')
  }

  private received(): void {
    this.silentSinceMs = undefined
    if (this.isStarting && this.core.peerSettings !== undefined && this.core.canOpen) {
      clearTimeout(this.deadline)
      this.deadline = undefined
    }
    this.options.changed()
  }

  private tick(): void {
    const nowMs = performance.now()
    const { idleTimeoutMs } = this.options
    this.core.tick(nowMs)
    if (this.core.streamCount > 0 || this.isStarting) this.usedMs = nowMs
    else if (idleTimeoutMs > 0 && nowMs - this.usedMs >= idleTimeoutMs) this.retire()
  }
}
