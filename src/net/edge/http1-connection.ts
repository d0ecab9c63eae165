import type { Socket } from 'node:net'
import type { BodyFraming } from '../../http1/body/body-framing.ts'
import type { Fields } from '../../http/fields.ts'
import type { RequestHead } from '../../http1/head/head-parser.ts'
import { RequestReader, type RequestHandler } from '../../http1/request-reader.ts'
import type { HttpViolation } from '../../http1/head/violation.ts'
import { ERROR_REPLIES, replyBytes, type LocalReply } from '../http/local-reply.ts'
import { decodeLatin1 } from '../http/latin1.ts'
import type { InFlightSet, Timed } from '../loop/in-flight-set.ts'
import type { TurnFlush } from '../loop/turn-flush.ts'
import { inTurns, type TurnShare } from '../loop/turn-share.ts'
import { closeGently } from '../socket/close-gently.ts'
import { assert } from '../../std/assert.ts'
import { Http1Request } from './http1-request.ts'

/** The settings and handler shared by all HTTP/1.1 connections on a port. */
export interface Http1Port {
  readonly headBytesMax: number
  /** The timeout for reading a request head; 0 disables it. */
  readonly headMs: () => number
  /** The keep-alive timeout between requests; 0 disables it. */
  readonly idleMs: () => number
  /** Whether the node is shutting down. If so, connections close after their next request. */
  readonly isLeaving: () => boolean
  readonly turn: TurnFlush
  readonly shareOf: (socket: Socket) => TurnShare
  /** Tracks the deadlines of connections that are waiting for a complete head. */
  readonly heads: InFlightSet<Http1Connection>
  readonly handler: Http1Handler
}

export interface Http1Handler {
  /** A request head has arrived. The body may still be in flight. */
  request(request: Http1Request): void
  /** An upgrade request has arrived. */
  upgrade(request: Http1Request): void
  /** Returns the response to a malformed request, or undefined to close without responding. */
  malformed(refused: MalformedRequest): LocalReply | undefined
  /** Reading a head timed out. The handler may call `replyAndClose` asynchronously. */
  late(connection: Http1Connection): void
  /** A client keeps sending data after its head was rejected as too large. */
  endless(socket: Socket): void
}

export interface MalformedRequest {
  readonly socket: Socket
  readonly violation: HttpViolation
  /** Undefined if the head could not be parsed, or if the violation is in the body. */
  readonly head: RequestHead | undefined
}

/**
 * The state of a connection:
 *
 * - idle: waiting for the next request
 * - readingHead: waiting for the rest of a head, or for the first byte of a new connection
 * - inFlight: a head was received, and the request body or the response is still incomplete
 * - detached: an upgrade exchange owns the socket
 * - closing: pending writes are being flushed, followed by a FIN; client data is discarded
 */
type State =
  | { readonly kind: 'idle' | 'readingHead' | 'closing' | 'closed' }
  | { readonly kind: 'inFlight' | 'detached'; readonly request: Http1Request }

/** How many bytes of pipelined requests are buffered before the socket is paused. */
const AHEAD_BYTES_MAX = 64 * 1024

/** A client that sends this much more after an oversized head is not going to read the response. */
const DROPPED_BYTES_MAX = 128 * 1024

/** The idle time before TCP keep-alive probes start on a half-closed connection. */
const PROBE_MS = 15_000

/**
 * A client's HTTP/1.1 connection, which serves one request at a time:
 *
 *     accept ─▶ readingHead ──head──▶ inFlight ──upgrade forwarded──▶ detached
 *                    ▲                 ▲    │                            │
 *              partial head     full head   body read, response sent     declined
 *                    │                 │    ▼                            │
 *                    └───────────────── idle ◀───────────────────────────┘
 *
 *     idle, readingHead, inFlight ──rejection, timeout, drain or last response──▶ closing
 *     every state ──the socket closes──▶ closed
 *
 * Pipelined data is not parsed until the previous response has been sent. A `closing` connection
 * never parses another byte (RFC 9112 §9.6). If the client half-closes, all fully received
 * non-upgrade requests are answered before `closing`. A declined upgrade returns to `idle` if the
 * service's response leaves the connection usable; otherwise the exchange closes the socket.
 */
