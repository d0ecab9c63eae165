/** A client's TCP connection, as DisappearedClients sees it. */
export interface ClientConnection {
  /** The client has ended its direction. A client that has disappeared looks the same. */
  readonly hasClientEnded: boolean
  /** Grows with every byte that the connection carries, in either direction. */
  readonly progress: number
  /** Resets the connection; bytes that the client has sent are still delivered to the service. */
  disappear(): void
}

/** After this time without a byte, a half-closed client counts as gone. */
const QUIET_MS = 1_000
const LOOK_MS = 250

/**
 * The TCP connections of a program, for its shutdown. A client that closed its socket looks like
 * one that ended its direction and waits for a response: the kernel tells the difference only when
 * something is written to it. A service that never writes would delay the shutdown for the whole
 * grace period. So a shutdown resets the connections whose client has ended and that carry no
 * bytes.
 */
export class DisappearedClients<T extends ClientConnection> implements Iterable<T> {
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

  /** From now on connections of disappeared clients are reset, until `stop`. */
  start(): void {
    this.timer ??= setInterval(() => this.look(performance.now()), LOOK_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private look(nowMs: number): void {
    for (const [connection, seen] of this.connections) {
      const { hasClientEnded, progress } = connection
      if (!hasClientEnded || progress !== seen.progress) {
        seen.progress = progress
        seen.sinceMs = nowMs
      } else if (nowMs - seen.sinceMs >= QUIET_MS) {
        connection.disappear()
      }
    }
  }
}
