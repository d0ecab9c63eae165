import { isIdempotent, REPEATED_BYTES_MAX } from '../../http/idempotent.ts'
import { spliceStreams, endAndDiscard } from '../../mux/stream-splice.ts'
import type { ClientConnection, DisappearedClients } from '../../net/socket/disappeared-clients.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import { DISREGARD } from '../upstreams/connection-pin.ts'
import type { CarriedKind, LocalUpstream } from '../upstreams/upstream.ts'
import { PlainRequest } from './plain-request.ts'
import { RelayVerdict } from './preamble.ts'
import type { RelaySpan } from './relay-span.ts'

interface Joined {
  readonly tunnel: Stream
  /** The splice handlers for the relay stream (`fromA`) and the tunnel stream (`fromB`). */
  spliced: SplicedHandlers
}

type JoinedUpstream = Pick<LocalUpstream, 'confirms' | 'declined'>

interface FirstResponseOptions {
  readonly kind: CarriedKind
  /** The first bytes of the request. */
  readonly start: Buffer
  /** Whether another upstream on this node may be able to reach the service. */
  readonly hasSibling: () => boolean
  readonly connections: DisappearedClients<ClientConnection>
  /** The tracing span, if the request is sampled. */
  readonly span: RelaySpan | undefined
}

const STATUS_AT = 'HTTP/1.1 '.length
const [ONE, ZERO] = Buffer.from('10')
const SPACE = 0x20

/**
 * Whether a response starts with status 101. A 101 that follows another 1xx response is not
 * detected.
 */
function switchesProtocols(response: Uint8Array): boolean {
  return (
    response[STATUS_AT] === ONE &&
    response[STATUS_AT + 1] === ZERO &&
    response[STATUS_AT + 2] === ONE
  )
}

/**
 * Waits for the event that determines the relay verdict, while the request bytes are already being
 * forwarded. That event is the first byte of the upstream's response or, for a TCP connection, the
 * agent's confirmation that it reached the service. For agents that cannot confirm, accepting the
 * stream is enough. After that, the splice handles the tunnel stream directly.
 */
export class FirstResponse implements StreamHandler {
  private readonly relay: Stream
  private readonly kind: CarriedKind
  private readonly method: string
  private readonly hasSibling: () => boolean
  private readonly connections: DisappearedClients<ClientConnection>
  private readonly span: RelaySpan | undefined
  private connection: RelayedConnection | undefined
  private upstream: JoinedUpstream | undefined
  private joined: Joined | undefined

  constructor(relay: Stream, options: FirstResponseOptions) {
    this.relay = relay
    this.kind = options.kind
    this.method = options.start.toString('latin1', 0, options.start.indexOf(SPACE))
    this.connections = options.connections
    this.hasSibling = options.hasSibling
    this.span = options.span
  }

  /**
   * Splices the relay stream to the tunnel stream. `stripsLateTrailers` is set if the request uses
   * the `late-trailers` encoding, which the listener does not support.
   */
  join(
    tunnel: Stream,
    request: Uint8Array,
    { upstream, makesPlain }: { upstream: JoinedUpstream; makesPlain: boolean },
  ): void {
    const { relay, kind } = this
    this.upstream = upstream
    const spliced = this.traced(spliceStreams(relay, tunnel))
    this.joined = { tunnel, spliced }
    if (kind === 'connection') this.watchConnection(this.joined)
    tunnel.attach(this)
    const { fromA } = this.joined.spliced
    const fromRelay = makesPlain ? new PlainRequest(relay, tunnel, fromA) : fromA
    if (request.length > 0) fromRelay.data(request)
    if (kind === 'connection') tunnel.flushOpen()
  }

  opened(): void {
    if (this.kind === 'connection' && this.upstream?.confirms !== true) this.taken()
  }

  confirmed(): void {
    if (this.kind === 'connection') this.taken()
  }

  data(bytes: Uint8Array): void {
    const { joined } = this
    if (joined !== undefined && this.kind === 'request' && switchesProtocols(bytes)) {
      this.watchConnection(joined)
    }
    this.taken()
    joined?.spliced.fromB.data(bytes)
  }

  end(): void {
    this.joined?.spliced.fromB.end()
  }

  drain(): void {
    this.joined?.spliced.fromB.drain()
  }

  /**
   * Called when the tunnel stops responding. A request that the relaying node can retry (see
   * `Attempts.silent`) is failed as if the tunnel had closed. The head counts towards the body size
   * limit here, so a request that cannot be retried is never failed.
   */
  silent(error: YamuxError): void {
    const isKept = this.relay.receivedBytes <= REPEATED_BYTES_MAX
    if (this.kind === 'request' && !(isKept && isIdempotent(this.method))) return
    this.joined?.tunnel.reset()
    this.reset(error)
  }

  reset(error: YamuxError): void {
    this.connection?.over()
    this.span?.ended(error.message)
    const { refused, sibling, declined, forbidden } = RelayVerdict
    const { code, message, resetCode } = error
    if (code === 'declined') this.upstream?.declined?.()
    if (code === 'refused') refuse(this.relay, refused)
    else if (code === 'forbidden') refuse(this.relay, forbidden, message)
    else if (code === 'declined')
      refuse(this.relay, this.hasSibling() ? sibling : declined, message)
    else this.relay.reset(undefined, resetCode)
  }

  private taken(): void {
    this.relay.write(Uint8Array.of(RelayVerdict.taken))
    this.joined?.tunnel.attach(this.joined.spliced.fromB)
    // A connection may last for days, so its span covers only the time it took to open.
    if (this.connection !== undefined) this.span?.ended()
  }

  /**
   * Tracks the connection so that shutdown can clean it up, since the client may half-close and
   * keep reading.
   */
  private watchConnection(joined: Joined): void {
    this.connection = new RelayedConnection(this.relay, joined.tunnel, this.connections)
    joined.spliced = this.connection.watch(joined.spliced)
  }

  private traced(spliced: SplicedHandlers): SplicedHandlers {
    const { span, relay } = this
    if (span === undefined) return spliced
    const fromA = span.until(spliced.fromA)
    relay.attach(fromA)
    return { fromA, fromB: span.until(spliced.fromB) }
  }
}

/**
 * Sends a verdict saying that the request was not processed, followed by the reason. Older nodes
 * read only the verdict.
 */
export function refuse(relay: Stream, verdict: RelayVerdict, reason = ''): void {
  // Discard the rest of the request, which keeps arriving until the peer has read the verdict.
  relay.attach(DISREGARD)
  relay.write(Buffer.from([verdict, ...Buffer.from(reason, 'latin1')]))
  relay.end()
}

/** The handlers for the two streams of a splice. */
type SplicedHandlers = ReturnType<typeof spliceStreams>

/** A TCP connection or upgraded HTTP connection that was relayed to this node. */
class RelayedConnection implements ClientConnection {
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

  /** Wraps the splice handlers so that they detect when the connection closes. */
  watch({ fromA, fromB }: SplicedHandlers): SplicedHandlers {
    const watched = { fromA: this.watched(fromA), fromB: this.watched(fromB) }
    this.relay.attach(watched.fromA)
    return { ...watched, fromB: { ...watched.fromB, reset: (error) => this.lost(error, fromB) } }
  }

  /** Also true if the service has closed, since there is then no reason to wait for the client. */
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
   * Handles a tunnel stream reset. An agent without half-close support closes both directions at
   * once, while a client that supports half-close is left to close its own direction.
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
