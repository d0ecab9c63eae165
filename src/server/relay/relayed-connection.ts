import { endAndDiscard, type spliceStreams } from '../../mux/stream-splice.ts'
import type { ClientConnection, DisappearedClients } from '../../net/socket/disappeared-clients.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'

/** The handlers of the two streams of a splice. */
export type SplicedHandlers = ReturnType<typeof spliceStreams>

/** A TCP connection that was relayed to this node, or a request that became one by its upgrade. */
export class RelayedConnection implements ClientConnection {
  private readonly relay: Stream
  private readonly tunnel: Stream
  private readonly connections: DisappearedClients<ClientConnection>
  private hasServiceLeft = false

  constructor(relay: Stream, tunnel: Stream, connections: DisappearedClients<ClientConnection>) {
    this.relay = relay
    this.tunnel = tunnel
    this.connections = connections
    connections.add(this)
  }

  /** Handlers of the two streams in place of `spliced`, which note the end of the connection. */
  watch({ fromA, fromB }: SplicedHandlers): SplicedHandlers {
    const watched = { fromA: this.watched(fromA), fromB: this.watched(fromB) }
    this.relay.attach(watched.fromA)
    return { ...watched, fromB: { ...watched.fromB, reset: (error) => this.lost(error, fromB) } }
  }

  /** A client without a service is not waited for either. */
  get hasClientEnded(): boolean {
    return this.relay.peerEnded || this.hasServiceLeft
  }

  get progress(): number {
    return this.tunnel.receivedBytes - this.relay.queuedBytes - this.tunnel.queuedBytes
  }

  disappear(): void {
    this.tunnel.finish()
    this.relay.reset()
    this.over()
  }

  over(): void {
    this.connections.remove(this)
  }

  /**
   * An agent without half-close has ended both directions. A client that knows half-close ends its
   * own when it likes.
   */
  private lost(error: YamuxError, handler: StreamHandler): void {
    if (error.code !== 'ended' || this.relay.peerEnded) {
      handler.reset(error)
      return this.over()
    }
    this.hasServiceLeft = true
    endAndDiscard(this.relay, () => this.over())
  }

  private watched(handler: StreamHandler): StreamHandler {
    return {
      data: (bytes) => handler.data(bytes),
      end: () => {
        handler.end()
        if (this.relay.peerEnded && this.tunnel.peerEnded) this.over()
      },
      drain: () => handler.drain(),
      reset: (error) => {
        handler.reset(error)
        this.over()
      },
    }
  }
}
