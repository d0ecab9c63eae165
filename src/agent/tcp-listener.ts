import type { Features, NodeFeature } from '../protocol/features.ts'
import { UNKNOWN_CLIENT } from '../first-bytes/proxy-header.ts'
import { SocketDialer } from '../net/socket/socket-dialer.ts'
import type { HostPort } from '../std/host-port.ts'
import type { Stream } from '../yamux/session.ts'
import { ConnectionListener, type ConnectionListenerOptions } from './connection-listener.ts'
import { ServiceHealth } from './service/service-health.ts'

/** The one service of a TCP listener. */
export interface TcpService {
  readonly address: HostPort
  /** Whether the service reads the PROXY protocol; the tunnel's announcement says so, too. */
  readonly readsProxyHeader: boolean
}

/** Registers one endpoint and forwards its connections to a TCP service. */
export class TcpListener extends ConnectionListener {
  readonly service: ServiceHealth
  private readonly own: TcpService
  private readonly dialer = new SocketDialer()

  constructor(options: ConnectionListenerOptions, service: TcpService) {
    super(options)
    this.own = service
    this.service = new ServiceHealth({ address: service.address, tls: undefined })
  }

  override close(): void {
    this.service.stop()
    super.close()
  }

  accepted(
    stream: Stream,
    halfCloses: boolean,
    _peerAddress: string,
    features: Features<NodeFeature>,
  ): void {
    const { address, readsProxyHeader } = this.own
    // Older nodes do not send it.
    const lacksHeader = readsProxyHeader && !features.has('proxy-headers')
    this.carry(stream, {
      service: address,
      dialer: this.dialer,
      halfCloses,
      preface: lacksHeader ? UNKNOWN_CLIENT : undefined,
      connected: () => this.service.reached(),
      unreachable: () => this.service.unreachable(),
    })
    this.logAccess('connection opened')
  }
}
