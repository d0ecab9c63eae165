import { NO_BYTES } from '../frame/frame.ts'

const SMALL_BYTES = 256
/** Small pieces that an owner gets one by one before it has caught up. */
const SMALL_PIECES_MAX = 256
const GATHERED_BYTES_MAX = 1_024
const MERE_VIEW_FACTOR = 4

/**
 * Keeps the memory of an unconsumed body near its length, which is all that a window counts. While
 * the owner is behind, small payloads are joined, and a small part of a large read is copied.
 */
export class BodyPieces {
  private smallPieces = 0
  private gathered = NO_BYTES
  private length = 0

  /** The bytes that wait for `flush`. */
  get gatheredBytes(): number {
    return this.length
  }

  get isFull(): boolean {
    return this.length + SMALL_BYTES > GATHERED_BYTES_MAX
  }

  /** Keeps the payload for `flush`, or returns it in the form in which the owner gets it. */
  add(payload: Uint8Array, isOwnerBehind: boolean): Uint8Array | undefined {
    if (!isOwnerBehind) {
      this.smallPieces = 0
      return payload
    }
    if (payload.length >= SMALL_BYTES || ++this.smallPieces <= SMALL_PIECES_MAX) {
      const isMereView = payload.buffer.byteLength > MERE_VIEW_FACTOR * payload.length + SMALL_BYTES
      return isMereView ? new Uint8Array(payload) : payload
    }
    if (this.length === 0) this.gathered = new Uint8Array(GATHERED_BYTES_MAX)
    this.gathered.set(payload, this.length)
    this.length += payload.length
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