export class Http1Connection implements RequestHandler, Timed {
  readonly socket: Socket
  readonly port: Http1Port
  private readonly reader: RequestReader
  private readonly share: TurnShare
  private readonly onData: (chunk: Buffer) => void
  private state: State = { kind: 'readingHead' }
  private ahead: Uint8Array[] = []
  private aheadBytes = 0
  private droppedBytes = 0
  /** The client has sent FIN but, as far as we know, is still reading. */
  private isHalfClosed = false
  /** Whether the in-flight request is the last one on this connection. */
  private isLast = false
  /** Set by the first tick on which the connection is idle; 0 until then. */
  private idleSinceMs = 0
  slot = 0
  dueMs = Number.POSITIVE_INFINITY

  constructor(socket: Socket, port: Http1Port) {
    this.socket = socket
    this.port = port
    this.reader = new RequestReader(this, { decodeLatin1, headBytesMax: port.headBytesMax })
    this.share = port.shareOf(socket)
    this.onData = inTurns(socket, this.share, (chunk) => this.received(chunk))
    socket.on('error', () => socket.destroy())
    socket.once('close', this.onClose)
    this.awaitHead()
    this.listen()
  }

  /** Whether a request is in flight or the connection has been upgraded. */
  get isBusy(): boolean {
    return this.state.kind === 'inFlight' || this.state.kind === 'detached'
  }

  /** Whether the client may be waiting for HTTP response data. */
  get isResponding(): boolean {
    const { state } = this
    if (state.kind === 'detached') return state.request.isUpgradeDeclined
    return state.kind === 'inFlight' || state.kind === 'closing'
  }

  /** Whether the connection closes after the current response. */
  get closesBehind(): boolean {
    return this.isLast || (this.isHalfClosed && this.aheadBytes + this.reader.unreadBytes === 0)
  }

  /**
   * Whether the connection is still waiting for a head. One may complete just after the timeout.
   */
  get isReadingHead(): boolean {
    return this.state.kind === 'readingHead'
  }

  /** Makes the in-flight request the last one on this connection. */
  last(): void {
    this.isLast = true
  }

  /** Rejects the request and closes the connection. A response must not have been started. */
  replyAndClose(reply: LocalReply): void {
    if (this.socket.destroyed || this.state.kind === 'closing') return
    this.socket.write(replyBytes(reply))
    this.close()
  }

  /** Closes the connection after flushing pending writes. */
  close(): void {
    if (this.state.kind === 'closed' || this.state.kind === 'closing') return
    this.stopHeadDeadline()
    this.reader.stop()
    this.ahead = []
    this.state = { kind: 'closing' }
    closeGently(this.socket)
  }

  /** Closes the connection if it has exceeded the idle timeout. */
  tick(nowMs: number): void {
    if (this.state.kind !== 'idle') return
    const idleMs = this.port.idleMs()
    if (this.idleSinceMs === 0) this.idleSinceMs = nowMs
    else if (idleMs > 0 && nowMs - this.idleSinceMs >= idleMs) this.close()
  }

  /** Called when the head timeout expires. */
  expired(): void {
    this.port.heads.remove(this)
    this.port.handler.late(this)
  }

  // Methods called by Http1Request.

  /** The response has been fully sent. Moves on to the next request once this one is fully read. */
  responded(request: Http1Request): void {
    if (this.state.kind !== 'inFlight' || this.state.request !== request) return
    if (this.closesBehind) return this.close()
    if (!request.body.isComplete) return
    if (this.aheadBytes > 0 && this.share.isSpent) this.share.wait(() => this.responded(request))
    else this.next()
  }

  /** Detaches the socket for a protocol upgrade. Returns the bytes received after the request. */
  detach(request: Http1Request): Buffer {
    this.state = { kind: 'detached', request }
    this.socket.off('data', this.onData).off('end', this.onEnd).off('drain', this.onDrain)
    this.socket.resume()
    return this.takeAhead()
  }

  /** Detaches the socket permanently, so that this object can be garbage-collected. */
  handOver(): Buffer {
    assert(this.state.kind === 'inFlight', 'handOver() requires an in-flight upgrade request')
    this.socket.off('close', this.onClose)
    return this.detach(this.state.request)
  }

  /** Takes the socket back after a declined upgrade. `early` is parsed before any new data. */
  reattach(early: Buffer): void {
    if (this.state.kind !== 'detached') return
    this.listen()
    this.ahead.push(early)
    this.next()
  }

  // Methods called by RequestReader.

  head(head: RequestHead, framing: BodyFraming): void {
    this.stopHeadDeadline()
    const request = new Http1Request(this, head, framing)
    this.isLast = !request.keepsConnection || this.port.isLeaving()
    this.state = { kind: 'inFlight', request }
    if (!request.asksForUpgrade) return this.port.handler.request(request)
    // Defer until the current chunk is parsed, so that the bytes after the request are known.
    process.nextTick(() => {
      if (this.state.kind === 'inFlight') this.port.handler.upgrade(request)
    })
  }

