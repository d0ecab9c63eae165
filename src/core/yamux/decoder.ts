import { assert } from '#std/assert.ts'
import { FrameType, HEADER_BYTES, readUint32 } from './frame.ts'

/**
 * The result of `next`: a frame header, a chunk of payload, or `starved` if more input is needed.
 */
export type DecodedPart = 'frame' | 'payload' | 'starved'

/**
 * Decodes yamux frames from arbitrarily split chunks, without reassembling frames or copying
 * payloads. A header becomes three numbers, and a payload becomes one or more views into the
 * chunks.
 *
 *                  12 bytes
 *        ┌──────┐ ─────────▶ ┌───────┐ data with length > 0  ┌─────────┐
 *     ──▶│header│            │ frame │ ─────────────────────▶│ payload │──┐ until the payload
 *        └──────┘ ◀───────── └───────┘                       └─────────┘◀─┘ is complete
 *            ▲      any other                                     │
 *            └────────────────────────────────────────────────────┘
 *
 * The decoder accepts any version and type. The session validates them.
 */
export class FrameDecoder {
  /**
   * Fields of the most recently decoded frame header. Valid until `next` returns another `frame`.
   */
  typeAndFlags = 0
  streamId = 0
  length = 0
  /** The most recent chunk of payload. Valid after a `payload` result. */
  payload: Uint8Array = EMPTY
  /** Bytes of the current payload that have not arrived yet. */
  remainingPayloadBytes = 0

  private chunk: Uint8Array = EMPTY
  private offset = 0
  /** Buffers a header that is split across chunks. Allocated on first use. */
  private partialHeader: Uint8Array | undefined
  private partialLength = 0

  /** Supplies the next bytes. Call it only after `next` has returned `starved`. */
  push(bytes: Uint8Array): void {
    assert(
      this.offset === this.chunk.length,
      'the previous chunk must be fully decoded before the next is pushed',
    )
    this.chunk = bytes
    this.offset = 0
  }

  next(): DecodedPart {
    const availableBytes = this.chunk.length - this.offset
    if (availableBytes === 0) return this.releaseChunk()
    if (this.remainingPayloadBytes > 0) return this.takePayload(availableBytes)
    if (this.partialLength > 0 || availableBytes < HEADER_BYTES)
      return this.bufferHeader(availableBytes)
    this.takeHeader(this.chunk, this.offset)
    this.offset += HEADER_BYTES
    return 'frame'
  }

  private takePayload(available: number): DecodedPart {
    const count = Math.min(available, this.remainingPayloadBytes)
    this.payload = this.chunk.subarray(this.offset, this.offset + count)
    this.offset += count
    this.remainingPayloadBytes -= count
    return 'payload'
  }

  private takeHeader(bytes: Uint8Array, offset: number): void {
    this.typeAndFlags = readUint32(bytes, offset)
    this.streamId = readUint32(bytes, offset + 4)
    this.length = readUint32(bytes, offset + 8)
    if (this.typeAndFlags >>> 16 === FrameType.data) this.remainingPayloadBytes = this.length
  }

  private bufferHeader(available: number): DecodedPart {
    this.partialHeader ??= new Uint8Array(HEADER_BYTES)
    const count = Math.min(available, HEADER_BYTES - this.partialLength)
    this.partialHeader.set(
      this.chunk.subarray(this.offset, this.offset + count),
      this.partialLength,
    )
    this.offset += count
    this.partialLength += count
    if (this.partialLength < HEADER_BYTES) return this.releaseChunk()
    this.partialLength = 0
    this.takeHeader(this.partialHeader, 0)
    return 'frame'
  }

  /** Releases the chunk, so that an idle session does not keep a transport's buffer alive. */
  private releaseChunk(): DecodedPart {
    this.chunk = EMPTY
    this.offset = 0
    this.payload = EMPTY
    return 'starved'
  }
}

const EMPTY = new Uint8Array(0)
