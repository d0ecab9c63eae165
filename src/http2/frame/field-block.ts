import { Flag, type Frame } from './frame.ts'

/** A block may have so many frames, and one more for each KiB in it. */
const FREE_FRAMES = 16
const BYTES_PER_FRAME = 1_024

/** A field block that HEADERS began and CONTINUATION frames complete (RFC 9113 §4.3). */
export class FieldBlock {
  readonly streamId: number
  readonly endsStream: boolean
  private readonly fragments: Uint8Array[] = []
  private length = 0

  constructor(headers: Frame) {
    this.streamId = headers.streamId
    this.endsStream = (headers.flags & Flag.endStream) !== 0
  }

  get byteLength(): number {
    return this.length
  }

  /** Whether it has far more frames than its bytes need. */
  get isShredded(): boolean {
    return this.fragments.length > FREE_FRAMES + this.length / BYTES_PER_FRAME
  }

  /** Copies the fragment, because a view would keep its whole read alive. */
  add(fragment: Uint8Array): void {
    this.fragments.push(new Uint8Array(fragment))
    this.length += fragment.length
  }

  join(): Uint8Array {
    const block = new Uint8Array(this.length)
    let at = 0
    for (const fragment of this.fragments) {
      block.set(fragment, at)
      at += fragment.length
    }
    return block
  }
}
