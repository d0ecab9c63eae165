import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ClientSessionRequestOptions,
  connect,
  constants,
  type OutgoingHttpHeaders,
} from 'node:http2'
import type { Socket } from 'node:net'

/** The most requests that share a connection, if the service allows as many. */
const STREAMS_MAX = 1_000

/** The bytes that a service may send of one response before they are taken on. */
const STREAM_WINDOW_BYTES = 256 * 1024
/**
 * The window of all responses together. It never holds one up for another: its credit returns when
 * the bytes arrive.
 */
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024

/**
 * Node ends requests when a connection buffers more. The windows and the number of streams limit
 * the memory already.
 */
const MEMORY_MB_MAX = 1_024

const FIELDS_MAX = 2_000

/**
 * Requests that may be cancelled on one connection. Services with nghttp2, such as Node programs,
 * end a connection, with all other requests on it, when 1,000 were cancelled faster than 33 per
 * second.
 */
const CANCELLED_MAX = 500

/** A cancelled request that waited for so long without a byte from the service is a bad sign. */
const SILENCE_MS = 1_000

/** A service begins with its SETTINGS (RFC 9113 §3.4). */
const SETTINGS_TIMEOUT_MS = 10_000

/** How long a service has to close its side of a finished connection. Node would wait for ever. */
const LINGER_MS = 2_000

const REFUSALS: ReadonlySet<number> = new Set([
  constants.NGHTTP2_REFUSED_STREAM,
  constants.NGHTTP2_HTTP_1_1_REQUIRED,
])

export interface Http2ConnectionOptions {
  /** Such as `https://service:8443`. */
  readonly origin: string
  readonly headBytesMax: number
  /** How long it is kept without a request. */
  readonly idleTimeoutMs: number
  /** When it gets no more requests; those in progress are completed. */
  readonly retireAtMs: number
  /** The service refused a request because it was not HTTP/1.1. */
  readonly requiresHttp1: () => void
  /** The service has said how many requests it takes at once. */
  readonly settled: () => void
  /** It has not said so in time. `closed` follows. */
  readonly timedOut: () => void
  readonly closed: () => void
}

/** A connection to a service that speaks HTTP/2 (RFC 9113), shared by many requests. */
export class PooledHttp2Connection {
  private readonly options: Http2ConnectionOptions
  private readonly socket: Socket
  private readonly session: ClientHttp2Session
  private streamCount = 0
  private cancelledCount = 0
  private isRetired = false
  private goAway: { readonly code: number; readonly lastStreamId: number } | undefined
  private linger: NodeJS.Timeout | undefined
  /** Whether the service has said how many requests it takes at once. Until then they are 100. */
  isSettled = false
  /** Whether it has completed a request, so that the service may have closed it meanwhile. */
  hasServed = false

  constructor(socket: Socket, options: Http2ConnectionOptions) {
    this.options = options
    this.socket = socket
    const { headBytesMax } = options
    this.session = connect(options.origin, {
      createConnection: () => socket,
      maxHeaderListPairs: FIELDS_MAX,
      maxSendHeaderBlockLength: headBytesMax,
      maxSessionMemory: MEMORY_MB_MAX,
      settings: {
        enablePush: false,
        initialWindowSize: STREAM_WINDOW_BYTES,
        maxHeaderListSize: headBytesMax,
      },
    })
    this.session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
    this.session.setTimeout(options.idleTimeoutMs, () => {
      if (this.streamCount === 0) this.retire()
    })
    const deadline = setTimeout(() => this.timedOut(), SETTINGS_TIMEOUT_MS).unref()
    this.session.once('remoteSettings', () => {
      clearTimeout(deadline)
      this.isSettled = true
      options.settled()
    })
    this.session.on('goaway', (code: number, lastStreamId: number) => {
      this.goAway = { code, lastStreamId }
      this.retire()
    })
    // Node 20.19 keeps a session without a socket as long as it has streams.
    socket.once('close', () => this.session.destroy())
    // Each request gets the error, too.
    this.session.on('error', () => {})
    this.session.on('close', () => {
      clearTimeout(deadline)
      clearTimeout(this.linger)
      options.closed()
    })
  }

  /** Whether it takes another request now. */
  get hasRoom(): boolean {
    const { session } = this
    if (performance.now() >= this.options.retireAtMs) this.retire()
    if (this.isRetired || session.closed || session.destroyed) return false
    const allowed = session.remoteSettings.maxConcurrentStreams ?? STREAMS_MAX
    return this.streamCount < Math.min(allowed, STREAMS_MAX)
  }

  /** Sends the head of a request. Throws when node:http2 refuses a field. */
  request(headers: OutgoingHttpHeaders, options: ClientSessionRequestOptions): ClientHttp2Stream {
    const stream = this.session.request(headers, options)
    const sentAtMs = performance.now()
    const { bytesRead } = this.socket
    this.streamCount += 1
    stream.once('close', () => {
      this.streamCount -= 1
      if (stream.rstCode === constants.NGHTTP2_NO_ERROR) this.hasServed = true
      if (stream.rstCode === constants.NGHTTP2_CANCEL) this.cancelled()
      if (stream.rstCode === constants.NGHTTP2_HTTP_1_1_REQUIRED) this.options.requiresHttp1()
      // The service may be unreachable by now, and a dead connection must not get every request.
      const isSilent = this.socket.bytesRead === bytesRead
      if (isSilent && performance.now() - sentAtMs > SILENCE_MS) this.retire()
      if (this.isRetired || this.session.destroyed) this.closeIfIdle()
    })
    return stream
  }

  /** Whether the service has certainly not processed a closed stream (RFC 9113 §8.7). */
  hasRefused({ id = 0, rstCode }: ClientHttp2Stream): boolean {
    const { goAway } = this
    // Node copies the code of a GOAWAY to all streams, also to those that the service has taken.
    const mayBeTaken = goAway?.code === rstCode && id <= goAway.lastStreamId
    return REFUSALS.has(rstCode) && !mayBeTaken
  }

  private timedOut(): void {
    this.destroy(new Error('no HTTP/2 settings received in time'))
    this.options.timedOut()
  }

  private cancelled(): void {
    this.cancelledCount += 1
    if (this.cancelledCount === CANCELLED_MAX) this.retire()
  }

  /**
   * Takes no more requests, and closes when those in progress are complete. The service is told
   * only then: grpc-js ends all calls of a connection when a ping is due behind a GOAWAY.
   */
  retire(): void {
    this.isRetired = true
    this.closeIfIdle()
  }

  private closeIfIdle(): void {
    if (this.streamCount > 0 || this.socket.destroyed) return
    this.session.close()
    this.destroySocketLater()
  }

  private destroySocketLater(): void {
    this.linger ??= setTimeout(() => this.socket.destroy(), LINGER_MS).unref()
  }

  destroy(error?: Error): void {
    this.session.destroy(error)
    this.destroySocketLater()
  }
}
