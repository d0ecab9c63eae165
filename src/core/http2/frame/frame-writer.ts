import { writeUint32 } from '#std/write-uint32.ts'
import { Flag, FrameType, HEADER_BYTES, NO_BYTES, PAYLOAD_BYTES_MAX } from './frame.ts'

/** The transport of a connection. */
export interface FrameOutput {
  /**
   * Sends bytes to the peer. The caller never modifies `bytes` afterwards, so the transport may
   * queue the buffer without copying it. The only connection method that `write` may call is
   * `setCongested(true)`.
   */
  write(bytes: Uint8Array): void
}

/** Frame headers are allocated from slabs of this size, which is cheaper than one buffer each. */
const SLAB_BYTES = 1_024

/** Approximate memory overhead of a queued frame, excluding its payload. */
const FRAME_MEMORY_BYTES = 256

/** Writes frames (RFC 9113 §6). No payload is copied. */
export class FrameWriter {
  /**
   * Estimated total memory of all non-DATA frames written so far. Flow control does not limit these
   * frames.
   */
  controlBytes = 0
  private output: FrameOutput | undefined
  private slab = NO_BYTES
  private slabOffset = 0

  constructor(output: FrameOutput) {
    this.output = output
  }

  /** Drops all further frames. */
  stop(): void {
    this.output = undefined
  }

  data(streamId: number, payload: Uint8Array, isLast: boolean): void {
    this.writeFrame(FrameType.data, isLast ? Flag.endStream : 0, streamId, payload)
  }

  /** Writes HEADERS, and as many CONTINUATION frames as the block needs. */
  headers(streamId: number, block: Uint8Array, isLast: boolean): void {
    let type: number = FrameType.headers
    let flags: number = isLast ? Flag.endStream : 0
    let rest = block
    while (rest.length > PAYLOAD_BYTES_MAX) {
      this.writeFrame(type, flags, streamId, rest.subarray(0, PAYLOAD_BYTES_MAX))
      rest = rest.subarray(PAYLOAD_BYTES_MAX)
      type = FrameType.continuation
      flags = 0
    }
    this.writeFrame(type, flags | Flag.endHeaders, streamId, rest)
  }

  writeReset(streamId: number, code: number): void {
    this.writeFrame(FrameType.reset, 0, streamId, this.encodeUint32s(code))
  }

  settings(payload: Uint8Array): void {
    this.writeFrame(FrameType.settings, 0, 0, payload)
  }

  writeSettingsAck(): void {
    this.writeFrame(FrameType.settings, Flag.ack, 0, NO_BYTES)
  }

  /**
   * Writes a PING. The payload is passed as two integers, so that a queued ACK does not retain the
   * read buffer.
   */
  writePing(highWord: number, lowWord: number, isAck: boolean): void {
    this.writeFrame(FrameType.ping, isAck ? Flag.ack : 0, 0, this.encodeUint32s(highWord, lowWord))
  }

  goAway(lastStreamId: number, code: number): void {
    this.writeFrame(FrameType.goAway, 0, 0, this.encodeUint32s(lastStreamId, code))
  }

  writeWindowUpdate(streamId: number, creditBytes: number): void {
    this.writeFrame(FrameType.windowUpdate, 0, streamId, this.encodeUint32s(creditBytes))
  }

  private writeFrame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    if (type !== FrameType.data) this.controlBytes += FRAME_MEMORY_BYTES + payload.length
    const header = this.allocate(HEADER_BYTES)
    writeUint32(header, 0, (payload.length << 8) | type)
    header[4] = flags
    writeUint32(header, 5, streamId)
    this.output?.write(header)
    if (payload.length > 0) this.output?.write(payload)
  }

  private encodeUint32s(first: number, second?: number): Uint8Array {
    const bytes = this.allocate(second === undefined ? 4 : 8)
    writeUint32(bytes, 0, first)
    if (second !== undefined) writeUint32(bytes, 4, second)
    return bytes
  }

  private allocate(byteCount: number): Uint8Array {
    if (this.slabOffset + byteCount > this.slab.length) {
      this.slab = new Uint8Array(SLAB_BYTES)
      this.slabOffset = 0
    }
    this.slabOffset += byteCount
    return this.slab.subarray(this.slabOffset - byteCount, this.slabOffset)
  }
}
