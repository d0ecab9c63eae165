import type { RawHeaders } from '#core/http/headers.ts'

/** How much of each body is kept. The bodies of 100 requests and responses take 12.5 MiB. */
export const BODY_BYTES_MAX = 64 * 1024

const EMPTY = Buffer.alloc(0)

/** Keeps the start of a request or response body as it streams through. */
export class BodyCopy {
  /** One growing buffer, so that memory use does not depend on the number of chunks. */
  private buffer = EMPTY
  /** The size of the body so far, including bytes that were not kept. */
  byteCount = 0
  /** Set once the body has ended. */
  trailers: RawHeaders | undefined

  get bytes(): Buffer {
    return this.buffer.subarray(0, this.byteCount)
  }

  get isOverLimit(): boolean {
    return this.byteCount > BODY_BYTES_MAX
  }

  data(bytes: Uint8Array): void {
    const offset = this.byteCount
    this.byteCount += bytes.length
    if (offset >= BODY_BYTES_MAX) return
    const end = Math.min(this.byteCount, BODY_BYTES_MAX)
    if (end > this.buffer.length) {
      const buffer = Buffer.alloc(Math.min(Math.max(end, 2 * offset), BODY_BYTES_MAX))
      buffer.set(this.buffer)
      this.buffer = buffer
    }
    this.buffer.set(bytes.subarray(0, end - offset), offset)
  }

  end(trailers: RawHeaders): void {
    this.trailers = trailers
  }
}
