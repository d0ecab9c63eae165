import type { Socket } from 'node:net'
import { type ClientHello, HELLO_RECORDS_BYTES_MAX } from '#core/first-bytes/client-hello.ts'
import { clientNetwork } from '#std/client-network.ts'
import { peerAddress } from '../socket/peer-address.ts'
import { peekClientHello } from '../tls/peek-client-hello.ts'
import type { ListenBacklog } from './listen-backlog.ts'
import type { OverloadControl } from './overload-control.ts'
import { PacedQueue } from './paced-queue.ts'

/** How long a client may wait for its handshake. The port's connection limits bound the queues. */
export const HANDSHAKE_QUEUE_TIMEOUT_MS = 60_000

/** How long to wait for the rest of a ClientHello, before treating its sender as a client. */
const HELLO_TIMEOUT_MS = 1_000

/** Recognizes agents on a port that they share with clients. */
export interface HelloFilter {
  /** Whether agents may use the port at present. If not, ClientHellos are not inspected. */
  isActive(): boolean
  isAgent(hello: ClientHello): boolean
}

interface WaitingConnection {
  readonly start: () => void
  readonly close: () => void
}

/**
 * Holds TLS connections before their handshake, where waiting is cheap. Addresses take turns, and a
 * connection whose client gives up costs no handshake. Agents have a queue of their own:
 *
 *     client ──▶ [ c c ] ───────────── a few per iteration, ──┬──▶ server
 *     agent ───▶ [ a a a a a a a ] ─── after new connections ─┘
 *
 * A peer can choose its queue, so neither queue may starve the other.
 */
export class AcceptQueues {
  private readonly dispatch: (socket: Socket) => void
  private readonly overload: OverloadControl
  private readonly backlog: ListenBacklog
  readonly clients: PacedQueue<WaitingConnection>
  readonly agents: PacedQueue<WaitingConnection>

  constructor(
    dispatch: (socket: Socket) => void,
    overload: OverloadControl,
    backlog: ListenBacklog,
  ) {
    this.backlog = backlog
    this.dispatch = dispatch
    this.overload = overload
    const startClient = ({ start }: WaitingConnection): void => {
      start()
      if (overload.isSheddingEnabled) this.closeExpired()
    }
    this.clients = new PacedQueue(startClient, overload.schedule)
    this.agents = new PacedQueue(({ start }) => start(), overload.agentWork.schedule)
  }

  add(socket: Socket, agents: 'all' | HelloFilter | undefined): void {
    if (!this.overload.isFlooded) this.backlog.grow()
    if (agents === 'all') return this.hold(socket, this.agents)
    if (agents?.isActive() !== true) return this.hold(socket, this.clients)
    peekClientHello(socket, HELLO_TIMEOUT_MS, (hello) =>
      this.hold(socket, agents.isAgent(hello) ? this.agents : this.clients),
    )
  }

  /** The ClientHello waits outside the socket, because Node reports EOF only after all data. */
  private hold(socket: Socket, queue: PacedQueue<WaitingConnection>): void {
    const address = peerAddress(socket)
    let received = socket.read() as Buffer | null
    const isPartial = !hasWholeRecord(received)
    const read = (): void => {
      if ((received?.length ?? 0) > HELLO_RECORDS_BYTES_MAX) return
      const chunk = socket.read() as Buffer | null
      if (chunk !== null) received = received === null ? chunk : Buffer.concat([received, chunk])
    }
    const start = (): void => {
      if (isPartial) socket.off('readable', read)
      socket.off('end', close).off('close', close)
      if (socket.destroyed) return
      if (received !== null) socket.unshift(received)
      this.dispatch(socket)
    }
    const close = (): void => {
      socket.off('close', close).destroy()
      const { overload } = this
      if (queue.abandon(entry, performance.now()) || overload.isFlooded)
        overload.onOverload(address)
      if (queue === this.clients && overload.isFlooded && overload.isSheddingEnabled)
        this.backlog.shorten()
    }
    const entry = queue.gather({ start, close }, [clientNetwork(address)])
    if (isPartial) socket.on('readable', read)
    socket.prependListener('end', close).on('close', close)
  }

  private closeExpired(): void {
    const expiredBeforeMs = performance.now() - HANDSHAKE_QUEUE_TIMEOUT_MS
    const { clients } = this
    while (clients.oldest !== undefined && clients.oldest.addedAtMs <= expiredBeforeMs)
      clients.oldest.item.close()
  }
}

/** A TLS record has a 5-byte header, which ends with its length (RFC 8446 §5.1). */
function hasWholeRecord(bytes: Buffer | null): boolean {
  return bytes !== null && bytes.length >= 5 && bytes.length >= 5 + bytes.readUInt16BE(3)
}
