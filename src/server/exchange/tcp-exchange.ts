import type { Socket } from 'node:net'
import type { CountedConnection } from '../../metrics/connection-metrics.ts'
import { spliceStreams } from '../../mux/stream-splice.ts'
import type { InFlight } from '../../net/edge/client-request.ts'
import type { ErrorResponse } from '../../net/http/error-response.ts'
import type { ClientConnection } from '../../net/socket/disappeared-clients.ts'
import type { MessageTransport } from '../../websocket/message-transport.ts'
import { WebSocketStream } from '../../websocket/tcp-stream.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import { Attempts, type AttemptsOptions, type Route } from '../routing/attempts.ts'
import type { ClientExchange } from '../routing/client-exchange.ts'
import { lateResponse } from '../routing/failure.ts'
import type { Upstream } from '../upstreams/upstream.ts'
import { CLIENT_PROBE_MS, WaitingSocket } from './waiting-socket.ts'

export interface TcpExchangeOptions extends AttemptsOptions {
  /** Bytes that the client sent right behind its request. */
  readonly early: Buffer
  /** Whether the client knows half-close. */
  readonly halfCloses: boolean
  /** Completes the WebSocket's handshake, unless the client is gone. */
  readonly accept: (
    asked: { readonly early: Buffer; readonly halfCloses: boolean },
    opened: (transport: MessageTransport) => void,
  ) => void
  /** The client got its connection. */
  readonly connected: (exchange: TcpExchange) => void
  /** The client sends too many frames that carry nothing; its connection ends. */
  readonly flooded: () => void
  /** Called once, when the client's socket is gone. */
  readonly closed: (exchange: TcpExchange) => void
}

/**
 * - opening: an upstream that takes the stream has taken the connection
 * - confirming: the upstream will say when it has reached its service
 */
type State =
  | { readonly kind: 'searching' | 'opening' | 'confirming' | 'closing' }
  | {
      readonly kind: 'spliced'
      readonly client: WebSocketStream
      /** Takes what the stream brings. */
      readonly fromTunnel: StreamHandler
    }

/**
 * A client's TCP connection to an endpoint, over a WebSocket. The client gets its 101 when an
 * upstream has reached its service, or has taken the connection if it cannot say so: until then
 * another upstream may be tried.
 *
 *     searching ─▶ opening ────taken────▶ 101: spliced
 *      ▲  │  │ └─▶ confirming ─reached──▶
 *      │  │  │        │ └─ failed: error response ─▶ closing
 *      │  └──┼────────┼─ no upstream: error response ─▶
 *      └─────┴────────┘ failed, and another may be tried
 */
export class TcpExchange implements ClientExchange, InFlight, ClientConnection, CountedConnection {
  private readonly socket: Socket
  private readonly waiting: WaitingSocket
  private readonly options: TcpExchangeOptions
  private readonly attempts: Attempts
  private state: State = { kind: 'searching' }
  /** Whether the client and the upstream both know half-close. */
  private halfCloses = false
  status = 0
  readonly responseFields = []

  constructor(socket: Socket, options: TcpExchangeOptions) {
    this.socket = socket
    this.options = options
    this.waiting = new WaitingSocket(socket, options.early)
    this.attempts = new Attempts(this, options)
  }

  get fromClientBytes(): number {
    return this.client?.receivedBytes ?? 0
  }

  get toClientBytes(): number {
    return this.client?.sentBytes ?? 0
  }

  get requestBytes(): number {
    return this.fromClientBytes
  }

  get responseBytes(): number {
    return this.toClientBytes
  }

  get hasClientEnded(): boolean {
    return this.client?.peerEnded === true
  }

  get progress(): number {
    return this.toClientBytes - (this.attempts.stream?.queuedBytes ?? 0)
  }

  start(route: Route): void {
    this.attempts.start(route)
  }

  refuse(errorResponse: ErrorResponse): void {
    this.attempts.refuse(errorResponse)
  }

  disappear(): void {
    this.attempts.stream?.finish()
    this.client?.reset()
  }

  /** The client's socket is gone. */
  clientDone(): void {
    this.options.closed(this)
    this.attempts.close()
  }

  // Called by Attempts.

  begin(stream: Stream, _head: string, upstream: Upstream): void {
    this.halfCloses = this.options.halfCloses && upstream.halfCloses !== false
    this.state = { kind: upstream.confirms === true ? 'confirming' : 'opening' }
    stream.flushOpen()
  }

  rewind(): boolean {
    return true
  }

  expired(): void {
    this.refuse(lateResponse(this.options.timeoutMs))
  }

  sendErrorResponse(errorResponse: ErrorResponse): void {
    this.status = errorResponse.status
    this.state = { kind: 'closing' }
    this.waiting.sendErrorResponse(errorResponse)
  }

  breakOff(): void {
    // A connection is done as soon as it has begun: its splice breaks it off.
  }

  // Called by the stream, until it is spliced.

  opened(): void {
    if (this.state.kind === 'opening') this.accept()
  }

  confirmed(): void {
    this.accept()
  }

  data(bytes: Uint8Array): void {
    this.accept()
    if (this.state.kind === 'spliced') this.state.fromTunnel.data(bytes)
  }

  end(): void {
    if (this.state.kind === 'spliced') this.state.fromTunnel.end()
  }

  drain(): void {
    // Nothing is written before the splice.
  }

  reset(error: YamuxError): void {
    this.attempts.failed(error)
  }

  private get client(): WebSocketStream | undefined {
    return this.state.kind === 'spliced' ? this.state.client : undefined
  }

  private accept(): void {
    if (this.attempts.isOver) return
    const asked = { early: this.waiting.stopWaiting(), halfCloses: this.halfCloses }
    this.options.accept(asked, (transport) => this.splice(transport))
    // The client left a moment ago, and its socket is about to say so.
    if (this.state.kind !== 'spliced') this.attempts.stream?.reset()
  }

  private splice(transport: MessageTransport): void {
    const stream = this.attempts.stream as Stream
    this.status = 101
    this.attempts.done()
    this.socket.setKeepAlive(true, CLIENT_PROBE_MS)
    const { halfCloses, options } = this
    const client = new WebSocketStream(transport, { halfCloses, flooded: options.flooded })
    const { fromB: fromTunnel } = spliceStreams(client, stream)
    this.state = { kind: 'spliced', client, fromTunnel }
    this.options.connected(this)
  }
}
