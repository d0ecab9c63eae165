import type { Fields } from '../../http/fields.ts'
import { assert } from '../../std/assert.ts'
import type { Holder } from '../../std/held-budget.ts'
import { SmallPieces } from '../../std/small-pieces.ts'
import type { Cause } from '../cause.ts'
import { ErrorCode, Flag, type Frame, NO_BYTES } from '../frame/frame.ts'
import {
  contentLength,
  Malformed,
  readResponse,
  readTrailers,
  type ResponseHead,
  withFields,
} from '../message.ts'
import { ReceiveWindow, type WindowHost } from './receive-window.ts'
import { type SenderHandler, type SenderHost, StreamSender } from './stream-sender.ts'
import { type ClosedState, STATES, type StreamEvent, type StreamState } from './stream-state.ts'
import type { Stream, StreamHandler } from './stream.ts'

/** Connection-level state and callbacks shared by all streams. */
export interface StreamHost extends SenderHost, WindowHost {
  readonly isServer: boolean
  /** The initial size of a stream's send window. */
  readonly peerWindowBytes: number
  /** The timestamp that the connection's owner passed in most recently. */
  readonly nowMs: number
  /**
   * Adjusts the count of buffered bytes. An increase may evict any stream, including the caller.
   */
  hold(byteCount: number): void
  /** Removes a closed stream. Called before the stream's handler is notified. */
  forget(streamId: number, state: ClosedState): void
  /** Called after a closed stream's handler has been notified. */
  forgotten(): void
}

const NO_FIELDS: Readonly<Fields> = []

/**
 * While the consumer is lagging, at most this many payloads smaller than SMALL_BYTES are delivered
 * individually. Further ones are coalesced.
 */
const SMALL_PIECES_MAX = 256
const SMALL_BYTES = 256

/**
 * An HTTP/2 stream. Tracks the stream state and enforces the order of the parts of the peer's
 * message (RFC 9113 §8.1).
 *
 *     1xx… ──▶ head ──▶ DATA… ──▶ trailers
 *
 * The frame handlers return the cause of a stream error, if any, for the caller to count and raise.
 */
export class Http2Stream implements Stream, SenderHandler, Holder {
  readonly id: number
  readonly sender: StreamSender
  state: StreamState = 'open'
  cause: Cause | undefined
  /** Whether the peer's head has arrived. A 1xx response does not count. */
  hasHead: boolean
  client = ''
  /** Bytes received but not yet consumed. */
  heldBytes = 0
  movedMs = 0
  private readonly host: StreamHost
  private readonly method: string
  private readonly window: ReceiveWindow
  private readonly pieces = new SmallPieces(SMALL_BYTES, SMALL_PIECES_MAX)
  private handler: StreamHandler | undefined
  private hasSentHead: boolean
  /** Whether the server has sent any head, which means that it started processing the request. */
  private isAnswered = false
  /** Whether the rest of the peer's message is being discarded. */
  private isFinished = false
  /** Whether a CONNECT has succeeded, so that only DATA may follow (§8.5). */
  private isTunnel = false
  private isReported = false
  /** The remaining body bytes expected from the peer, if the length is known. */
  private expectedBytes: number | undefined

  constructor(host: StreamHost, id: number, method: string, expectedBytes?: number) {
    this.host = host
    this.id = id
    this.method = method
    this.expectedBytes = expectedBytes
    this.hasHead = host.isServer
    this.hasSentHead = !host.isServer
    this.window = new ReceiveWindow(host)
    this.sender = new StreamSender(host, this, host.peerWindowBytes)
  }

  get isClosed(): boolean {
    return STATES[this.state].aborted === 'never'
  }

  get queuedBytes(): number {
    return this.sender.queuedBytes
  }

  /** Whether incoming data has somewhere to go: a handler, or being discarded. */
  get isAttended(): boolean {
    return this.handler !== undefined || this.isFinished || this.isClosed
  }

  attach(handler: StreamHandler): void {
    if (!this.isClosed) this.handler = handler
  }

