import type { Socket } from 'node:net'

/**
 * The interval between closing timed-out connections. Closing them all at once would cause a
 * reconnect storm, and an idle connection is cheap to keep open.
 */
const CLOSE_INTERVAL_MS = 10

export interface FirstByteWaiterOptions {
  /** The timeout for a client's first byte; 0 disables it. */
  readonly firstByteTimeoutMs: () => number
  /** Called when the first bytes arrive. They remain buffered in the socket. */
  readonly onFirstByte: (socket: Socket) => void
  /** Called on timeout, just before the socket is closed. */
  readonly onTimeout: (socket: Socket) => void
}

/**
 * Defers new connections until their first byte arrives, like `TCP_DEFER_ACCEPT`. A parser or TLS
 * state is then allocated only for connections that send data, which halves the memory and CPU cost
 * of ten thousand idle connections. Timed-out connections are closed one at a time.
 */
export class FirstByteWaiter {
  private readonly options: FirstByteWaiterOptions
  /** The accept time of each connection, oldest first. */
  private readonly acceptedAtMs = new Map<Socket, number>()
  private timer: NodeJS.Timeout | undefined

  constructor(options: FirstByteWaiterOptions) {
    this.options = options
  }

  /** Waits for the first byte on a socket that has no reader yet. */
  add(socket: Socket): void {
    this.acceptedAtMs.set(socket, performance.now())
    socket.once('readable', () => this.onReadable(socket))
    socket.once('close', () => this.acceptedAtMs.delete(socket))
    this.timer ??= this.scheduleExpiry(this.options.firstByteTimeoutMs())
  }

  /** Closes all connections that have not sent any data yet. */
  close(): void {
    for (const socket of this.acceptedAtMs.keys()) socket.destroy()
  }

  private onReadable(socket: Socket): void {
    if (!this.acceptedAtMs.delete(socket)) return
    // EOF also triggers a `readable` event.
    if (socket.readableLength > 0) this.options.onFirstByte(socket)
    else socket.destroy()
  }

  private scheduleExpiry(delayMs: number): NodeJS.Timeout | undefined {
    if (this.options.firstByteTimeoutMs() === 0) return undefined
    return setTimeout(() => this.expire(), Math.max(delayMs, CLOSE_INTERVAL_MS)).unref()
  }

  private expire(): void {
    this.timer = undefined
    const [oldestEntry] = this.acceptedAtMs
    const timeoutMs = this.options.firstByteTimeoutMs()
    // The timeout may have been disabled since the timer was started.
    if (oldestEntry === undefined || timeoutMs === 0) return
    const [socket, acceptedAtMs] = oldestEntry
    const remainingMs = timeoutMs - (performance.now() - acceptedAtMs)
    if (remainingMs <= 0) {
      this.acceptedAtMs.delete(socket)
      this.options.onTimeout(socket)
      socket.destroy()
    }
    this.timer = this.scheduleExpiry(remainingMs)
  }
}
