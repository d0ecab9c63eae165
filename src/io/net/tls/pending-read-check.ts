import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

/**
 * A socket's native handle, which is a Node internal. `hasPendingRead` does not exist in Node 20.
 */
interface SocketHandle {
  hasPendingRead?: () => boolean
}

/**
 * Prepares a new TLS connection for its first `node:http` request.
 *
 * Node 26 fails a request with "socket hang up" if data is already pending on the connection, since
 * it could be mistaken for the response. The check looks at the TCP layer, so it also trips on
 * handshake messages or session tickets from a fast server. This function skips the first check
 * only; reused connections are checked as usual.
 */
export function skipFirstPendingReadCheck<Connection extends Socket>(
  socket: Connection,
): Connection {
  const { _handle: handle } = socket as Socket & { _handle?: SocketHandle | null }
  if (socket instanceof TLSSocket && handle?.hasPendingRead !== undefined) {
    handle.hasPendingRead = () => {
      delete handle.hasPendingRead
      return false
    }
  }
  return socket
}
