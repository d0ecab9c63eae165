import { ByteQueue } from '#std/byte-queue.ts'
import { DELAYED_ACK } from './path.ts'

/** The memory that a retained chunk costs in addition to its bytes. */
const CHUNK_OVERHEAD_BYTES = 256
/** Chunks up to this size are copied into one tail buffer, instead of retaining each. */
const SMALL_CHUNK_BYTES = 256
const TAIL_BYTES = 1_024

/**
 * The outgoing bytes of a connection. Sent bytes are retained until the peer acknowledges them.
 *
 *     ── acknowledged ──┬── sent on this path ──┬── to replay ──┬── unsent ──▶
 *                  ackedOffset             replayIndex     sentOffset
 */
export class ReplayBuffer {
  ackedOffset = 0
  sentOffset = 0
  private readonly unsent = new ByteQueue()
  private retained: Uint8Array[] = []
  private replayIndex = 0
  /** The first `tailLength` bytes follow `retained`, and were sent on the current path. */
  private tail: Uint8Array | undefined
  private tailLength = 0

  get unsentBytes(): number {
    return this.unsent.byteLength
  }

  /** Whether every byte has been sent on the current path. */
  get isFlushed(): boolean {
    return this.unsent.byteLength === 0 && this.replayIndex === this.retained.length
  }

  /** The memory used by the bytes that were sent and not acknowledged. */
  get retainedBytes(): number {
    const spareBytes = this.tail === undefined ? 0 : TAIL_BYTES - this.tailLength
    const overheadBytes = spareBytes + this.retained.length * CHUNK_OVERHEAD_BYTES
    return this.sentOffset - this.ackedOffset + overheadBytes
  }

  push(bytes: Uint8Array): void {
    this.unsent.push(bytes)
  }

  /** Returns the next chunk that must be sent again, if any. */
  nextReplay(): Uint8Array | undefined {
    return this.replayIndex < this.retained.length ? this.retained[this.replayIndex++] : undefined
  }

  /** Returns up to `bytesMax` bytes that were never sent. Call it once the replay is complete. */
  nextUnsent(bytesMax: number): Uint8Array | undefined {
    if (bytesMax <= 0 || this.unsent.byteLength === 0) return undefined
    const chunk = this.unsent.shift(bytesMax)
    this.retain(chunk)
    this.sentOffset += chunk.length
    return chunk
  }

  /** Frees the bytes before `offset`. Returns false if the offset is impossible. */
  acknowledge(offset: number): boolean {
    if (offset < this.ackedOffset || offset > this.sentOffset) return false
    if (offset > this.sentOffset - this.tailLength) this.flushTail()
    if (this.tailLength === 0) this.tail = undefined
    let freedCount = 0
    while (this.ackedOffset < offset) {
      const chunk = this.retained[freedCount] as Uint8Array
      const byteCount = Math.min(chunk.length, offset - this.ackedOffset)
      if (byteCount === chunk.length) freedCount += 1
      else this.retained[freedCount] = chunk.subarray(byteCount)
      this.ackedOffset += byteCount
    }
    if (freedCount > 0) this.retained.splice(0, freedCount)
    this.replayIndex = Math.max(0, this.replayIndex - freedCount)
    return true
  }

  /** Starts the replay of all unacknowledged bytes. */
  rewind(): void {
    this.flushTail()
    this.replayIndex = 0
  }

  clear(): void {
    this.unsent.clear()
    this.retained = []
    this.replayIndex = 0
    this.tail = undefined
    this.tailLength = 0
  }

  private retain(chunk: Uint8Array): void {
    const { length } = chunk
    if (length > SMALL_CHUNK_BYTES) {
      this.flushTail()
      // A view would keep its whole read buffer in memory while the acknowledgement is delayed.
      const needsCopy = length < DELAYED_ACK.bytesMax && chunk.buffer.byteLength > 2 * length
      this.replayIndex = this.retained.push(needsCopy ? new Uint8Array(chunk) : chunk)
      return
    }
    if (this.tailLength + length > TAIL_BYTES) this.flushTail()
    this.tail ??= new Uint8Array(TAIL_BYTES)
    this.tail.set(chunk, this.tailLength)
    this.tailLength += length
  }

  /** Moves the tail's bytes to `retained`. */
  private flushTail(): void {
    if (this.tail === undefined || this.tailLength === 0) return
    this.replayIndex = this.retained.push(this.tail.slice(0, this.tailLength))
    this.tailLength = 0
  }
}
