import type { Socket } from 'node:net'
import { closeGently } from '../../net/socket/close-gently.ts'

/** Bytes that are kept of a client that writes before its upgrade is granted. */
const EARLY_BYTES_MAX = 64 * 1024

/**
 * The socket of a client that waits for the response to its request for another protocol. Bytes
 * that arrive meanwhile are kept. A client that ends its side counts as gone, unlike that of an
 * ordinary request, since it could send nothing in the new protocol.
 */
export class WaitingSocket {
  private readonly socket: Socket
  private readonly early: Buffer[]
  private earlyBytes: number

  /** `early` came right after the request. `mayEnd`: a bare TCP client may have said all. */
  constructor(socket: Socket, early: Buffer, mayEnd = false) {
    this.socket = socket
    this.early = [early]
    this.earlyBytes = early.length
    socket.on('error', this.left)
    socket.on('data', this.keepEarly)
    if (mayEnd) return
    socket.once('end', this.left)
    // The end may have come while an earlier request was served.
    if (socket.readableEnded) process.nextTick(this.left)
  }

  /** Ends the wait and returns the bytes that arrived meanwhile. */
  stopWaiting(): Buffer {
    this.socket.off('data', this.keepEarly)
    this.socket.off('end', this.left)
    return Buffer.concat(this.early.splice(0))
  }

  /** Whether no byte arrived after the request. */
  get isQuiet(): boolean {
    return this.earlyBytes === 0
  }

  /** Ends the wait of a socket that serves another request, and returns the first bytes of it. */
  release(): Buffer {
    this.socket.off('error', this.left)
    return this.stopWaiting()
  }

  /** Closes after a response that did not grant the protocol. */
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

/**
 * A silent connection without a response to wait for is left alone for so long before TCP probes
 * whether its client is there.
 */
export const CLIENT_PROBE_MS = 15_000
