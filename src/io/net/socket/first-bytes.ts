import type { Server, Socket } from 'node:net'
import { detectResets } from './detect-resets.ts'

/**
 * Middleware that runs on each new connection before the protocol handler, which `next` invokes.
 */
export type ConnectionStep = (socket: Socket, next: () => void) => void

/** Inserts a step before a server's current `connection` listeners. */
export function prependConnectionStep(server: Server, step: ConnectionStep): void {
  const listeners = server.rawListeners('connection')
  server.removeAllListeners('connection')
  server.on('connection', (socket: Socket) =>
    step(socket, () => {
      for (const listener of listeners) listener.call(server, socket)
    }),
  )
}

export interface FirstBytesOptions {
  /** Consumes the next chunk. Returns true when no more bytes are needed. */
  readonly onChunk: (chunk: Buffer) => boolean
  /** The timeout for the initial bytes; 0 disables it. */
  readonly timeoutMs: number
  /**
   * Called once the bytes have been put back into the socket. They may be incomplete, if the client
   * timed out or sent FIN.
   */
  readonly done: () => void
}

/**
 * Peeks at the start of a connection, leaving the bytes in the socket. Almost all clients send them
 * in one chunk. If the connection fails in the meantime, it is closed and `done` is not called.
 */
export function readFirstBytes(
  socket: Socket,
  { onChunk, timeoutMs, done }: FirstBytesOptions,
): void {
  // The socket may reach EOF before its next owner takes over.
  detectResets(socket)
  const firstChunk = socket.read() as Buffer | null
  const chunks = firstChunk === null ? [] : [firstChunk]
  const unshiftAndFinish = (): void => {
    const bytes = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
    if (bytes.length > 0) socket.unshift(bytes)
    done()
  }
  if (firstChunk !== null && onChunk(firstChunk)) return unshiftAndFinish()
  const destroy = (): void => void socket.destroy()
  const stop = (): void => {
    clearTimeout(timer)
    socket.off('readable', onReadable).off('error', destroy).off('close', stop)
  }
  const finish = (): void => {
    stop()
    unshiftAndFinish()
  }
  const onReadable = (): void => {
    const nextChunk = socket.read() as Buffer | null
    if (nextChunk !== null) chunks.push(nextChunk)
    // `read` returns null at EOF.
    if (nextChunk === null || onChunk(nextChunk)) finish()
  }
  const timer = timeoutMs === 0 ? undefined : setTimeout(finish, timeoutMs)
  socket.on('readable', onReadable).on('error', destroy).once('close', stop)
}
