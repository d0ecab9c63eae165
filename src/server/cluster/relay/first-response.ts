import { isIdempotent, RETRY_BUFFER_BYTES_MAX } from '#core/http/idempotent.ts'
import { spliceStreams, endAndDiscard } from '#io/mux/stream-splice.ts'
import type {
  TrackedConnection,
  AbandonedConnectionReaper,
} from '#io/net/socket/abandoned-connections.ts'
import { ERROR_REPLIES, serializeReply } from '#io/net/http/local-reply.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import { NOOP_STREAM_HANDLER } from '../../base/upstreams/connection-pin.ts'
import type { TrafficKind, LocalUpstream } from '../../base/upstreams/upstream.ts'
import { guardLateUpload } from './late-upload-guard.ts'
import { PlainRequestConverter } from './plain-request.ts'
import { RelayVerdict, RETRY_HERE } from './preamble.ts'
import type { RelaySpan } from './relay-span.ts'

interface SplicedTunnel {
  readonly tunnel: Stream
  /** The splice handlers for the relay stream (`handlerA`) and the tunnel stream (`handlerB`). */
  splicedHandlers: SplicedHandlers
}

type SplicedUpstream = Pick<LocalUpstream, 'confirms' | 'onDeclined' | 'isBusy' | 'isActive'>

/** Decides whether the node has the memory to relay a response, given its first bytes. */
export type RelayAdmission = (method: string, response: Uint8Array, client: string) => boolean

interface FirstResponseOptions {
  readonly admit: RelayAdmission | undefined
  readonly kind: TrafficKind
  /** The first bytes of the request. */
  readonly initialBytes: Buffer
  /**
   * Whether this node has another upstream for the endpoint that the request could be retried on.
   */
  readonly hasOtherUpstream: () => boolean
  readonly connections: AbandonedConnectionReaper<TrackedConnection>
  /** The tracing span, if the request is sampled. */
  readonly span: RelaySpan | undefined
}

const STATUS_OFFSET = 'HTTP/1.1 '.length
const [ASCII_ONE, ASCII_ZERO] = Buffer.from('10')
const SPACE = 0x20

/**
 * Whether a response starts with status 101. A 101 that follows another 1xx response is not
 * detected.
 */
function isSwitchingProtocols(response: Uint8Array): boolean {
  return (
    response[STATUS_OFFSET] === ASCII_ONE &&
    response[STATUS_OFFSET + 1] === ASCII_ZERO &&
    response[STATUS_OFFSET + 2] === ASCII_ONE
  )
}

/**
 * Determines the status byte (RelayVerdict) for a relayed request, while the request is already
 * being forwarded to the tunnel. An HTTP request is accepted on the first response byte. A TCP
 * connection is accepted when the agent confirms that it connected to the service. If the agent
 * does not support confirmation, the connection is accepted when the stream opens. The two streams
 * are then spliced directly.
 */
export class FirstResponseHandler implements StreamHandler {
  private readonly relayStream: Stream
  private readonly kind: TrafficKind
  private readonly method: string
  private readonly admit: RelayAdmission | undefined
  private readonly hasOtherUpstream: () => boolean
  private readonly connections: AbandonedConnectionReaper<TrackedConnection>
  private readonly span: RelaySpan | undefined
  private connection: RelayedConnection | undefined
  private upstream: SplicedUpstream | undefined
  private splicedTunnel: SplicedTunnel | undefined

  constructor(relayStream: Stream, options: FirstResponseOptions) {
    this.relayStream = relayStream
    this.kind = options.kind
    this.admit = options.admit
    this.method = options.initialBytes.toString('latin1', 0, options.initialBytes.indexOf(SPACE))
    this.connections = options.connections
    this.hasOtherUpstream = options.hasOtherUpstream
    this.span = options.span
  }

