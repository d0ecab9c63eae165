import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import type { BodyFraming } from '../../http1/body/body-framing.ts'
import { CHUNK_TAIL, chunkLead, lastChunk } from '../../http1/body/chunked-encoder.ts'
import { isField, type Fields } from '../../http/fields.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import { formatResponseHead } from '../../http1/head/head-writer.ts'
import { closesConnection, renderReply, type LocalReply } from '../http/local-reply.ts'
import type { Flushable, TurnFlush } from '../loop/turn-flush.ts'
import { abortSocket } from '../socket/abort-socket.ts'
import type {
  ResponseWriter,
  ResponseWriterHandler,
  SentResponse,
  ReceivedHead,
  Expectation,
} from './client-request.ts'

/** Larger body chunks are written to the socket immediately, so that it can signal backpressure. */
const HELD_BYTES_MAX = 4_096

/**
 * Above this size the socket is uncorked early, so that window updates keep the upstream sending.
 */
const CORKED_BYTES_MAX = 96 * 1024

/** Output up to this size is copied into one buffer, which is cheaper than several writes. */
const JOINED_BYTES_MAX = 16 * 1024

/** The prefix of every response. */
const VERSION = 'HTTP/1.1'

/**
 * The delay before each probe byte. The delays grow because a TCP reset takes one RTT to arrive.
 */
const PROBE_PAUSES_MS = [10, 10, 30, 100, 300] as const

/** How the response body is delimited for the client. */
type Ending = 'none' | 'length' | 'chunked' | 'close'

/** The connection that a response is written to. */
export interface WritableConnection {
  readonly socket: Socket
  readonly port: { readonly turn: TurnFlush; readonly idleMs: () => number }
  /** Whether the connection closes after this response. */
  readonly closesBehind: boolean
  /** Makes the in-flight request the last one on this connection. */
  last(): void
}

/** The request that a response belongs to. */
export interface RespondableRequest {
  readonly head: ReceivedHead
  readonly expectation: Expectation
  /** The whole response was sent. */
  responded(): void
}

/** Writes a response on an HTTP/1.1 connection. */
export class Http1ResponseWriter implements ResponseWriter, Flushable {
  private readonly connection: WritableConnection
  private readonly request: RespondableRequest
  private handler: ResponseWriterHandler | undefined
  private ending: Ending = 'none'
  private pieces: (string | Uint8Array)[] = []
  private pieceBytes = 0
  private isDue = false
  private isEnding = false
  /** How many bytes of the next head `probe` has already sent. */
  private probedBytes = 0
  /** Whether the client is waiting for 100 Continue before it sends its body. */
  private awaitsContinue: boolean
  hasBegun = false

  constructor(connection: WritableConnection, request: RespondableRequest) {
    this.connection = connection
    this.request = request
    this.awaitsContinue = request.expectation === 'continue'
  }

  attach(handler: ResponseWriterHandler): void {
    this.handler = handler
  }

  /** HTTP/1.0 has no 1xx responses (RFC 9110 §15.2). */
  informational(head: ResponseHead): void {
    if (head.status === 100) this.awaitsContinue = false
    if (this.isOldClient) return
    this.addHead(formatResponseHead({ ...head, minorVersion: 1 }))
    this.flushSoon()
  }

  head({ status, reason, fields }: ResponseHead, framing: BodyFraming): void {
    this.ending = this.endingOf(framing)
    // Without a 100, the client may send either the body or its next request (RFC 9110 §10.1.1).
    if (this.awaitsContinue || this.ending === 'close') this.connection.last()
    this.writeHead(`${VERSION} ${status} ${reason}\r\n`, fields)
    this.flushSoon()
  }

  private endingOf({ kind }: BodyFraming): Ending {
    if (kind === 'none' || kind === 'length') return kind
    return this.isOldClient ? 'close' : 'chunked'
  }

  /** Skips validation, because response headers were validated when they were parsed. */
  private writeHead(statusLine: string, fields: Readonly<Fields>): void {
    this.hasBegun = true
    let text = statusLine
    let hasDate = false
    let hasConnection = false
    for (let i = 0; i < fields.length; i += 2) {
      const name = fields[i] as string
      // Only chunked encoding can carry trailers.
      if (this.ending !== 'chunked' && isField(name, 'trailer')) continue
      hasDate ||= isField(name, 'date')
      hasConnection ||= isField(name, 'connection')
      text += `${name}: ${fields[i + 1]}\r\n`
    }
    if (!hasDate) text += `Date: ${new Date().toUTCString()}\r\n`
    if (!hasConnection) text += this.connectionLines()
    if (this.ending === 'chunked') text += 'Transfer-Encoding: chunked\r\n'
    this.addHead(`${text}\r\n`)
  }

