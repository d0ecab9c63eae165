import type { Socket } from 'node:net'

/**
 * The delay between closing timed-out connections. Closing them all at once would cause a reconnect
 * storm, and a silent connection costs little to keep.
 */
const EXPIRED_EVERY_MS = 10

export interface SilentConnectionsOptions {
  /** The timeout for a client's first byte; 0 disables it. */
  readonly silenceMs: () => number
  /** Called when the first bytes arrive. They remain buffered in the socket. */
  readonly spoke: (socket: Socket) => void
  /** Called on timeout, just before the socket is closed. */
  readonly expired: (socket: Socket) => void
}

/**
 * Holds new connections until their first byte arrives, like `TCP_DEFER_ACCEPT`, so that a parser
 * or TLS handshake is set up only for connections that send something. This halves the memory and
 * time that ten thousand silent connections cost. Timed-out connections are closed one at a time.
 */
export class SilentConnections {
  private readonly options: SilentConnectionsOptions
  /** The accept time of each connection, oldest first. */
  private readonly sinceMs = new Map<Socket, number>()
  private timer: NodeJS.Timeout | undefined

  constructor(options: SilentConnectionsOptions) {
    this.options = options
  }

  /** Waits for the first byte on a socket that has no reader yet. */
  add(socket: Socket): void {
    this.sinceMs.set(socket, performance.now())
    socket.once('readable', () => this.becameReadable(socket))
    socket.once('close', () => this.sinceMs.delete(socket))
    this.timer ??= this.look(this.options.silenceMs())
  }

  /** Closes the connections that are still silent. */
  close(): void {
    for (const socket of this.sinceMs.keys()) socket.destroy()
  }

  private becameReadable(socket: Socket): void {
    if (!this.sinceMs.delete(socket)) return
    // EOF also triggers a `readable` event.
    if (socket.readableLength > 0) this.options.spoke(socket)
    else socket.destroy()
  }

  private look(afterMs: number): NodeJS.Timeout | undefined {
    if (this.options.silenceMs() === 0) return undefined
    return setTimeout(() => this.expire(), Math.max(afterMs, EXPIRED_EVERY_MS)).unref()
  }

  private expire(): void {
    this.timer = undefined
    const [longest] = this.sinceMs
    const silenceMs = this.options.silenceMs()
    // The setting may have changed since the timer was started.
    if (longest === undefined || silenceMs === 0) return
    const [socket, sinceMs] = longest
    const leftMs = silenceMs - (performance.now() - sinceMs)
    if (leftMs <= 0) {
      this.sinceMs.delete(socket)
      this.options.expired(socket)
      socket.destroy()
    }
    this.timer = this.look(leftMs)
  }
}
