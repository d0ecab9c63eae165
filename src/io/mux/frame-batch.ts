import { Flag, HEADER_BYTES, readUint32, writeHeader } from '#core/yamux/frame.ts'
import type { SlabPool } from './slab-pool.ts'
import { HEADROOM_BYTES } from './transport.ts'
import type { Transport } from './transport.ts'

/**
 * Payloads of at least this size are passed by reference: copying costs more than an extra iovec.
 */
const ZERO_COPY_BYTES_MIN = 16 * 1024

/**
 * Payloads smaller than this are coalesced into the previous frame, if that is a data frame of the
 * same stream.
 */
const COALESCE_BYTES_MAX = 256

/**
 * A batch of up to this size, such as a ping, is sent from a buffer of its own. TLS writes complete
 * later, so pinging thousands of tunnels would take a slab each, and cause continuous full GCs.
 */
const TINY_BATCH_BYTES_MAX = 4 * HEADER_BYTES

/** A batch this large is flushed early, so that the peer can start processing it. */
const BATCH_BYTES_MAX = 256 * 1024

/**
 * Collects the frames that a session writes in one event-loop iteration, and sends them as one
 * message with a single `write`:
 *
 *     writes:  frame   frame    frame     frame         end of iteration
 *                │       │        │         │                   │
 *     slab:   [room│hdr pay│hdr│hdr pay│hdr─┐ ┌─│hdr pay│ … ]   ▼
 *     buffers:     └────── segment ─────────┘ │ └ segment ┘    send(buffers)
 *                                        payload ≥ 16 KiB
 *                                        by reference
 *
 * Small payloads are copied after their header. Large ones are passed by reference, unless the
 * transport modifies them in place. The headroom (`room` above) is reserved for the transport's own
 * framing. If the operating system accepts all bytes at once, as it usually does, the slabs return
 * to the pool. Otherwise, and always with TLS, the last slab returns once the transport drains.
 *
 * Consecutive small writes on one stream are coalesced into one frame. This saves frame headers,
 * and keeps a peer that counts frames from treating many small ones as a flood.
 */
export class FrameBatch {
  private readonly transport: Transport
  private readonly slabs: SlabPool
  private slab: Buffer | undefined
  /**
   * Start and end offsets of the slab segment that is being written. Earlier segments are in
   * `buffers`.
   */
  private segmentStart = 0
  private segmentEnd = 0
  /** Slab offset of the last frame, used for coalescing. -1 if that frame cannot be extended. */
  private lastFrameOffset = -1
  /** Slabs that this batch has already filled. */
  private fullSlabs: Buffer[] = []
  /** The last slab that the transport still owned after `send`. */
  private pendingSlab: Buffer | undefined
  private buffers: Uint8Array[] = []
  /** Number of bytes not yet flushed. */
  byteLength = 0
  /** Total number of bytes flushed. */
  sentBytes = 0

  constructor(transport: Transport, slabs: SlabPool) {
    this.transport = transport
    this.slabs = slabs
  }

  /** Appends a frame without a payload. `value` is its length field. */
  appendControlFrame(typeAndFlags: number, streamId: number, value: number): void {
    const slab = this.ensureCapacity(HEADER_BYTES)
    this.lastFrameOffset = -1
    writeHeader(slab, this.segmentEnd, typeAndFlags, streamId, value)
    this.segmentEnd += HEADER_BYTES
    this.byteLength += HEADER_BYTES
  }

  /** Appends a frame with a payload. */
  data(typeAndFlags: number, streamId: number, payload: Uint8Array): void {
    if (
      typeAndFlags === 0 &&
      payload.length < COALESCE_BYTES_MAX &&
      this.coalesce(streamId, payload)
    )
      return
    this.appendControlFrame(typeAndFlags, streamId, payload.length)
    if (payload.length >= ZERO_COPY_BYTES_MIN && !this.transport.mutatesBuffers)
      this.appendByReference(payload)
    else {
      // Never coalesce into an RST frame, whose payload is the reset reason.
      if ((typeAndFlags & Flag.rst) === 0) this.lastFrameOffset = this.segmentEnd - HEADER_BYTES
      this.copy(payload)
    }
    if (this.byteLength >= BATCH_BYTES_MAX) this.flush()
  }

  /** Sends all frames. */
  flush(): void {
    if (this.slab === undefined) return
    this.closeSegment()
    const { buffers, byteLength, slab, fullSlabs } = this
    this.fullSlabs = []
    this.buffers = []
    this.byteLength = 0
    this.sentBytes += byteLength
    this.slab = undefined
    this.lastFrameOffset = -1
    const isTiny = byteLength <= TINY_BATCH_BYTES_MAX
    this.transport.send(isTiny ? buffers.map(copyWithHeadroom) : buffers, byteLength)
    if (!isTiny && this.transport.bufferedBytes > 0) {
      this.pendingSlab = slab
      return
    }
    for (const fullSlab of fullSlabs) this.slabs.release(fullSlab)
    this.slabs.release(slab)
  }

  /** Call this when the transport has no buffered bytes. */
  drained(): void {
    if (this.pendingSlab !== undefined) this.slabs.release(this.pendingSlab)
    this.pendingSlab = undefined
  }

  /** Appends the payload to the last frame. Returns false if that frame cannot be extended. */
  private coalesce(streamId: number, payload: Uint8Array): boolean {
    const { slab, lastFrameOffset: offset } = this
    if (slab === undefined || offset === -1 || this.segmentEnd + payload.length > slab.length)
      return false
    if (readUint32(slab, offset + 4) !== streamId) return false
    writeHeader(
      slab,
      offset,
      readUint32(slab, offset),
      streamId,
      readUint32(slab, offset + 8) + payload.length,
    )
    this.copy(payload)
    return true
  }

  private appendByReference(payload: Uint8Array): void {
    this.closeSegment()
    this.buffers.push(payload)
    this.byteLength += payload.length
  }

  private copy(payload: Uint8Array): void {
    let offset = 0
    while (offset < payload.length) {
      const slab = this.ensureCapacity(1)
      const count = Math.min(payload.length - offset, slab.length - this.segmentEnd)
      slab.set(
        count === payload.length ? payload : payload.subarray(offset, offset + count),
        this.segmentEnd,
      )
      this.segmentEnd += count
      this.byteLength += count
      offset += count
    }
  }

  /** Returns a slab with at least `byteCount` bytes of free space. */
  private ensureCapacity(byteCount: number): Buffer {
    const { slab } = this
    if (slab !== undefined && this.segmentEnd + byteCount > slab.length) this.finishSlab(slab)
    if (this.slab === undefined) {
      this.slab = this.slabs.take()
      this.segmentStart = HEADROOM_BYTES
      this.segmentEnd = HEADROOM_BYTES
    }
    return this.slab
  }

  /**
   * Handles a full slab: flushes the batch if it is large enough, otherwise continues in a new
   * slab.
   */
  private finishSlab(slab: Buffer): void {
    this.lastFrameOffset = -1
    if (this.byteLength >= BATCH_BYTES_MAX) return this.flush()
    this.closeSegment()
    this.fullSlabs.push(slab)
    this.slab = undefined
  }

  private closeSegment(): void {
    if (this.slab === undefined || this.segmentStart === this.segmentEnd) return
    this.buffers.push(this.slab.subarray(this.segmentStart, this.segmentEnd))
    this.segmentStart = this.segmentEnd
  }
}

function copyWithHeadroom(bytes: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafe(HEADROOM_BYTES + bytes.length).subarray(HEADROOM_BYTES)
  copy.set(bytes)
  return copy
}
