import type { YamuxError } from '../yamux/errors.ts'
import type { Stream, StreamHandler } from '../yamux/session.ts'

/**
 * Joins two streams of different sessions; the client is at the other end of `a`:
 *
 *     a.data ──▶ b.write    credit for a's bytes is returned when b accepts more
 *     a.end  ──▶ b.end
 *     a.reset ─▶ b.reset    or b.finish, if a ended both directions
 *
 * and the same from b to a. If b ended both directions, a only ends: its client may still be
 * reading what was sent, however slowly.
 *
 * Bytes are not parsed, and only the windows of the streams limit how many are held. Returns the
 * handlers of both streams, for callers that process some events first.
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
 * Ends this side's direction of a stream, and drops what the peer still sends until it has ended
 * its own: then `over` is called.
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
  /** Bytes written while the target was full. Their credit is returned when it accepts more. */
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
 * Handles the events of one stream: its data goes out, and its `drain` returns credit to the other
 * one.
 */
class SpliceEnd implements StreamHandler {
  private readonly out: StreamPipe
  private readonly back: StreamPipe
  /** The stream has ended both directions. */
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
