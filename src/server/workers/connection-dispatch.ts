import type { Socket } from 'node:net'
import type { SharedPort } from '../limits/node-limits.ts'
import type { HandedConnection } from './worker-messages.ts'

/** Maximum number of connections queued for a worker, for example while all workers are down. */
const WAITING_MAX = 16_384

/** A worker that connections can be handed to. */
export interface ConnectionTaker {
  take(connection: HandedConnection, socket: Socket): void
  /** Resolves once the worker has acknowledged all earlier messages. Rejects if it has exited. */
  roundTrip(): Promise<void>
}

interface Connection extends HandedConnection {
  /** Kept until the worker acknowledges the handoff, so that it can be given to another worker. */
  socket: Socket | undefined
  /** Called when the connection closes. */
  ended: () => void
}

interface Place {
  readonly taker: ConnectionTaker
  readonly connections: Map<number, Connection>
  readonly counts: Record<SharedPort, number>
  /** The connection being handed off. The next handoff waits until this one is acknowledged. */
  taking: Connection | undefined
  /** True if the worker gets no new connections. */
  isLeaving: boolean
}

/**
 * Hands each new connection to the worker with the fewest connections on that port. Tunnels are
 * long-lived, so only least-connections balancing evens out the load after a worker is replaced.
 *
 *     accepted ──▶ queued ──▶ handoff in progress ──taken──▶ served ──▶ closed
 *                     ▲                │
 *                     └────────────────┘ the worker died or was out of file descriptors
 *
 * `node:cluster` would lose connections that are being handed to a worker when it dies, leaving
 * their clients waiting forever.
 */
export class ConnectionDispatch {
  private readonly places = new Map<ConnectionTaker, Place>()
  private readonly waiting = new Set<Connection>()
  private lastId = 0
  private isClosed = false

  /** Queues a connection that this process has accepted but not read from. */
  readonly accept = (
    port: SharedPort,
    socket: Socket,
    ended: () => void,
    tcpPort?: string,
  ): void => {
    if (this.isClosed || this.waiting.size >= WAITING_MAX) {
      socket.destroy()
      return ended()
    }
    this.waiting.add({ id: ++this.lastId, port, tcpPort, socket, ended })
    this.next()
  }

  /** Registers a worker that is ready for connections. */
  add(taker: ConnectionTaker): void {
    const counts = { proxy: 0, upstream: 0, gossip: 0 }
    this.places.set(taker, {
      taker,
      connections: new Map(),
      counts,
      taking: undefined,
      isLeaving: false,
    })
    this.next()
  }

  /** Stops giving new connections to a worker. It keeps its existing ones. */
  leave(taker: ConnectionTaker): void {
    const place = this.places.get(taker)
    if (place !== undefined) place.isLeaving = true
  }

  /** Completes a handoff that the worker acknowledged, closing this process's file descriptor. */
  taken(taker: ConnectionTaker, id: number): void {
    const place = this.places.get(taker)
    const connection = place?.connections.get(id)
    if (place === undefined || connection === undefined) return
    connection.socket?.destroy()
    connection.socket = undefined
    place.taking = undefined
    this.next()
  }

  /**
   * Checks whether the connection being handed to a worker was lost, and if so dispatches it again.
   * Node.js silently drops a message carrying a socket if the receiver has no free file descriptor.
   * Without this check, the worker would never get another connection.
   */
  async recover(taker: ConnectionTaker): Promise<void> {
    const place = this.places.get(taker)
    const connection = place?.taking
    if (place === undefined || connection === undefined) return
    try {
      await taker.roundTrip()
    } catch {
      // The worker has exited, and `remove` will requeue the connection.
      return
    }
    if (place.taking !== connection || !this.places.has(taker)) return
    place.connections.delete(connection.id)
    place.counts[connection.port] -= 1
    // Queue a copy, so that an earlier `recover` call that is still pending cannot mistake it for
    // the lost connection.
    this.waiting.add({ ...connection })
    // Offer the connection to the other workers first.
    this.next()
    place.taking = undefined
    this.next()
  }

  /**
   * Handles a proxy port connection that has become a tunnel. It no longer counts toward that
   * port's limits or drain, but still counts here so that tunnels are spread across the workers.
   */
  moved(taker: ConnectionTaker, id: number): void {
    const connection = this.places.get(taker)?.connections.get(id)
    if (connection === undefined) return
    connection.ended()
    connection.ended = () => {}
  }

  /** Records that some of a worker's connections have closed. */
  ended(taker: ConnectionTaker, ids: readonly number[]): void {
    const place = this.places.get(taker)
    for (const id of ids) {
      const connection = place?.connections.get(id)
      if (place === undefined || connection === undefined) continue
      place.connections.delete(id)
      place.counts[connection.port] -= 1
      connection.ended()
    }
  }

  /** Removes a worker that has exited. Unacknowledged connections go to another worker. */
  remove(taker: ConnectionTaker): void {
    const place = this.places.get(taker)
    this.places.delete(taker)
    for (const connection of place?.connections.values() ?? []) {
      if (connection.socket === undefined) connection.ended()
      else this.waiting.add(connection)
    }
    this.next()
  }

  /** Closes all queued and future connections. Called when no more workers will start. */
  close(): void {
    this.isClosed = true
    for (const { socket, ended } of this.waiting) {
      socket?.destroy()
      ended()
    }
    this.waiting.clear()
  }

  private next(): void {
    for (const connection of this.waiting) {
      const place = this.placeFor(connection.port)
      if (place === undefined) return
      this.waiting.delete(connection)
      this.give(connection, place)
    }
  }

  private give(connection: Connection, place: Place): void {
    const { id, port, tcpPort, socket, ended } = connection
    // The client disconnected while the connection was queued.
    if (socket === undefined || socket.destroyed) return ended()
    place.connections.set(id, connection)
    place.counts[port] += 1
    place.taking = connection
    // Move the worker to the end of the map, so that ties are broken round-robin.
    this.places.delete(place.taker)
    this.places.set(place.taker, place)
    place.taker.take({ id, port, tcpPort }, socket)
  }

  private placeFor(port: SharedPort): Place | undefined {
    let best: Place | undefined
    for (const place of this.places.values()) {
      if (place.taking !== undefined || place.isLeaving) continue
      if (best === undefined || place.counts[port] < best.counts[port]) best = place
    }
    return best
  }
}
