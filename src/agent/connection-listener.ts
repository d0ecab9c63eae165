import type { ServiceFailure } from '#core/protocol/service-failure.ts'
import type { TunnelGroupHandler } from '#sdk/tunnels/tunnel-group.ts'
import type { Logger, LogLevel } from '#io/log/logger.ts'
import type { ConnectionCounters, CountedConnection } from '#io/metrics/connection-metrics.ts'
import type { Counter } from '#io/metrics/counter.ts'
import { AbandonedConnectionReaper } from '#io/net/socket/abandoned-connections.ts'
import { formatSocketAddress, type SocketAddress } from '#io/net/socket/socket-dialer.ts'
import { TcpConnection, type TcpConnectionOptions } from '#io/net/socket/tcp-connection.ts'
import { formatDuration } from '#std/duration.ts'
import type { Stream } from '#core/yamux/session.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { LOW_MEMORY_REPLY } from './service/memory-admission.ts'
import { AgentTunnels, type AgentTunnelsOptions } from './resume/agent-tunnels.ts'

type LogFields = Readonly<Record<string, unknown>>

export interface ConnectionListenerOptions {
  readonly tunnel: AgentTunnelsOptions
  /** Timeout for connecting to the service. */
  readonly timeoutMs: number
  readonly counters: ConnectionCounters
  /** Access log settings for opened and closed connections. */
  readonly accessLog: { readonly disable: boolean; readonly level: LogLevel }
  readonly accessLogger: Logger
  readonly logger: Logger
  readonly reconnects: Counter
  /** TCP listeners only: called for each client connection. */
  readonly onAccepted?: (() => void) | undefined
  readonly onConnected: () => void
  /** Called when the server permanently rejects this listener. No further callbacks follow. */
  readonly onRejected: () => void
}

/** The destination of a proxied connection, and the callback that reports a connect failure. */
interface ConnectionRoute extends Omit<TcpConnectionOptions, 'timeoutMs' | 'onClosed'> {
  readonly onUnreachable: (reason: string) => void
  /** Extra fields to add to every log line about the connection. */
  readonly logFields: LogFields
}

/** Base class for TCP and network listeners. Manages their tunnels and TCP connections. */
export abstract class ConnectionListener implements TunnelGroupHandler {
  protected readonly options: ConnectionListenerOptions
  readonly tunnels: AgentTunnels
  private readonly connections = new AbandonedConnectionReaper<TcpConnection>()
  private onIdle: (() => void) | undefined

  constructor(options: ConnectionListenerOptions) {
    this.options = options
    this.tunnels = new AgentTunnels(options.tunnel, this)
  }

  /** Number of open connections. */
  get exchangeCount(): number {
    return this.connections.size
  }

  prepareShutdown(): void {
    this.connections.start()
  }

  start(): void {
    this.tunnels.start()
  }

  /**
   * Stops accepting connections. Resolves once all connections have closed, without waiting for
   * those that the client has abandoned.
   */
  async drain(): Promise<void> {
    this.prepareShutdown()
    const tunnelsDrained = this.tunnels.drain()
    if (this.exchangeCount > 0) {
      await new Promise<void>((resolve) => {
        this.onIdle = resolve
      })
    }
    await tunnelsDrained
  }

  /** Closes the tunnels and aborts all open connections. */
  close(): void {
    this.connections.stop()
    this.tunnels.abortConnections()
    for (const connection of this.connections) connection.abort()
    this.tunnels.destroy()
  }

  // Tunnel events.

  abstract accepted(...accepted: Parameters<TunnelGroupHandler['accepted']>): void

  onConnected(): void {
    this.options.onConnected()
  }

  onReconnected(): void {
    this.options.reconnects.inc()
  }

  onDisconnected(): void {}

  onRejected(): void {
    this.options.onRejected()
  }

  protected proxyStream(
    stream: Stream,
    { onUnreachable, logFields, ...route }: ConnectionRoute,
  ): TcpConnection | undefined {
    // The slow connections of one listener must not keep those of the others out.
    stream.client ||= `listener ${this.options.tunnel.endpointId}`
    if (!CLIENT_BUDGET.admitTransfer(stream.client)) {
      this.warn('limit exceeded', { ...logFields, reason: LOW_MEMORY_REPLY.error })
      stream.reset(LOW_MEMORY_REPLY.error)
      return undefined
    }
    const startedMs = performance.now()
    stream.isOpenEnded = true
    const connection = new TcpConnection(stream, {
      ...route,
      connected: (socket) => {
        CLIENT_BUDGET.memory.sockets?.limitBoth(socket)
        route.connected?.(socket)
      },
      timeoutMs: this.options.timeoutMs,
      onClosed: (closedConnection, failure) => {
        if (failure?.cause === 'service_unreachable') onUnreachable(failure.reason)
        if (failure !== undefined) this.logFailure(failure, route.service, logFields)
        this.connections.remove(closedConnection)
        this.recordClosed(closedConnection, startedMs, logFields)
        this.notifyIfIdle()
      },
    })
    this.connections.add(connection)
    this.options.counters.recordOpened(connection)
    return connection
  }

  protected notifyIfIdle(): void {
    if (this.exchangeCount === 0) this.onIdle?.()
  }

  protected recordClosed(
    connection: CountedConnection,
    startedMs: number,
    logFields: LogFields,
  ): void {
    this.options.counters.recordClosed(connection)
    this.logAccess('connection closed', {
      ...logFields,
      'received-bytes': connection.fromClientBytes,
      'sent-bytes': connection.toClientBytes,
      duration: formatDuration(Math.round(performance.now() - startedMs)),
    })
  }

  protected logFailure(
    failure: ServiceFailure,
    service: SocketAddress,
    logFields: LogFields,
  ): void {
    const { cause, reason } = failure
    const message = cause === 'service_unreachable' ? 'service unreachable' : 'service failed'
    this.warn(message, { ...logFields, addr: formatSocketAddress(service), reason })
  }

  protected warn(message: string, fields: LogFields): void {
    const { logger, tunnel } = this.options
    logger.warn(message, { 'endpoint-id': tunnel.endpointId, ...fields })
  }

  protected logAccess(message: string, fields: LogFields): void {
    const { accessLog, accessLogger, tunnel } = this.options
    const level = accessLog.disable ? 'debug' : accessLog.level
    accessLogger[level](message, { 'endpoint-id': tunnel.endpointId, ...fields })
  }
}
