const NO_BYTES = new Uint8Array(0)
const GATHERED_BYTES_MAX = 1_024

/**
 * A piece is a view of a read, and keeps the whole buffer of that read in memory. So it is copied
 * when the buffer is larger than VIEW_WASTE_FACTOR times the piece plus VIEW_WASTE_BYTES.
 */
const VIEW_WASTE_FACTOR = 4
const VIEW_WASTE_BYTES = 256

/**
 * Joins the small pieces of a byte stream, so that memory and work stay in proportion to its bytes.
 * A window counts only bytes, but each piece is an object too, and keeps its whole read alive.
 *
 *     add ─▶ one of the first small pieces, or a large one ─▶ returned: `flush` first, then it
 *         └▶ a further small piece ─▶ gathered ─▶ `flush`, at the latest when `isFull`
 */
export class SmallPieces {
  private readonly smallBytes: number
  private readonly singlesMax: number
  private singles = 0
  private gathered = NO_BYTES
  private length = 0

  /** Pieces below `smallBytes` are small. The first `singlesMax` of them pass one by one. */
  constructor(smallBytes: number, singlesMax: number) {
    this.smallBytes = smallBytes
    this.singlesMax = singlesMax
  }

  /** The bytes that wait for `flush`. */
  get gatheredBytes(): number {
    return this.length
  }

  get isFull(): boolean {
    return this.length + this.smallBytes > GATHERED_BYTES_MAX
  }

  /**
   * Keeps the piece for `flush`, or returns it in the form in which the reader gets it. A reader
   * that is not behind keeps nothing, and gets each piece as it is.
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

  /** Removes the gathered bytes. */
  flush(): Uint8Array {
    if (this.length === 0) return NO_BYTES
    const bytes = this.gathered.slice(0, this.length)
    this.gathered = NO_BYTES
    this.length = 0
    return bytes
  }
}
