import type { Socket } from 'node:net'
import { closeGently } from '../../net/socket/close-gently.ts'

/** How much to buffer from a client that writes before its upgrade is accepted. */
const EARLY_BYTES_MAX = 64 * 1024

/**
 * Holds a client's socket while its upgrade request is pending, and buffers any data that arrives.
 * Unlike for ordinary requests, a half-close counts as a disconnect, since the client could send
 * nothing in the new protocol.
 */
export class WaitingSocket {
  private readonly socket: Socket
  private readonly early: Buffer[]
  private earlyBytes: number

  /**
   * `earlyData` followed the request. `allowsHalfClose` is for raw TCP clients, which may already
   * have sent everything.
   */
  constructor(socket: Socket, early: Buffer, mayEnd = false) {
    this.socket = socket
    this.early = [early]
    this.earlyBytes = early.length
    socket.on('error', this.left)
    socket.on('data', this.keepEarly)
    if (mayEnd) return
    socket.once('end', this.left)
    // The FIN may have arrived while an earlier request was being served.
    if (socket.readableEnded) process.nextTick(this.left)
  }

  /** Stops buffering and returns the buffered data. */
  stopWaiting(): Buffer {
    this.socket.off('data', this.keepEarly)
    this.socket.off('end', this.left)
    return Buffer.concat(this.early.splice(0))
  }

  /** Whether no byte arrived after the request. */
  get isQuiet(): boolean {
    return this.earlyBytes === 0
  }

  /** Releases the socket for keep-alive reuse, and returns the first bytes of the next request. */
  release(): Buffer {
    this.socket.off('error', this.left)
    return this.stopWaiting()
  }

  /** Closes the socket after a response that declined the upgrade. */
  close(): void {
    this.stopWaiting()
    closeGently(this.socket)
  }

  private readonly keepEarly = (chunk: Buffer): void => {
    this.early.push(chunk)
    this.earlyBytes += chunk.length
    if (this.earlyBytes > EARLY_BYTES_MAX) this.socket.pause()
  }

  private readonly left = (): void => {
    this.socket.destroy()
  }
}

/** The idle time before TCP keep-alive probes start on an upgraded or raw connection. */
export const CLIENT_PROBE_MS = 15_000