  respond({ status, fields }: ResponseHead, isLast: boolean): void {
    if (this.isClosed) return
    assert(!this.hasSentHead, 'the final response head was already sent')
    assert(status >= 200 || (status !== 101 && !isLast), 'a 1xx must not be 101 or end the stream')
    this.hasSentHead = status >= 200
    this.isTunnel = this.opensTunnel(status)
    this.host.sendFields(this.id, withFields([':status', String(status)], fields), isLast)
    if (isLast) this.sentEnd()
  }

  write(bytes: Uint8Array): boolean {
    if (this.isClosed) return true
    assert(this.hasSentHead && this.state !== 'localEnded', 'write() must come after the head and before end()')
    return this.sender.write(bytes)
  }

  end(trailers: Readonly<Fields> = NO_FIELDS, last: Uint8Array = NO_BYTES): void {
    if (this.isClosed) return
    assert(this.hasSentHead && this.state !== 'localEnded', 'end() must be called once, after the head')
    this.sender.end(trailers, last)
  }

  finish(): void {
    this.isFinished = true
    const droppedBytes = this.dropHeld()
    if (this.state === 'localEnded') this.stopPeer()
    else this.credit(droppedBytes)
  }

  reset(code: number): void {
    this.handler = undefined
    this.isFinished = true
    this.dropHeld()
    this.abort({ kind: 'local', code, detail: 'reset by this side' })
  }

  consumed(byteCount: number): void {
    if (this.isFinished || this.cause !== undefined) return
    const { pieces } = this
    assert(byteCount <= this.heldBytes - pieces.gatheredBytes, 'cannot consume more bytes than were delivered')
    this.heldBytes -= byteCount
    this.movedMs = this.host.nowMs
    this.host.hold(-byteCount)
    this.credit(byteCount)
    if (this.heldBytes === pieces.gatheredBytes) this.deliver(pieces.flush())
  }

  drained(): void {
    this.handler?.drain()
  }

  sentEnd(): void {
    this.move('sentEnd')
    if (this.isClosed) this.report()
    else if (this.isFinished) this.stopPeer()
  }

  /** Handles a field block on an already open stream: a response head or trailers. */
  peerFields(list: Fields, isLast: boolean): Cause | undefined {
    if (!this.hasHead) return this.peerResponse(list, isLast)
    if (this.isTunnel) return malformed('HEADERS in a tunnel')
    const trailers = readTrailers(list)
    if (trailers instanceof Malformed) return malformed(trailers.text)
    if (!isLast) return malformed('trailers that do not end the stream')
    if ((this.expectedBytes ?? 0) > 0) return malformed('less DATA than content-length')
    this.peerEnd(trailers)
    return undefined
  }

  peerData({ payload, length, flags }: Frame): Cause | undefined {
    const isLast = (flags & Flag.endStream) !== 0
    if (!this.window.take(length)) {
      return { kind: 'protocol', code: ErrorCode.flowControl, detail: 'DATA beyond the window' }
    }
    if (!this.hasHead) return malformed('DATA before the head')
    if (this.expectedBytes !== undefined) {
      this.expectedBytes -= payload.length
      if (this.expectedBytes < 0) return malformed('more DATA than the head allows')
      if (isLast && this.expectedBytes > 0) return malformed('less DATA than content-length')
    }
    if (!isLast) this.credit(this.isFinished ? length : length - payload.length)
    if (!this.isFinished && payload.length > 0) this.keep(payload)
    if (isLast) this.peerEnd(NO_FIELDS)
    return undefined
  }

  peerEnd(trailers: Readonly<Fields>): void {
    this.deliver(this.pieces.flush())
    if (this.isClosed) return
    this.window.release()
    this.move('peerEnd')
    if (!this.isFinished) this.handler?.end(trailers)
    if (this.isClosed) this.report()
  }

  peerReset(code: number): void {
    const cause: Cause = { kind: 'peer-reset', code, detail: `reset by the peer (${code})` }
    // Deliver data received before the reset: the body may be complete by its Content-Length.
    this.deliver(this.pieces.flush())
    const isRefusal = code === ErrorCode.refusedStream && !this.host.isServer
    this.close('peerReset', isRefusal ? this.unprocessed(cause) : cause)
  }

  /** Closes a stream whose ID is above the last stream ID in the server's GOAWAY. */
  peerExcluded(cause: Cause): void {
    this.close('aborted', this.unprocessed(cause))
  }

