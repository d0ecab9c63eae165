import type { Socket } from 'node:net'
import { scheduleThrottled, PacedQueue } from './paced-queue.ts'

/**
 * Holds unwanted connections open for a while without reading or writing. A client that is
 * disconnected reconnects immediately, and each reconnect costs more than an open connection.
 */
export class Tarpit {
  /** Maximum number of tarpitted connections. Each uses a file descriptor and socket buffers. */
  socketsMax: number
  private readonly sockets = new Set<Socket>()
  /**
   * Spreads out the closing of connections, because all connections from one IP expire at the same
   * time.
   */
  private readonly closeQueue = new PacedQueue<Socket>(
    (socket) => socket.destroy(),
    scheduleThrottled,
  )

  constructor(socketsMax: number) {
    this.socketsMax = socketsMax
  }

  /** Holds a socket that has no other reader, or closes it immediately if the tarpit is full. */
  hold(socket: Socket, durationMs: number): void {
    socket.pause()
    socket.on('error', () => socket.destroy())
    if (this.sockets.size >= this.socketsMax) return void socket.destroy()
    this.sockets.add(socket)
    const releaseTimer = setTimeout(() => this.closeQueue.enqueue(socket), durationMs)
    socket.once('close', () => {
      clearTimeout(releaseTimer)
      this.sockets.delete(socket)
    })
  }

  /** Closes all tarpitted connections. */
  closeAll(): void {
    for (const socket of this.sockets) socket.destroy()
  }
}
