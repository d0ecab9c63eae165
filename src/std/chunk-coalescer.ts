const NO_BYTES = new Uint8Array(0)
const COALESCED_BYTES_MAX = 1_024

/**
 * A chunk is a view that keeps its whole read buffer in memory. To free that buffer, the chunk is
 * copied if the buffer exceeds VIEW_WASTE_FACTOR times the chunk's size plus VIEW_WASTE_BYTES.
 */
const VIEW_WASTE_FACTOR = 4
const VIEW_WASTE_BYTES = 256

/**
 * Coalesces the small chunks of a byte stream, so that memory and CPU use stay proportional to the
 * number of bytes. Flow control counts only bytes, but each chunk also costs an object and retains
 * its read buffer.
 *
 *     add ─▶ a large chunk, or one of the first small ones ─▶ returned (call `flush` first)
 *         └▶ a later small chunk ─▶ buffered ─▶ `flush`, at the latest when `isFull`
 */
export class ChunkCoalescer {
  private readonly smallChunkBytes: number
  private readonly passThroughChunksMax: number
  private passThroughCount = 0
  private buffer = NO_BYTES
  private length = 0

  /**
   * The first `passThroughChunksMax` chunks below `smallChunkBytes` are passed through. Later small
   * chunks are coalesced.
   */
  constructor(smallChunkBytes: number, passThroughChunksMax: number) {
    this.smallChunkBytes = smallChunkBytes
    this.passThroughChunksMax = passThroughChunksMax
  }

  /** The bytes waiting for `flush`. */
  get pendingBytes(): number {
    return this.length
  }

  get isFull(): boolean {
    return this.length + this.smallChunkBytes > COALESCED_BYTES_MAX
  }

  /**
   * Buffers the chunk until `flush`, or returns it (possibly copied) for immediate delivery. If the
   * reader is not lagging, the chunk is always returned unchanged.
   */
  add(chunk: Uint8Array, isReaderLagging: boolean): Uint8Array | undefined {
    if (!isReaderLagging) {
      this.passThroughCount = 0
      return chunk
    }
    if (
      chunk.length >= this.smallChunkBytes ||
      ++this.passThroughCount <= this.passThroughChunksMax
    ) {
      const retainsLargeBuffer =
        chunk.buffer.byteLength > VIEW_WASTE_FACTOR * chunk.length + VIEW_WASTE_BYTES
      return retainsLargeBuffer ? new Uint8Array(chunk) : chunk
    }
    if (this.length === 0) this.buffer = new Uint8Array(COALESCED_BYTES_MAX)
    this.buffer.set(chunk, this.length)
    this.length += chunk.length
    return undefined
  }

  /** Removes and returns the buffered bytes. */
  flush(): Uint8Array {
    if (this.length === 0) return NO_BYTES
    const bytes = this.buffer.slice(0, this.length)
    this.buffer = NO_BYTES
    this.length = 0
    return bytes
  }
}
