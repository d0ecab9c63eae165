import type { Socket } from 'node:net'
import type { SharedPort } from '../limits/node-limits.ts'
import type { HandedConnection } from './worker-messages.ts'

/** Connections that wait for a worker, while all have ended, for example. */
const WAITING_MAX = 16_384

/** A worker as a place for connections. */
export interface ConnectionTaker {
  take(connection: HandedConnection, socket: Socket): void
  /** Resolves when the worker has reported all that it got before. Rejects if it has ended. */
  roundTrip(): Promise<void>
}

interface Connection extends HandedConnection {
  /** Until the worker has taken it, this process can give it to another one. */
  socket: Socket | undefined
  /** To be called at its end. */
  ended: () => void
}

interface Place {
  readonly taker: ConnectionTaker
  readonly connections: Map<number, Connection>
  readonly counts: Record<SharedPort, number>
  /** The connection that is on its way: the next one waits until that has arrived. */
  taking: Connection | undefined
  /** It gets no more connections. */
  isLeaving: boolean
}

/**
 * Gives each new connection to the worker with the fewest on that port. Tunnels last for long, so
 * that only this keeps workers even when one of them was replaced.
 *
 *     accepted ──▶ waiting ──▶ on its way to a worker ──taken──▶ served ──▶ ended
 *                     ▲                   │
 *                     └───────────────────┘ the worker died, or had no descriptor for it
 *
 * `node:cluster` would lose the connections that are on their way to a worker that dies: their
 * clients would wait without an end.
 */
export class ConnectionDispatch {
  private readonly places = new Map<ConnectionTaker, Place>()
  private readonly waiting = new Set<Connection>()
  private lastId = 0
  private isClosed = false

  /** This process accepted a connection, and has read nothing from it. */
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

  /** A worker can take connections. */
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

  /** The worker keeps its connections, and gets no more. */
  leave(taker: ConnectionTaker): void {
    const place = this.places.get(taker)
    if (place !== undefined) place.isLeaving = true
  }

  /** The worker has the connection: this process closes its own descriptor. */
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
   * Finds out whether the connection on its way to a worker was lost, and then gives it out again.
   * Node drops a message whose socket finds no free descriptor, and tells neither process. The
   * worker would never get another connection.
   */
  async recover(taker: ConnectionTaker): Promise<void> {
    const place = this.places.get(taker)
    const connection = place?.taking
    if (place === undefined || connection === undefined) return
    try {
      await taker.roundTrip()
    } catch {
      // `remove` follows.
      return
    }
    if (place.taking !== connection || !this.places.has(taker)) return
    place.connections.delete(connection.id)
    place.counts[connection.port] -= 1
    // A copy, which an earlier call that still waits cannot take for the lost one.
    this.waiting.add({ ...connection })
    // Other workers get the first chance.
    this.next()
    place.taking = undefined
    this.next()
  }

  /**
   * A connection of the proxy port has become a tunnel: the port's limits and its drain forget it.
   * It still counts here, so that tunnels are spread over the workers.
   */
  moved(taker: ConnectionTaker, id: number): void {
    const connection = this.places.get(taker)?.connections.get(id)
    if (connection === undefined) return
    connection.ended()
    connection.ended = () => {}
  }

  /** Connections of the worker have ended. */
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

  /** The worker has ended. What had not arrived there goes to another one. */
  remove(taker: ConnectionTaker): void {
    const place = this.places.get(taker)
    this.places.delete(taker)
    for (const connection of place?.connections.values() ?? []) {
      if (connection.socket === undefined) connection.ended()
      else this.waiting.add(connection)
    }
    this.next()
  }

  /** No worker will come any more: closes the connections that wait, and new ones. */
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
    // The client has gone while the connection waited.
    if (socket === undefined || socket.destroyed) return ended()
    place.connections.set(id, connection)
    place.counts[port] += 1
    place.taking = connection
    // Of places with equally many, the next connection goes to another one.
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
