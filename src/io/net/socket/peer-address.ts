import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { encodeProxyHeader } from '#core/first-bytes/proxy-header.ts'
import type { HostPort } from '#std/host-port.ts'
import { getUnderlyingSocket } from './underlying-socket.ts'

/**
 * Returns the peer's IP, or '' if the socket is closed. A dual-stack socket reports IPv4 peers as
 * IPv4-mapped IPv6 addresses (RFC 4291 §2.5.5.2), which are converted to IPv4 for logs and limits.
 */
export function peerAddress({ remoteAddress = '' }: Socket): string {
  return remoteAddress.startsWith('::ffff:') ? remoteAddress.slice(7) : remoteAddress
}

/**
 * Returns a client's IP and source port. The port is 0 if the client is not the socket's direct
 * peer.
 */
export function withPeerPort(socket: Socket, host: string): HostPort {
  return { host, port: host === peerAddress(socket) ? (socket.remotePort ?? 0) : 0 }
}

/** Builds the PROXY protocol header that identifies a socket's client to a service. */
export function buildProxyHeader(socket: Socket, clientAddress: string): Uint8Array {
  const { localAddress = '', localPort = 0 } = socket
  return encodeProxyHeader({
    client: withPeerPort(socket, clientAddress),
    destination: { host: localAddress, port: localPort },
  })
}

/** Overrides a socket's remote address with the client address reported by a load balancer. */
export function setPeer(socket: Socket, { host, port }: HostPort): void {
  Object.defineProperties(socket, {
    remoteAddress: { value: host, configurable: true },
    remotePort: { value: port, configurable: true },
  })
}

/** Whether the socket's remote address was overridden by `setPeer`. */
export function hasProxiedPeer(socket: Socket): boolean {
  return Object.hasOwn(socket, 'remoteAddress')
}

/** Copies an overridden remote address from the underlying TCP socket to a TLS socket. */
export function inheritPeer(socket: TLSSocket): void {
  const tcpSocket = getUnderlyingSocket(socket)
  if (tcpSocket === undefined || !hasProxiedPeer(tcpSocket)) return
  setPeer(socket, { host: tcpSocket.remoteAddress ?? '', port: tcpSocket.remotePort ?? 0 })
}
