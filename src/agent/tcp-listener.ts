import type { Features, NodeFeature } from '#core/protocol/features.ts'
import { UNKNOWN_CLIENT_HEADER } from '#core/first-bytes/proxy-header.ts'
import { formatSocketAddress, SocketDialer } from '#io/net/socket/socket-dialer.ts'
import type { HostPort } from '#std/host-port.ts'
import type { Stream } from '#core/yamux/session.ts'
import { ConnectionListener, type ConnectionListenerOptions } from './connection-listener.ts'
import { ServiceHealth } from './service/service-health.ts'

/** The service that a TCP listener forwards to. */
export interface TcpService {
  readonly address: HostPort
  /** Whether the service expects a PROXY protocol header. The tunnel announces this to the node. */
  readonly acceptsProxyProtocol: boolean
}

/** Registers one endpoint and forwards its connections to a TCP service. */
export class TcpListener extends ConnectionListener {
  readonly service: ServiceHealth
  private readonly target: TcpService
  private readonly dialer = new SocketDialer()

  constructor(options: ConnectionListenerOptions, service: TcpService) {
    super(options)
    this.target = service
    this.service = new ServiceHealth({ address: service.address, tls: undefined })
  }

  override close(): void {
    this.service.stop()
    super.close()
  }

  accepted(
    stream: Stream,
    supportsHalfClose: boolean,
    _peerAddress: string,
    features: Features<NodeFeature>,
  ): void {
    const { address, acceptsProxyProtocol } = this.target
    // The Go Piko does not send the PROXY protocol header, so the agent sends a placeholder.
    const lacksHeader = acceptsProxyProtocol && !features.has('proxy-headers')
    const logFields = {
      addr: formatSocketAddress(address),
      'verified-caller': stream.verifiedCaller,
    }
    const connection = this.proxyStream(stream, {
      logFields,
      service: address,
      dialer: this.dialer,
      supportsHalfClose,
      preface: lacksHeader ? UNKNOWN_CLIENT_HEADER : undefined,
      connected: () => this.service.markUp(),
      onUnreachable: () => this.service.markDown(),
    })
    if (connection === undefined) return
    this.options.onAccepted?.()
    this.logAccess('connection opened', logFields)
  }
}
