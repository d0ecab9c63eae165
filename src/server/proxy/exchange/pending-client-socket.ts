import type { Socket } from 'node:net'
import { closeGracefully } from '#io/net/socket/close-gracefully.ts'
import { detectResets } from '#io/net/socket/detect-resets.ts'
import { setResetOnDestroy } from '#io/net/socket/reset-on-destroy.ts'

/** How much to buffer from a client that writes before its upgrade is accepted. */
const EARLY_BYTES_MAX = 64 * 1024

/**
 * Holds a client's socket while its upgrade request is pending, and buffers any data that arrives.
 * Unlike for ordinary requests, a half-close counts as a disconnect, since the client could send
 * nothing in the new protocol.
 *
 * EOF may mark the end of the data from here on, so aborts in both directions are treated as resets
 * until the socket is released.
 */
export class PendingClientSocket {
  private readonly socket: Socket
  private readonly earlyData: Buffer[]
  private earlyBytes: number

  /**
   * `earlyData` holds the bytes that arrived right after the request. Set `allowsHalfClose` for raw
   * TCP clients, which may send all their data and a FIN before the upstream connects.
   */
  constructor(socket: Socket, earlyData: Buffer, allowsHalfClose = false) {
    this.socket = socket
    this.earlyData = [earlyData]
    this.earlyBytes = earlyData.length
    detectResets(socket)
    setResetOnDestroy(socket, true)
    socket.on('error', this.onDisconnect)
    socket.on('data', this.bufferEarlyData)
    if (allowsHalfClose) return
    socket.once('end', this.onDisconnect)
    // The FIN may have arrived while an earlier request was being served.
    if (socket.readableEnded) process.nextTick(this.onDisconnect)
  }

  /** Stops buffering and returns the buffered data. */
  stopWaiting(): Buffer {
    this.socket.off('data', this.bufferEarlyData)
    this.socket.off('end', this.onDisconnect)
    return Buffer.concat(this.earlyData.splice(0))
  }

  /** Whether the client has sent nothing since its upgrade request. */
  get hasNoEarlyData(): boolean {
    return this.earlyBytes === 0
  }

  /** Releases the socket for keep-alive reuse, and returns the first bytes of the next request. */
  release(): Buffer {
    setResetOnDestroy(this.socket, false)
    this.socket.off('error', this.onDisconnect)
    return this.stopWaiting()
  }

  /** Closes the socket after a response that declined the upgrade. */
  close(): void {
    this.stopWaiting()
    closeGracefully(this.socket)
  }

  private readonly bufferEarlyData = (chunk: Buffer): void => {
    this.earlyData.push(chunk)
    this.earlyBytes += chunk.length
    if (this.earlyBytes > EARLY_BYTES_MAX) this.socket.pause()
  }

  private readonly onDisconnect = (): void => {
    setResetOnDestroy(this.socket, false)
    this.socket.destroy()
  }
}

/** The idle time before TCP keep-alive probes start on an upgraded or raw connection. */
export const CLIENT_KEEP_ALIVE_IDLE_MS = 15_000
