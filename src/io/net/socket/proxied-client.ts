import type { Socket } from 'node:net'
import { type ProxyHeader, readProxyHeader } from '#core/first-bytes/proxy-header.ts'
import { readFirstBytes } from './first-bytes.ts'
import { setPeer } from './peer-address.ts'

export interface ProxiedClientOptions {
  /** The timeout for the PROXY protocol header; 0 disables it. */
  readonly timeoutMs: number
  /**
   * Called with whether a complete PROXY protocol header was read. If not, the connection must not
   * be used.
   */
  readonly done: (hasHeader: boolean) => void
}

/**
 * Consumes the PROXY protocol header on a connection from a load balancer. Afterwards the socket
 * reports the client's address and port, and its data starts with the client's first byte.
 */
export function readProxiedClient(socket: Socket, { timeoutMs, done }: ProxiedClientOptions): void {
  let header: ProxyHeader
  let bytes: Buffer = Buffer.alloc(0)
  readFirstBytes(socket, {
    timeoutMs,
    onChunk: (chunk) => {
      bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk])
      header = readProxyHeader(bytes)
      return header !== undefined
    },
    done: () => {
      if (header?.kind !== 'header') return done(false)
      socket.read(header.byteLength)
      if (header.client !== undefined) setPeer(socket, header.client)
      done(true)
    },
  })
}
