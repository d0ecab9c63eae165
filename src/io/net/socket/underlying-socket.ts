import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

/**
 * Returns the TCP socket underlying a server-side TLS socket. This relies on a Node internal, so
 * callers must handle undefined.
 */
export function getUnderlyingSocket(socket: TLSSocket): Socket | undefined {
  return (socket as TLSSocket & { _parent?: Socket | null })._parent ?? undefined
}
