import { assert } from './assert.ts'

/** Consecutive chunks below this size are coalesced. */
const SMALL_CHUNK_BYTES = 256

/**
 * A FIFO byte queue that stores the pushed chunks by reference. Only consecutive small chunks are
 * copied, so that they can be sent in one frame.
 *
 *     push →  [ chunk ][ chunk ][ chu ── offset ──▶ nk ]  → shift
 *              tail                                head
 */
export class ByteQueue {
  private chunks: Uint8Array[] = []
  /** The index of the oldest chunk. The consumed slots before it are compacted periodically. */
  private headIndex = 0
  /** How many bytes of the oldest chunk have been consumed. */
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

  /** Removes and returns up to `bytesMax` bytes from the front. */
  shift(bytesMax: number): Uint8Array {
    assert(
      this.length > 0 && bytesMax > 0,
      'shift() requires a non-empty queue and a positive size',
    )
    const smallChunkBytes = this.measureSmallChunks(bytesMax)
    const firstChunk = this.shiftView(bytesMax)
    if (smallChunkBytes <= firstChunk.length) return firstChunk
    const mergedChunk = new Uint8Array(smallChunkBytes)
    mergedChunk.set(firstChunk)
    for (let at = firstChunk.length; at < smallChunkBytes;) {
      const nextChunk = this.shiftView(smallChunkBytes - at)
      mergedChunk.set(nextChunk, at)
      at += nextChunk.length
    }
    return mergedChunk
  }

  clear(): void {
    this.chunks = []
    this.headIndex = 0
    this.offset = 0
    this.length = 0
  }

  /** Returns the total size of the consecutive small chunks at the front, capped at `bytesMax`. */
  private measureSmallChunks(bytesMax: number): number {
    const { chunks } = this
    let byteCount = -this.offset
    for (let at = this.headIndex; at < chunks.length && byteCount < bytesMax; at++) {
      const { length } = chunks[at] as Uint8Array
      if (length >= SMALL_CHUNK_BYTES) break
      byteCount += length
    }
    return Math.min(byteCount, bytesMax)
  }

  private shiftView(bytesMax: number): Uint8Array {
    const chunk = this.chunks[this.headIndex] as Uint8Array
    const end = Math.min(chunk.length, this.offset + bytesMax)
    const chunkView = chunk.subarray(this.offset, end)
    this.length -= chunkView.length
    if (end === chunk.length) this.dropHead()
    else this.offset = end
    return chunkView
  }

  private dropHead(): void {
    this.offset = 0
    this.headIndex += 1
    if (this.headIndex === this.chunks.length) {
      this.chunks = []
      this.headIndex = 0
    } else if (this.headIndex >= 64 && 2 * this.headIndex >= this.chunks.length) {
      this.chunks = this.chunks.slice(this.headIndex)
      this.headIndex = 0
    }
  }
}
