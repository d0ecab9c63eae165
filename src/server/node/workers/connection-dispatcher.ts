import type { Socket } from 'node:net'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { clientNetwork } from '#std/client-network.ts'
import { OVERLOAD_WAIT_MS, OverloadQueue } from '#std/overload-queue.ts'
import type { SharedPort } from '../../ingress/limits/node-limits.ts'
import type { ConnectionHandoff } from './worker-messages.ts'

/** Maximum number of connections queued for a worker, for example while all workers are down. */
const QUEUE_LENGTH_MAX = 16_384

/** A worker that connections can be handed to. */
export interface ConnectionReceiver {
  take(connection: ConnectionHandoff, socket: Socket): void
  /** Resolves once the worker has acknowledged all earlier messages. Rejects if it has exited. */
  roundTrip(): Promise<void>
}

interface Connection extends ConnectionHandoff {
  /**
   * The socket is kept until the worker acknowledges the handoff. If the handoff fails, the socket
   * goes to another worker.
   */
  socket: Socket | undefined
  /** Called when the connection closes. */
  onClose: () => void
}

interface WorkerState {
  readonly receiver: ConnectionReceiver
  readonly connections: Map<number, Connection>
  readonly counts: Record<SharedPort, number>
  /** The connection being handed off. The next handoff waits until this one is acknowledged. */
  pendingHandoff: Connection | undefined
  /** True if the worker is draining and gets no new connections. */
  isDraining: boolean
}

/**
 * Hands each new connection to the worker with the fewest connections on that port. Tunnels are
 * long-lived, so only least-connections balancing evens out the load after a worker is replaced.
 *
 *     accepted ──▶ queued ──▶ handoff in progress ──acked──▶ served ──▶ closed
 *                     ▲                │
 *                     └────────────────┘ the worker died or was out of file descriptors
 *
 * `node:cluster` would lose connections that are being handed to a worker when it dies, leaving
 * their clients waiting forever.
 */
export class ConnectionDispatcher {
  private readonly workers = new Map<ConnectionReceiver, WorkerState>()
  readonly queue = new OverloadQueue<Connection>()
  private lastId = 0
  private isClosed = false

  /** Queues a connection that this process has accepted but not read from. */
  readonly accept = (
    port: SharedPort,
    socket: Socket,
    onClose: () => void,
    tcpPort?: string,
  ): void => {
    this.enqueue({ id: ++this.lastId, port, tcpPort, socket, onClose })
    if (this.isClosed) return this.close()
    if (this.queue.size > QUEUE_LENGTH_MAX) this.closeOldest()
    this.dispatchQueued()
  }

  /** Registers a worker that is ready for connections. */
  add(receiver: ConnectionReceiver): void {
    const counts = { proxy: 0, upstream: 0, gossip: 0 }
    this.workers.set(receiver, {
      receiver,
      connections: new Map(),
      counts,
      pendingHandoff: undefined,
      isDraining: false,
    })
    this.dispatchQueued()
  }

  /** Starts draining a worker: it gets no new connections, but keeps its existing ones. */
  startDraining(receiver: ConnectionReceiver): void {
    const worker = this.workers.get(receiver)
    if (worker !== undefined) worker.isDraining = true
  }

  /** Completes a handoff that the worker acknowledged, closing this process's file descriptor. */
  confirmHandoff(receiver: ConnectionReceiver, id: number): void {
    const worker = this.workers.get(receiver)
    const connection = worker?.connections.get(id)
    if (worker === undefined || connection === undefined) return
    connection.socket?.destroy()
    connection.socket = undefined
    worker.pendingHandoff = undefined
    this.dispatchQueued()
  }

