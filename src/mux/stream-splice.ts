import type { YamuxError } from '../yamux/errors.ts'
import type { Stream, StreamHandler } from '../yamux/session.ts'

/**
 * Splices two streams from different sessions. `a` is the stream that leads to the client:
 *
 *     a.data ──▶ b.write    credit for a's bytes is returned when b accepts more
 *     a.end  ──▶ b.end
 *     a.reset ─▶ b.reset    or b.finish, if a ended both directions
 *
 * The same applies from b to a, except that if b ended both directions, a is only half-closed: its
 * client may still be reading, however slowly.
 *
 * Bytes are not parsed, and buffering is bounded only by the streams' windows. Returns both
 * streams' handlers, for callers that intercept some events.
 */
export function spliceStreams(
  a: Stream,
  b: Stream,
): { readonly fromA: StreamHandler; readonly fromB: StreamHandler } {
  const toB = new StreamPipe(a, b)
  const toA = new StreamPipe(b, a)
  const fromA = new SpliceEnd(toB, toA, () => b.finish())
  const fromB = new SpliceEnd(toA, toB, () => endAndDiscard(a))
  a.attach(fromA)
  b.attach(fromB)
  return { fromA, fromB }
}

/**
 * Half-closes a stream and discards incoming data until the peer closes too. Then calls `onClosed`.
 */
export function endAndDiscard(stream: Stream, over: () => void = () => {}): void {
  const data = (bytes: Uint8Array): void => stream.consumed(bytes.length)
  stream.attach({ data, end: over, drain() {}, reset: over })
  stream.end()
}

/** One direction of a splice. */
class StreamPipe {
  readonly source: Stream
  readonly target: Stream
  /** Bytes written while the target was full. The source gets credit for them when it drains. */
  private owedBytes = 0

  constructor(source: Stream, target: Stream) {
    this.source = source
    this.target = target
  }

  carry(bytes: Uint8Array): void {
    this.owedBytes += bytes.length
    if (this.target.write(bytes)) this.repay()
  }

  repay(): void {
    const { owedBytes } = this
    this.owedBytes = 0
    if (owedBytes > 0) this.source.consumed(owedBytes)
  }
}

/**
 * Handles one stream's events: forwards its data, and on `drain` returns credit to the other
 * stream.
 */
class SpliceEnd implements StreamHandler {
  private readonly out: StreamPipe
  private readonly back: StreamPipe
  /** Called when the stream has ended both directions. */
  private readonly ended: () => void

  constructor(out: StreamPipe, back: StreamPipe, ended: () => void) {
    this.out = out
    this.back = back
    this.ended = ended
  }

  data(bytes: Uint8Array): void {
    this.out.carry(bytes)
  }

  end(): void {
    this.out.target.end()
  }

  drain(): void {
    this.back.repay()
  }

  reset({ code, resetCode }: YamuxError): void {
    if (code === 'ended') this.ended()
    else this.out.target.reset(undefined, resetCode)
  }
}
