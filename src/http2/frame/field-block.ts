import { Flag, type Frame } from './frame.ts'

/** A block may have so many frames, and one more for each KiB in it. */
const FREE_FRAMES = 16
const BYTES_PER_FRAME = 1_024

/** Browsers keep less than 1 MiB of cookies for a site, and the bound is at least 256 KiB. */
const ENDLESS_FACTOR = 8

/** A field block that HEADERS began and CONTINUATION frames complete (RFC 9113 §4.3). */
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

  /** Whether it exceeds its bound, so that its bytes are counted and not kept. */
  get isTooLarge(): boolean {
    return this.length > this.bytesMax
  }

  /** Whether it is longer than any accident makes a head. */
  get isEndless(): boolean {
    return this.length > ENDLESS_FACTOR * this.bytesMax
  }

  /** Whether it has far more frames than its bytes need. */
  get isShredded(): boolean {
    return this.frameCount > FREE_FRAMES + this.length / BYTES_PER_FRAME
  }

  /** Copies the fragment, because a view would keep its whole read alive. */
  add(fragment: Uint8Array): void {
    this.frameCount += 1
    this.length += fragment.length
    if (this.isTooLarge) this.fragments.length = 0
    else this.fragments.push(new Uint8Array(fragment))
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
