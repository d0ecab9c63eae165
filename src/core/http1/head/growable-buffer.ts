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
    const neededBytes = this.length + end - start
    if (neededBytes > this.buffer.length) this.grow(neededBytes)
    this.buffer.set(bytes.subarray(start, end), this.length)
    this.length = neededBytes
  }

  /** Drops the bytes and releases their memory. */
  clear(): void {
    if (this.length === 0) return
    this.buffer = EMPTY
    this.length = 0
  }

  private grow(neededBytes: number): void {
    const grownBuffer = new Uint8Array(Math.max(neededBytes, 2 * this.buffer.length, 64))
    grownBuffer.set(this.buffer.subarray(0, this.length))
    this.buffer = grownBuffer
  }
}
