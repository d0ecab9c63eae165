import type { Socket } from 'node:net'
import { scheduleThrottled, PacedQueue } from './paced-queue.ts'

/**
 * Holds unwanted connections open for a while without reading or writing. A client that is
 * disconnected reconnects immediately, and each reconnect costs more than an open connection.
 */
export class Tarpit {
  /** Maximum number of tarpitted connections. Each uses a file descriptor and socket buffers. */
  heldMax: number
  private readonly held = new Set<Socket>()
  /**
   * Spreads out the closing of connections, because all connections from one IP expire at the same
   * time.
   */
  private readonly closing = new PacedQueue<Socket>((socket) => socket.destroy(), scheduleThrottled)

  constructor(heldMax: number) {
    this.heldMax = heldMax
  }

  /** Holds a socket that has no other reader, or closes it immediately if the tarpit is full. */
  hold(socket: Socket, durationMs: number): void {
    socket.pause()
    socket.on('error', () => socket.destroy())
    if (this.held.size >= this.heldMax) return void socket.destroy()
    this.held.add(socket)
    const release = setTimeout(() => this.closing.enqueue(socket), durationMs)
    socket.once('close', () => {
      clearTimeout(release)
      this.held.delete(socket)
    })
  }

  /** Closes all tarpitted connections. */
  closeAll(): void {
    for (const socket of this.held) socket.destroy()
  }
}
