/** How much of each body is always kept. The bodies of 100 requests and responses take 12.5 MiB. */
export const BODY_BYTES_MAX = 64 * 1024
/** The highest limit that the user can set for a request body. */
export const BODY_LIMIT_MAX = 25 * 1024 * 1024
const LARGE_TOTAL_BYTES_MAX = 128 * 1024 * 1024
/** What the bodies in flight share for their first BODY_BYTES_MAX. There can be thousands. */
export const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024

interface Truncatable {
  /** Frees the reserved memory, and calls `release`. */
  truncate(): void
}

/** Limits the memory of a set of bodies together, by truncating the oldest. */
export class BodyBudget {
  /** The size of the largest body that is kept whole. */
  readonly bodyBytesMax: number
  /** Maps each body to the size of its buffer, oldest first. */
  private readonly sizes = new Map<Truncatable, number>()
  private readonly totalBytesMax: number
  private totalBytes = 0

  constructor(bodyBytesMax = BODY_BYTES_MAX, totalBytesMax = LARGE_TOTAL_BYTES_MAX) {
    this.totalBytesMax = totalBytesMax
    this.bodyBytesMax = bodyBytesMax
  }

  /** Records the new size of a body's buffer, and truncates other bodies to make room for it. */
  reserve(body: Truncatable, bytes: number): void {
    this.release(body)
    for (const oldest of this.sizes.keys()) {
      if (this.totalBytes + bytes <= this.totalBytesMax) break
      oldest.truncate()
    }
    this.sizes.set(body, bytes)
    this.totalBytes += bytes
  }

  release(body: Truncatable): void {
    this.totalBytes -= this.sizes.get(body) ?? 0
    this.sizes.delete(body)
  }
}
