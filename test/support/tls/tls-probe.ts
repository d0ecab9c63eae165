import { connect, type ConnectionOptions } from 'node:tls'

/** What a client saw of one TLS connection. */
export interface TlsProbeResult {
  readonly isResumed: boolean
  /** Whether the server has responded to a request. */
  readonly isServed: boolean
  /** The last session that the server gave. */
  readonly session: Buffer | undefined
}

/** Sends a request on a new TLS connection, and resolves when the connection has closed. */
export async function probeTls(port: number, options: ConnectionOptions): Promise<TlsProbeResult> {
  const result = { isResumed: false, isServed: false, session: undefined as Buffer | undefined }
  const socket = connect({ host: '127.0.0.1', port, ...options })
  socket.on('secureConnect', () => (result.isResumed = socket.isSessionReused()))
  socket.on('session', (session: Buffer) => (result.session = session))
  socket.on('data', () => (result.isServed = true)).on('error', () => {})
  socket.write('GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n')
  await new Promise((resolve) => socket.once('close', resolve))
  return result
}
