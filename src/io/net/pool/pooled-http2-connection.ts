import type { Socket } from 'node:net'
import type { CloseCause } from '#core/http2/close-cause.ts'
import { ClientConnection } from '#core/http2/client-connection.ts'
import { DEFAULT_CONNECTION_CONFIG } from '#core/http2/config.ts'
import type { ReceiveBudget } from '#std/receive-budget.ts'
import type { ConnectionOwner } from '#core/http2/connection.ts'
import { ErrorCode } from '#core/http2/frame/frame.ts'
import type { RequestHead } from '#core/http2/message.ts'
import type { Stream, StreamHandler } from '#core/http2/stream/stream.ts'
import { assert } from '#std/assert.ts'
import type { ProcessMemory } from '../../memory/process-memory.ts'
import type { BatchFlusher } from '../loop/batch-flusher.ts'
import { DIAL_TIMED_OUT } from '../socket/dial-failure.ts'
import { Http2Error, requiresHttp1 } from './http2-error.ts'
import { Http2Socket } from './http2-socket.ts'
import { MemoryPacedQuota } from './memory-paced-quota.ts'

const HEADERS_MAX = 2_000

/**
 * The connection is retired after this many stream resets by either side. Servers close a
 * connection, with all its requests, when they see too many resets: nginx when 385 streams arrive
 * at once, and Node after 1,000 cancelled or malformed requests.
 */
const RESETS_MAX = 100

/**
 * The connection is retired once the service may have discarded this much request body data. nginx
 * treats 8 MiB as a flood and closes the connection.
 */
const UNREAD_BYTES_MAX = 6 * 1024 * 1024

/**
 * If a request is cancelled after this long without data from the service, the connection is
 * presumed dead and is drained.
 */
const UNRESPONSIVE_AFTER_MS = 1_000

/** The timeout for the service to send SETTINGS (RFC 9113 §3.4) that allow at least one stream. */
const SETTINGS_TIMEOUT_MS = 10_000

const TICK_MS = 1_000

export interface Http2ConnectionOptions {
  readonly scheme: 'http' | 'https'
  /** The default `:authority`, for requests without a host. */
  readonly authority: string
  /** Maximum concurrent requests. The service's own limit may be lower. */
  readonly streamsMax: number
  readonly headBytesMax: number
  /** How long an idle connection is kept open; 0 means forever. */
  readonly idleTimeoutMs: number
  /** When the connection stops accepting requests. In-flight requests still complete. */
  readonly retireAtMs: number
  /** If false, an expired connection stays in use until it is idle, since no other can open. */
  readonly isReplaceable: () => boolean
  readonly flusher: BatchFlusher
  readonly budget: ReceiveBudget | undefined
  readonly memory: ProcessMemory | undefined
  /** Called when the service rejects a request with HTTP_1_1_REQUIRED. */
  readonly requiresHttp1: () => void
  /** Called when the connection may have gained capacity. */
  readonly onCapacityChange: () => void
  /** The final callback. `error` is set if the connection never became ready. */
  readonly onClosed: (error: Error | undefined) => void
}

/**
 * A multiplexed HTTP/2 connection (RFC 9113) to a service. It accepts no requests until the service
 * has advertised its concurrent stream limit, so that no request is refused for exceeding the
 * limit.
 */
export class PooledHttp2Connection implements ConnectionOwner {
  private readonly options: Http2ConnectionOptions
  private readonly socket: Http2Socket
  private readonly connection: ClientConnection
  private readonly tickTimer: NodeJS.Timeout
  /** The SETTINGS timeout, which runs until the connection can first accept a request. */
  private settingsTimer: NodeJS.Timeout | undefined
  private hasTimedOut = false
  private resetCount = 0
  private unreadBytes = 0
  private lastUsedMs = performance.now()
  /**
   * When this connection started waiting for the service. Set by sending a request, and cleared
   * when any data arrives. Used to detect a dead connection.
   */
  private awaitingDataSinceMs: number | undefined
  /**
   * Whether a request has completed on this connection. If so, a later failure may only mean that
   * the service's keep-alive timeout has expired.
   */
  hasServedRequest = false

  constructor(socket: Socket, options: Http2ConnectionOptions) {
    this.options = options
    this.socket = new Http2Socket(socket, options.flusher)
    const config = {
      ...DEFAULT_CONNECTION_CONFIG,
      streamsMax: options.streamsMax,
      headBytesMax: options.headBytesMax,
      headersMax: HEADERS_MAX,
      // Disable the buffer limit, so that a slow client's stream is never reset. Flow control
      // already bounds memory use.
      bufferedBytesMax: Number.POSITIVE_INFINITY,
      budget: options.budget,
    }
    this.connection = new ClientConnection(config, this, performance.now())
    const quota = options.memory && new MemoryPacedQuota(options.memory)
    this.socket.start(this.connection, () => this.afterRead(), quota)
    this.tickTimer = setInterval(() => this.tick(), TICK_MS).unref()
    this.settingsTimer = setTimeout(() => {
      this.hasTimedOut = true
      this.connection.close(ErrorCode.none)
    }, SETTINGS_TIMEOUT_MS).unref()
  }

