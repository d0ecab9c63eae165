import { assert } from '#std/assert.ts'
import { HEADROOM_BYTES } from '../mux/transport.ts'
import { writeUint32 } from '#std/write-uint32.ts'
import { applyMask } from './mask.ts'

/**
 * The layout of a WebSocket frame (RFC 6455 §5.2); lengths are big-endian.
 *
 *      0        1        2                           (2, 4 or 10)          (+ 4)
 *     ┌────────┬────────┬─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─┬─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─┬─ ─ ─ ─ ─ ─
 *     │F000 op │M length│ real length: 2 bytes if   │ mask: 4 bytes if M   │ payload
 *     │        │        │ 126, 8 bytes if 127       │                      │
 *     └────────┴────────┴─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─┴─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─┴─ ─ ─ ─ ─ ─
 *     F: last frame of its message; then three bits for extensions, which are not used
 */
export const Opcode = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const

/** The local role. A client masks its frames, and a server must not (RFC 6455 §5.1). */
export type WebSocketRole = 'client' | 'server'

export const FINAL_BIT = 0x80
export const RESERVED_BITS = 0x70
export const MASK_BIT = 0x80
/** Set in the opcodes of control frames. */
export const CONTROL_BIT = 0x08

/** Length values that indicate an extended 16-bit or 64-bit length. */
export const LENGTH_16 = 126
export const LENGTH_64 = 127

export const CONTROL_PAYLOAD_BYTES_MAX = 125

/**
 * Frames `chunks`, totalling `byteLength` bytes, as one unfragmented message. The header is written
 * into the headroom before the first chunk. With a mask, all chunks are masked in place.
 */
export function frameMessage(
  chunks: readonly Uint8Array[],
  byteLength: number,
  mask: number | undefined,
): readonly Uint8Array[] {
  const firstChunk = chunks[0]
  assert(
    firstChunk !== undefined && firstChunk.byteOffset >= HEADROOM_BYTES,
    'the first chunk must have headroom for the frame header',
  )
  if (mask !== undefined) maskAll(chunks, mask)
  const headerBytes = headerLength(byteLength, mask)
  const start = firstChunk.byteOffset - headerBytes
  // Use a Buffer, since the socket would otherwise convert it to one.
  const framedChunk = Buffer.from(firstChunk.buffer, start, headerBytes + firstChunk.length)
  writeHeader(framedChunk, Opcode.binary, byteLength, mask)
  return chunks.length === 1 ? [framedChunk] : [framedChunk, ...chunks.slice(1)]
}

/** Encodes a control frame. The payload is copied and must not exceed CONTROL_PAYLOAD_BYTES_MAX. */
export function controlFrame(
  opcode: number,
  payload: Uint8Array,
  mask: number | undefined,
): Uint8Array {
  assert(payload.length <= CONTROL_PAYLOAD_BYTES_MAX, 'the control frame payload is too long')
  const headerBytes = headerLength(payload.length, mask)
  const frame = new Uint8Array(headerBytes + payload.length)
  writeHeader(frame, opcode, payload.length, mask)
  frame.set(payload, headerBytes)
  if (mask !== undefined) applyMask(frame.subarray(headerBytes), mask)
  return frame
}

function maskAll(chunks: readonly Uint8Array[], mask: number): void {
  let rotatedMask = mask
  for (const chunk of chunks) rotatedMask = applyMask(chunk, rotatedMask)
}

function headerLength(payloadBytes: number, mask: number | undefined): number {
  const maskBytes = mask === undefined ? 0 : 4
  if (payloadBytes < LENGTH_16) return 2 + maskBytes
  return (payloadBytes <= 0xff_ff ? 4 : 10) + maskBytes
}

/** Writes the length in its shortest form, as required (RFC 6455 §5.2). */
function writeHeader(
  target: Uint8Array,
  opcode: number,
  payloadBytes: number,
  mask: number | undefined,
): void {
  const frame = target
  const maskBit = mask === undefined ? 0 : MASK_BIT
  let end = 2
  frame[0] = FINAL_BIT | opcode
  if (payloadBytes < LENGTH_16) {
    frame[1] = maskBit | payloadBytes
  } else if (payloadBytes <= 0xff_ff) {
    frame[1] = maskBit | LENGTH_16
    frame[2] = payloadBytes >>> 8
    frame[3] = payloadBytes
    end = 4
  } else {
    frame[1] = maskBit | LENGTH_64
    writeUint32(frame, 2, Math.floor(payloadBytes / 0x1_00_00_00_00))
    writeUint32(frame, 6, payloadBytes)
    end = 10
  }
  if (mask !== undefined) writeUint32(frame, end, mask)
}