  /**
   * Splices the relay stream to the tunnel stream. `stripsLateTrailers` is set if the request uses
   * the `late-trailers` encoding but the listener does not support it.
   */
  splice(
    tunnel: Stream,
    request: Uint8Array,
    { upstream, stripsLateTrailers }: { upstream: SplicedUpstream; stripsLateTrailers: boolean },
  ): void {
    const { relayStream, kind } = this
    this.upstream = upstream
    if (upstream.isBusy === true) relayStream.confirm()
    let splicedHandlers = this.withTracing(spliceStreams(relayStream, tunnel))
    if (kind === 'request' && tunnel.isResumePath !== true) {
      splicedHandlers = guardLateUpload({
        relayStream,
        tunnel,
        handlerA: splicedHandlers.handlerA,
        handlerB: splicedHandlers.handlerB,
        isUpgraded: () => this.connection !== undefined,
        isDraining: () => upstream.isActive === false,
      })
    }
    this.splicedTunnel = { tunnel, splicedHandlers }
    if (kind === 'connection') this.watchConnection(this.splicedTunnel)
    tunnel.attach(this)
    const { handlerA } = this.splicedTunnel.splicedHandlers
    const fromRelay = stripsLateTrailers
      ? new PlainRequestConverter(relayStream, tunnel, handlerA)
      : handlerA
    if (request.length > 0) fromRelay.data(request)
    if (kind === 'connection') tunnel.flushOpen()
  }

  opened(): void {
    if (this.kind === 'connection' && this.upstream?.confirms !== true) this.sendAccepted()
  }

  confirmed(): void {
    if (this.kind === 'connection') this.sendAccepted()
  }

  data(bytes: Uint8Array): void {
    const { splicedTunnel, method, relayStream } = this
    const isHttp = this.kind === 'request' && splicedTunnel?.tunnel.isResumePath !== true
    if (isHttp && this.admit?.(method, bytes, relayStream.client) === false)
      return this.replyLowMemory()
    if (splicedTunnel !== undefined && this.kind === 'request' && isSwitchingProtocols(bytes)) {
      this.watchConnection(splicedTunnel)
    }
    this.sendAccepted()
    splicedTunnel?.splicedHandlers.handlerB.data(bytes)
  }

  end(): void {
    this.splicedTunnel?.splicedHandlers.handlerB.end()
  }

  drain(): void {
    this.splicedTunnel?.splicedHandlers.handlerB.drain()
  }

  /**
   * Called when the tunnel becomes unresponsive. Aborts a retryable request as if the tunnel had
   * closed, so that the relaying node retries it (see `Attempts.onUnresponsive`). Other requests
   * keep waiting. To be retryable, a request must fit in the relaying node's retry buffer. The size
   * checked here includes the request head, so the check errs on the side of waiting.
   */
  onUnresponsive(error: YamuxError): void {
    const isReplayable = this.relayStream.receivedBytes <= RETRY_BUFFER_BYTES_MAX
    if (this.kind === 'request' && !(isReplayable && isIdempotent(this.method))) return
    this.splicedTunnel?.tunnel.reset()
    this.reset(error)
  }

  reset(error: YamuxError): void {
    this.connection?.untrack()
    this.span?.end(error.message)
    const { refused, sibling, declined, forbidden } = RelayVerdict
    const { code, message, resetCode } = error
    if (code === 'declined') this.upstream?.onDeclined?.()
    if (code === 'refused')
      refuse(this.relayStream, refused, this.hasOtherUpstream() ? RETRY_HERE : '')
    else if (code === 'forbidden') refuse(this.relayStream, forbidden, message)
    else if (code === 'declined')
      refuse(this.relayStream, this.hasOtherUpstream() ? sibling : declined, message)
    else this.relayStream.reset(undefined, resetCode)
  }

  private replyLowMemory(): void {
    const reply = ERROR_REPLIES.lowMemory
    this.splicedTunnel?.tunnel.reset(reply.error)
    this.span?.end(reply.error)
    this.relayStream.write(
      Buffer.concat([Uint8Array.of(RelayVerdict.taken), serializeReply(reply)]),
    )
    endAndDiscard(this.relayStream)
  }

  private sendAccepted(): void {
    const isPath = this.splicedTunnel?.tunnel.isResumePath === true
    this.relayStream.isResumePath = isPath
    this.relayStream.write(Uint8Array.of(isPath ? RelayVerdict.path : RelayVerdict.taken))
    this.splicedTunnel?.tunnel.attach(this.splicedTunnel.splicedHandlers.handlerB)
    // A connection may last for days, so its span covers only the time it took to open.
    if (this.connection !== undefined || isPath) this.span?.end()
  }

