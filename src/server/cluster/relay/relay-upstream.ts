import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { MuxConnection } from '#io/mux/mux-connection.ts'
import type { Upstream } from '../../base/upstreams/upstream.ts'
import { encodePreamble, RelayVerdict, type RelayPreamble, RETRY_HERE } from './preamble.ts'

/**
 * Called when an upstream on the peer cannot deliver the request. `hasOtherUpstream` is true
 * if the peer has other upstreams to retry on.
 */
export type ServiceUnreachableCallback = (hasOtherUpstream: boolean) => void

/**
 * An upstream that relays a request to a peer that has a tunnel for the endpoint. A TCP connection
 * counts as open when the peer's status byte arrives, which is after the agent has connected to the
 * service.
 */
export class RelayUpstream implements Upstream {
  readonly nodeId: string
  private readonly conn: MuxConnection
  private readonly preamble: RelayPreamble
  private readonly onServiceUnreachable: ServiceUnreachableCallback

  constructor(
    { nodeId, conn }: { readonly nodeId: string; readonly conn: MuxConnection },
    preamble: RelayPreamble,
    onServiceUnreachable: ServiceUnreachableCallback,
  ) {
    this.nodeId = nodeId
    this.conn = conn
    this.preamble = preamble
    this.onServiceUnreachable = onServiceUnreachable
  }

  get canOpenStream(): boolean {
    return this.conn.session.canOpenStream
  }

  get supportsLateTrailers(): boolean {
    return this.preamble.hasLateTrailers === true
  }

  open(handler: StreamHandler): Stream | undefined {
    const response = new RelayedResponse(handler, this.onServiceUnreachable)
    const stream = this.conn.open(response)
    if (stream === undefined) return undefined
    response.stream = stream
    stream.write(encodePreamble(this.preamble))
    return stream
  }
}

/** The maximum length of the reason that follows a refusal. */
const REASON_BYTES_MAX = 255

/**
 * Strips the status byte (RelayVerdict) from a relayed response, then passes the stream to the
 * wrapped handler.
 */
class RelayedResponse implements StreamHandler {
  private readonly handler: StreamHandler
  private readonly onServiceUnreachable: ServiceUnreachableCallback
  stream: Stream | undefined
  /** The rejection received so far: a status byte followed by the reason. */
  private refusal: Buffer | undefined

  constructor(handler: StreamHandler, onServiceUnreachable: ServiceUnreachableCallback) {
    this.handler = handler
    this.onServiceUnreachable = onServiceUnreachable
  }

  confirmed(): void {
    if (this.stream !== undefined) this.stream.isAgentBusy = true
  }

  data(bytes: Uint8Array): void {
    const stream = this.stream as Stream
    stream.isAgentBusy = false
    const isPath = bytes[0] === RelayVerdict.path
    if (this.refusal !== undefined || (bytes[0] !== RelayVerdict.taken && !isPath)) {
      stream.consumed(bytes.length)
      this.refusal = Buffer.concat([this.refusal ?? Buffer.alloc(0), bytes])
      if (this.refusal.length > 1 + REASON_BYTES_MAX) this.handleRefusal(this.refusal)
      return
    }
    stream.isResumePath = isPath
    stream.attach(this.handler)
    stream.consumed(1)
    this.handler.opened?.()
    if (bytes.length > 1) this.handler.data(bytes.subarray(1))
  }

  end(): void {
    if (this.refusal === undefined) this.handler.end()
    else this.handleRefusal(this.refusal)
  }

  drain(): void {
    this.handler.drain()
  }

  onCredit(): void {
    this.handler.onCredit?.()
  }

  onUnresponsive(error: YamuxError): void {
    if (this.refusal === undefined) this.handler.onUnresponsive?.(error)
    else this.handleRefusal(this.refusal)
  }

  reset(error: YamuxError): void {
    if (this.refusal === undefined) this.handler.reset(error)
    else this.handleRefusal(this.refusal)
  }

  /**
   * Reports a refusal. The request was not processed, so it can be retried elsewhere regardless of
   * its method.
   */
  private handleRefusal(refusal: Buffer): void {
    this.stream?.reset()
    const [verdict] = refusal
    const reason = refusal.toString('latin1', 1, 1 + REASON_BYTES_MAX)
    if (verdict === RelayVerdict.forbidden) {
      return this.handler.reset(new YamuxError('forbidden', reason))
    }
    const hasOtherUpstream = verdict === RelayVerdict.sibling
    const isDeclined = hasOtherUpstream || verdict === RelayVerdict.declined
    if (isDeclined) this.onServiceUnreachable(hasOtherUpstream)
    else if (reason === RETRY_HERE) this.onServiceUnreachable(true)
    this.handler.reset(
      isDeclined
        ? new YamuxError('declined', reason === '' ? undefined : reason)
        : new YamuxError('refused', 'the node has no upstream for the endpoint'),
    )
  }
}
