import { Flag, type Frame } from './frame.ts'

/** A header block may span this many frames, plus one per KiB of its size. */
const BASE_FRAME_ALLOWANCE = 16
const BYTES_PER_FRAME = 1_024

/**
 * A header block that exceeds `bytesMax` (at least 256 KiB) by this factor is treated as an attack.
 * Browsers store less than 1 MiB of cookies per site.
 */
const ABUSIVE_SIZE_FACTOR = 8

/** Reassembles a field block from a HEADERS frame and its CONTINUATION frames (RFC 9113 §4.3). */
export class FieldBlock {
  readonly streamId: number
  readonly endsStream: boolean
  private readonly fragments: Uint8Array[] = []
  private readonly bytesMax: number
  private frameCount = 0
  private length = 0

  constructor(headers: Frame, bytesMax: number) {
    this.bytesMax = bytesMax
    this.streamId = headers.streamId
    this.endsStream = (headers.flags & Flag.endStream) !== 0
  }

  /** Whether the block exceeds `bytesMax`. From then on, bytes are counted but not stored. */
  get isTooLarge(): boolean {
    return this.length > this.bytesMax
  }

  /** Whether the header block is so far over the size limit that it is treated as an attack. */
  get isAbusivelyLarge(): boolean {
    return this.length > ABUSIVE_SIZE_FACTOR * this.bytesMax
  }

  /** Whether the block uses far more frames than its size requires. */
  get isOverFragmented(): boolean {
    return this.frameCount > BASE_FRAME_ALLOWANCE + this.length / BYTES_PER_FRAME
  }

  /** Appends a copy of the fragment. A view would retain the whole read buffer. */
  add(fragment: Uint8Array): void {
    this.frameCount += 1
    this.length += fragment.length
    if (this.isTooLarge) this.fragments.length = 0
    else this.fragments.push(new Uint8Array(fragment))
  }

  join(): Uint8Array {
    const block = new Uint8Array(this.length)
    let offset = 0
    for (const fragment of this.fragments) {
      block.set(fragment, offset)
      offset += fragment.length
    }
    return block
  }
}
