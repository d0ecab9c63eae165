import { FrameDecoder, type FrameHandler } from './frame-decoder.ts'
import { FrameType, STATUS_BYTES } from './frame.ts'

/** Counts the payload in one direction of a path, for a node that only forwards the frames. */
export class PayloadMeter implements FrameHandler {
  /** The payload bytes, without those in `replayedBytes`. */
  bytes = 0
  replayedBytes = 0
  /** The body of the ticket frame, once it has passed. */
  ticket: readonly number[] | undefined
  private readonly decoder = new FrameDecoder(this)
  private readonly replayedBytesMax: number
  private isValid = true

  /** The sender decides what it marks as a replay, so only `replayedBytesMax` are believed. */
  constructor(replayedBytesMax: number) {
    this.replayedBytesMax = replayedBytesMax
  }

  push(bytes: Uint8Array): void {
    this.isValid &&= this.decoder.push(bytes)
    if (!this.isValid) this.bytes += bytes.length
  }

  onPayload({ length }: Uint8Array, isReplay: boolean): boolean {
    if (isReplay && this.bytes === 0 && this.replayedBytes + length <= this.replayedBytesMax)
      this.replayedBytes += length
    else this.bytes += length
    return true
  }

  onControl(type: number, body: readonly number[]): boolean {
    if (type === FrameType.ticket) return (this.ticket ??= body) === body
    return body.length === (type === FrameType.status ? STATUS_BYTES : 0)
  }
}
