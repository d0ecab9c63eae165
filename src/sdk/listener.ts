import { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import type { ServiceFailure } from '#core/protocol/service-failure.ts'
import { createHttp2Bridge } from '#io/net/pool/http2-bridge.ts'
import type { ClientTlsOptions } from '#io/net/tls/client-tls.ts'
import type { Stream } from '#core/yamux/session.ts'
import { AcceptQueue } from './accept-queue.ts'
import type { ClientLogger, ListenOptions } from './connect/connect-options.ts'
import { Connection } from './connection.ts'
import { PikoError } from './connect/piko-error.ts'
import { callUserCode } from './call-user-code.ts'
import { warn } from './user-logger.ts'
import { type ForwardedService, parseService, ServiceForwarder } from './service-forwarder.ts'
import { TunnelGroup } from './tunnels/tunnel-group.ts'
import type { TunnelGroupOptions, TunnelGroupHandler } from './tunnels/tunnel-group.ts'

/** The events that a listener emits, and their arguments. */
export interface ListenerEvents {
  /** Emitted when an HTTP request or a TCP connection arrives. */
  connection: [connection: Connection]
  /**
   * Emitted when the endpoint is registered again after 'reconnecting'. Use `onStatus` to observe
   * the first registration too.
   */
  connected: []
  /** Emitted when the listener has no open tunnel. The listener retries after `retryMs`. */
  reconnecting: [reason: PikoError, retryMs: number]
  /**
   * Emitted when a node asks the listener to reconnect, because the node is shutting down or
   * rebalancing. Open connections continue while the listener reconnects.
   */
  draining: []
  /**
   * Emitted when a node rejects a tunnel's token. Other tunnels may still be open. The listener
   * retries if it has a token function and has been connected before.
   */
  unauthorized: [reason: PikoError]
  /** Emitted when the server permanently rejects the listener, which then closes. */
  error: [error: PikoError]
  /** Emitted last, when the listener has closed and no more connections will arrive. */
  close: []
}

/**
 * A server that accepts connections via a 'connection' event, like `http.Server` or `net.Server`.
 */
export interface ConnectionServer {
  emit(event: 'connection', connection: Duplex): boolean
}

/** Injects HTTP/2 connections into a server without a port, as provided by `@grpc/grpc-js`. */
export interface ConnectionInjector {
  injectConnection(connection: Duplex): void
}

/** Options for `Listener.close`. */
export interface CloseOptions {
  /**
   * How long to wait for open connections to finish before aborting them, in milliseconds. Default:
   * no limit.
   */
  readonly timeoutMs?: number | undefined
}

export interface ListenerOptions {
  readonly tunnel: TunnelGroupOptions
  readonly logger: ClientLogger | undefined
  readonly allowHalfOpen: boolean
  readonly onStatus: ListenOptions['onStatus']
  readonly ready: ListenOptions['ready']
  /** Called once, when the listener has opened or has been rejected. */
  readonly opened: (rejection: PikoError | undefined) => void
}

/** How long a connection may go unhandled before a warning is logged. */
const UNHANDLED_WARNING_MS = 5_000

/**
 * Accepts the requests and connections of one endpoint, and reconnects automatically. Connections
 * are queued until the application adds a 'connection' handler or iterates over the listener.
 *
 *     for await (const connection of listener) connection.pipe(connection)
 *
 * An exception thrown by a handler surfaces as an uncaught exception and does not affect the
 * listener.
 */
export class Listener
  extends EventEmitter<ListenerEvents>
  implements AsyncIterable<Connection>, AsyncDisposable
{
  readonly endpoint: string
  /** Resolves when the listener has closed, for any reason. */
  readonly closed: Promise<void>
  private readonly options: ListenerOptions
  private readonly tunnel: TunnelGroup
  private serviceForwarder: ServiceForwarder | undefined
  private readonly connections = new Set<Connection>()
  private readonly queue = new AcceptQueue<Connection>()
  private unhandledTimer: NodeJS.Timeout | undefined
  private acceptedCount = 0
  private closePromise: Promise<void> | undefined
  private hasOpenedStream = false
  private isClosed = false
  private resolveClosed = (): void => {}

  /** @internal Starts connecting immediately. Throws a PikoError if an option is invalid. */
  constructor(options: ListenerOptions) {
    super()
    this.options = options
    this.endpoint = options.tunnel.endpointId
    this.closed = new Promise((resolve) => {
      this.resolveClosed = resolve
    })
    this.tunnel = new TunnelGroup(options.tunnel, this.tunnelHandler)
    onHandlerAdded(this, 'connection', () => this.emitQueued())
    this.tunnel.start()
  }

  /** Whether the endpoint is currently registered. */
  get connected(): boolean {
    return this.tunnel.isConnected
  }

  /** The IDs of the nodes that the listener is connected to. */
  get nodes(): readonly string[] {
    return this.tunnel.nodes
  }

  /** The endpoint's public URL, or undefined if the nodes do not set `proxy.public_url`. */
  get url(): string | undefined {
    return this.tunnel.publicUrl
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.connections.size + (this.serviceForwarder?.size ?? 0)
  }

  /** Has no effect. A listener connects as soon as `listen` creates it. */
  start(): this {
    return this
  }

  /**
   * Stops accepting connections, and resolves once all open connections have closed. New requests
   * go to the endpoint's other listeners.
   */
  close(): Promise<void>
  /**
   * Closes the listener, and aborts any connections that are still open after `options.timeoutMs`.
   */
  close(options?: CloseOptions): Promise<void>
  async close(options?: CloseOptions | null): Promise<void> {
    // When used as a callback, `close` may receive any value, such as null or a signal name.
    const timeoutMs = options?.timeoutMs
    this.closePromise ??= this.drain()
    if (timeoutMs === undefined) return this.closePromise
    const timer = setTimeout(() => void this.shutdown(), timeoutMs)
    await this.closePromise
    clearTimeout(timer)
  }

  /** Stops accepting connections and aborts the open ones. */
  async shutdown(): Promise<void> {
    const closePromise = this.close()
    for (const connection of this.connections) connection.destroy()
    this.connections.clear()
    this.serviceForwarder?.abort()
    this.tunnel.destroy()
    return closePromise
  }

  async [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Keeps the process alive while the listener is open. This is the default. */
  ref(): this {
    this.tunnel.setKeepsProcessAlive(true)
    return this
  }

  /** Allows the process to exit even while the listener is open. */
  unref(): this {
    this.tunnel.setKeepsProcessAlive(false)
    return this
  }

  /**
   * Passes every connection to a server, which does not need to listen on a port:
   * `listener.serve(http.createServer(app))`. Also accepts a server from `http2.createServer`, or a
   * gRPC server's connection injector.
   */
  serve(server: ConnectionServer | ConnectionInjector): this {
    const http1Server = toHttp1Server(server)
    return this.on('connection', (connection) => {
      http1Server.emit('connection', connection)
      // A TLS socket ends the connection itself, once it has sent the data that it still buffers.
      if ('setSecureContext' in server) connection.allowHalfOpen = true
    })
  }

  /**
   * Forwards every connection to a TCP service, given as a local port, `host:port`,
   * `http://host:port`, `https://host:port` for TLS, or a Unix socket path. Use `tls` to specify
   * CAs that Node and the system do not trust. Each direction closes independently.
   *
   * If the service is unreachable, the reason is logged and the connection goes to another listener
   * of the endpoint, if there is one. Connections that this listener accepted before the call
   * cannot fail over, and are reset in that case. So call this method right after `listen`, or use
   * `forward`.
   *
   * Throws a PikoError if `address` is invalid.
   */
  forwardTo(address: string | number | URL, tls?: ClientTlsOptions): this {
    return this.forwardToService(parseService(address, tls))
  }

  /** @internal */
  forwardToService(forwardedService: ForwardedService): this {
    const serviceForwarder = new ServiceForwarder(forwardedService, (failure) =>
      this.logServiceFailure(failure),
    )
    const { check } = forwardedService
    check?.start()
    void this.closed.then(() => check?.stop())
    this.serviceForwarder = serviceForwarder
    for (const connection of this.queue.takeAll()) serviceForwarder.adopt(connection)
    return this
  }

  /**
   * Yields connections as they arrive, until the listener closes. Throws if the server permanently
   * rejects the listener, or if a 'connection' handler is consuming the connections.
   */
  [Symbol.asyncIterator](): AsyncIterator<Connection, undefined> {
    return this.queue.iterate(() => this.getConsumerConflict())
  }

  private readonly tunnelHandler: TunnelGroupHandler = {
    accepted: (stream, supportsHalfClose, tunnelPeer) => {
      if (this.serviceForwarder !== undefined)
        this.serviceForwarder.accept(stream, supportsHalfClose)
      else this.acceptStream(stream, { needsConfirmation: supportsHalfClose, tunnelPeer })
    },
    onConnected: () => {
      if (this.options.ready !== 'cluster') this.notifyOpened(undefined)
      callUserCode(() => this.options.onStatus?.('connected'))
      callUserCode(() => this.emit('connected'))
    },
    onAllConnected: () => this.notifyOpened(undefined),
    onTunnelDown: (reason) => {
      if (reason.code === 'draining') callUserCode(() => this.emit('draining'))
      if (reason.code === 'unauthorized') callUserCode(() => this.emit('unauthorized', reason))
    },
    onDisconnected: (reason, retryMs) => {
      callUserCode(() => this.options.onStatus?.('reconnecting', reason))
      callUserCode(() => this.emit('reconnecting', reason, retryMs))
    },
    onRejected: (reason) => this.onRejected(reason),
  }

  private acceptStream(
    stream: Stream,
    origin: { needsConfirmation: boolean; tunnelPeer: string },
  ): void {
    this.acceptedCount += 1
    const { endpoint } = this
    const { allowHalfOpen } = this.options
    const id = `${endpoint}-${this.acceptedCount}`
    const connection = new Connection(stream, { endpoint, id, allowHalfOpen, ...origin })
    this.connections.add(connection)
    connection.once('close', () => {
      this.connections.delete(connection)
      this.queue.remove(connection)
    })
    this.deliver(connection)
  }

  private logServiceFailure({ cause, reason }: ServiceFailure): void {
    const message = cause === 'service_unreachable' ? 'service unreachable' : 'service failed'
    this.options.logger?.warn(message, { 'endpoint-id': this.endpoint, reason })
  }

  private deliver(connection: Connection): void {
    if (this.listenerCount('connection') === 0) {
      this.queue.push(connection)
      if (this.queue.size > 0) this.unhandledTimer ??= this.startUnhandledTimer()
    } else if (!callUserCode(() => this.emit('connection', connection))) connection.destroy()
  }

  /** Warns once about unhandled connections, which would otherwise look like a hang. */
  private startUnhandledTimer(): NodeJS.Timeout {
    const warnIfUnhandled = (): void => {
      if (this.queue.size === 0) this.unhandledTimer = undefined
      else {
        const text =
          "connections are waiting to be accepted: add a 'connection' handler, iterate over " +
          'the listener, or call serve() or forwardTo()'
        warn(this.options.logger, text, { 'endpoint-id': this.endpoint, waiting: this.queue.size })
      }
    }
    return setTimeout(warnIfUnhandled, UNHANDLED_WARNING_MS).unref()
  }

  /** Emits the connections that were queued before a 'connection' handler was added. */
  private emitQueued(): void {
    const conflict = this.getConsumerConflict()
    if (conflict === undefined) return
    this.queue.rejectReaders(conflict)
    for (const connection of this.queue.takeAll()) this.deliver(connection)
  }

  /**
   * Returns the error that an iterator should throw if a 'connection' handler or a forwarded
   * service is already consuming the connections.
   */
  private getConsumerConflict(): PikoError | undefined {
    const hasConsumer = this.listenerCount('connection') > 0 || this.serviceForwarder !== undefined
    return hasConsumer ? new PikoError('connections-taken') : undefined
  }

  private onRejected(reason: PikoError): void {
    const { hasIterator } = this.queue
    this.queue.close(reason)
    // No 'error' event is needed if `listen` rejects with the error or an iterator throws it.
    const isAlreadyReported =
      !this.hasOpenedStream || (hasIterator && this.listenerCount('error') === 0)
    this.notifyOpened(reason)
    if (!isAlreadyReported) callUserCode(() => this.emit('error', reason))
    this.finishClose(reason)
  }

  private notifyOpened(rejection: PikoError | undefined): void {
    if (this.hasOpenedStream) return
    this.hasOpenedStream = true
    this.options.opened(rejection)
  }

  private async drain(): Promise<void> {
    this.queue.close()
    await this.tunnel.drain()
    this.finishClose()
  }

  private finishClose(reason?: PikoError): void {
    if (this.isClosed) return
    this.isClosed = true
    clearTimeout(this.unhandledTimer)
    this.resolveClosed()
    callUserCode(() => this.options.onStatus?.('closed', reason))
    callUserCode(() => this.emit('close'))
  }
}

/** Calls `callback` on the next tick whenever the application adds a handler for `event`. */
function onHandlerAdded(emitter: EventEmitter, event: string, callback: () => void): void {
  emitter.on('newListener', (name) => {
    if (name === event) process.nextTick(callback)
  })
}

/** Wraps an HTTP/2 server in a bridge, because tunnels carry HTTP/1.1 requests. */
function toHttp1Server(server: ConnectionServer | ConnectionInjector): ConnectionServer {
  if ('injectConnection' in server) {
    return createHttp2Bridge((connection) => server.injectConnection(connection))
  }
  // `updateSettings` identifies an HTTP/2 server. A TLS server needs no bridge, because it reads
  // the client's TLS bytes directly.
  if (!('updateSettings' in server) || 'setSecureContext' in server) return server
  return createHttp2Bridge((connection) => server.emit('connection', connection))
}
