import type { Socket } from 'node:net'
import type { Cause } from '../../../http2/cause.ts'
import { ErrorCode, NO_BYTES } from '../../../http2/frame/frame.ts'
import type { RequestHead } from '../../../http2/message.ts'
import { ServerConnection, type ServerHost } from '../../../http2/server-connection.ts'
import type { Stream } from '../../../http2/stream/stream.ts'
import type { ClientRequest } from '../../../net/edge/client-request.ts'
import { violationResponse } from '../../../net/edge/violation-response.ts'
import type { Ticking } from '../../../net/loop/coarse-timer.ts'
import type { Flushable, TurnFlush } from '../../../net/loop/turn-flush.ts'
import { closeGently } from '../../../net/socket/close-gently.ts'
import { SocketOutput } from '../../../net/socket/socket-output.ts'
import { coreConfig, type Http2Limits } from './http2-limits.ts'
import { Http2Request, type RequestConnection } from './http2-request.ts'
import { withDate } from './http2-response-writer.ts'

export interface Http2ConnectionHandler {
  /** A request has arrived; its body may still be on its way. */
  request(request: ClientRequest): void
  /** A request that the handler has not seen, or the whole connection, ended for this cause. */
  refused(socket: Socket, cause: Pick<Cause, 'kind' | 'detail'>): void
  /** A head, or the first SETTINGS, did not arrive within `headMs`. */
  late(socket: Socket): unknown
  /** The client sent far more frames, or cancelled far more requests, than clients do. */
  flooded(socket: Socket): void
  /** A client took no byte of its response for `writeMs`. */
  stalled(): void
  /** A stream was reset because too many bytes wait for their readers. */
  heldTooMuch(socket: Socket): void
}

export interface Http2ConnectionOptions {
  readonly turn: TurnFlush
  readonly handler: Http2ConnectionHandler
}

/** Other clients wait for at most so many requests of one connection. */
const REQUESTS_PER_TURN_MAX = 32

/** Other clients wait for at most so many frames of one read, which may have thousands. */
const FRAMES_PER_TURN_MAX = 256

/** The quiet time after which the operating system asks whether the client's host is there. */
const PROBE_MS = 60_000

const STALLED: Cause = {
  kind: 'stalled',
  code: ErrorCode.cancel,
  detail: 'the peer takes no bytes',
}

/**
 * A client's HTTP/2 connection: the socket, the clock and the timers of a `ServerConnection`.
 *
 *     socket ─▶ ServerConnection ─▶ waiting ─▶ handler.request      a few in each turn
 *     socket ◀─ SocketOutput ◀─ ServerConnection ◀─ Http2ResponseWriter
 *
 * Requests wait until their read is processed: one that is reset in it costs no tunnel anything.
 */
export class Http2Connection implements ServerHost, RequestConnection, Flushable, Ticking {
  readonly socket: Socket
  private readonly turn: TurnFlush
  private readonly handler: Http2ConnectionHandler
  private readonly output: SocketOutput
  private readonly core: ServerConnection
  private limits: Http2Limits
  /** The rest of a read with many frames. The socket is paused meanwhile. */
  private unread: Uint8Array = NO_BYTES
  private waiting: Http2Request[] = []
  /** Responses that hold something back, and requests that have ended. */
  private due: Flushable[] = []
  private isDue = false
  /** Begins at what HTTP/1.1 gets. Each whole exchange adds one, and each reset takes one. */
  private requestsPerTurn = 1
  private hasServed = false
  private isLeaving = false
  private idleSinceMs = performance.now()
  /** The stream whose head is incomplete, and since when. Stream 0 is the first SETTINGS. */
  private awaited: { readonly id: number; readonly sinceMs: number } | undefined

  constructor(socket: Socket, limits: Http2Limits, { turn, handler }: Http2ConnectionOptions) {
    this.socket = socket
    this.limits = limits
    this.turn = turn
    this.handler = handler
    this.output = new SocketOutput(socket, { congested: (is) => this.core.setCongested(is) })
    const config = coreConfig(() => this.limits)
    this.core = new ServerConnection(config, this, this.idleSinceMs)
    this.awaited = { id: 0, sinceMs: this.idleSinceMs }
    socket.setKeepAlive(true, PROBE_MS)
    socket.on('data', (bytes: Buffer) => this.received(bytes)).resume()
    socket.once('close', () => this.core.lost())
  }

  get requestCount(): number {
    return this.core.streamCount
  }

  /** Applies changed timers. */
  configure(limits: Http2Limits): void {
    this.limits = limits
  }

  /**
   * Asks the client to use another connection from now on (RFC 9113 §6.8). A new connection is told
   * behind its first request: else its client would only dial again.
   */
  leave(): void {
    this.isLeaving = true
    if (this.hasServed) this.core.goAway(performance.now())
  }

  /** Takes no more requests, and closes when those in flight have their responses. */
  close(): void {
    this.core.stopTaking()
  }

  destroy(): void {
    this.socket.destroy()
  }

