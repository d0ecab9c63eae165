import { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import type { ServiceFailure } from '../protocol/service-failure.ts'
import { createHttp2Bridge } from '../net/pool/http2-bridge.ts'
import type { ClientTlsOptions } from '../net/tls/client-tls.ts'
import type { Stream } from '../yamux/session.ts'
import { AcceptQueue } from './accept-queue.ts'
import type { ClientLogger, ListenOptions } from './connect/connect-options.ts'
import { Connection } from './connection.ts'
import { PikoError } from './connect/piko-error.ts'
import { callProgram } from './program-call.ts'
import { warn } from './program-logger.ts'
import { type ForwardedService, parseService, ServiceForward } from './service-forward.ts'
import { TunnelGroup } from './tunnels/tunnel-group.ts'
import type { TunnelGroupOptions, TunnelGroupHandler } from './tunnels/tunnel-group.ts'

/** The events of a listener, with their arguments. */
export interface ListenerEvents {
  /** A request or a TCP connection arrived. */
  connection: [connection: Connection]
  /**
   * The endpoint is registered again after 'reconnecting'. `onStatus` reports the first time, too.
   */
  connected: []
  /** The listener has no tunnel; the next attempt to connect follows after `retryMs`. */
  reconnecting: [reason: PikoError, retryMs: number]
  /** A node stops, or spreads its tunnels. Open connections continue while the listener moves. */
  draining: []
  /**
   * A node refused the token of a tunnel; other tunnels may still be open. A listener with a token
   * function that was connected before retries.
   */
  unauthorized: [reason: PikoError]
  /** The server refused the listener for good, and the listener stops. */
  error: [error: PikoError]
  /** No more connections arrive. The last event. */
  close: []
}

/** A server that accepts connections by its event 'connection': `http.Server`, `net.Server`. */
export interface ConnectionServer {
  emit(event: 'connection', connection: Duplex): boolean
}

/** A server that takes HTTP/2 connections without a port, as `@grpc/grpc-js` makes one. */
export interface ConnectionInjector {
  injectConnection(connection: Duplex): void
}

/** How a listener closes. */
export interface CloseOptions {
  /**
   * How long open connections may take to end, in milliseconds; then they are broken off. Default:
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
  /** Hears once whether the listener could be opened. */
  readonly opened: (refusal: PikoError | undefined) => void
}

/** How long a connection waits for the program until a warning says so. */
const UNUSED_WARNING_MS = 5_000

/**
 * Accepts the requests and connections of one endpoint, and reconnects by itself. Connections wait
 * until the program handles 'connection' or iterates over the listener.
 *
 *     for await (const connection of listener) connection.pipe(connection)
 *
 * An exception in a handler surfaces as an uncaught exception, and does not affect the listener.
 */
export class Listener
  extends EventEmitter<ListenerEvents>
  implements AsyncIterable<Connection>, AsyncDisposable
{
  readonly endpoint: string
  /** Resolves when the listener has closed, for whatever reason. */
  readonly closed: Promise<void>
  private readonly options: ListenerOptions
  private readonly tunnel: TunnelGroup
  private service: ServiceForward | undefined
  private readonly connections = new Set<Connection>()
  private readonly queue = new AcceptQueue<Connection>()
  private unusedTimer: NodeJS.Timeout | undefined
  private acceptedCount = 0
  private closing: Promise<void> | undefined
  private hasOpened = false
  private isClosed = false
  private resolveClosed = (): void => {}

  /** @internal Connects at once. Throws a PikoError when an option is invalid. */
  constructor(options: ListenerOptions) {
    super()
    this.options = options
    this.endpoint = options.tunnel.endpointId
    this.closed = new Promise((resolve) => {
      this.resolveClosed = resolve
    })
    this.tunnel = new TunnelGroup(options.tunnel, this.tunnelHandler)
    onHandlerAdded(this, 'connection', () => this.emitWaiting())
    this.tunnel.start()
  }

  /** Whether the endpoint is registered now. */
  get connected(): boolean {
    return this.tunnel.isConnected
  }

  /** The ids of the nodes that the listener is connected to. */
  get nodes(): readonly string[] {
    return this.tunnel.nodes
  }

  /** The URL of the endpoint for clients; undefined if the nodes have no `proxy.public_url`. */
  get url(): string | undefined {
    return this.tunnel.publicUrl
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.connections.size + (this.service?.size ?? 0)
  }

  /** Has no effect: a listener connects as soon as `listen` has created it. */
  start(): this {
    return this
  }

  /**
   * Accepts no more connections; open connections continue. Resolves when the last one has ended.
   * New requests go to other listeners of the endpoint.
   */
  close(): Promise<void>
  /**
   * Closes the listener, and breaks off the connections that are still open after
   * `options.timeoutMs`.
   */
  close(options?: CloseOptions): Promise<void>
  async close(options?: CloseOptions | null): Promise<void> {
    // As a callback, `close` gets any value: null, the name of a signal.
    const timeoutMs = options?.timeoutMs
    this.closing ??= this.leave()
    if (timeoutMs === undefined) return this.closing
    const timer = setTimeout(() => void this.shutdown(), timeoutMs)
    await this.closing
    clearTimeout(timer)
  }

  /** Accepts no more connections, and breaks off the open ones. */
  async shutdown(): Promise<void> {
    const closing = this.close()
    for (const connection of this.connections) connection.destroy()
    this.connections.clear()
    this.service?.abort()
    this.tunnel.destroy()
    return closing
  }

  async [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Keeps the process alive while the listener is open, which is the default. */
  ref(): this {
    this.tunnel.keepAlive(true)
    return this
  }

  /** Lets the process end although the listener is open. */
  unref(): this {
    this.tunnel.keepAlive(false)
    return this
  }

  /**
   * Passes every connection to a server, which needs no port:
   * `listener.serve(http.createServer(app))`. It may also be a server of `http2.createServer`, or a
   * connection injector of a gRPC server.
   */
  serve(server: ConnectionServer | ConnectionInjector): this {
    const http1 = http1ServerOf(server)
    return this.on('connection', (connection) => {
      http1.emit('connection', connection)
    })
  }

  /**
   * Forwards every connection to a TCP service: a port of this machine, `host:port`,
   * `http://host:port`, `https://host:port` for one that speaks TLS, or the path of a Unix socket.
   * `tls` names the authorities of its certificate, if Node and the system do not trust them. Each
   * direction ends separately. If the service cannot be reached, the log says why and the
   * connection goes to another listener of the endpoint, if there is one. Call this method directly
   * after `listen`, or use `forward`: connections that this listener has accepted already are reset
   * instead. Throws a PikoError when `address` is invalid.
   */
  forwardTo(address: string | number | URL, tls?: ClientTlsOptions): this {
    return this.forwardToService(parseService(address, tls))
  }

  /** @internal */
  forwardToService(forwarded: ForwardedService): this {
    const service = new ServiceForward(forwarded, (failure) => this.serviceFailed(failure))
    const { check } = forwarded
    check?.start()
    void this.closed.then(() => check?.stop())
    this.service = service
    for (const waiting of this.queue.takeAll()) service.adopt(waiting)
    return this
  }

  /**
   * The connections as they arrive; ends with `close`, and throws when the server has refused the
   * listener for good, or when the connections go to a handler of 'connection'.
   */
  [Symbol.asyncIterator](): AsyncIterator<Connection, undefined> {
    return this.queue.iterate(() => this.otherConsumer())
  }

  private readonly tunnelHandler: TunnelGroupHandler = {
    accepted: (stream, halfCloses, tunnelPeer) => {
      if (this.service !== undefined) this.service.accept(stream, halfCloses)
      else this.accepted(stream, { awaitsConfirmation: halfCloses, tunnelPeer })
    },
    connected: () => {
      if (this.options.ready !== 'cluster') this.opened(undefined)
      callProgram(() => this.options.onStatus?.('connected'))
      callProgram(() => this.emit('connected'))
    },
    completed: () => this.opened(undefined),
    tunnelDown: (reason) => {
      if (reason.code === 'draining') callProgram(() => this.emit('draining'))
      if (reason.code === 'unauthorized') callProgram(() => this.emit('unauthorized', reason))
    },
    disconnected: (reason, retryMs) => {
      callProgram(() => this.options.onStatus?.('reconnecting', reason))
      callProgram(() => this.emit('reconnecting', reason, retryMs))
    },
    refused: (reason) => this.failed(reason),
  }

  private accepted(
    stream: Stream,
    origin: { awaitsConfirmation: boolean; tunnelPeer: string },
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

  private serviceFailed({ cause, reason }: ServiceFailure): void {
    const message = cause === 'service_unreachable' ? 'service unreachable' : 'service failed'
    this.options.logger?.warn(message, { 'endpoint-id': this.endpoint, reason })
  }

  private deliver(connection: Connection): void {
    if (this.listenerCount('connection') === 0) {
      this.queue.push(connection)
      if (this.queue.size > 0) this.unusedTimer ??= this.startUnusedTimer()
    } else if (!callProgram(() => this.emit('connection', connection))) connection.destroy()
  }

  /** Warns once that connections wait: a program that forgot to handle them looks like a hang. */
  private startUnusedTimer(): NodeJS.Timeout {
    const check = (): void => {
      if (this.queue.size === 0) this.unusedTimer = undefined
      else {
        const text = "connections wait: handle 'connection', iterate, or call serve or forwardTo"
        warn(this.options.logger, text, { 'endpoint-id': this.endpoint, waiting: this.queue.size })
      }
    }
    return setTimeout(check, UNUSED_WARNING_MS).unref()
  }

  /** Emits the connections that waited for a handler of 'connection'. */
  private emitWaiting(): void {
    const obstacle = this.otherConsumer()
    if (obstacle === undefined) return
    this.queue.rejectReaders(obstacle)
    for (const connection of this.queue.takeAll()) this.deliver(connection)
  }

  /** The error of a loop whose connections go elsewhere. */
  private otherConsumer(): PikoError | undefined {
    const isTaken = this.listenerCount('connection') > 0 || this.service !== undefined
    return isTaken ? new PikoError('connections-taken') : undefined
  }

  private failed(reason: PikoError): void {
    const { isIterated } = this.queue
    this.queue.close(reason)
    // `listen` rejects with the error, and a loop throws it at its next step.
    const isHeard = !this.hasOpened || (isIterated && this.listenerCount('error') === 0)
    this.opened(reason)
    if (!isHeard) callProgram(() => this.emit('error', reason))
    this.ended(reason)
  }

  private opened(refusal: PikoError | undefined): void {
    if (this.hasOpened) return
    this.hasOpened = true
    this.options.opened(refusal)
  }

  private async leave(): Promise<void> {
    this.queue.close()
    await this.tunnel.drain()
    this.ended()
  }

  private ended(reason?: PikoError): void {
    if (this.isClosed) return
    this.isClosed = true
    clearTimeout(this.unusedTimer)
    this.resolveClosed()
    callProgram(() => this.options.onStatus?.('closed', reason))
    callProgram(() => this.emit('close'))
  }
}

/** Calls `act` in the next tick after the program has added a handler of the event. */
function onHandlerAdded(emitter: EventEmitter, event: string, act: () => void): void {
  emitter.on('newListener', (name) => {
    if (name === event) process.nextTick(act)
  })
}

/** Tunnels carry HTTP/1.1 requests. */
function http1ServerOf(server: ConnectionServer | ConnectionInjector): ConnectionServer {
  if ('injectConnection' in server) {
    return createHttp2Bridge((connection) => server.injectConnection(connection))
  }
  // Only HTTP/2 servers have settings. Those with TLS take what a TLS client sends.
  if (!('updateSettings' in server) || 'setSecureContext' in server) return server
  return createHttp2Bridge((connection) => server.emit('connection', connection))
}
