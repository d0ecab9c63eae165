import type { Socket } from 'node:net'
import type { RawHeaders } from '#core/http/headers.ts'
import { ClientConnection } from '#core/http2/client-connection.ts'
import { DEFAULT_CONNECTION_CONFIG } from '#core/http2/config.ts'
import { BatchFlusher } from '../loop/batch-flusher.ts'
import { Http2Error } from './http2-error.ts'
import { toHttp2RequestHead } from './http2-heads.ts'
import { Http2Socket } from './http2-socket.ts'

/**
 * Sends a GET over cleartext HTTP/2 (h2c) and resolves with its status. The caller closes
 * `tcpSocket`.
 */
export async function probeHttp2(
  tcpSocket: Socket,
  target: string,
  headers: RawHeaders,
): Promise<number> {
  const { socket, connection } = startHttp2Client(tcpSocket)
  return new Promise((resolve, reject) => {
    connection.open({ ...toHttp2RequestHead('GET', target, headers), scheme: 'http' }, false, {
      head: ({ status }) => {
        if (status >= 200) resolve(status)
      },
      data: ignore,
      end: ignore,
      drain: ignore,
      closed: (cause) => {
        if (cause !== undefined) reject(socket.error ?? new Http2Error(cause))
      },
    })
  })
}

/** Starts an HTTP/2 client connection outside any pool. The caller closes `tcpSocket`. */
export function startHttp2Client(tcpSocket: Socket): {
  socket: Http2Socket
  connection: ClientConnection
} {
  const socket = new Http2Socket(tcpSocket, new BatchFlusher())
  const connectionOwner = { write: (bytes: Uint8Array) => socket.write(bytes), onClosed: ignore }
  const connection = new ClientConnection(
    DEFAULT_CONNECTION_CONFIG,
    connectionOwner,
    performance.now(),
  )
  socket.start(connection)
  return { socket, connection }
}

function ignore(): void {}
