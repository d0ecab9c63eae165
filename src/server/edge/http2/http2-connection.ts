import type { Socket } from 'node:net'
import { fieldValue, type Fields } from '../../../http/fields.ts'
import { isGrpc } from '../../../http/grpc.ts'
import type { Cause } from '../../../http2/cause.ts'
import { ErrorCode, NO_BYTES } from '../../../http2/frame/frame.ts'
import type { Malformed, RequestHead } from '../../../http2/message.ts'
import { ServerConnection, type ServerHost } from '../../../http2/server-connection.ts'
import type { Stream } from '../../../http2/stream/stream.ts'
import { CENSUS_MS } from '../../../mux/buffer-budget.ts'
import type { ClientRequest } from '../../../net/edge/client-request.ts'
import { violationResponse } from '../../../net/edge/violation-response.ts'
import { badRequest, renderReply } from '../../../net/http/local-reply.ts'
import type { Ticking } from '../../../net/loop/coarse-timer.ts'
import type { Flushable, TurnFlush } from '../../../net/loop/turn-flush.ts'
import type { TurnShare } from '../../../net/loop/turn-share.ts'
import { closeGently } from '../../../net/socket/close-gently.ts'
import { peerAddress } from '../../../net/socket/peer-address.ts'
import { SocketOutput } from '../../../net/socket/socket-output.ts'
import { clientNetwork } from '../../../std/client-network.ts'
import { grpcErrorFields } from './grpc-error.ts'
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
  /** An upload was reset, or has to wait, because too many bytes wait for their readers. */
  heldTooMuch(socket: Socket): void
}

export interface Http2ConnectionOptions {
  readonly turn: TurnFlush
  readonly clients: {
    readonly shareOf: (socket: Socket) => TurnShare
    /** Whether many clients may be behind the address. */
    readonly isExempt: (address: string) => boolean
    /** Whether it is one of `proxy.trusted_proxies`. */
    readonly isProxy: (address: string) => boolean
  }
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
  private readonly share: TurnShare
  /** Uploads count apart from responses: a client that is not read can give no credit for those. */
  private readonly uploader: string
  private readonly isExempt: boolean
  private limits: Http2Limits
  /** Set while the connection waits for its share of the event loop, or for memory. */
  private isHeldUp = false
  /** The rest of a read that was too much work. The socket is paused meanwhile. */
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

  constructor(socket: Socket, limits: Http2Limits, options: Http2ConnectionOptions) {
    const { turn, clients, handler } = options
    const address = peerAddress(socket)
    this.share = clients.shareOf(socket)
    this.uploader = `uploads of ${clientNetwork(address)}`
    this.isExempt = clients.isExempt(address)
    this.socket = socket
    this.limits = limits
    this.turn = turn
    this.handler = handler
    this.output = new SocketOutput(socket, { congested: (is) => this.core.setCongested(is) })
    const config = coreConfig(() => this.limits, clients.isProxy(address))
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
   * after its first request: else its client would only dial again.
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
    if (this.isBehind) this.work(true)
    // The loop includes what is added meanwhile.
    for (const flushable of this.due) flushable.flushTurn()
    this.due = []
    this.isDue = false
    this.output.flush()
    if (this.isBehind && !this.isHeldUp) this.flushSoon()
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
    stream.client = this.uploader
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

  malformed(stream: Stream, { rule, text }: Malformed, list: Readonly<Fields>): void {
    this.handler.refused(this.socket, { kind: 'malformed', detail: rule })
    const refusal = badRequest(text)
    if (isGrpc(list)) return stream.respond({ status: 200, fields: grpcErrorFields(refusal) }, true)
    const { fields, body } = renderReply(refusal)
    const isHead = fieldValue(list, ':method') === 'HEAD'
    stream.respond({ status: refusal.status, fields: withDate(fields) }, isHead)
    if (!isHead) stream.end([], body)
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
    this.unread = bytes
    this.work(!wasBehind)
    if (this.isBehind && !this.isHeldUp) this.flushSoon()
  }

  /** Unless the client must wait: reads some frames and, with `mayPass`, passes requests on. */
  private work(mayPass: boolean): void {
    const { share, socket } = this
    const hadUnread = this.unread.length > 0
    if (!this.isHeldUp && !this.holdUp()) {
      const sinceMs = performance.now()
      if (hadUnread) this.unread = this.core.receive(this.unread, sinceMs, FRAMES_PER_TURN_MAX)
      if (mayPass) this.passWaiting(sinceMs + share.turnMs)
      share.worked(sinceMs)
    }
    if (this.unread.length > 0) socket.pause()
    else if (hadUnread && socket.isPaused()) socket.resume()
  }

  /** Returns whether the client has to wait. In that case `goOn` follows. */
  private holdUp(): boolean {
    if (this.share.isSpent) this.share.wait(this.goOn)
    else if (this.isCrowding) {
      this.handler.heldTooMuch(this.socket)
      setTimeout(this.goOn, CENSUS_MS).unref()
    } else return false
    this.isHeldUp = true
    return true
  }

  /** Whether the client's uploads must reach their services before more of them are read. */
  private get isCrowding(): boolean {
    if (this.isExempt || this.core.heldBytes === 0 || this.waiting.length > 0) return false
    return this.limits.budget.isCrowding(this.uploader)
  }

  private readonly goOn = (): void => {
    this.isHeldUp = false
    this.work(true)
    if (this.isBehind && !this.isHeldUp) this.flushSoon()
  }

  private get isBehind(): boolean {
    return this.unread.length > 0 || this.waiting.length > 0
  }

  private passWaiting(untilMs: number): void {
    if (this.waiting.length === 0 || this.unread.length > 0) return
    this.waiting = this.waiting.filter(({ isOver }) => !isOver)
    for (let count = this.requestsPerTurn; count > 0; count--) {
      const request = this.waiting.shift()
      if (request === undefined) return
      if (request.isOver) continue
      request.wasPassed = true
      this.handler.request(request)
      if (this.waiting.length > 0 && performance.now() >= untilMs) return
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
