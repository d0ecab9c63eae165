/**
 * The layout of a frame (RFC 9113 §4.1). Numbers are big-endian.
 *
 *     │ length (24) │ type (8) │ flags (8) │ reserved (1), stream id (31) │ payload … │
 */
export const HEADER_BYTES = 9

/** Maximum payload size in both directions: the lowest limit that a peer may advertise (§4.2). */
export const PAYLOAD_BYTES_MAX = 16_384

/** The maximum stream ID and the maximum flow-control window size. */
export const UINT31_MAX = 0x7f_ff_ff_ff

/** The client connection preface (§3.4). */
export const PREFACE = Uint8Array.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', (c) => c.charCodeAt(0))

export const NO_BYTES = new Uint8Array(0)

/** Frame type codes (RFC 9113 §6). */
export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const

/** Error codes for RST_STREAM and GOAWAY (§7). A peer may also send unknown codes. */
export const ErrorCode = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  settingsTimeout: 4,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  connect: 10,
  enhanceYourCalm: 11,
  inadequateSecurity: 12,
  http11Required: 13,
} as const

export interface Frame {
  readonly type: number
  readonly flags: number
  readonly streamId: number
  /** The payload length on the wire, which is what flow control counts. */
  readonly length: number
  /** The payload without padding and priority. */
  readonly payload: Uint8Array
}

/** A connection error (§5.4.1): the rule that the peer violated, and the GOAWAY error code. */
export class FrameViolation {
  readonly code: number
  readonly rule: string

  constructor(code: number, rule: string) {
    this.code = code
    this.rule = rule
  }
}

export function readUint16(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset] as number) << 8) | (bytes[offset + 1] as number)
}

export function readUint32(bytes: Uint8Array, offset: number): number {
  return readUint16(bytes, offset) * 0x1_00_00 + readUint16(bytes, offset + 2)
}

/** Reads a 31-bit integer, ignoring the reserved high bit. */
export function readUint31(bytes: Uint8Array, offset: number): number {
  return readUint32(bytes, offset) & UINT31_MAX
}
