import { assert } from './assert.ts'

/** Chunks below this size are copied together when they follow each other. */
const SMALL_BYTES = 256

/**
 * A FIFO queue of bytes, kept as the chunks that were pushed. Only small chunks in a row are
 * copied, so that they leave in one frame.
 *
 *     push →  [ chunk ][ chunk ][ chu ── offset ──▶ nk ]  → shift
 *              tail                                head
 */
export class ByteQueue {
  private chunks: Uint8Array[] = []
  /** Index of the oldest chunk; the slots before it are empty and removed from time to time. */
  private head = 0
  /** How many bytes of the oldest chunk were shifted already. */
  private offset = 0
  private length = 0

  get byteLength(): number {
    return this.length
  }

  /** Appends `bytes` by reference: the caller must not write to them afterwards. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return
    this.chunks.push(bytes)
    this.length += bytes.length
  }

  /** Removes and returns the next run, of `bytesMax` bytes at most. */
  shift(bytesMax: number): Uint8Array {
    assert(this.length > 0 && bytesMax > 0, 'shift needs bytes and room')
    const smallBytes = this.smallRunBytes(bytesMax)
    const first = this.shiftView(bytesMax)
    if (smallBytes <= first.length) return first
    const run = new Uint8Array(smallBytes)
    run.set(first)
    for (let at = first.length; at < smallBytes;) {
      const next = this.shiftView(smallBytes - at)
      run.set(next, at)
      at += next.length
    }
    return run
  }

  clear(): void {
    this.chunks = []
    this.head = 0
    this.offset = 0
    this.length = 0
  }

  /** The bytes of the small chunks at the front, up to `bytesMax`. */
  private smallRunBytes(bytesMax: number): number {
    const { chunks } = this
    let byteCount = -this.offset
    for (let at = this.head; at < chunks.length && byteCount < bytesMax; at++) {
      const { length } = chunks[at] as Uint8Array
      if (length >= SMALL_BYTES) break
      byteCount += length
    }
    return Math.min(byteCount, bytesMax)
  }

  private shiftView(bytesMax: number): Uint8Array {
    const chunk = this.chunks[this.head] as Uint8Array
    const end = Math.min(chunk.length, this.offset + bytesMax)
    const run = chunk.subarray(this.offset, end)
    this.length -= run.length
    if (end === chunk.length) this.dropHead()
    else this.offset = end
    return run
  }

  private dropHead(): void {
    this.offset = 0
    this.head += 1
    if (this.head === this.chunks.length) {
      this.chunks = []
      this.head = 0
    } else if (this.head >= 64 && 2 * this.head >= this.chunks.length) {
      this.chunks = this.chunks.slice(this.head)
      this.head = 0
    }
  }
}
