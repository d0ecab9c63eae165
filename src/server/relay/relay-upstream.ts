import { YamuxError } from '../../yamux/errors.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import type { MuxConnection } from '../../mux/mux-connection.ts'
import type { Upstream } from '../upstreams/upstream.ts'
import { encodePreamble, RelayVerdict, type RelayPreamble } from './preamble.ts'

/** Called when an upstream of the node cannot reach its service; whether the node has others. */
export type ServiceUnreachable = (hasSibling: boolean) => void

/**
 * A node that owns the endpoint, as an upstream: the request goes to it on the relay session. A
 * TCP connection is open when the node's verdict comes, which waits for the confirmation there.
 */
export class RelayUpstream implements Upstream {
  readonly nodeId: string
  private readonly conn: MuxConnection
  private readonly preamble: RelayPreamble
  private readonly serviceUnreachable: ServiceUnreachable

  constructor(
    { nodeId, conn }: { readonly nodeId: string; readonly conn: MuxConnection },
    preamble: RelayPreamble,
    serviceUnreachable: ServiceUnreachable,
  ) {
    this.nodeId = nodeId
    this.conn = conn
    this.preamble = preamble
    this.serviceUnreachable = serviceUnreachable
  }

  get canOpen(): boolean {
    return this.conn.session.canOpen
  }

  get readsLateTrailers(): boolean {
    return this.preamble.hasLateTrailers === true
  }

  open(handler: StreamHandler): Stream | undefined {
    const response = new RelayedResponse(handler, this.serviceUnreachable)
    const stream = this.conn.open(response)
    if (stream === undefined) return undefined
    response.stream = stream
    stream.write(encodePreamble(this.preamble))
    return stream
  }
}

/** The longest reason after a refusal. */
const REASON_BYTES_MAX = 255

/** Takes the verdict off the front of a relayed response, then hands over to the handler. */
class RelayedResponse implements StreamHandler {
  private readonly handler: StreamHandler
  private readonly serviceUnreachable: ServiceUnreachable
  stream: Stream | undefined
  /** A verdict by which the request was not acted on, and what has come of the reason after it. */
  private refusal: Buffer | undefined

  constructor(handler: StreamHandler, serviceUnreachable: ServiceUnreachable) {
    this.handler = handler
    this.serviceUnreachable = serviceUnreachable
  }

  data(bytes: Uint8Array): void {
    const stream = this.stream as Stream
    if (this.refusal !== undefined || bytes[0] !== RelayVerdict.taken) {
      stream.consumed(bytes.length)
      this.refusal = Buffer.concat([this.refusal ?? Buffer.alloc(0), bytes])
      if (this.refusal.length > 1 + REASON_BYTES_MAX) this.refused(this.refusal)
      return
    }
    stream.attach(this.handler)
    stream.consumed(1)
    this.handler.opened?.()
    if (bytes.length > 1) this.handler.data(bytes.subarray(1))
  }

  end(): void {
    if (this.refusal === undefined) this.handler.end()
    else this.refused(this.refusal)
  }

  drain(): void {
    this.handler.drain()
  }

  silent(error: YamuxError): void {
    if (this.refusal === undefined) this.handler.silent?.(error)
    else this.refused(this.refusal)
  }

  reset(error: YamuxError): void {
    if (this.refusal === undefined) this.handler.reset(error)
    else this.refused(this.refusal)
  }

  /** The request was not acted on: it may be tried elsewhere, whatever its method. */
  private refused(refusal: Buffer): void {
    this.stream?.reset()
    const [verdict] = refusal
    const reason = refusal.toString('latin1', 1, 1 + REASON_BYTES_MAX)
    if (verdict === RelayVerdict.forbidden) {
      return this.handler.reset(new YamuxError('forbidden', reason))
    }
    const hasSibling = verdict === RelayVerdict.sibling
    const isDeclined = hasSibling || verdict === RelayVerdict.declined
    if (isDeclined) this.serviceUnreachable(hasSibling)
    this.handler.reset(
      isDeclined
        ? new YamuxError('declined', reason === '' ? undefined : reason)
        : new YamuxError('refused', 'the node has no upstream for the endpoint'),
    )
  }
}
