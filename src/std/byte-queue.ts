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
  /** The oldest chunk. A queue that holds one chunk at a time never touches `chunks`. */
  private head: Uint8Array | undefined
  private chunks: Uint8Array[] = []
  /** The index of the chunk after `head`. The slots before it are compacted periodically. */
  private nextIndex = 0
  /** How many bytes of the oldest chunk have been consumed. */
  private offset = 0
  private length = 0

  get byteLength(): number {
    return this.length
  }

  /** Appends `bytes` by reference: the caller must not write to them afterwards. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return
    if (this.head === undefined) this.head = bytes
    else this.chunks.push(bytes)
    this.length += bytes.length
  }

  /** Removes and returns up to `bytesMax` bytes from the front. */
  shift(bytesMax: number): Uint8Array {
    assert(
      this.length > 0 && bytesMax > 0,
      'shift() requires a non-empty queue and a positive size',
    )
    const isSmall = (this.head as Uint8Array).length < SMALL_CHUNK_BYTES
    const firstChunk = this.shiftView(bytesMax)
    if (!isSmall || this.length === 0) return firstChunk
    const smallChunkBytes =
      firstChunk.length + this.measureSmallChunks(bytesMax - firstChunk.length)
    if (smallChunkBytes === firstChunk.length) return firstChunk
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
    this.head = undefined
    this.chunks = []
    this.nextIndex = 0
    this.offset = 0
    this.length = 0
  }

  /** Returns the total size of the consecutive small chunks at the front, capped at `bytesMax`. */
  private measureSmallChunks(bytesMax: number): number {
    let byteCount = 0
    let chunk = this.head
    for (let at = this.nextIndex; chunk !== undefined && byteCount < bytesMax; at++) {
      if (chunk.length >= SMALL_CHUNK_BYTES) break
      byteCount += chunk.length
      chunk = this.chunks.at(at)
    }
    return Math.min(byteCount, bytesMax)
  }

  private shiftView(bytesMax: number): Uint8Array {
    const chunk = this.head as Uint8Array
    const end = Math.min(chunk.length, this.offset + bytesMax)
    const chunkView = end - this.offset === chunk.length ? chunk : chunk.subarray(this.offset, end)
    this.length -= chunkView.length
    if (end === chunk.length) this.dropHead()
    else this.offset = end
    return chunkView
  }

  private dropHead(): void {
    this.offset = 0
    this.head = undefined
    if (this.length === 0) return
    this.head = this.chunks[this.nextIndex++]
    if (this.nextIndex === this.chunks.length) {
      this.chunks = []
      this.nextIndex = 0
    } else if (this.nextIndex >= 64 && 2 * this.nextIndex >= this.chunks.length) {
      this.chunks = this.chunks.slice(this.nextIndex)
      this.nextIndex = 0
    }
  }
}
