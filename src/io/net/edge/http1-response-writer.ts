import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import type { BodyFraming } from '#core/http1/body/body-framing.ts'
import { CHUNK_TAIL, formatChunkSize, formatLastChunk } from '#core/http1/body/chunked-encoder.ts'
import { headerValue, type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import { formatFieldLines, type ReceivedLines } from '#core/http1/head/field-lines.ts'
import {
  CHUNKED_LINE,
  CLOSE_LINE,
  formatResponseHead,
  formatStatusLine,
} from '#core/http1/head/head-writer.ts'
import { RESET_DELIVERY_TIMEOUT_MS } from '#core/yamux/config.ts'
import {
  shouldCloseConnection,
  renderReply,
  type LocalReply,
  type ReplyNegotiator,
} from '../http/local-reply.ts'
import { getHttpDate } from '../http/http-date.ts'
import { writeLatin1 } from '../http/latin1.ts'
import type { Flushable, BatchFlusher } from '../loop/batch-flusher.ts'
import { abortSocket } from '../socket/abort-socket.ts'
import { abortSocketAfterData, estimateSendTimeMs } from '../socket/abort-socket-after-data.ts'
import { setResetOnDestroy } from '../socket/reset-on-destroy.ts'
import type {
  ResponseWriter,
  ResponseWriterHandler,
  SentResponse,
  ReceivedHead,
  Expectation,
} from './client-request.ts'
import { writeOrNotify } from '../socket/tickless-io.ts'

/** Larger body chunks are written to the socket immediately, so that it can signal backpressure. */
const BUFFERED_CHUNK_BYTES_MAX = 4_096

/**
 * The socket is uncorked early above this many pending bytes, so that flow control does not stall
 * the upstream.
 */
const CORKED_BYTES_MAX = 96 * 1024

/** Output up to this size is copied into one buffer, which is cheaper than several writes. */
const COALESCED_BYTES_MAX = 16 * 1024

/** The HTTP version at the start of every status line. */
const VERSION = 'HTTP/1.1'

/**
 * The delays between the bytes sent to probe a half-closed client. They increase because a TCP
 * reset takes one RTT to arrive.
 */
const PROBE_DELAYS_MS = [10, 10, 30, 100, 300] as const

/** How the response body is delimited for the client. */
type ResponseFraming = 'none' | 'length' | 'chunked' | 'close'

/** The connection that a response is written to. */
export interface WritableConnection {
  readonly socket: Socket
  readonly port: {
    readonly flusher: BatchFlusher
    readonly idleTimeoutMs: () => number
    readonly negotiateReply?: ReplyNegotiator
  }
  /** Whether the connection closes after this response. */
  readonly shouldCloseAfterResponse: boolean
  /** Makes the in-flight request the last one on this connection. */
  disableKeepAlive(): void
}

/** The request that a response belongs to. */
export interface RespondableRequest {
  readonly head: ReceivedHead
  readonly expectation: Expectation
  /** Called when the whole response has been sent. */
  onResponded(): void
}

/** Writes a response on an HTTP/1.1 connection. */
export class Http1ResponseWriter implements ResponseWriter, Flushable {
  private readonly connection: WritableConnection
  private readonly request: RespondableRequest
  private handler: ResponseWriterHandler | undefined
  private framingKind: ResponseFraming = 'none'
  private chunks: (string | Uint8Array)[] = []
  private chunkBytes = 0
  private isFlushScheduled = false
  private isEnding = false
  /** Whether the last write completed synchronously, so that no callback reports it. */
  private isSent = false
  /** How many bytes of the next status line were already sent to probe a half-closed client. */
  private probedBytes = 0
  /** Whether the client is waiting for 100 Continue before it sends its body. */
  private isAwaitingContinue: boolean
  headersSent = false

  constructor(connection: WritableConnection, request: RespondableRequest) {
    this.connection = connection
    this.request = request
    this.isAwaitingContinue = request.expectation === 'continue'
  }

  attach(handler: ResponseWriterHandler): void {
    this.handler = handler
  }

  /**
   * Sends a 1xx response, except to HTTP/1.0 clients, which do not support them (RFC 9110 §15.2).
   */
  informational(head: ResponseHead): void {
    if (head.status === 100) this.isAwaitingContinue = false
    if (this.isHttp10) return
    this.addHead(formatResponseHead({ ...head, minorVersion: 1 }))
    this.scheduleFlush()
  }

  head({ status, reason, headers, lines }: ResponseHead, framing: BodyFraming): void {
    this.framingKind = this.chooseFraming(framing)
    if (this.framingKind === 'close') setResetOnDestroy(this.connection.socket, true)
    // Disable keep-alive if the body is close-delimited, or if the client is still waiting for 100
    // Continue. In the latter case, the next bytes could be either the body or a new request (RFC
    // 9110 §10.1.1).
    if (this.isAwaitingContinue || this.framingKind === 'close') this.connection.disableKeepAlive()
    this.writeHead(formatStatusLine(1, status, reason), headers, lines)
    this.scheduleFlush()
  }

  private chooseFraming({ kind }: BodyFraming): ResponseFraming {
    if (kind === 'none' || kind === 'length') return kind
    return this.isHttp10 ? 'close' : 'chunked'
  }

  /**
   * Writes the status line and headers. The headers were validated when they were parsed, so they
   * are not validated again.
   */
  private writeHead(
    statusLine: string,
    headers: Readonly<RawHeaders>,
    lines?: ReceivedLines,
  ): void {
    this.headersSent = true
    const isChunked = this.framingKind === 'chunked'
    // Only chunked encoding can carry trailers.
    const dropsTrailer = !isChunked && headerValue(headers, 'trailer') !== undefined
    const sentHeaders = dropsTrailer ? withoutHeader(headers, 'trailer') : headers
    let text = statusLine + formatFieldLines(sentHeaders, lines, joinField)
    if (headerValue(headers, 'date') === undefined) text += `Date: ${getHttpDate()}\r\n`
    if (headerValue(headers, 'connection') === undefined) text += this.formatConnectionHeaders()
    if (isChunked) text += CHUNKED_LINE
    this.addHead(`${text}\r\n`)
  }

  private formatConnectionHeaders(): string {
    if (this.connection.shouldCloseAfterResponse) return CLOSE_LINE
    const idleMs = this.connection.port.idleTimeoutMs()
    const keepAliveLine = 'Connection: keep-alive\r\n'
    return idleMs === 0
      ? keepAliveLine
      : `${keepAliveLine}Keep-Alive: timeout=${idleMs / 1_000}\r\n`
  }

  data(bytes: Uint8Array): boolean {
    if (this.framingKind === 'chunked') {
      this.add(formatChunkSize(bytes.length))
      this.add(bytes)
      this.add(CHUNK_TAIL)
    } else {
      this.add(bytes)
    }
    if (bytes.length > BUFFERED_CHUNK_BYTES_MAX) this.flushCorked()
    this.scheduleFlush()
    return !this.connection.socket.writableNeedDrain
  }

  /** Corks the socket, so that several large chunks in one event-loop iteration share a syscall. */
  private flushCorked(): void {
    const { socket } = this.connection
    if (socket.writableCorked === 0) socket.cork()
    this.flush()
    if (socket.writableLength > CORKED_BYTES_MAX) socket.uncork()
  }

  end(trailers: RawHeaders): void {
    if (this.framingKind === 'chunked') this.add(formatLastChunk(trailers))
    this.isEnding = true
    this.scheduleFlush()
  }

  sendReply(reply: LocalReply): SentResponse {
    const negotiatedReply = this.connection.port.negotiateReply?.(reply, this.request.head.headers)
    const { headers, body } = renderReply(negotiatedReply ?? reply)
    const { status } = reply
    if (this.isAwaitingContinue || shouldCloseConnection(reply)) this.connection.disableKeepAlive()
    this.writeHead(`${VERSION} ${status} ${STATUS_CODES[status] ?? ''}\r\n`, headers)
    if (this.request.head.method !== 'HEAD') this.add(body)
    this.isEnding = true
    this.scheduleFlush()
    return { status, headers, byteCount: body.length }
  }

  /**
   * Aborts the response. A close-delimited body would look complete after a normal close, so in
   * that case `head` has made `destroy` reset the connection.
   */
  abort(reason?: LocalReply): void {
    const { socket } = this.connection
    if (reason?.isAfterData !== true) {
      // After a normal close, the kernel would keep a stalled client's unsent data in memory.
      if (socket.writableNeedDrain) return abortSocket(socket)
      socket.uncork()
      return void socket.destroy()
    }
    this.flushWrites()
    if (this.framingKind === 'close')
      return abortSocketAfterData(socket, estimateSendTimeMs(socket.bytesWritten))
    // The framing shows the truncation, so only a client that does not read needs a reset.
    socket.write('', () => socket.destroy())
    abortSocketAfterData(socket, RESET_DELIVERY_TIMEOUT_MS)
  }

  flushWrites(): void {
    this.isFlushScheduled = false
    this.flush()
    this.connection.socket.uncork()
  }

  afterFlush(): void {
    if (this.isSent) this.onSent()
  }

  /** Called by the connection when the socket has drained. */
  drained(): void {
    this.handler?.drained()
  }

  /**
   * Detects whether a client that sent FIN is still waiting for its response. The first bytes of
   * the status line are sent early, one at a time: a fully closed socket answers with a reset,
   * which makes the next write fail. A client that is waiting receives the same bytes as without
   * the probe.
   */
  probeClient([delayMs, ...laterDelaysMs]: readonly number[] = PROBE_DELAYS_MS): void {
    if (delayMs === undefined) return
    setTimeout(() => {
      if (this.headersSent || !this.connection.socket.writable) return
      // Probe only once a handler is attached. Before that, a response may be written directly to
      // the socket.
      if (this.handler !== undefined) {
        this.add(VERSION.charAt(this.probedBytes++))
        this.scheduleFlush()
      }
      this.probeClient(laterDelaysMs)
    }, delayMs).unref()
  }

  private addHead(text: string): void {
    this.add(this.probedBytes === 0 ? text : text.slice(this.probedBytes))
    this.probedBytes = 0
  }

  private get isHttp10(): boolean {
    return this.request.head.protocol === 'HTTP/1.0'
  }

  private add(chunk: string | Uint8Array): void {
    this.chunks.push(chunk)
    this.chunkBytes += chunk.length
  }

  private scheduleFlush(): void {
    if (this.isFlushScheduled) return
    this.isFlushScheduled = true
    this.connection.port.flusher.add(this)
  }

  private flush(): void {
    const { chunks, chunkBytes } = this
    const { socket } = this.connection
    if (chunks.length === 0 && !this.isEnding) return
    this.chunks = []
    this.chunkBytes = 0
    if (!socket.writable) return
    const callback = this.isEnding ? this.onSent : undefined
    if (chunkBytes <= COALESCED_BYTES_MAX) {
      const bytes = concatChunks(chunks, chunkBytes)
      if (callback === undefined) socket.write(bytes)
      else this.isSent = writeOrNotify(socket, bytes, callback)
      return
    }
    socket.cork()
    for (const chunk of chunks) socket.write(chunk, 'latin1')
    if (callback !== undefined) socket.write('', callback)
    socket.uncork()
  }

  private readonly onSent = (error?: Error | null): void => {
    if (error) return
    this.request.onResponded()
    this.handler?.closed()
  }
}

function joinField(name: string, value: string): string {
  return `${name}: ${value}\r\n`
}

function concatChunks(chunks: readonly (string | Uint8Array)[], byteCount: number): Buffer {
  const buffer = Buffer.allocUnsafe(byteCount)
  let offset = 0
  for (const chunk of chunks) {
    if (typeof chunk === 'string') writeLatin1(buffer, chunk, offset)
    else buffer.set(chunk, offset)
    offset += chunk.length
  }
  return buffer
}
