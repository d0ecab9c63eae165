import type { Socket } from 'node:net'
import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import type { CloseCause } from '#core/http2/close-cause.ts'
import { ErrorCode, NO_BYTES } from '#core/http2/frame/frame.ts'
import type { MalformedMessage, RequestHead } from '#core/http2/message.ts'
import { ServerConnection, type ServerConnectionOwner } from '#core/http2/server-connection.ts'
import type { Stream } from '#core/http2/stream/stream.ts'
import type { ClientRequest } from '#io/net/edge/client-request.ts'
import { violationResponse } from '#io/net/edge/violation-response.ts'
import { badRequest, type LocalReply, type ReplyNegotiator } from '#io/net/http/local-reply.ts'
import type { Tickable } from '#io/net/loop/coarse-timer.ts'
import type { Flushable, BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import type { LoopQuota } from '#io/net/loop/loop-quota.ts'
import { closeGracefully } from '#io/net/socket/close-gracefully.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { SocketOutput } from '#io/net/socket/socket-output.ts'
import { disableReadAhead } from '#io/net/socket/tickless-io.ts'
import { clientNetwork } from '#std/client-network.ts'
import { buildConnectionConfig, type Http2Limits } from './http2-limits.ts'
import { Http2Request, type RequestConnection } from './http2-request.ts'
import { withDate } from './http2-response-writer.ts'
import { refuseStream } from './refuse-stream.ts'

export interface Http2ConnectionHandler {
  /** Returns a reply to refuse a request with, before any more time is spent on it. */
  shed?(socket: Socket, head: RequestHead): LocalReply | undefined
  /** Called when a request head has arrived. The body may still be in transit. */
  request(request: ClientRequest): void
  /**
   * Called when a client's protocol error closes either the whole connection or a stream whose
   * request has not been dispatched yet.
   */
  onRejected(socket: Socket, cause: Pick<CloseCause, 'kind' | 'detail'>): void
  /** Called when a head, or the first SETTINGS frame, does not arrive within `headTimeoutMs`. */
  onHeadTimeout(socket: Socket): unknown
  /** Called when the client sends far more frames or stream resets than a normal client would. */
  onFlood(socket: Socket): void
  /** Called when a client has not read any of its response for `writeTimeoutMs`. */
  onStalled(): void
  /** Called when an upload is reset because too much data is buffered. */
  onBufferLimitExceeded(socket: Socket): void
  /** Called with the size of data that was read, but not kept. See YoungGenerationGc. */
  onGarbage(byteCount: number): void
}

export interface Http2ConnectionOptions {
  readonly flusher: BatchFlusher
  readonly clients: {
    readonly getQuota: (socket: Socket) => LoopQuota
    /** Whether the address is exempt from per-client limits, because many clients may share it. */
    readonly isExempt: (address: string) => boolean
    /** Whether the address is in `proxy.trusted_proxies`. */
    readonly isProxy: (address: string) => boolean
  }
  readonly handler: Http2ConnectionHandler
  readonly negotiateReply?: ReplyNegotiator
}

/**
 * For fairness, at most this many frames are processed per event-loop iteration. One read can
 * contain thousands.
 */
const FRAMES_PER_ITERATION_MAX = 256

/** The idle time before TCP keep-alive probes start. */
const TCP_KEEP_ALIVE_IDLE_MS = 60_000

const STALLED_CAUSE: CloseCause = {
  kind: 'stalled',
  code: ErrorCode.cancel,
  detail: 'the peer is not reading',
}

/**
 * A client's HTTP/2 connection. Provides the socket, clock and timers for a sans-I/O
 * `ServerConnection`.
 *
 *     socket ─▶ ServerConnection ─▶ queue ─▶ handler.request      within the client's quota
 *     socket ◀─ SocketOutput ◀─ ServerConnection ◀─ Http2ResponseWriter
 *
 * Requests stay queued until the whole read is processed, so a request that is reset in the same
 * read never reaches a tunnel.
 */
export class Http2Connection
  implements ServerConnectionOwner, RequestConnection, Flushable, Tickable
{
  readonly socket: Socket
  readonly negotiateReply: ReplyNegotiator
  private readonly flusher: BatchFlusher
  private readonly handler: Http2ConnectionHandler
  private readonly output: SocketOutput
  private readonly protocol: ServerConnection
  private readonly quota: LoopQuota
  /** The buffer budget key for uploads, which count separately from the client's responses. */
  private readonly uploadBudgetKey: string
  private limits: Http2Limits
  /** True while the client is throttled for exceeding its CPU time quota. */
  private isThrottled = false
  /** The unprocessed remainder of a large read. The socket is paused until it is consumed. */
  private unreadBytes: Uint8Array = NO_BYTES
  keptBytes = 0
  private readonly queuedRequests: Http2Request[] = []
  /** Buffered responses and closed requests to flush at the end of this event-loop iteration. */
  private pendingFlushes: Flushable[] = []
  private isFlushScheduled = false
  private hasReceivedRequest = false
  private isDraining = false
  private idleSinceMs = performance.now()
  /**
   * The stream whose headers are still incomplete, and when the wait began. Id 0 means that the
   * first SETTINGS frame has not arrived yet.
   */
  private pendingHead: { readonly id: number; readonly sinceMs: number } | undefined

  constructor(socket: Socket, limits: Http2Limits, options: Http2ConnectionOptions) {
    const { flusher, clients, handler } = options
    const address = peerAddress(socket)
    this.quota = clients.getQuota(socket)
    this.uploadBudgetKey = `uploads of ${clientNetwork(address)}`
    this.socket = socket
    this.limits = limits
    this.flusher = flusher
    this.handler = handler
    this.negotiateReply = options.negotiateReply ?? ((reply) => reply)
    this.output = new SocketOutput(socket, {
      onCongestionChange: (isCongested) => this.protocol.setCongested(isCongested),
    })
    const config = buildConnectionConfig(() => this.limits, clients.isProxy(address))
    this.protocol = new ServerConnection(config, this, this.idleSinceMs)
    this.pendingHead = { id: 0, sinceMs: this.idleSinceMs }
    socket.setKeepAlive(true, TCP_KEEP_ALIVE_IDLE_MS)
    socket.on('data', (bytes: Buffer) => this.onData(bytes)).resume()
    socket.once('close', () => this.protocol.onTransportClosed())
  }

  get requestCount(): number {
    return this.protocol.streamCount
  }

  get shouldEconomize(): boolean {
    return this.limits.budget.shouldEconomize
  }

  /** Applies changed timeouts. */
  configure(limits: Http2Limits): void {
    this.limits = limits
  }

  /**
   * Sends GOAWAY so that the client reconnects (RFC 9113 §6.8). On a new connection, GOAWAY is
   * delayed until the first request arrives, to avoid a reconnect loop.
   */
  startDraining(): void {
    this.isDraining = true
    if (this.hasReceivedRequest) this.protocol.goAway(performance.now())
  }

  /** Stops accepting requests, and closes once the in-flight ones have completed. */
  close(): void {
    this.protocol.stopAccepting()
  }

  destroy(): void {
    this.socket.destroy()
  }

  tick(nowMs: number): void {
    const { protocol } = this
    const { idleTimeoutMs, writeTimeoutMs } = this.limits
    if (writeTimeoutMs > 0 && this.output.stalledMs(nowMs) >= writeTimeoutMs)
      return this.closeStalled()
    if (protocol.isClosed) return
    protocol.tick(nowMs)
    if (this.hasHeadTimedOut(nowMs)) {
      this.handler.onHeadTimeout(this.socket)
      protocol.fail({
        kind: 'local',
        code: ErrorCode.none,
        detail: 'timed out waiting for request headers',
      })
    } else if (
      protocol.streamCount === 0 &&
      idleTimeoutMs > 0 &&
      nowMs - this.idleSinceMs >= idleTimeoutMs
    ) {
      protocol.goAway(nowMs)
    }
  }

  flushWrites(): void {
    if (this.hasBacklog) this.processBacklog(true)
    // The loop also visits entries that are added while it runs.
    for (const flushable of this.pendingFlushes) flushable.flushWrites()
    this.pendingFlushes = []
    this.isFlushScheduled = false
    this.output.flush()
    if (this.hasBacklog && !this.isThrottled) this.scheduleFlush()
  }

  // Called by ServerConnection.

  write(bytes: Uint8Array): void {
    this.output.add(bytes)
    this.scheduleFlush()
  }

  clockMs(): number {
    return performance.now()
  }

  request(stream: Stream, head: RequestHead, hasBody: boolean): void {
    const { headersMax } = this.limits
    stream.client = this.uploadBudgetKey
    this.quota.requestCount += 1
    const reply = this.handler.shed?.(this.socket, head)
    if (reply === undefined) {
      this.queuedRequests.push(new Http2Request(this, stream, { head, hasBody, headersMax }))
    } else {
      refuseStream(stream, head, reply, this.negotiateReply)
      stream.finish()
      this.onRequestEnded(undefined, false)
    }
    this.markRequestReceived()
  }

  onHeadTooLarge(stream: Stream): void {
    const response = violationResponse('head-too-large')
    this.handler.onRejected(this.socket, { kind: 'head-too-large', detail: response.error })
    // Send no body, because the request method is unknown and might be HEAD.
    stream.respond({ status: response.status, headers: withDate([]) }, true)
    this.markRequestReceived()
  }

  onMalformed(
    stream: Stream,
    { rule, text }: MalformedMessage,
    headerList: Readonly<RawHeaders>,
  ): void {
    this.handler.onRejected(this.socket, { kind: 'malformed', detail: rule })
    const request = { method: headerValue(headerList, ':method'), headers: headerList }
    refuseStream(stream, request, badRequest(text), this.negotiateReply)
  }

  onClosed(cause: CloseCause | undefined): void {
    const { socket, handler } = this
    this.output.flush()
    if (cause?.kind === 'flood') handler.onFlood(socket)
    else if (cause !== undefined && isClientError(cause)) handler.onRejected(socket, cause)
    if (cause?.kind === 'flood' || cause?.kind === 'stalled') socket.destroy()
    else if (!socket.destroyed) closeGracefully(socket)
  }

  // Called by Http2Request.

  flushLater(flushable: Flushable): void {
    this.pendingFlushes.push(flushable)
    this.scheduleFlush()
  }

  onRequestEnded(cause: CloseCause | undefined, wasDispatched: boolean): void {
    const { handler, socket } = this
    if (this.protocol.streamCount === 0) this.idleSinceMs = performance.now()
    if (cause === undefined || cause.isConnectionLevel === true) return
    if (cause.kind === 'stalled') handler.onStalled()
    else if (cause.kind === 'held-too-much') handler.onBufferLimitExceeded(socket)
    else if (!wasDispatched && isClientError(cause)) handler.onRejected(socket, cause)
  }

  private onData(bytes: Buffer): void {
    disableReadAhead(this.socket)
    const hadBacklog = this.hasBacklog
    this.unreadBytes = bytes
    this.processBacklog(!hadBacklog)
    if (this.hasBacklog && !this.isThrottled) this.scheduleFlush()
  }

  /**
   * Processes a batch of frames and, if `mayDispatch` is set, dispatches queued requests. Does
   * neither while the client is throttled.
   */
  private processBacklog(mayDispatch: boolean): void {
    const { quota, socket } = this
    const hadUnreadBytes = this.unreadBytes.length > 0
    if (!this.isThrottled && !this.throttleIfNeeded()) {
      const sinceMs = performance.now()
      if (hadUnreadBytes) this.receiveFrames(sinceMs)
      if (mayDispatch) this.dispatchQueued(sinceMs + quota.quotaMs)
      quota.charge(sinceMs)
    }
    if (this.unreadBytes.length > 0) socket.pause()
    else if (hadUnreadBytes && socket.isPaused()) socket.resume()
  }

  private receiveFrames(nowMs: number): void {
    const { length } = this.unreadBytes
    this.keptBytes = 0
    this.unreadBytes = this.protocol.receive(this.unreadBytes, nowMs, FRAMES_PER_ITERATION_MAX)
    // A kept frame can include bytes of an earlier read.
    this.handler.onGarbage(Math.max(0, length - this.unreadBytes.length - this.keptBytes))
  }

  /**
   * Throttles the client if it is over its event-loop quota. If this returns true, `unthrottle` is
   * called later. Full buffers must never pause the socket, because the uploads that fill them may
   * be waiting for another upload on this connection to finish.
   */
  private throttleIfNeeded(): boolean {
    if (!this.quota.isExhausted) return false
    this.quota.wait(this.unthrottle)
    this.isThrottled = true
    return true
  }

  private readonly unthrottle = (): void => {
    this.isThrottled = false
    this.processBacklog(true)
    if (this.hasBacklog && !this.isThrottled) this.scheduleFlush()
  }

  private get hasBacklog(): boolean {
    return this.unreadBytes.length > 0 || this.queuedRequests.length > 0
  }

  private dispatchQueued(deadlineMs: number): void {
    if (this.queuedRequests.length === 0 || this.unreadBytes.length > 0) return
    for (;;) {
      const request = this.queuedRequests.shift()
      if (request === undefined) return
      if (request.isClosed) continue
      this.quota.requestCount += 1
      request.wasDispatched = true
      this.handler.request(request)
      if (this.queuedRequests.length > 0 && performance.now() >= deadlineMs) return
    }
  }

  private markRequestReceived(): void {
    if (this.hasReceivedRequest) return
    this.hasReceivedRequest = true
    if (this.isDraining) this.startDraining()
  }

  private hasHeadTimedOut(nowMs: number): boolean {
    const { headTimeoutMs } = this.limits
    const id = this.protocol.peerSettings === undefined ? 0 : this.protocol.incompleteHeadId
    if (id !== this.pendingHead?.id)
      this.pendingHead = id === undefined ? id : { id, sinceMs: nowMs }
    return (
      headTimeoutMs > 0 &&
      this.pendingHead !== undefined &&
      nowMs - this.pendingHead.sinceMs >= headTimeoutMs
    )
  }

  /**
   * Closes the whole connection, since a client that reads nothing would never receive a stream
   * reset.
   */
  private closeStalled(): void {
    this.handler.onStalled()
    this.protocol.fail(STALLED_CAUSE)
    this.destroy()
  }

  private scheduleFlush(): void {
    if (this.isFlushScheduled) return
    this.isFlushScheduled = true
    this.flusher.add(this)
  }
}

/** Whether the cause is a protocol violation by the client. */
function isClientError({ kind }: CloseCause): boolean {
  return kind === 'protocol' || kind === 'malformed' || kind === 'head-too-large'
}