  evict(limit: 'own' | 'budget'): void {
    const name = limit === 'own' ? 'the limit of a connection' : 'limits.max_buffered_bytes'
    const detail = `unread bytes exceed ${name}`
    this.abort({ kind: 'held-too-much', code: ErrorCode.enhanceYourCalm, detail })
  }

  /** Sends RST_STREAM and closes the stream. */
  abort(cause: Cause): void {
    if (this.isClosed) return
    this.host.writer.reset(this.id, cause.code)
    this.close('aborted', cause)
  }

  /** Closes the stream without sending a frame. */
  close(event: 'aborted' | 'peerReset', cause: Cause | undefined): void {
    if (this.isClosed) return this.report()
    this.cause = cause
    this.sender.clear()
    this.window.release()
    this.dropHeld()
    this.move(event)
    this.report()
  }

  private peerResponse(list: Fields, isLast: boolean): Cause | undefined {
    this.isAnswered = true
    const head = readResponse(list)
    if (head instanceof Malformed) return malformed(head.text)
    const { status } = head
    if (status >= 200) {
      const length = contentLength(head.fields)
      if (length instanceof Malformed) return malformed(length.rule)
      // RFC 9110 §6.4.1, §9.3.6
      this.isTunnel = this.opensTunnel(status)
      const isEmpty = this.method === 'HEAD' || status === 204 || status === 304
      if (!this.isTunnel) this.expectedBytes = isEmpty ? 0 : length
      this.hasHead = true
    }
    if (isLast && !this.hasHead) return malformed('a 1xx that ends the stream')
    if (isLast && (this.expectedBytes ?? 0) > 0) return malformed('less DATA than content-length')
    if (!this.isFinished) this.handler?.head?.(head, this.hasHead && !isLast)
    if (isLast) this.peerEnd(NO_FIELDS)
    return undefined
  }

  private opensTunnel(status: number): boolean {
    return this.method === 'CONNECT' && status >= 200 && status < 300
  }

  /** Marks `cause` as safe to retry, unless the server has already started responding. */
  private unprocessed(cause: Cause): Cause {
    return this.isAnswered ? cause : { ...cause, isUnprocessed: true }
  }

  private keep(payload: Uint8Array): void {
    const { pieces } = this
    const isOwnerBehind = this.heldBytes > 0
    this.heldBytes += payload.length
    if (!isOwnerBehind) this.movedMs = this.host.nowMs
    this.host.hold(payload.length)
    if (this.isClosed) return
    const piece = pieces.add(payload, isOwnerBehind)
    if (piece !== undefined || pieces.isFull) this.deliver(pieces.flush())
    if (piece !== undefined) this.deliver(piece)
  }

  private deliver(bytes: Uint8Array): void {
    if (bytes.length > 0 && !this.isFinished) this.handler?.data(bytes)
  }

  private credit(byteCount: number): void {
    if (byteCount === 0 || STATES[this.state].data !== 'take') return
    const creditBytes = this.window.consume(byteCount)
    if (creditBytes > 0) this.host.writer.windowUpdate(this.id, creditBytes)
  }

  private dropHeld(): number {
    const { heldBytes } = this
    this.heldBytes = 0
    this.pieces.flush()
    if (heldBytes > 0) this.host.hold(-heldBytes)
    return heldBytes
  }

  private stopPeer(): void {
    this.host.writer.reset(this.id, this.host.isServer ? ErrorCode.none : ErrorCode.cancel)
    this.close('aborted', undefined)
  }

  private move(event: StreamEvent): void {
    const state = STATES[this.state][event]
    assert(state !== 'never', 'a stream follows the table of states')
    this.state = state
  }

  /**
   * Notifies the handler of the close. The stream stays in the set until then, so that the
   * connection's close event always comes last.
   */
  private report(): void {
    if (this.isReported) return
    this.isReported = true
    this.host.forget(this.id, this.state as ClosedState)
    const { handler } = this
    this.handler = undefined
    handler?.closed(this.cause)
    this.host.forgotten()
  }
}

function malformed(detail: string): Cause {
  return { kind: 'malformed', code: ErrorCode.protocol, detail }
}
