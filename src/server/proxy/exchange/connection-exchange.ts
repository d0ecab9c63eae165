import type { Socket } from 'node:net'
import type { ConnectionCounters, CountedConnection } from '#io/metrics/connection-metrics.ts'
import { spliceStreams } from '#io/mux/stream-splice.ts'
import type { InFlightHandler } from '#io/net/edge/client-request.ts'
import {
  ERROR_REPLIES,
  type LocalReply,
  requestError,
  serializeReply,
} from '#io/net/http/local-reply.ts'
import { withProxyPortHeader } from '#io/net/http/port-routes.ts'
import { abortSocket } from '#io/net/socket/abort-socket.ts'
import type {
  TrackedConnection,
  AbandonedConnectionReaper,
} from '#io/net/socket/abandoned-connections.ts'
import { SocketSplice } from '#io/net/socket/socket-splice.ts'
import type { MessageTransport } from '#io/websocket/message-transport.ts'
import { WebSocketStream } from '#io/websocket/tcp-stream.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import { Attempts, type AttemptsOptions, type Route } from '../routing/attempts.ts'
import type { ClientExchange } from '../routing/client-exchange.ts'
import type { Upstream } from '../../base/upstreams/upstream.ts'
import { CLIENT_KEEP_ALIVE_IDLE_MS, PendingClientSocket } from './pending-client-socket.ts'
import type { ResumeRefusal } from '#io/mux/resume/listener-searches.ts'
import { HALF_CLOSE_HEADER, RESUME_HEADER } from '#core/protocol/piko-headers.ts'
import { WebSocketPath, type WebSocketPathOptions } from '#io/websocket/websocket-path.ts'
import { toAbortReason } from '../routing/resumption.ts'
import type { FoundPath } from '../../base/upstreams/race-paths.ts'
import { ForwardedPath, type ForwardedPathOptions } from './forwarded-path.ts'

export type ClientPathOptions = ForwardedPathOptions & WebSocketPathOptions

/** A TCP client's pending WebSocket upgrade. */
interface PendingWebSocket {
  /** Whether the client supports half-close. */
  readonly supportsHalfClose: boolean
  /** Set if the client can be the end of a resumable connection. Otherwise this node is. */
  readonly path: ClientPathOptions | undefined
  /** Completes the handshake and calls `onOpened`, unless the client has disconnected. */
  accept(
    earlyData: Buffer,
    headers: Readonly<Record<string, string>>,
    onOpened: (transport: MessageTransport) => void,
  ): void
  /** Called when the client sends too many frames without data. Its connection is closed. */
  readonly onFlood: () => void
}

export interface ConnectionExchangeOptions {
  /**
   * The bytes already read from the client: data that followed the upgrade request, or the TLS
   * ClientHello.
   */
  readonly earlyData: Buffer
  /**
   * Set if the client tunnels TCP over a WebSocket. If omitted, the socket carries raw TCP or TLS.
   */
  readonly webSocket?: PendingWebSocket
  /**
   * The connection is registered with both `counters` and `connections` while it is being proxied.
   */
  readonly counters: Pick<ConnectionCounters, 'recordOpened' | 'recordClosed'>
  readonly connections: Pick<AbandonedConnectionReaper<TrackedConnection>, 'add' | 'remove'>
}

/** Maps HTTP statuses to TLS alerts. All other statuses map to internal_error (RFC 8446 §6). */
const TLS_ALERTS = new Map([
  [403, 49], // access_denied
  [421, 112], // unrecognized_name
])
const TLS_ALERT_INTERNAL_ERROR = 80

/** Whether this response to a resume makes the client give up. */
export function isDenial({ status }: LocalReply): boolean {
  return status === 401 || status === 403
}

/**
 * Proxies an opaque byte stream: TCP on a dedicated port, TCP inside a WebSocket, or TLS
 * passthrough. The client waits until an upstream confirms that it has connected to its service. If
 * the upstream does not support connect confirmation, accepting the stream is enough. While the
 * client waits, another upstream may be tried.
 *
 *     searching ─▶ waiting ─confirmed─▶ spliced (101 for a WebSocket)
 *       ▲    │       │
 *       └────┼─failed┘
 *            └─ no upstream: error response, TLS alert or reset ─▶ closed
 */
