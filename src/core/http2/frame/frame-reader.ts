import {
  ErrorCode,
  Flag,
  type Frame,
  FrameType,
  HEADER_BYTES,
  NO_BYTES,
  PAYLOAD_BYTES_MAX,
  PREFACE,
  readUint31,
  readUint32,
  FrameViolation,
} from './frame.ts'

interface FrameRule {
  readonly name: string
  /** Where the frame may be sent: on a stream, or with stream id 0. */
  readonly scope: 'stream' | 'connection' | 'both'
  readonly isValidLength: (length: number) => boolean
}

const PRIORITY_BYTES = 5
const acceptsAnyLength = (): boolean => true

/** The constraints for each frame type, indexed by type code (RFC 9113 §6). */
const FRAME_RULES: readonly FrameRule[] = [
  { name: 'DATA', scope: 'stream', isValidLength: acceptsAnyLength },
  { name: 'HEADERS', scope: 'stream', isValidLength: acceptsAnyLength },
  { name: 'PRIORITY', scope: 'stream', isValidLength: (length) => length === PRIORITY_BYTES },
  { name: 'RST_STREAM', scope: 'stream', isValidLength: (length) => length === 4 },
  { name: 'SETTINGS', scope: 'connection', isValidLength: (length) => length % 6 === 0 },
  { name: 'PUSH_PROMISE', scope: 'stream', isValidLength: acceptsAnyLength },
  { name: 'PING', scope: 'connection', isValidLength: (length) => length === 8 },
  { name: 'GOAWAY', scope: 'connection', isValidLength: (length) => length >= 8 },
  { name: 'WINDOW_UPDATE', scope: 'both', isValidLength: (length) => length === 4 },
  { name: 'CONTINUATION', scope: 'stream', isValidLength: acceptsAnyLength },
]

/**
 * A push parser that accepts bytes split anywhere and yields complete, validated frames.
 *
 *     preface ──▶ header ──▶ payload ──▶ Frame
 *                    ▲──────────╯
 *
 * Payloads are views into the pushed bytes. A payload is copied only if it spans several pushes.
 */
export class FrameReader {
  private chunk: Uint8Array = NO_BYTES
  private offset = 0
  private prefaceOffset: number
  private readonly header = new Uint8Array(HEADER_BYTES)
  private headerOffset = 0
  /** The buffer for a payload that spans several pushes, and how much of it has been filled. */
  private partialPayload: Uint8Array | undefined
  private partialLength = 0

  constructor(expectsPreface: boolean) {
    this.prefaceOffset = expectsPreface ? 0 : PREFACE.length
  }

  /** The stream ID of a HEADERS frame whose payload is still incomplete. */
  get incompleteHeadersStreamId(): number | undefined {
    const isHeaders = this.headerOffset === HEADER_BYTES && this.header[3] === FrameType.headers
    return isHeaders ? readUint31(this.header, 5) : undefined
  }

  /**
   * Sets the next chunk to parse. The previous chunk must first be consumed with `next` or
   * `takeRest`.
   */
  push(chunk: Uint8Array): void {
    this.chunk = chunk
    this.offset = 0
  }

  /**
   * Returns the next frame, or undefined if more bytes are needed. Parsing cannot continue after a
   * FrameViolation.
   */
  next(): Frame | FrameViolation | undefined {
    const { chunk, header } = this
    while (this.prefaceOffset < PREFACE.length && this.offset < chunk.length) {
      if (chunk[this.offset++] !== PREFACE[this.prefaceOffset++]) {
        return new FrameViolation(ErrorCode.protocol, 'invalid preface')
      }
    }
    while (this.headerOffset < HEADER_BYTES && this.offset < chunk.length) {
      header[this.headerOffset++] = chunk[this.offset++] as number
    }
    if (this.headerOffset < HEADER_BYTES) return this.releaseChunk()
    const length = readUint32(header, 0) >>> 8
    if (length > PAYLOAD_BYTES_MAX) {
      return new FrameViolation(ErrorCode.frameSize, `frame too large (${length} bytes)`)
    }
    const payload = this.takePayload(length)
    if (payload === undefined) return this.releaseChunk()
    this.headerOffset = 0
    return parseFrame(header, payload)
  }

  /** Returns and releases the bytes that `next` has not consumed. */
  takeRest(): Uint8Array {
    const rest = this.offset < this.chunk.length ? this.chunk.subarray(this.offset) : NO_BYTES
    this.push(NO_BYTES)
    return rest
  }

  private takePayload(length: number): Uint8Array | undefined {
    if (length === 0) return NO_BYTES
    const payloadChunk = this.chunk.subarray(this.offset, this.offset + length - this.partialLength)
    this.offset += payloadChunk.length
    if (payloadChunk.length === length) return payloadChunk
    if (payloadChunk.length === 0) return undefined
    const partialPayload = (this.partialPayload ??= new Uint8Array(length))
    partialPayload.set(payloadChunk, this.partialLength)
    this.partialLength += payloadChunk.length
    if (this.partialLength < length) return undefined
    this.partialPayload = undefined
    this.partialLength = 0
    return partialPayload
  }

  /**
   * Releases the consumed chunk, so that an idle connection does not retain its last read buffer.
   */
  private releaseChunk(): undefined {
    this.push(NO_BYTES)
    return undefined
  }
}

function parseFrame(header: Uint8Array, rawPayload: Uint8Array): Frame | FrameViolation {
  const type = header[3] as number
  const flags = header[4] as number
  const streamId = readUint31(header, 5)
  const { length } = rawPayload
  const rule = FRAME_RULES[type]
  if (rule?.scope === (streamId === 0 ? 'stream' : 'connection')) {
    return new FrameViolation(ErrorCode.protocol, `${rule.name} on stream ${streamId}`)
  }
  if (rule?.isValidLength(length) === false) {
    return new FrameViolation(ErrorCode.frameSize, `${rule.name} of ${length} bytes`)
  }
  const mayPad = type === FrameType.data || type === FrameType.headers
  const padLengthBytes = mayPad && (flags & Flag.padded) !== 0 ? 1 : 0
  const hasPriority =
    type === FrameType.priority || (type === FrameType.headers && (flags & Flag.priority) !== 0)
  const start = padLengthBytes + (hasPriority ? PRIORITY_BYTES : 0)
  if (start === 0) return { type, flags, streamId, length, payload: rawPayload }
  if (start > length)
    return new FrameViolation(ErrorCode.frameSize, 'frame too short for padding or priority')
  const end = length - (padLengthBytes === 0 ? 0 : (rawPayload[0] as number))
  if (end < start) return new FrameViolation(ErrorCode.protocol, 'more padding than payload')
  // Priorities are ignored (§5.3.2), but a self-dependency is invalid (RFC 7540 §5.3.1).
  if (hasPriority && readUint31(rawPayload, padLengthBytes) === streamId) {
    return new FrameViolation(ErrorCode.protocol, `stream ${streamId} depends on itself`)
  }
  return { type, flags, streamId, length, payload: rawPayload.subarray(start, end) }
}