  /**
   * Tracks the connection so that shutdown can close it. A half-closed connection could otherwise
   * stay open while the client keeps reading.
   */
  private watchConnection(splicedTunnel: SplicedTunnel): void {
    this.connection = new RelayedConnection(
      this.relayStream,
      splicedTunnel.tunnel,
      this.connections,
    )
    splicedTunnel.splicedHandlers = this.connection.watch(splicedTunnel.splicedHandlers)
  }

  private withTracing(splicedHandlers: SplicedHandlers): SplicedHandlers {
    const { span, relayStream } = this
    if (span === undefined) return splicedHandlers
    const handlerA = span.wrapHandler(splicedHandlers.handlerA)
    relayStream.attach(handlerA)
    return { handlerA, handlerB: span.wrapHandler(splicedHandlers.handlerB) }
  }
}

/** Rejects a relayed request by sending a status byte and a reason. */
export function refuse(relayStream: Stream, verdict: RelayVerdict, reason = ''): void {
  // Discard the rest of the request, which keeps arriving until the peer has read the rejection.
  relayStream.attach(NOOP_STREAM_HANDLER)
  relayStream.write(Buffer.from([verdict, ...Buffer.from(reason, 'latin1')]))
  relayStream.end()
}

/** The handlers for the two streams of a splice. */
type SplicedHandlers = ReturnType<typeof spliceStreams>

/** A TCP connection or upgraded HTTP connection that was relayed to this node. */
class RelayedConnection implements TrackedConnection {
  private readonly relayStream: Stream
  private readonly tunnel: Stream
  private readonly connections: AbandonedConnectionReaper<TrackedConnection>
  private hasServiceClosed = false

  constructor(
    relayStream: Stream,
    tunnel: Stream,
    connections: AbandonedConnectionReaper<TrackedConnection>,
  ) {
    this.relayStream = relayStream
    this.tunnel = tunnel
    this.connections = connections
    connections.add(this)
  }

  /** Wraps the splice handlers so that they detect when the connection closes. */
  watch({ handlerA, handlerB }: SplicedHandlers): SplicedHandlers {
    const wrappedHandlers = {
      handlerA: this.wrapHandler(handlerA),
      handlerB: this.wrapHandler(handlerB),
    }
    this.relayStream.attach(wrappedHandlers.handlerA)
    return {
      ...wrappedHandlers,
      handlerB: {
        ...wrappedHandlers.handlerB,
        reset: (error) => this.handleTunnelReset(error, handlerB),
      },
    }
  }

  /**
   * Whether the client has half-closed the connection. Also true if the service has closed, since
   * there is then no reason to wait for the client.
   */
  get hasClientEnded(): boolean {
    return this.relayStream.peerEnded || this.hasServiceClosed
  }

  get progress(): number {
    return this.tunnel.receivedBytes - this.relayStream.queuedBytes - this.tunnel.queuedBytes
  }

  abortAbandonedConnection(): void {
    this.tunnel.finish()
    this.relayStream.reset()
    this.untrack()
  }

  untrack(): void {
    this.connections.remove(this)
  }

  /**
   * Handles a tunnel stream reset. An agent without half-close support closes both directions at
   * once. In that case the client receives a FIN and may close its own side later.
   */
  private handleTunnelReset(error: YamuxError, handler: StreamHandler): void {
    if (error.code !== 'ended' || this.relayStream.peerEnded) {
      handler.reset(error)
      return this.untrack()
    }
    this.hasServiceClosed = true
    endAndDiscard(this.relayStream, () => this.untrack())
  }

  private wrapHandler(handler: StreamHandler): StreamHandler {
    return {
      data: (bytes) => handler.data(bytes),
      end: () => {
        handler.end()
        if (this.relayStream.peerEnded && this.tunnel.peerEnded) this.untrack()
      },
      drain: () => handler.drain(),
      onUnresponsive: (error) => handler.onUnresponsive?.(error),
      reset: (error) => {
        handler.reset(error)
        this.untrack()
      },
    }
  }
}
