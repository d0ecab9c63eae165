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

/** The limits and the handler that the connections of a port share. */
export interface Http1Port {
  readonly headBytesMax: number
  /** How long a head may take, in milliseconds; 0 is no limit. */
  readonly headMs: () => number
  /** How long a connection may wait for its next request, in milliseconds; 0 is no limit. */
  readonly idleMs: () => number
  /** Whether the node leaves: each new request is then the last of its connection. */
  readonly isLeaving: () => boolean
  readonly turn: TurnFlush
  readonly shareOf: (socket: Socket) => TurnShare
  /** The connections that wait for the end of a head. */
  readonly heads: InFlightSet<Http1Connection>
  readonly handler: Http1Handler
}

export interface Http1Handler {
  /** A request has arrived; its body may still be on its way. */
  request(request: Http1Request): void
  /** A request that asks for another protocol has arrived. */
  upgrade(request: Http1Request): void
  /** The response to a malformed request; undefined to close the connection without one. */
  malformed(refused: MalformedRequest): LocalReply | undefined
  /** A head did not arrive in time. `replyAndClose` may be called later. */
  late(connection: Http1Connection): void
  /** A client continues to send a head that is too large. */
  endless(socket: Socket): void
}

export interface MalformedRequest {
  readonly socket: Socket
  readonly violation: HttpViolation
  /** Undefined if the violation is in the head itself, or in a body. */
  readonly head: RequestHead | undefined
}

/**
 * - idle: waits for the next request
 * - readingHead: waits for the end of a head, or for the first byte of a new connection
 * - inFlight: a head was received; its body has not arrived whole, or its response is not sent
 * - detached: the socket belongs to the exchange that asks for another protocol, and carries it
 * - closing: what was written is on its way, with a FIN after it; bytes of the client are dropped
 */
type State =
  | { readonly kind: 'idle' | 'readingHead' | 'closing' | 'closed' }
  | { readonly kind: 'inFlight' | 'detached'; readonly request: Http1Request }

/** Bytes of later requests that are kept while a response is on its way. */
const AHEAD_BYTES_MAX = 64 * 1024

/** A client that sends more after a head that is too large is not about to read its response. */
const DROPPED_BYTES_MAX = 128 * 1024

/** How long a client that has ended its side is silent before the operating system probes it. */
const PROBE_MS = 15_000

/**
 * A client's HTTP/1.1 connection. It serves one request at a time:
 *
 *     accept ─▶ readingHead ──head──▶ inFlight ──upgrade forwarded──▶ detached
 *                    ▲                 ▲    │                            │
 *             part of a head   whole head   body read, response sent     not granted
 *                    │                 │    ▼                            │
 *                    └───────────────── idle ◀───────────────────────────┘
 *
 *     idle, readingHead, inFlight ──refusal, timeout, drain or last response──▶ closing
 *     every state ──the socket closes──▶ closed
 *
 * Bytes after a request stay unread until its response was sent. A connection that is `closing`
 * never interprets another byte (RFC 9112 §9.6). After a half-close by the client, the ordinary
 * requests that have arrived whole get their responses before `closing`. An upgrade that is not
 * granted returns to `idle` if the service's response leaves the connection usable; else its
 * exchange closes the socket.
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
  /** The client has ended its side, and still reads as far as can be known. */
  private isHalfClosed = false
  /** The request in flight is the last one. */
  private isLast = false
  /** 0 until the first tick without a request. */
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

  /** Whether a request is in flight, or the connection carries another protocol. */
  get isBusy(): boolean {
    return this.state.kind === 'inFlight' || this.state.kind === 'detached'
  }

  /** Whether the client may be waiting for bytes of an HTTP response. */
  get isResponding(): boolean {
    const { state } = this
    if (state.kind === 'detached') return state.request.isUpgradeDeclined
    return state.kind === 'inFlight' || state.kind === 'closing'
  }

  /** Whether the connection closes after the response to the request in flight. */
  get closesBehind(): boolean {
    return this.isLast || (this.isHalfClosed && this.aheadBytes + this.reader.unreadBytes === 0)
  }

  /** Whether the connection waits for a head, which may have arrived too late. */
  get isReadingHead(): boolean {
    return this.state.kind === 'readingHead'
  }

  /** No request is read after the one in flight. */
  last(): void {
    this.isLast = true
  }

  /** Refuses what the client has sent, and closes. No response has begun. */
  replyAndClose(reply: LocalReply): void {
    if (this.socket.destroyed || this.state.kind === 'closing') return
    this.socket.write(replyBytes(reply))
    this.close()
  }

  /** Closes after everything that was written. */
  close(): void {
    if (this.state.kind === 'closed' || this.state.kind === 'closing') return
    this.stopHeadDeadline()
    this.reader.stop()
    this.ahead = []
    this.state = { kind: 'closing' }
    closeGently(this.socket)
  }

  /** Closes a connection without a request that has waited for too long. */
  tick(nowMs: number): void {
    if (this.state.kind !== 'idle') return
    const idleMs = this.port.idleMs()
    if (this.idleSinceMs === 0) this.idleSinceMs = nowMs
    else if (idleMs > 0 && nowMs - this.idleSinceMs >= idleMs) this.close()
  }

  /** The head did not arrive in time. */
  expired(): void {
    this.port.heads.remove(this)
    this.port.handler.late(this)
  }

  // Called by the request.

  /** The whole response was sent. The next request is read when this one has arrived whole. */
  responded(request: Http1Request): void {
    if (this.state.kind !== 'inFlight' || this.state.request !== request) return
    if (this.closesBehind) return this.close()
    if (!request.body.isComplete) return
    if (this.aheadBytes > 0 && this.share.isSpent) this.share.wait(() => this.responded(request))
    else this.next()
  }

  /** Hands the socket over to another protocol. Returns the bytes after the request. */
  detach(request: Http1Request): Buffer {
    this.state = { kind: 'detached', request }
    this.socket.off('data', this.onData).off('end', this.onEnd).off('drain', this.onDrain)
    this.socket.resume()
    return this.takeAhead()
  }

  /** Detaches the socket for good: nothing of the connection stays in memory. */
  handOver(): Buffer {
    assert(this.state.kind === 'inFlight', 'a request has asked for the other protocol')
    this.socket.off('close', this.onClose)
    return this.detach(this.state.request)
  }

  /** Takes the socket back when the other protocol was not granted. `early` is read first. */
  reattach(early: Buffer): void {
    if (this.state.kind !== 'detached') return
    this.listen()
    this.ahead.push(early)
    this.next()
  }

  // Called by the reader.

  head(head: RequestHead, framing: BodyFraming): void {
    this.stopHeadDeadline()
    const request = new Http1Request(this, head, framing)
    this.isLast = !request.keepsConnection || this.port.isLeaving()
    this.state = { kind: 'inFlight', request }
    if (!request.asksForUpgrade) return this.port.handler.request(request)
    // After this read, when the bytes after the request are known.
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
    // The response was sent before.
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

  /** Keeps bytes of later requests until the response in front of them was sent. */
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

  /** A head that is too large and goes on is an attack. `closeGently` limits all other bytes. */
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

  /** No byte follows those that were read: what is incomplete remains so. */
  private halfClosed(): void {
    const { state, reader } = this
    if (state.kind === 'idle' || state.kind === 'readingHead') return this.close()
    if (state.kind !== 'inFlight' || reader.isStopped) return
    if (state.request.body.isComplete) return state.request.response.probe()
    reader.stop()
    this.isLast = true
    // The client has its response, and gives up the rest of its body.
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
