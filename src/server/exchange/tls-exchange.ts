import type { Socket } from 'node:net'
import type { CountedConnection } from '../../metrics/connection-metrics.ts'
import type { ErrorResponse } from '../../net/http/error-response.ts'
import { closeGently } from '../../net/socket/close-gently.ts'
import { Splice } from '../../net/socket/socket-splice.ts'
import type { ClientConnection } from '../../net/socket/disappeared-clients.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream } from '../../yamux/session.ts'
import { Attempts, type AttemptsOptions, type Route } from '../routing/attempts.ts'
import type { ClientExchange } from '../routing/client-exchange.ts'
import { lateResponse } from '../routing/failure.ts'
import type { Upstream } from '../upstreams/upstream.ts'
import { CLIENT_PROBE_MS, WaitingSocket } from './waiting-socket.ts'

export interface TlsExchangeOptions extends AttemptsOptions {
  /** What the client has sent: its ClientHello. */
  readonly early: Buffer
  /** The client got its connection. */
  readonly connected: (exchange: TlsExchange) => void
  /** Called once, when the client's socket is gone. */
  readonly closed: (exchange: TlsExchange) => void
}

/** The alert for each status; the others are internal_error (RFC 8446 §6). */
const ALERTS = new Map([
  [403, 49], // access_denied
  [421, 112], // unrecognized_name
])
const INTERNAL_ERROR = 80

/**
 * A client's TLS connection to an endpoint whose service has the certificate: Piko carries its
 * bytes and cannot read them. Until an upstream has reached its service, another one may be tried,
 * and the client waits for the first byte of the handshake.
 *
 *     searching ─▶ begun ─reached─▶ spliced
 *         └─ no upstream: alert ──▶ closed
 */
export class TlsExchange implements ClientExchange, ClientConnection, CountedConnection {
  private readonly socket: Socket
  private readonly waiting: WaitingSocket
  private readonly options: TlsExchangeOptions
  private readonly attempts: Attempts
  private upstream: Upstream | undefined
  private splice: Splice | undefined
  status = 0
  readonly responseFields = []

  constructor(socket: Socket, options: TlsExchangeOptions) {
    this.socket = socket
    this.options = options
    this.waiting = new WaitingSocket(socket, options.early)
    this.attempts = new Attempts(this, options)
    socket.once('close', () => {
      this.attempts.close()
      options.closed(this)
    })
  }

  get fromClientBytes(): number {
    return this.socket.bytesRead
  }

  get toClientBytes(): number {
    return this.socket.bytesWritten
  }

  get requestBytes(): number {
    return this.fromClientBytes
  }

  get responseBytes(): number {
    return this.toClientBytes
  }

  get hasClientEnded(): boolean {
    return this.socket.readableEnded
  }

  get progress(): number {
    return this.splice?.progress ?? 0
  }

  start(route: Route): void {
    this.attempts.start(route)
  }

  refuse(errorResponse: ErrorResponse): void {
    this.attempts.refuse(errorResponse)
  }

  disappear(): void {
    if (this.splice === undefined) this.socket.destroy()
    else this.splice.disappear()
  }

  // Called by Attempts.

  begin(stream: Stream, _head: string, upstream: Upstream): void {
    this.upstream = upstream
    stream.flushOpen()
  }

  rewind(): boolean {
    return true
  }

  expired(): void {
    this.refuse(lateResponse(this.options.timeoutMs))
  }

  sendErrorResponse({ status }: ErrorResponse): void {
    this.status = status
    this.waiting.stopWaiting()
    // A fatal alert is the only response that the client can read.
    this.socket.write(Buffer.of(21, 3, 3, 0, 2, 2, ALERTS.get(status) ?? INTERNAL_ERROR))
    closeGently(this.socket)
  }

  breakOff(): void {
    // A connection is done as soon as it has begun: its splice breaks it off.
  }

  // Called by the stream, until it is spliced.

  opened(): void {
    if (this.upstream?.confirms !== true) this.connect()
  }

  confirmed(): void {
    this.connect()
  }

  data(bytes: Uint8Array): void {
    this.connect()
    this.splice?.data(bytes)
  }

  end(): void {
    this.connect()
    this.splice?.end()
  }

  drain(): void {
    // Nothing is written before the splice.
  }

  reset(error: YamuxError): void {
    this.attempts.failed(error)
  }

  /** Joins the client with the stream, which first gets what the client has sent. */
  private connect(): void {
    const { socket, attempts, upstream } = this
    const { stream } = attempts
    if (attempts.isOver || stream === undefined) return
    const early = this.waiting.stopWaiting()
    this.status = 101
    attempts.done()
    socket.setKeepAlive(true, CLIENT_PROBE_MS)
    this.splice = new Splice(stream, socket, undefined, upstream?.halfCloses !== false)
    if (stream.write(early)) socket.resume()
    else socket.pause()
    this.options.connected(this)
  }
}
