import type { Socket } from 'node:net'
import { throttled, PerTurnQueue } from './per-turn-queue.ts'

/**
 * Holds unwanted connections open without reading or writing until their time is over. A client
 * that is closed at once reconnects at once, and each reconnect costs more than an open connection.
 */
export class Tarpit {
  /** The most connections that are held: each takes a descriptor and buffers. */
  heldMax: number
  private readonly held = new Set<Socket>()
  /** All connections of an address expire at the same moment; their closes are spaced out. */
  private readonly closing = new PerTurnQueue<Socket>((socket) => socket.destroy(), throttled)

  constructor(heldMax: number) {
    this.heldMax = heldMax
  }

  /** Holds a connection that has no other reader; closes it at once when too many are held. */
  hold(socket: Socket, ms: number): void {
    socket.pause()
    socket.on('error', () => socket.destroy())
    if (this.held.size >= this.heldMax) return void socket.destroy()
    this.held.add(socket)
    const release = setTimeout(() => this.closing.enqueue(socket), ms)
    socket.once('close', () => {
      clearTimeout(release)
      this.held.delete(socket)
    })
  }

  /** Closes all connections that are held. */
  empty(): void {
    for (const socket of this.held) socket.destroy()
  }
}
