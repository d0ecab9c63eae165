import { Socket } from 'node:net'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import {
  type DialCallback,
  type ServiceDialer,
  type SocketAddress,
  SocketDialer,
  type SocketOptions,
} from '../socket/socket-dialer.ts'
import type { ClientTls } from './client-tls.ts'
import { explainTlsFailure } from './explain-failure.ts'

/** Like SocketDialer, but for TLS. The dial completes once the handshake does. */
export class TlsDialer {
  private readonly tls: ClientTls
  private readonly alpn: { ALPNProtocols?: string[] }
  private readonly dialer: ServiceDialer

  /** `protocol` is offered through ALPN (RFC 7301). */
  constructor(tls: ClientTls, protocol?: string, dialer: ServiceDialer = new SocketDialer()) {
    this.dialer = dialer
    this.tls = tls
    this.alpn = protocol === undefined ? {} : { ALPNProtocols: [protocol] }
  }

  /**
   * Connects to `target` over TLS. Returns a function that cancels the dial, after which `done` is
   * not called.
   */
  dial(target: SocketAddress, options: SocketOptions, done: DialCallback): () => void {
    let socket: TLSSocket | undefined
    const cancelDial = this.dialer.dial(target, options, (outcome) => {
      if (!(outcome instanceof Socket)) return done(outcome)
      const serverName = 'path' in target ? 'localhost' : target.host
      socket = connectTls({ ...this.tls.connectOptions(serverName), ...this.alpn, socket: outcome })
      awaitHandshake(socket, done)
    })
    return () => {
      cancelDial()
      socket?.removeAllListeners().on('error', () => {})
      socket?.destroy()
    }
  }

  /** Explains a TLS failure on either side. Returns undefined if the error is unrelated to TLS. */
  explain(error: Error): string | undefined {
    return explainTlsFailure(error, this.tls.hasCertificate)
  }
}

function awaitHandshake(socket: TLSSocket, done: DialCallback): void {
  const onError = (error: Error): void => {
    socket.removeListener('secureConnect', onSecureConnect).on('error', () => {})
    done(error)
  }
  const onSecureConnect = (): void => {
    socket.removeListener('error', onError)
    done(socket)
  }
  socket.once('secureConnect', onSecureConnect).once('error', onError)
}