  /** Whether the connection is still waiting for SETTINGS that allow a stream. */
  get isStarting(): boolean {
    return this.settingsTimer !== undefined
  }

  get isIdle(): boolean {
    return this.connection.streamCount === 0 && !this.isStarting
  }

  /** Whether the connection can accept another request now. */
  get hasCapacity(): boolean {
    if (this.isStarting) return false
    // Even with a very short maximum age, serve the requests that waited for this connection.
    const { retireAtMs, isReplaceable } = this.options
    const isExpired = this.connection.hasOpenedStream && performance.now() >= retireAtMs
    if (isExpired && (this.isIdle || isReplaceable())) this.retire()
    return this.connection.canOpenStream
  }

  /**
   * Whether the connection can accept a request and has send window for `creditBytes`. Go's server
   * replenishes the connection window only as handlers read, so one unread body blocks all others.
   */
  canAccept(creditBytes: number): boolean {
    return this.hasCapacity && this.connection.sendWindowBytes >= creditBytes
  }

  /** Why the socket failed, if it did. */
  get socketError(): Error | undefined {
    return this.socket.error
  }

  /** Sends a request head. Requires `hasCapacity`. */
  request(head: Omit<RequestHead, 'scheme'>, hasBody: boolean, handler: StreamHandler): Stream {
    const { scheme } = this.options
    const { method, authority = this.options.authority, path, headers } = head
    const stream = this.connection.open(
      { method, scheme, authority, path, headers },
      hasBody,
      handler,
    )
    assert(stream !== undefined, 'the connection must have capacity for the request')
    this.lastUsedMs = performance.now()
    this.awaitingDataSinceMs ??= this.lastUsedMs
    return stream
  }

  /** Resets a stream and discards its data. Its handler receives no further calls. */
  cancel(stream: Stream, code: number = ErrorCode.cancel): void {
    const { isClosed } = stream
    stream.reset(code)
    if (isClosed) return
    // Drain an unresponsive connection, so that new requests are not sent to a dead peer.
    const isUnresponsive =
      performance.now() - (this.awaitingDataSinceMs ?? Infinity) > UNRESPONSIVE_AFTER_MS
    this.countReset()
    if (isUnresponsive) this.retire()
  }

  /**
   * Counts request body bytes that the service may discard unread. Pass a negative count once the
   * service has read them.
   */
  addUnreadBytes(byteCount: number): void {
    this.unreadBytes += byteCount
    if (this.unreadBytes > UNREAD_BYTES_MAX) this.retire()
  }

  /** Updates the connection's health from the way a stream closed. */
  onStreamClosed(cause: CloseCause | undefined): void {
    if (cause === undefined || cause.code === ErrorCode.none) this.hasServedRequest = true
    else if (requiresHttp1(cause)) this.options.requiresHttp1()
    // Node servers send ENHANCE_YOUR_CALM while other streams use up the session's memory.
    else if (cause.code === ErrorCode.enhanceYourCalm) this.retire()
    else this.countReset()
  }

  /** Stops accepting requests, and closes once the in-flight ones complete. */
  retire(): void {
    this.connection.goAway()
  }

  destroy(): void {
    this.connection.close(ErrorCode.none)
  }

  // ConnectionOwner implementation.

  write(bytes: Uint8Array): void {
    this.socket.write(bytes)
  }

  clockMs(): number {
    return performance.now()
  }

  onClosed(cause: CloseCause | undefined): void {
    clearInterval(this.tickTimer)
    clearTimeout(this.settingsTimer)
    this.socket.close()
    if (this.isStarting && cause !== undefined && requiresHttp1(cause)) this.options.requiresHttp1()
    this.options.onClosed(this.isStarting ? this.toStartupError(cause) : undefined)
  }

  private countReset(): void {
    this.resetCount += 1
    if (this.resetCount === RESETS_MAX) this.retire()
  }

  private toStartupError(cause: CloseCause | undefined): Error {
    if (this.hasTimedOut) return DIAL_TIMED_OUT
    if (this.socket.error !== undefined) return this.socket.error
    const goAwayCause: CloseCause = {
      kind: 'peer-go-away',
      code: ErrorCode.none,
      detail: 'going away',
    }
    const closeCause: CloseCause = { ...(cause ?? goAwayCause), isUnprocessed: true }
    if (this.connection.peerSettings !== undefined) return new Http2Error(closeCause)
    return new Http2Error(
      closeCause,
      'the service sent no HTTP/2 settings: it may not speak HTTP/2',
    )
  }

  private afterRead(): void {
    this.awaitingDataSinceMs = undefined
    if (
      this.isStarting &&
      this.connection.peerSettings !== undefined &&
      this.connection.canOpenStream
    ) {
      clearTimeout(this.settingsTimer)
      this.settingsTimer = undefined
    }
    this.options.onCapacityChange()
  }

  private tick(): void {
    const nowMs = performance.now()
    const { idleTimeoutMs } = this.options
    this.connection.tick(nowMs)
    if (!this.isIdle) this.lastUsedMs = nowMs
    else if (idleTimeoutMs > 0 && nowMs - this.lastUsedMs >= idleTimeoutMs) this.retire()
    // A cancelled request makes the connection idle without a read.
    else this.options.onCapacityChange()
  }
}
