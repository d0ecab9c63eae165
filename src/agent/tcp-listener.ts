import type { Features, NodeFeature } from '../announcement/features.ts'
import type { ServiceFailure } from '../announcement/service-failure.ts'
import { TunnelGroup } from '../client/tunnels/tunnel-group.ts'
import type { TunnelGroupHandler, TunnelGroupOptions } from '../client/tunnels/tunnel-group.ts'
import { UNKNOWN_CLIENT } from '../first-bytes/proxy-header.ts'
import type { Logger, LogLevel } from '../log/logger.ts'
import type { Counter } from '../metrics/counter.ts'
import type { ConnectionCounters } from '../metrics/connection-metrics.ts'
import { formatDuration } from '../std/duration.ts'
import { formatSocketAddress, SocketDialer } from '../net/socket/socket-dialer.ts'
import { TcpConnection } from '../net/socket/tcp-connection.ts'
import { DisappearedClients } from '../net/socket/disappeared-clients.ts'
import type { HostPort } from '../std/host-port.ts'
import type { Stream } from '../yamux/session.ts'
import { ServiceHealth } from './service/service-health.ts'

export interface TcpListenerOptions {
  readonly tunnel: TunnelGroupOptions
  readonly service: HostPort
  /** How long the service may take to accept a connection. */
  readonly timeoutMs: number
  /** Whether the service reads the PROXY protocol; the tunnel's announcement says so, too. */
  readonly readsProxyHeader: boolean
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

/** Registers one endpoint and forwards its connections to a TCP service. */
export class TcpListener implements TunnelGroupHandler {
  private readonly options: TcpListenerOptions
  readonly tunnels: TunnelGroup
  readonly service: ServiceHealth
  private readonly dialer = new SocketDialer()
  private readonly connections = new DisappearedClients<TcpConnection>()
  private idle: (() => void) | undefined

  constructor(options: TcpListenerOptions) {
    this.options = options
    this.service = new ServiceHealth({ address: options.service, tls: undefined })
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
    if (this.connections.size > 0) {
      await new Promise<void>((resolve) => {
        this.idle = resolve
      })
    }
    await drained
  }

  /** Closes the tunnels and cuts the open connections. */
  close(): void {
    this.connections.stop()
    this.service.stop()
    for (const connection of this.connections) connection.abort()
    this.tunnels.destroy()
  }

  // Events of the tunnel.

  accepted(
    stream: Stream,
    halfCloses: boolean,
    _peerAddress: string,
    features: Features<NodeFeature>,
  ): void {
    const startedMs = performance.now()
    const { service, timeoutMs, counters, readsProxyHeader } = this.options
    // Older nodes do not send it.
    const lacksHeader = readsProxyHeader && !features.has('proxy-headers')
    const connection = new TcpConnection(stream, {
      service,
      dialer: this.dialer,
      halfCloses,
      timeoutMs,
      preface: lacksHeader ? UNKNOWN_CLIENT : undefined,
      connected: () => this.service.reached(),
      closed: (closed, failure) => this.closed(closed, performance.now() - startedMs, failure),
    })
    this.connections.add(connection)
    counters.opened(connection)
    this.logAccess('connection opened')
  }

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

  private closed(
    connection: TcpConnection,
    durationMs: number,
    failure: ServiceFailure | undefined,
  ): void {
    this.connections.remove(connection)
    this.options.counters.closed(connection)
    if (failure !== undefined) this.serviceFailed(failure)
    this.logAccess('connection closed', {
      'received-bytes': connection.fromClientBytes,
      'sent-bytes': connection.toClientBytes,
      duration: formatDuration(Math.round(durationMs)),
    })
    if (this.connections.size === 0) this.idle?.()
  }

  private serviceFailed({ cause, reason }: ServiceFailure): void {
    const isUnreachable = cause === 'service_unreachable'
    if (isUnreachable) this.service.unreachable()
    this.options.logger.warn(isUnreachable ? 'service unreachable' : 'service failed', {
      'endpoint-id': this.options.tunnel.endpointId,
      addr: formatSocketAddress(this.options.service),
      reason,
    })
  }

  private logAccess(message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    const { accessLog, accessLogger, tunnel } = this.options
    const level = accessLog.disable ? 'debug' : accessLog.level
    accessLogger[level](message, { 'endpoint-id': tunnel.endpointId, ...fields })
  }
}
