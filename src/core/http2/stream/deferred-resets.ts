import type { FrameWriter } from '../frame/frame-writer.ts'
import { ErrorCode } from '../frame/frame.ts'

/** The default flow-control window. A closed stream gets no further credit. */
const REMAINING_BYTES_MAX = 65_535
const DELAY_MS = 500
const STREAMS_MAX = 100

/**
 * Delays the RST_STREAM that follows an early response, so that a short upload can end without one.
 * Contrary to RFC 9113 §8.1, curl 7.88 may discard a response that is followed by NO_ERROR.
 */
export class DeferredResets {
  /** Maps stream IDs to the time at which their reset is due. */
  private readonly deadlines = new Map<number, number>()

  /** Returns false if the caller must send the reset now. */
  add(streamId: number, remainingBytes: number, nowMs: number): boolean {
    if (remainingBytes > REMAINING_BYTES_MAX || this.deadlines.size >= STREAMS_MAX) return false
    this.deadlines.set(streamId, nowMs + DELAY_MS)
    return true
  }

  /** Called when the peer has ended or reset the stream. */
  cancel(streamId: number): void {
    this.deadlines.delete(streamId)
  }

  sendDue(writer: FrameWriter, nowMs: number): void {
    for (const [streamId, deadlineMs] of this.deadlines) {
      if (nowMs < deadlineMs) return
      this.deadlines.delete(streamId)
      writer.writeReset(streamId, ErrorCode.none)
    }
  }
}
