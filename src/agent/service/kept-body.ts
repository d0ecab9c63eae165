/** As much as a node keeps of a body. */
const BYTES_MAX = 64 * 1024

const NOTHING = Buffer.alloc(0)

/** A copy of a request's body while it is short, so that the request can be sent again. */
export class KeptBody {
  /** Undefined once the body was too long, or is not needed any more. */
  private buffer: Buffer | undefined = NOTHING
  private length = 0

  /** All of the body so far; undefined if a part is gone. */
  get bytes(): Uint8Array | undefined {
    return this.buffer?.subarray(0, this.length)
  }

  push(bytes: Uint8Array): void {
    let { buffer } = this
    const length = this.length + bytes.length
    if (buffer === undefined || length > BYTES_MAX) return this.drop()
    if (length > buffer.length) {
      const size = Math.min(BYTES_MAX, Math.max(length, 2 * buffer.length))
      const grown = Buffer.allocUnsafe(size)
      buffer.copy(grown, 0, 0, this.length)
      this.buffer = buffer = grown
    }
    buffer.set(bytes, this.length)
    this.length = length
  }

  drop(): void {
    this.buffer = undefined
  }
}
