import type { Features, NodeFeature } from '../announcement/features.ts'
import type { ServiceFailure } from '../announcement/service-failure.ts'
import { TunnelGroup } from '../client/tunnels/tunnel-group.ts'
import type { TunnelGroupHandler, TunnelGroupOptions } from '../client/tunnels/tunnel-group.ts'
import { UNKNOWN_CLIENT } from '../first-bytes/proxy-header.ts'
import type { Logger, LogLevel } from '../log/logger.ts'
import type { Counter } from '../metrics/counter.ts'
import type { ConnectionCounters } from '../metrics/connection-metrics.ts'
import { formatDuration } from '../std/duration.ts'
import { AllowList } from '../net/limits/allow-list.ts'
import {
  formatSocketAddress,
  type SocketAddress,
  SocketDialer,
} from '../net/socket/socket-dialer.ts'
import { TcpConnection, type TcpConnectionOptions } from '../net/socket/tcp-connection.ts'
import { DisappearedClients } from '../net/socket/disappeared-clients.ts'
import { formatHostPort, type HostPort } from '../std/host-port.ts'
import type { Stream } from '../yamux/session.ts'
import { awaitTarget } from './network/await-target.ts'
import { NetworkDialer, type NetworkResolvers } from './network/network-dialer.ts'
import { ServiceHealth } from './service/service-health.ts'

type LogFields = Readonly<Record<string, unknown>>

export interface TcpListenerOptions {
  readonly tunnel: TunnelGroupOptions
  /** One service, or the targets of a network, of which each connection names one. */
  readonly service: HostPort | AllowList
  readonly resolvers: NetworkResolvers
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

/** Registers one endpoint and forwards its connections to a TCP service, or into a network. */
export class TcpListener implements TunnelGroupHandler {
  private readonly options: TcpListenerOptions
  readonly tunnels: TunnelGroup
  /** Undefined for a network, which is not down when a target is. */
  readonly service: ServiceHealth | undefined
  private readonly dialer = new SocketDialer()
  private readonly connections = new DisappearedClients<TcpConnection>()
  private idle: (() => void) | undefined

  constructor(options: TcpListenerOptions) {
    this.options = options
    const { service } = options
    const isNetwork = service instanceof AllowList
    this.service = isNetwork ? undefined : new ServiceHealth({ address: service, tls: undefined })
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
    this.service?.stop()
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
    const { service, resolvers, readsProxyHeader } = this.options
    if (service instanceof AllowList) {
      return awaitTarget(stream, ({ target, caller }) => {
        const about = { target: formatHostPort(target), caller }
        const dialer = new NetworkDialer(this.dialer, { allowed: service, resolvers, caller })
        return this.carry(stream, { service: target, dialer, halfCloses }, about)
      })
    }
    // Older nodes do not send it.
    const lacksHeader = readsProxyHeader && !features.has('proxy-headers')
    const preface = lacksHeader ? UNKNOWN_CLIENT : undefined
    this.carry(stream, { service, dialer: this.dialer, halfCloses, preface })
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

  /** `named` are further fields for each line of the log. */
  private carry(
    stream: Stream,
    way: Pick<TcpConnectionOptions, 'service' | 'dialer' | 'halfCloses' | 'preface'>,
    named: LogFields = {},
  ): TcpConnection {
    const startedMs = performance.now()
    const { timeoutMs, counters, logger, tunnel } = this.options
    const about = { 'endpoint-id': tunnel.endpointId, ...named }
    const isNetwork = this.options.service instanceof AllowList
    const connection = new TcpConnection(stream, {
      ...way,
      timeoutMs,
      connected: ({ remoteAddress }) => {
        this.service?.reached()
        if (isNetwork) this.logAccess('connection opened', { ...about, address: remoteAddress })
      },
      forbidden: () => logger.warn('target not allowed', about),
      closed: (closed, failure) => {
        if (failure !== undefined) this.serviceFailed(failure, way.service, about)
        this.closed(closed, performance.now() - startedMs, about)
      },
    })
    this.connections.add(connection)
    counters.opened(connection)
    // The log of a network must not suggest that a target was reached which was refused.
    if (!isNetwork) this.logAccess('connection opened', about)
    return connection
  }

  private closed(connection: TcpConnection, durationMs: number, about: LogFields): void {
    this.connections.remove(connection)
    this.options.counters.closed(connection)
    this.logAccess('connection closed', {
      ...about,
      'received-bytes': connection.fromClientBytes,
      'sent-bytes': connection.toClientBytes,
      duration: formatDuration(Math.round(durationMs)),
    })
    if (this.connections.size === 0) this.idle?.()
  }

  private serviceFailed(
    { cause, reason }: ServiceFailure,
    service: SocketAddress,
    about: LogFields,
  ): void {
    const isUnreachable = cause === 'service_unreachable'
    if (isUnreachable) this.service?.unreachable()
    this.options.logger.warn(isUnreachable ? 'service unreachable' : 'service failed', {
      ...about,
      addr: formatSocketAddress(service),
      reason,
    })
  }

  private logAccess(message: string, fields: LogFields): void {
    const { accessLog, accessLogger } = this.options
    accessLogger[accessLog.disable ? 'debug' : accessLog.level](message, fields)
  }
}
