import {
  constants,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { Fields } from '../../../http/fields.ts'
import type { InFlight } from '../../../net/edge/client-request.ts'
import type { Ticking } from '../../../net/loop/coarse-timer.ts'
import type { TurnFlush } from '../../../net/loop/turn-flush.ts'
import { errorCode } from '../../../std/errors.ts'
import { WindowCounter } from '../../../std/window-counter.ts'
import { queuedBytesOf } from '../../../net/socket/queued-bytes.ts'
import { PacedSocket } from './paced-socket.ts'
import { receiveStream, type ReceivedStream } from './received-stream.ts'
import { SessionShutdown } from './session-shutdown.ts'
import { SessionWatch, type SessionFault } from './session-watch.ts'

/** The settings in `proxy.http2`, and those of `proxy.http` that hold for HTTP/2 as well. */
export interface Http2Limits {
  readonly maxConcurrentStreams: number
  /** Streams that a client may cancel within a second. */
  readonly maxResets: number
  readonly headBytesMax: number
  readonly fieldsMax: number
  /** How long a connection may stay without a request; 0 is no limit. */
  readonly idleMs: number
  /** How long a client may take no byte of a response that waits for it; 0 is no limit. */
  readonly writeMs: number
  /** Whether a stream may carry a WebSocket. */
  readonly takesWebSockets: boolean
}

export interface Http2ConnectionHandler {
  /** A request has arrived; its body may still be on its way. */
  request(connection: Http2Connection, received: ReceivedStream): void
  /** The client sent frames that are not HTTP/2. */
  malformed(socket: Socket): void
  /** The client sent far more frames, or cancelled far more requests, than clients do. */
  flooded(socket: Socket): void
  /** A client took no byte of its response for `writeMs`. */
  stalled(): void
}

export interface Http2ConnectionOptions {
  readonly turn: TurnFlush
  readonly handler: Http2ConnectionHandler
}

/** Streams above the limit that a client may open before it knows the limit, as in node:http2. */
const EXCESS_STREAMS_MAX = 100

/** PING, SETTINGS and empty DATA per second. Clients that measure the bandwidth send many PINGs. */
const CONTROL_FRAMES_MAX = 10_000
/** Such frames in one read. Such clients wait for each acknowledgement. */
const CONTROL_FRAMES_AT_ONCE_MAX = 1_000

/** How long the client of a closing connection may take to read the end of its last response. */
const LAST_BYTES_MS = 5 * 60_000

/** Bytes of a body that a client may send before the service has taken them. */
const STREAM_WINDOW_BYTES = 256 * 1024

/**
 * More than nghttp2 adds to the size of a response's head, with 12 bytes per field. node:http2
 * closes the connection for a head above its limit, by default 64 KiB.
 */
const SENT_HEAD_MARGIN_BYTES = 1024 * 1024

const MEGABYTE = 1_000_000
const SESSION_MEGABYTES_MIN = 10

/** In megabytes: above it node:http2 refuses requests, although their clients only read slowly. */
function sessionMemoryOf({ maxConcurrentStreams }: Http2Limits): number {
  const bytes = maxConcurrentStreams * STREAM_WINDOW_BYTES
  return Math.max(SESSION_MEGABYTES_MIN, Math.ceil(bytes / MEGABYTE))
}

/**
 * nghttp2 counts resets, too, and ends a connection with more than 1,000 that came faster than 33
 * per second. These options, which Node has from 22.11 on, let `maxResets` decide.
 */
function resetOptionsOf({ maxResets }: Http2Limits) {
  return { streamResetBurst: 2 * maxResets, streamResetRate: maxResets }
}

/**
 * Bytes of all bodies that a client may send before they have arrived. node:http2 allows 64 KiB,
 * with which one upload needs a round trip for each 64 KiB.
 */
const CONNECTION_WINDOW_BYTES = 1024 * 1024

/**
 * The errors by which nghttp2 and node:http2 end a session because of a flood: of PING and SETTINGS
 * whose acknowledgements are not read, and of CONTINUATION.
 */
const FLOOD_NUMBERS: ReadonlySet<number | undefined> = new Set([-904, -905])
const FLOOD_CODES: ReadonlySet<string | undefined> = new Set([
  'ERR_HTTP2_TOO_MANY_INVALID_FRAMES',
  'ERR_HTTP2_SESSION_REJECTED_STREAMS',
])

/** node:http2 resets a stream that has an error with INTERNAL_ERROR. */
const BROKE_OFF = new Error('the response broke off')

/** Without an error, node:http2 ignores the code of a GOAWAY and sends NO_ERROR. */
const FLOODED = new Error('the client flooded the connection')

/** A request, and the progress of its response. */
interface Progress {
  /** Undefined until the request is routed. */
  inFlight: InFlight | undefined
  /** Bytes of the response that wait for the client, and since when. */
  waitingBytes: number
  sinceMs: number
  /** The node has reset the stream because the response broke off. */
  isAborted: boolean
}

/**
 * A client's HTTP/2 connection (RFC 9113). node:http2 reads the frames; each stream is a request.
 */
export class Http2Connection implements Ticking {
  readonly socket: Socket
  private readonly session: ServerHttp2Session
  private readonly handler: Http2ConnectionHandler
  private limits: Http2Limits
  private readonly requests = new Map<ServerHttp2Stream, Progress>()
  private readonly paced: PacedSocket
  private readonly keeper: SessionKeeper
  private readonly shutdown: SessionShutdown
  private readonly watch: SessionWatch
  /** As at the start, when nghttp2 got it: a reload does not change it. */
  private readonly maxResets: number
  private readonly resets = new WindowCounter()
  private readonly controlFrames = new WindowCounter()
  private idleSinceMs = performance.now()

  constructor(socket: Socket, limits: Http2Limits, { turn, handler }: Http2ConnectionOptions) {
    this.socket = socket
    this.limits = limits
    this.handler = handler
    this.maxResets = limits.maxResets
    this.paced = new PacedSocket(socket, turn, {
      cancelled: () => this.countReset(),
      controlFrames: (count) => this.countControlFrames(count),
      queued: (streamCount) => {
        if (streamCount > limits.maxConcurrentStreams + EXCESS_STREAMS_MAX) this.flooded()
      },
    })
    this.session = performServerHandshake(this.paced, {
      // Two more than allowed are enough to refuse a head with 431; pseudo-fields are counted, too.
      maxHeaderListPairs: limits.fieldsMax + 6,
      maxSessionMemory: sessionMemoryOf(limits),
      maxSendHeaderBlockLength: limits.headBytesMax + SENT_HEAD_MARGIN_BYTES,
      ...resetOptionsOf(limits),
      settings: {
        maxConcurrentStreams: limits.maxConcurrentStreams,
        maxHeaderListSize: limits.headBytesMax,
        initialWindowSize: STREAM_WINDOW_BYTES,
        enableConnectProtocol: limits.takesWebSockets,
      },
    })
    this.keeper = new SessionKeeper(this.session, socket)
    this.shutdown = new SessionShutdown(this.session, this.paced)
    this.session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
    this.watch = new SessionWatch(this.session, socket)
    this.session.on(
      'stream',
      (stream: ServerHttp2Stream, _headers: object, flags: number, fields: Fields) => {
        this.received(stream, fields, (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0)
      },
    )
    this.session.on('error', (error) => this.failed(error))
    socket.once('close', () => this.session.destroy())
  }

  get requestCount(): number {
    return this.requests.size
  }

  /** Applies changed limits, except those that the client was told at the start. */
  configure(limits: Http2Limits): void {
    this.limits = limits
  }

  /** `inFlight` handles the request of the stream from now on. */
  begin(stream: ServerHttp2Stream, inFlight: InFlight): void {
    const progress = this.requests.get(stream)
    if (progress === undefined) return inFlight.clientDone()
    progress.inFlight = inFlight
  }

  /** Bytes of a body have arrived. */
  receivedBody(byteCount: number): void {
    this.watch.useful(byteCount)
  }

  /**
   * Resets a stream whose response broke off. `close` of node:http2 would end the response in order
   * first, and without a length the client would take it for a whole one.
   */
  abort(stream: ServerHttp2Stream): void {
    const progress = this.requests.get(stream)
    if (progress !== undefined) progress.isAborted = true
    // A reset in the middle of a read makes Node 20 use freed memory.
    process.nextTick(() => stream.destroy(BROKE_OFF))
  }

  /** Asks the client to use another connection from now on (RFC 9113 §6.8). */
  leave(): void {
    this.shutdown.leave()
  }

  /** Closes the connection when the requests in flight have their responses. */
  close(): void {
    this.shutdown.close()
  }

  destroy(): void {
    this.socket.destroy()
  }

  tick(nowMs: number): void {
    const { idleMs } = this.limits
    // node:http2 waits until the client has read everything, which it may never do.
    if (this.session.closed) {
      if (nowMs - this.idleSinceMs >= LAST_BYTES_MS) this.destroy()
      return
    }
    if (this.session.destroyed) return this.destroy()
    this.freeResetStreams()
    const fault = this.watch.tick(this.heldBytes())
    if (fault !== undefined) this.faulty(fault)
    else if (this.requests.size > 0) this.checkReaders(nowMs)
    else if (idleMs > 0 && nowMs - this.idleSinceMs >= idleMs) this.close()
  }

  private faulty(fault: SessionFault): void {
    if (fault === 'flood') return this.flooded()
    if (fault === 'ended') this.handler.malformed(this.socket)
    this.destroy()
  }

  /** Bytes of bodies that wait for their services. */
  private heldBytes(): number {
    let byteCount = 0
    for (const { readableLength } of this.requests.keys()) byteCount += readableLength
    return byteCount
  }

  private received(stream: ServerHttp2Stream, fields: Fields, endsStream: boolean): void {
    this.watch.useful(this.limits.headBytesMax)
    this.keeper.keepFor(stream)
    stream.on('error', () => {})
    if (!this.shutdown.takesRequests) return
    // Such a request (rapid reset, CVE-2023-44487) costs no agent and no service anything.
    if (this.paced.isCancelled(stream.id as number)) {
      this.paced.slowDown()
      return void stream.destroy()
    }
    if (this.requests.size >= this.limits.maxConcurrentStreams) this.freeResetStreams()
    this.requests.set(stream, {
      inFlight: undefined,
      waitingBytes: 0,
      sinceMs: performance.now(),
      isAborted: false,
    })
    this.shutdown.requestBegan()
    stream.once('close', () => this.closed(stream))
    // node:http2 may keep a stream that was reset until its bytes are read.
    if (stream.closed) stream.destroy()
    else this.handler.request(this, receiveStream(stream, fields, !endsStream))
  }

  private closed(stream: ServerHttp2Stream): void {
    const progress = this.requests.get(stream)
    this.requests.delete(stream)
    this.shutdown.requestEnded()
    this.idleSinceMs = performance.now()
    progress?.inFlight?.clientDone()
    const isReset = stream.aborted && progress?.isAborted === false
    if (!isReset) return this.paced.speedUp()
    this.paced.slowDown()
    this.countReset()
  }

  /** node:http2 keeps a blocked stream for ever if its client resets it with NO_ERROR. */
  private freeResetStreams(): void {
    for (const stream of this.requests.keys()) {
      if (stream.closed && (stream.aborted || !stream.writableFinished)) stream.destroy()
    }
  }

  /** Ends requests whose client does not read the response. */
  private checkReaders(nowMs: number): void {
    const { writeMs } = this.limits
    for (const [stream, progress] of this.requests) {
      if (writeMs === 0 || stream.closed) continue
      const { bufferSize } = stream
      if (bufferSize === 0 || bufferSize !== progress.waitingBytes) {
        progress.waitingBytes = bufferSize
        progress.sinceMs = nowMs
      } else if (nowMs - progress.sinceMs >= writeMs) {
        this.handler.stalled()
        // A client that reads nothing at all would not even get the reset.
        if (queuedBytesOf(this.socket) > 0) return this.destroy()
        stream.close(constants.NGHTTP2_CANCEL)
      }
    }
  }

  private countReset(): void {
    if (this.resets.add(performance.now()) > this.maxResets) this.flooded()
  }

  private countControlFrames(count: number): void {
    const isBurst = count > CONTROL_FRAMES_AT_ONCE_MAX
    if (isBurst || this.controlFrames.add(performance.now(), count) > CONTROL_FRAMES_MAX)
      this.flooded()
  }

  private failed(error: Error & { readonly errno?: number }): void {
    const isFlood = FLOOD_NUMBERS.has(error.errno) || FLOOD_CODES.has(errorCode(error))
    if (isFlood) this.handler.flooded(this.socket)
    else if (errorCode(error) === 'ERR_HTTP2_ERROR') this.handler.malformed(this.socket)
  }

  private flooded(): void {
    if (this.shutdown.isEnded) return
    this.handler.flooded(this.socket)
    this.session.destroy(FLOODED, constants.NGHTTP2_ENHANCE_YOUR_CALM)
  }
}

/** Holds the native part of each session until its token is collected. */
const HANDLES = new FinalizationRegistry<unknown>(() => {})
const TOKEN = Symbol('session token')

/**
 * Makes the garbage collector free the native part of a session after those of its streams. In the
 * other order Node 20 aborts if a stream has received a part of a head or of trailers.
 */
class SessionKeeper {
  private token: object | undefined

  constructor(session: ServerHttp2Session, socket: Socket) {
    const symbols = Object.getOwnPropertySymbols(session)
    const key = symbols.find(({ description }) => description === 'kHandle')
    if (key === undefined) return
    this.token = {}
    HANDLES.register(this.token, Reflect.get(session, key))
    // The handle refers to this object, so only streams may have the token in the end.
    socket.once('close', () => setImmediate(() => (this.token = undefined)))
  }

  keepFor(stream: ServerHttp2Stream & { [TOKEN]?: object | undefined }): void {
    stream[TOKEN] = this.token
  }
}