  tick(nowMs: number): void {
    const { core } = this
    const { idleMs, writeMs } = this.limits
    if (writeMs > 0 && this.output.stalledMs(nowMs) >= writeMs) return this.stalled()
    if (core.isClosed) return
    core.tick(nowMs)
    if (this.isHeadLate(nowMs)) {
      this.handler.late(this.socket)
      core.fail({ kind: 'local', code: ErrorCode.none, detail: 'a head did not arrive in time' })
    } else if (core.streamCount === 0 && idleMs > 0 && nowMs - this.idleSinceMs >= idleMs) {
      core.goAway(nowMs)
    }
  }

  flushTurn(): void {
    if (this.unread.length > 0) {
      this.receive(this.unread)
      if (this.unread.length === 0) this.socket.resume()
    }
    this.passWaiting()
    // The loop includes what is added meanwhile.
    for (const flushable of this.due) flushable.flushTurn()
    this.due = []
    this.isDue = false
    this.output.flush()
    if (this.isBehind) this.flushSoon()
  }

  // Called by the core.

  write(bytes: Uint8Array): void {
    this.output.add(bytes)
    this.flushSoon()
  }

  clockMs(): number {
    return performance.now()
  }

  request(stream: Stream, head: RequestHead, hasBody: boolean): void {
    const { fieldsMax } = this.limits
    this.waiting.push(new Http2Request(this, stream, { head, hasBody, fieldsMax }))
    this.served()
  }

  headTooLarge(stream: Stream): void {
    const response = violationResponse('head-too-large')
    this.handler.refused(this.socket, { kind: 'head-too-large', detail: response.error })
    // The method is unknown, and a response to HEAD must have no body.
    stream.respond({ status: response.status, fields: withDate([]) }, true)
    this.served()
  }

  malformed(rule: string): void {
    this.handler.refused(this.socket, { kind: 'malformed', detail: rule })
  }

  closed(cause: Cause | undefined): void {
    const { socket, handler } = this
    this.output.flush()
    if (cause?.kind === 'flood') handler.flooded(socket)
    else if (cause !== undefined && isFault(cause)) handler.refused(socket, cause)
    if (cause?.kind === 'flood' || cause?.kind === 'stalled') socket.destroy()
    else if (!socket.destroyed) closeGently(socket)
  }

  // Called by the requests.

  later(flushable: Flushable): void {
    this.due.push(flushable)
    this.flushSoon()
  }

  ended(cause: Cause | undefined, wasPassed: boolean): void {
    const { handler, socket, requestsPerTurn } = this
    if (this.core.streamCount === 0) this.idleSinceMs = performance.now()
    if (cause === undefined) {
      this.requestsPerTurn = Math.min(requestsPerTurn + 1, REQUESTS_PER_TURN_MAX)
      return
    }
    this.requestsPerTurn = Math.max(requestsPerTurn - 1, 1)
    if (cause.isOfConnection === true) return
    if (cause.kind === 'stalled') handler.stalled()
    else if (cause.kind === 'held-too-much') handler.heldTooMuch(socket)
    else if (!wasPassed && isFault(cause)) handler.refused(socket, cause)
  }

  private received(bytes: Buffer): void {
    const wasBehind = this.isBehind
    this.receive(bytes)
    if (this.unread.length > 0) this.socket.pause()
    if (!wasBehind) this.passWaiting()
    if (this.isBehind) this.flushSoon()
  }

  private receive(bytes: Uint8Array): void {
    this.unread = this.core.receive(bytes, performance.now(), FRAMES_PER_TURN_MAX)
  }

  private get isBehind(): boolean {
    return this.unread.length > 0 || this.waiting.length > 0
  }

  private passWaiting(): void {
    if (this.waiting.length === 0 || this.unread.length > 0) return
    const open = this.waiting.filter(({ isOver }) => !isOver)
    this.waiting = open.splice(this.requestsPerTurn)
    for (const request of open) {
      if (request.isOver) continue
      request.wasPassed = true
      this.handler.request(request)
    }
  }

  private served(): void {
    if (this.hasServed) return
    this.hasServed = true
    if (this.isLeaving) this.leave()
  }

  private isHeadLate(nowMs: number): boolean {
    const { headMs } = this.limits
    const id = this.core.peerSettings === undefined ? 0 : this.core.incompleteHeadId
    if (id !== this.awaited?.id) this.awaited = id === undefined ? id : { id, sinceMs: nowMs }
    return headMs > 0 && this.awaited !== undefined && nowMs - this.awaited.sinceMs >= headMs
  }

  /** A client that reads nothing at all would not even get a reset. */
  private stalled(): void {
    this.handler.stalled()
    this.core.fail(STALLED)
    this.destroy()
  }

  private flushSoon(): void {
    if (this.isDue) return
    this.isDue = true
    this.turn.add(this)
  }
}

/** Whether the client sent something that it must not send. */
function isFault({ kind }: Cause): boolean {
  return kind === 'protocol' || kind === 'malformed' || kind === 'head-too-large'
}
