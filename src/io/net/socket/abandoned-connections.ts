/** The view of a client's TCP connection that AbandonedConnectionReaper needs. */
export interface TrackedConnection {
  /** Whether the client has sent FIN. A half-close and a full close look the same. */
  readonly hasClientEnded: boolean
  /** A counter that increases with every byte transferred in either direction. */
  readonly progress: number
  /** Resets the connection. Data that the client already sent is still delivered to the service. */
  abortAbandonedConnection(): void
}

/** A half-closed connection that is idle for this long is considered abandoned. */
const IDLE_TIMEOUT_MS = 1_000
const POLL_INTERVAL_MS = 250

/**
 * Tracks TCP connections so that graceful shutdown can reset abandoned ones. A client that has
 * closed its socket looks the same as one that half-closed and awaits a response; only a write
 * reveals the difference. A service that never writes would thus delay shutdown for the whole grace
 * period, so connections that are half-closed and idle are reset.
 */
export class AbandonedConnectionReaper<T extends TrackedConnection> implements Iterable<T> {
  private readonly connections = new Map<T, { progress: number; sinceMs: number }>()
  private timer: NodeJS.Timeout | undefined

  get size(): number {
    return this.connections.size
  }

  [Symbol.iterator](): Iterator<T> {
    return this.connections.keys()
  }

  add(connection: T): void {
    this.connections.set(connection, { progress: -1, sinceMs: 0 })
  }

  remove(connection: T): void {
    this.connections.delete(connection)
  }

  /** Starts resetting abandoned connections, until `stop` is called. */
  start(): void {
    this.timer ??= setInterval(() => this.sweep(performance.now()), POLL_INTERVAL_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private sweep(nowMs: number): void {
    for (const [connection, lastProgress] of this.connections) {
      const { hasClientEnded, progress } = connection
      if (!hasClientEnded || progress !== lastProgress.progress) {
        lastProgress.progress = progress
        lastProgress.sinceMs = nowMs
      } else if (nowMs - lastProgress.sinceMs >= IDLE_TIMEOUT_MS) {
        connection.abortAbandonedConnection()
      }
    }
  }
}
