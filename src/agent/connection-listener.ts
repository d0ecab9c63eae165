import type { ServiceFailure } from '../protocol/service-failure.ts'
import { TunnelGroup } from '../sdk/tunnels/tunnel-group.ts'
import type { TunnelGroupHandler, TunnelGroupOptions } from '../sdk/tunnels/tunnel-group.ts'
import type { Logger, LogLevel } from '../log/logger.ts'
import type { ConnectionCounters, CountedConnection } from '../metrics/connection-metrics.ts'
import type { Counter } from '../metrics/counter.ts'
import { DisappearedClients } from '../net/socket/disappeared-clients.ts'
import { formatSocketAddress, type SocketAddress } from '../net/socket/socket-dialer.ts'
import { TcpConnection, type TcpConnectionOptions } from '../net/socket/tcp-connection.ts'
import { formatDuration } from '../std/duration.ts'
import type { Stream } from '../yamux/session.ts'

type LogFields = Readonly<Record<string, unknown>>

export interface ConnectionListenerOptions {
  readonly tunnel: TunnelGroupOptions
  /** How long a service may take to accept a connection. */
  readonly timeoutMs: number
  readonly counters: ConnectionCounters
  /** How opened and closed connections are logged. */
  readonly accessLog: { readonly disable: boolean; readonly level: LogLevel }
  readonly accessLogger: Logger
  readonly logger: Logger
  readonly reconnects: Counter
  readonly connected: () => void
  /** The server refused this listener for good. The last call. */
  readonly refused: () => void
}

/** Where one connection leads, and who hears of it. */
interface Way extends Omit<TcpConnectionOptions, 'timeoutMs' | 'closed'> {
  readonly unreachable: (reason: string) => void
  /** Further fields for each line of the log. */
  readonly about?: LogFields
}

/** What the listeners for a TCP service and for a network share: tunnels, and TCP connections. */
export abstract class ConnectionListener implements TunnelGroupHandler {
  protected readonly options: ConnectionListenerOptions
  readonly tunnels: TunnelGroup
  private readonly connections = new DisappearedClients<TcpConnection>()
  private idle: (() => void) | undefined

  constructor(options: ConnectionListenerOptions) {
    this.options = options
    this.tunnels = new TunnelGroup(options.tunnel, this)
  }

  /** Open connections. */
  get exchangeCount(): number {
    return this.connections.size
  }

  start(): void {
    this.tunnels.start()
  }

  /** Accepts no more connections; resolves when those whose client still exists have ended. */
  async drain(): Promise<void> {
    this.connections.start()
    const drained = this.tunnels.drain()
    if (this.exchangeCount > 0) {
      await new Promise<void>((resolve) => {
        this.idle = resolve
      })
    }
    await drained
  }

  /** Closes the tunnels and cuts the open connections. */
  close(): void {
    this.connections.stop()
    for (const connection of this.connections) connection.abort()
    this.tunnels.destroy()
  }

  // Events of the tunnel.

  abstract accepted(...accepted: Parameters<TunnelGroupHandler['accepted']>): void

  connected(): void {
    this.options.connected()
  }

  reconnected(): void {
    this.options.reconnects.inc()
  }

  disconnected(): void {}

  refused(): void {
    this.options.refused()
  }

  protected carry(stream: Stream, { unreachable, about = {}, ...way }: Way): TcpConnection {
    const startedMs = performance.now()
    const connection = new TcpConnection(stream, {
      ...way,
      timeoutMs: this.options.timeoutMs,
      closed: (closed, failure) => {
        if (failure?.cause === 'service_unreachable') unreachable(failure.reason)
        if (failure !== undefined) this.logFailure(failure, way.service, about)
        this.connections.remove(closed)
        this.countClosed(closed, startedMs, about)
        this.exchangeEnded()
      },
    })
    this.connections.add(connection)
    this.options.counters.opened(connection)
    return connection
  }

  protected exchangeEnded(): void {
    if (this.exchangeCount === 0) this.idle?.()
  }

  protected countClosed(connection: CountedConnection, startedMs: number, about: LogFields): void {
    this.options.counters.closed(connection)
    this.logAccess('connection closed', {
      ...about,
      'received-bytes': connection.fromClientBytes,
      'sent-bytes': connection.toClientBytes,
      duration: formatDuration(Math.round(performance.now() - startedMs)),
    })
  }

  protected logFailure(failure: ServiceFailure, service: SocketAddress, about: LogFields): void {
    const { cause, reason } = failure
    const message = cause === 'service_unreachable' ? 'service unreachable' : 'service failed'
    this.warn(message, { ...about, addr: formatSocketAddress(service), reason })
  }

  protected warn(message: string, fields: LogFields): void {
    const { logger, tunnel } = this.options
    logger.warn(message, { 'endpoint-id': tunnel.endpointId, ...fields })
  }

  protected logAccess(message: string, fields: LogFields = {}): void {
    const { accessLog, accessLogger, tunnel } = this.options
    const level = accessLog.disable ? 'debug' : accessLog.level
    accessLogger[level](message, { 'endpoint-id': tunnel.endpointId, ...fields })
  }
}