  private connectionLines(): string {
    if (this.connection.closesBehind) return 'Connection: close\r\n'
    const idleMs = this.connection.port.idleMs()
    const keepAlive = 'Connection: keep-alive\r\n'
    return idleMs === 0 ? keepAlive : `${keepAlive}Keep-Alive: timeout=${idleMs / 1_000}\r\n`
  }

  data(bytes: Uint8Array): boolean {
    if (this.ending === 'chunked') {
      this.add(chunkLead(bytes.length))
      this.add(bytes)
      this.add(CHUNK_TAIL)
    } else {
      this.add(bytes)
    }
    if (bytes.length > HELD_BYTES_MAX) this.flushTogether()
    this.flushSoon()
    return !this.connection.socket.writableNeedDrain
  }

  /** Corks the socket, so that several large chunks in one event-loop iteration share a syscall. */
  private flushTogether(): void {
    const { socket } = this.connection
    if (socket.writableCorked === 0) socket.cork()
    this.flush()
    if (socket.writableLength > CORKED_BYTES_MAX) socket.uncork()
  }

  end(trailers: Fields): void {
    if (this.ending === 'chunked') this.add(lastChunk(trailers))
    this.isEnding = true
    this.flushSoon()
  }

  sendReply(reply: LocalReply): SentResponse {
    const { fields, body } = renderReply(reply)
    const { status } = reply
    if (this.awaitsContinue || closesConnection(reply)) this.connection.last()
    this.writeHead(`${VERSION} ${status} ${STATUS_CODES[status] ?? ''}\r\n`, fields)
    if (this.request.head.method !== 'HEAD') this.add(body)
    this.isEnding = true
    this.flushSoon()
    return { status, fields, byteCount: body.length }
  }

  /**
   * Aborts the response. A close-delimited body would look complete after a normal close, so in
   * that case the connection is reset instead.
   */
  abort(): void {
    const { socket } = this.connection
    socket.uncork()
    if (this.ending === 'close') abortSocket(socket)
    else socket.destroy()
  }

  flushTurn(): void {
    this.isDue = false
    this.flush()
    this.connection.socket.uncork()
  }

  /** Called by the connection. */
  drained(): void {
    this.handler?.drained()
  }

  /**
   * Detects whether a client that sent FIN is still waiting for its response. The first bytes of
   * the status line are sent early, one at a time: a fully closed socket answers with a reset,
   * which makes the next write fail. A client that is waiting receives the same bytes as without
   * the probe.
   */
  probe([pauseMs, ...laterMs]: readonly number[] = PROBE_PAUSES_MS): void {
    if (pauseMs === undefined) return
    setTimeout(() => {
      if (this.hasBegun || !this.connection.socket.writable) return
      // Without a handler, the connection or an upgrade may still write a response directly.
      if (this.handler !== undefined) {
        this.add(VERSION.charAt(this.probedBytes++))
        this.flushSoon()
      }
      this.probe(laterMs)
    }, pauseMs).unref()
  }

  private addHead(text: string): void {
    this.add(this.probedBytes === 0 ? text : text.slice(this.probedBytes))
    this.probedBytes = 0
  }

  private get isOldClient(): boolean {
    return this.request.head.protocol === 'HTTP/1.0'
  }

  private add(piece: string | Uint8Array): void {
    this.pieces.push(piece)
    this.pieceBytes += piece.length
  }

  private flushSoon(): void {
    if (this.isDue) return
    this.isDue = true
    this.connection.port.turn.add(this)
  }

  private flush(): void {
    const { pieces, pieceBytes } = this
    const { socket } = this.connection
    if (pieces.length === 0 && !this.isEnding) return
    this.pieces = []
    this.pieceBytes = 0
    if (!socket.writable) return
    const sent = this.isEnding ? this.onSent : undefined
    if (pieceBytes <= JOINED_BYTES_MAX) {
      socket.write(joined(pieces, pieceBytes), sent)
      return
    }
    socket.cork()
    for (const piece of pieces) socket.write(piece, 'latin1')
    if (sent !== undefined) socket.write('', sent)
    socket.uncork()
  }

  private readonly onSent = (error?: Error | null): void => {
    if (error) return
    this.request.responded()
    this.handler?.closed()
  }
}

function joined(pieces: readonly (string | Uint8Array)[], byteCount: number): Buffer {
  const buffer = Buffer.allocUnsafe(byteCount)
  let at = 0
  for (const piece of pieces) {
    if (typeof piece === 'string') buffer.write(piece, at, 'latin1')
    else buffer.set(piece, at)
    at += piece.length
  }
  return buffer
}
