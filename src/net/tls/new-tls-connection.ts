import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

/** The native side of a socket. Node has no public name for it, and Node 20 lacks the method. */
interface Handle {
  hasPendingRead?: () => boolean
}

/**
 * Prepares a new connection for its first request by `node:http`.
 *
 * Node 26 fails a request with "socket hang up" when bytes already wait in its connection, because
 * they could be taken for the response. It looks below TLS. So it also finds the handshake or the
 * session tickets of a server that is quick to send them, which are no response. The first look is
 * skipped here; a connection that is used again is checked as usual.
 */
export function newTlsConnection<Connection extends Socket>(socket: Connection): Connection {
  const { _handle: handle } = socket as Socket & { _handle?: Handle | null }
  if (socket instanceof TLSSocket && handle?.hasPendingRead !== undefined) {
    handle.hasPendingRead = () => {
      delete handle.hasPendingRead
      return false
    }
  }
  return socket
}
