import { createHash } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'

const CHUNK_BYTES = 64 * 1024

/**
 * Writes `byteCount` bytes in distinct chunks, respecting backpressure, and half-closes the socket.
 * Resolves with their SHA-256.
 */
export async function sendAndHash(socket: Socket, byteCount: number): Promise<string> {
  const hash = createHash('sha256')
  for (let left = byteCount, i = 0; left > 0; left -= CHUNK_BYTES, i++) {
    const chunk = Buffer.alloc(Math.min(left, CHUNK_BYTES), `chunk ${i} of the stream `)
    hash.update(chunk)
    if (!socket.write(chunk)) await once(socket, 'drain')
  }
  socket.end()
  return hash.digest('hex')
}

/** Reads until EOF, and resolves with the SHA-256 of the data. */
export async function receiveAndHash(socket: Socket): Promise<string> {
  const hash = createHash('sha256')
  socket.on('data', (chunk: Buffer) => hash.update(chunk))
  await once(socket, 'end')
  return hash.digest('hex')
}
