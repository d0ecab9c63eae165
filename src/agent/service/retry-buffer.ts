/** Maximum body size buffered for a retry. Nodes use the same limit. */
const BYTES_MAX = 64 * 1024

const EMPTY = Buffer.alloc(0)

/** Buffers a small request body so that the request can be retried. */
export class RetryBuffer {
  /**
   * The buffered body. Undefined once the body has exceeded the size limit or is no longer needed.
   */
  private buffer: Buffer | undefined = EMPTY
  private length = 0

  /** The body received so far, or undefined if it was dropped. */
  get bytes(): Uint8Array | undefined {
    return this.buffer?.subarray(0, this.length)
  }

  push(bytes: Uint8Array): void {
    let { buffer } = this
    const length = this.length + bytes.length
    if (buffer === undefined || length > BYTES_MAX) return this.drop()
    if (length > buffer.length) {
      const size = Math.min(BYTES_MAX, Math.max(length, 2 * buffer.length))
      const newBuffer = Buffer.allocUnsafe(size)
      buffer.copy(newBuffer, 0, 0, this.length)
      this.buffer = buffer = newBuffer
    }
    buffer.set(bytes, this.length)
    this.length = length
  }

  drop(): void {
    this.buffer = undefined
  }
}
