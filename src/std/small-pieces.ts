const NO_BYTES = new Uint8Array(0)
const GATHERED_BYTES_MAX = 1_024

/**
 * A chunk is a view into a read buffer and retains all of it. It is therefore copied if the buffer
 * exceeds VIEW_WASTE_FACTOR times the chunk's size plus VIEW_WASTE_BYTES.
 */
const VIEW_WASTE_FACTOR = 4
const VIEW_WASTE_BYTES = 256

/**
 * Coalesces the small chunks of a byte stream, so that memory and CPU use stay proportional to its
 * size. Flow control counts only bytes, but each chunk also costs an object and retains its read
 * buffer.
 *
 *     add ─▶ a large chunk, or one of the first small ones ─▶ returned; deliver `flush` first
 *         └▶ a later small chunk ─▶ buffered ─▶ `flush`, at the latest when `isFull`
 */
export class SmallPieces {
  private readonly smallBytes: number
  private readonly singlesMax: number
  private singles = 0
  private gathered = NO_BYTES
  private length = 0

  /** Chunks below `smallBytes` are small. The first `passThroughMax` of them are not coalesced. */
  constructor(smallBytes: number, singlesMax: number) {
    this.smallBytes = smallBytes
    this.singlesMax = singlesMax
  }

  /** The bytes waiting for `flush`. */
  get gatheredBytes(): number {
    return this.length
  }

  get isFull(): boolean {
    return this.length + this.smallBytes > GATHERED_BYTES_MAX
  }

  /**
   * Either buffers the chunk for `flush`, or returns it (possibly copied) for delivery. A reader
   * that is keeping up retains nothing, so it gets every chunk unchanged.
   */
  add(piece: Uint8Array, isReaderBehind: boolean): Uint8Array | undefined {
    if (!isReaderBehind) {
      this.singles = 0
      return piece
    }
    if (piece.length >= this.smallBytes || ++this.singles <= this.singlesMax) {
      const isWasteful =
        piece.buffer.byteLength > VIEW_WASTE_FACTOR * piece.length + VIEW_WASTE_BYTES
      return isWasteful ? new Uint8Array(piece) : piece
    }
    if (this.length === 0) this.gathered = new Uint8Array(GATHERED_BYTES_MAX)
    this.gathered.set(piece, this.length)
    this.length += piece.length
    return undefined
  }

  /** Removes and returns the buffered bytes. */
  flush(): Uint8Array {
    if (this.length === 0) return NO_BYTES
    const bytes = this.gathered.slice(0, this.length)
    this.gathered = NO_BYTES
    this.length = 0
    return bytes
  }
}