export class ConnectionExchange
  implements ClientExchange, InFlightHandler, TrackedConnection, CountedConnection
{
  private readonly socket: Socket
  private readonly options: ConnectionExchangeOptions
  private readonly pendingSocket: PendingClientSocket
  readonly attempts: Attempts
  /** True if the client connected to a TCP port, so its protocol is unknown. */
  private readonly isTcpPort: boolean
  private upstream: Upstream | undefined
  /** The client's side of the splice, if it is a WebSocket rather than a raw socket. */
  private clientStream: WebSocketStream | undefined
  /** Set instead of `clientStream` if the client resumes by itself. */
  forwardedPath: ForwardedPath | undefined
  /** Whether the client asks to continue a connection that was opened earlier. */
  readonly isResume: boolean
  private pathSearch: AbortController | undefined
  private splice: SocketSplice | undefined
  /** Receives data from the tunnel stream once the connection is established. */
  private tunnelHandler: StreamHandler | undefined
  status = 0
  readonly responseHeaders = []

  constructor(
    socket: Socket,
    attemptsOptions: AttemptsOptions,
    options: ConnectionExchangeOptions,
  ) {
    this.socket = socket
    this.options = options
    this.isResume = attemptsOptions.request.resume !== undefined
    this.isTcpPort = attemptsOptions.request.kind === 'tcp-port'
    this.pendingSocket = new PendingClientSocket(socket, options.earlyData, this.isTcpPort)
    this.attempts = new Attempts(this, attemptsOptions)
  }

  get fromClientBytes(): number {
    if (this.isRawSocket) return this.socket.bytesRead
    return this.forwardedPath?.fromClient.bytes ?? this.clientStream?.receivedBytes ?? 0
  }

  get toClientBytes(): number {
    if (this.isRawSocket) return this.socket.bytesWritten
    return this.forwardedPath?.toClient.bytes ?? this.clientStream?.sentBytes ?? 0
  }

  get requestBytes(): number {
    return this.fromClientBytes
  }

  get responseBytes(): number {
    return this.toClientBytes
  }

  get hasClientEnded(): boolean {
    return this.clientStream?.peerEnded ?? this.socket.readableEnded
  }

  get progress(): number {
    return this.splice?.progress ?? this.toClientBytes - (this.attempts.stream?.queuedBytes ?? 0)
  }

  start(route: Route): void {
    this.attempts.start(route)
  }

  /** Instead of `start`: connects the client to its existing connection at the agent. */
  async resume(
    findPath: (signal: AbortSignal) => Promise<FoundPath | ResumeRefusal>,
  ): Promise<void> {
    this.pathSearch = new AbortController()
    const result = await findPath(this.pathSearch.signal)
    if ('refused' in result) {
      const { refused, reason } = result
      const reply = refused === 'denied' ? requestError(410, reason) : ERROR_REPLIES.noUpstream
      return this.reply({ ...reply, headers: { [RESUME_HEADER]: refused } })
    }
    if (result.stream.isClosed) return this.reply(ERROR_REPLIES.unreachable)
    if (this.attempts.isDone) return result.stream.reset()
    this.attempts.adoptPath(result)
    this.connect()
  }

  reply(reply: LocalReply): void {
    this.attempts.reply(reply)
  }

  abort(reason: LocalReply): boolean {
    if (this.forwardedPath !== undefined) this.forwardedPath.abort(toAbortReason(reason))
    else if (this.status === 101) {
      abortSocket(this.socket)
      this.attempts.abortResumable(reason)
    } else if (this.attempts.isDone) return false
    else this.reply(reason)
    return true
  }

  abortAbandonedConnection(): void {
    if (this.splice !== undefined) return this.splice.abortAbandonedConnection()
    this.attempts.stream?.finish()
    this.clientStream?.reset()
  }

  /** Called when the client's socket has closed. */
  onClientDone(): void {
    this.pathSearch?.abort()
    this.forwardedPath?.close()
    this.options.counters.recordClosed(this)
    this.options.connections.remove(this)
    this.attempts.close()
  }

  // Called by Attempts.

  begin(stream: Stream, _head: string, upstream: Upstream): void {
    this.upstream = upstream
    stream.flushOpen()
  }

  sendReply(reply: LocalReply): void {
    const { status } = reply
    this.status = status
    if (this.isTcpPort) return abortSocket(this.socket)
    // A fatal alert is the only response that a TLS client can read.
    const tlsAlert = Buffer.of(
      21,
      3,
      3,
      0,
      2,
      2,
      TLS_ALERTS.get(status) ?? TLS_ALERT_INTERNAL_ERROR,
    )
    const verdict = isDenial(reply) ? 'denied' : 'unavailable'
    const headers = { ...(this.isResume && { [RESUME_HEADER]: verdict }), ...reply.headers }
    const response = withProxyPortHeader({ ...reply, headers })
    this.socket.write(this.isRawSocket ? tlsAlert : serializeReply(response))
    this.pendingSocket.close()
  }

  // Called by the tunnel stream until the stream is spliced to the client.

  opened(): void {
    if (this.upstream?.confirms !== true) this.connect()
  }

  confirmed(): void {
    this.connect()
  }

  data(bytes: Uint8Array): void {
    this.connect()
    this.tunnelHandler?.data(bytes)
  }

  end(): void {
    this.connect()
    this.tunnelHandler?.end()
  }

  drain(): void {
    // Nothing is written before the splice, so there is nothing to resume.
  }

  onUnresponsive(error: YamuxError): void {
    this.attempts.onUnresponsive(error)
  }

  reset(error: YamuxError): void {
    this.attempts.failed(error)
  }

  private get isRawSocket(): boolean {
    return this.options.webSocket === undefined
  }

  /** Splices the client to the stream, first forwarding any bytes the client has already sent. */
  private connect(): void {
    const { attempts } = this
    const { webSocket } = this.options
    if (attempts.isDone || attempts.stream === undefined) return
    const earlyData = this.pendingSocket.stopWaiting()
    const isClientEnd = attempts.stream.isResumePath === true && webSocket?.path === undefined
    if (isClientEnd) this.tunnelHandler = attempts.terminatePath()
    if (webSocket === undefined) this.connectSocket(attempts.stream, earlyData)
    else this.connectWebSocket(attempts.stream, earlyData, webSocket)
  }

  private connectSocket(stream: Stream, earlyData: Buffer): void {
    const { socket, upstream } = this
    this.markConnected()
    this.splice = new SocketSplice(stream, socket, undefined, upstream?.supportsHalfClose !== false)
    this.tunnelHandler ??= this.splice
    if (stream.write(earlyData)) socket.resume()
    else socket.pause()
    if (socket.readableEnded) this.splice.onSocketEnded()
  }

  private connectWebSocket(stream: Stream, earlyData: Buffer, webSocket: PendingWebSocket): void {
    const { onFlood: flooded, path } = webSocket
    const supportsHalfClose =
      this.upstream?.supportsHalfClose !== false && webSocket.supportsHalfClose
    const headers = {
      ...(supportsHalfClose && { [HALF_CLOSE_HEADER]: 'true' }),
      ...(stream.isResumePath === true && { [RESUME_HEADER]: 'true' }),
    }
    webSocket.accept(earlyData, headers, (transport) => {
      if (stream.isResumePath === true && path !== undefined) {
        const clientPath = new WebSocketPath(transport, { ...path, flooded })
        this.forwardedPath = new ForwardedPath(clientPath, stream, path)
        this.tunnelHandler = this.forwardedPath.upstreamHandler
      } else {
        this.clientStream = new WebSocketStream(transport, { supportsHalfClose, flooded })
        const { handlerB } = spliceStreams(this.clientStream, stream)
        this.tunnelHandler ??= handlerB
      }
      this.markConnected()
    })
    // The client has just disconnected, but its socket has not emitted `close` yet.
    if (this.status !== 101) stream.reset()
  }

  private markConnected(): void {
    this.status = 101
    this.attempts.onDone()
    this.socket.setKeepAlive(true, CLIENT_KEEP_ALIVE_IDLE_MS)
    this.options.counters.recordOpened(this)
    if (this.forwardedPath === undefined) this.options.connections.add(this)
  }
}
