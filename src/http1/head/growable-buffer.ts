const EMPTY = new Uint8Array(0)

/**
 * A growable buffer for an incomplete line or head. Bytes are copied, because the caller may reuse
 * its chunks and a list of small chunks would cost one object each.
 *
 *     buffer  [ data ──────── length ┊ free space ]
 */
export class GrowableBuffer {
  buffer: Uint8Array = EMPTY
  length = 0

  append(bytes: Uint8Array, start: number, end: number): void {
    const needed = this.length + end - start
    if (needed > this.buffer.length) this.grow(needed)
    this.buffer.set(bytes.subarray(start, end), this.length)
    this.length = needed
  }

  /** Drops the bytes and releases their memory. */
  clear(): void {
    if (this.length === 0) return
    this.buffer = EMPTY
    this.length = 0
  }

  private grow(needed: number): void {
    const larger = new Uint8Array(Math.max(needed, 2 * this.buffer.length, 64))
    larger.set(this.buffer.subarray(0, this.length))
    this.buffer = larger
  }
}