  data(bytes: Uint8Array): void {
    if (this.state.kind === 'inFlight') this.state.request.body.data(bytes)
  }

  end(trailers: Fields): void {
    if (this.state.kind !== 'inFlight') return
    const { request } = this.state
    request.body.end(trailers)
    // The response finished before the request body did.
    if (request.isResponded) setImmediate(() => this.responded(request))
  }

  private listen(): void {
    this.socket.on('data', this.onData).on('end', this.onEnd).on('drain', this.onDrain)
    this.socket.resume()
  }

  private received(chunk: Buffer): void {
    const { state } = this
    if (this.reader.isStopped) return this.drop(chunk)
    if (state.kind === 'inFlight' && state.request.body.isComplete) this.keep(chunk)
    else this.read(chunk)
  }

  private read(chunk: Uint8Array): void {
    const { reader } = this
    const rest = reader.push(chunk)
    if (reader.violation !== undefined) this.malformed(reader.violation)
    else if (rest.length > 0) this.keep(rest)
    else if (this.state.kind === 'idle' && reader.isInHead) this.awaitHead()
  }

  /** Buffers pipelined data until the current response has been sent. */
  private keep(bytes: Uint8Array): void {
    this.ahead.push(bytes)
    this.aheadBytes += bytes.length
    if (this.aheadBytes > AHEAD_BYTES_MAX) this.socket.pause()
  }

  private takeAhead(): Buffer {
    const bytes = Buffer.concat(this.ahead)
    this.ahead = []
    this.aheadBytes = 0
    return bytes
  }

  private next(): void {
    this.idleSinceMs = 0
    this.state = { kind: 'idle' }
    this.reader.next()
    if (this.socket.isPaused()) this.socket.resume()
    if (this.ahead.length > 0) {
      const sinceMs = performance.now()
      this.read(this.takeAhead())
      this.share.worked(sinceMs)
    }
    if (this.isHalfClosed) this.halfClosed()
  }

  private malformed(violation: HttpViolation): void {
    const { state, socket } = this
    const isInBody = state.kind === 'inFlight'
    const head = isInBody ? undefined : this.reader.lastHead
    const reply = this.port.handler.malformed({ socket, violation, head })
    this.isLast = true
    if (reply === undefined) socket.destroy()
    else if (!isInBody) this.replyAndClose(reply)
    else if (state.request.isResponded) this.close()
    else state.request.malformed(reply)
  }

  /**
   * Discards data after the reader has stopped. An oversized head that keeps coming is treated as
   * an attack; `closeGracefully` bounds all other cases.
   */
  private drop({ length }: Buffer): void {
    if (this.reader.violation?.code !== 'head-too-large') return
    this.droppedBytes += length
    if (this.droppedBytes <= DROPPED_BYTES_MAX) return
    this.port.handler.endless(this.socket)
    this.socket.destroy()
  }

  private readonly onEnd = (): void => {
    this.isHalfClosed = true
    if (this.isBusy) this.socket.setKeepAlive(true, PROBE_MS)
    this.halfClosed()
  }

  /** Handles the client's FIN: any incomplete request will stay incomplete. */
  private halfClosed(): void {
    const { state, reader } = this
    if (state.kind === 'idle' || state.kind === 'readingHead') return this.close()
    if (state.kind !== 'inFlight' || reader.isStopped) return
    if (state.request.body.isComplete) return state.request.response.probe()
    reader.stop()
    this.isLast = true
    // The client already has its response and abandoned the rest of the body.
    if (state.request.isResponded) this.close()
    else state.request.malformed(ERROR_REPLIES.cutBody)
  }

  private readonly onDrain = (): void => {
    if (this.state.kind === 'inFlight') this.state.request.response.drained()
  }

  private readonly onClose = (): void => {
    const { state } = this
    this.stopHeadDeadline()
    this.state = { kind: 'closed' }
    if (state.kind === 'inFlight' || state.kind === 'detached') state.request.clientDone()
  }

  private awaitHead(): void {
    const limitMs = this.port.headMs()
    this.state = { kind: 'readingHead' }
    if (limitMs === 0) return
    this.dueMs = performance.now() + limitMs
    this.port.heads.add(this)
  }

  private stopHeadDeadline(): void {
    if (this.dueMs === Number.POSITIVE_INFINITY) return
    this.dueMs = Number.POSITIVE_INFINITY
    this.port.heads.remove(this)
  }
}
