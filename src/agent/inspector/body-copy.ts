import type { RawHeaders } from '#core/http/headers.ts'
import { BODY_BYTES_MAX, type BodyBudget } from './body-budget.ts'

const EMPTY = Buffer.alloc(0)

/** Keeps a request or response body as it streams through, or its start if it is too long. */
export class BodyCopy {
  /** Lets the copy grow beyond BODY_BYTES_MAX. */
  readonly budget: BodyBudget | undefined
  /** Limits the copy until its exchange has finished. */
  private inFlightBudget: BodyBudget | undefined
  private readonly inFlightEntry = { truncate: (): void => this.drop() }
  /** One growing buffer, so that memory use does not depend on the number of chunks. */
  private buffer = EMPTY
  /** The size of the body so far, including bytes that were not kept. */
  byteCount = 0
  /** Whether only the first BODY_BYTES_MAX bytes are kept, or none. */
  isTruncated = false
  /** Set once the body has ended. */
  trailers: RawHeaders | undefined

  constructor(budget?: BodyBudget, inFlightBudget?: BodyBudget) {
    this.inFlightBudget = inFlightBudget
    this.budget = budget
  }

  get bytes(): Buffer {
    return this.buffer.subarray(0, this.byteCount)
  }

  /** The size of the largest body that is kept whole. */
  get bytesMax(): number {
    return this.budget?.bodyBytesMax ?? BODY_BYTES_MAX
  }

  data(bytes: Uint8Array): void {
    const offset = this.byteCount
    this.byteCount += bytes.length
    if (this.isTruncated) return
    const end = Math.min(this.byteCount, this.bytesMax)
    if (end > this.buffer.length) {
      const limit = end > BODY_BYTES_MAX ? this.bytesMax : BODY_BYTES_MAX
      this.resize(Math.min(Math.max(end, 2 * offset), limit))
    }
    this.buffer.set(bytes.subarray(0, end - offset), offset)
    if (this.byteCount > end) this.truncate()
  }

  end(trailers: RawHeaders): void {
    this.trailers = trailers
  }

  truncate(): void {
    this.isTruncated = true
    if (this.buffer.length > BODY_BYTES_MAX) this.resize(BODY_BYTES_MAX)
  }

  /** Call when the exchange has finished. The history's limits then apply instead. */
  settle(): void {
    this.inFlightBudget?.release(this.inFlightEntry)
    this.inFlightBudget = undefined
  }

  private drop(): void {
    this.settle()
    this.isTruncated = true
    this.resize(0)
  }

  private resize(size: number): void {
    this.inFlightBudget?.reserve(this.inFlightEntry, Math.min(size, BODY_BYTES_MAX))
    if (size > BODY_BYTES_MAX) this.budget?.reserve(this, size)
    else this.budget?.release(this)
    const buffer = Buffer.alloc(size)
    this.buffer.copy(buffer)
    this.buffer = buffer
  }
}