  /**
   * Checks whether the connection being handed to a worker was lost, and if so dispatches it again.
   * Node.js silently drops a message carrying a socket if the receiver has no free file descriptor.
   * Without this check, the worker would never get another connection.
   */
  async recoverLostHandoff(receiver: ConnectionReceiver): Promise<void> {
    const worker = this.workers.get(receiver)
    const connection = worker?.pendingHandoff
    if (worker === undefined || connection === undefined) return
    try {
      await receiver.roundTrip()
    } catch {
      // The worker has exited, and `remove` will requeue the connection.
      return
    }
    if (worker.pendingHandoff !== connection || !this.workers.has(receiver)) return
    worker.connections.delete(connection.id)
    worker.counts[connection.port] -= 1
    // Queue a copy of the connection. Another pending `recoverLostHandoff` call compares by
    // identity, and must not treat the new handoff as lost too.
    this.enqueue({ ...connection })
    // Offer the connection to the other workers first.
    this.dispatchQueued()
    worker.pendingHandoff = undefined
    this.dispatchQueued()
  }

  /**
   * Marks a proxy port connection as upgraded to a tunnel. The proxy port no longer counts it
   * toward its limits or waits for it when draining. The dispatcher still counts it, to spread
   * tunnels evenly across the workers.
   */
  markAsTunnel(receiver: ConnectionReceiver, id: number): void {
    const connection = this.workers.get(receiver)?.connections.get(id)
    if (connection === undefined) return
    connection.onClose()
    connection.onClose = () => {}
  }

  /** Records that some of a worker's connections have closed. */
  recordClosed(receiver: ConnectionReceiver, ids: readonly number[]): void {
    const worker = this.workers.get(receiver)
    for (const id of ids) {
      const connection = worker?.connections.get(id)
      if (worker === undefined || connection === undefined) continue
      worker.connections.delete(id)
      worker.counts[connection.port] -= 1
      connection.onClose()
    }
  }

  /** Removes a worker that has exited. Unacknowledged connections go to another worker. */
  remove(receiver: ConnectionReceiver): void {
    const worker = this.workers.get(receiver)
    this.workers.delete(receiver)
    for (const connection of worker?.connections.values() ?? []) {
      if (connection.socket === undefined) connection.onClose()
      else this.enqueue(connection)
    }
    this.dispatchQueued()
  }

  /** Closes all queued and future connections. Called when no more workers will start. */
  close(): void {
    this.isClosed = true
    while (this.queue.size > 0) this.closeOldest()
  }

  private enqueue(connection: Connection): void {
    const { port, socket } = connection
    const client = socket === undefined ? '' : clientNetwork(peerAddress(socket))
    this.queue.add(connection, [port, client], performance.now())
  }

  private closeOldest(): void {
    const { oldest } = this.queue
    if (oldest === undefined) return
    this.queue.remove(oldest)
    oldest.item.socket?.destroy()
    oldest.item.onClose()
  }

  private dispatchQueued(): void {
    const { queue } = this
    const nowMs = performance.now()
    const isOverloaded = queue.getWaitMs(nowMs) >= OVERLOAD_WAIT_MS
    // A worker that is free takes connections of any port.
    while (queue.size > 0 && this.pickWorker('proxy') !== undefined) {
      const connection = queue.take(nowMs) as Connection
      this.handOff(connection, this.pickWorker(connection.port) as WorkerState, isOverloaded)
    }
  }

  private handOff(connection: Connection, worker: WorkerState, isOverloaded: boolean): void {
    const { id, port, tcpPort, socket, onClose } = connection
    // The client disconnected while the connection was queued.
    if (socket === undefined || socket.destroyed) return onClose()
    worker.connections.set(id, connection)
    worker.counts[port] += 1
    worker.pendingHandoff = connection
    // Move the worker to the end of the map, so that ties are broken round-robin.
    this.workers.delete(worker.receiver)
    this.workers.set(worker.receiver, worker)
    // During overload, a worker does not hurry to empty the queue, since a handoff is costly.
    const hasMore = this.queue.size > 0 && !isOverloaded
    worker.receiver.take({ id, port, tcpPort, hasMore, isOverloaded }, socket)
  }

  private pickWorker(port: SharedPort): WorkerState | undefined {
    let leastLoadedWorker: WorkerState | undefined
    for (const worker of this.workers.values()) {
      if (worker.pendingHandoff !== undefined || worker.isDraining) continue
      if (leastLoadedWorker === undefined || worker.counts[port] < leastLoadedWorker.counts[port])
        leastLoadedWorker = worker
    }
    return leastLoadedWorker
  }
}
