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
  Violation,
} from './frame.ts'

interface FrameRule {
  readonly name: string
  /** Where the frame may be sent: on a stream, or with stream id 0. */
  readonly scope: 'stream' | 'connection' | 'both'
  readonly isValidLength: (length: number) => boolean
}

const PRIORITY_BYTES = 5
const anyLength = (): boolean => true

/** The constraints for each frame type, indexed by type code (RFC 9113 §6). */
const FRAME_RULES: readonly FrameRule[] = [
  { name: 'DATA', scope: 'stream', isValidLength: anyLength },
  { name: 'HEADERS', scope: 'stream', isValidLength: anyLength },
  { name: 'PRIORITY', scope: 'stream', isValidLength: (length) => length === PRIORITY_BYTES },
  { name: 'RST_STREAM', scope: 'stream', isValidLength: (length) => length === 4 },
  { name: 'SETTINGS', scope: 'connection', isValidLength: (length) => length % 6 === 0 },
  { name: 'PUSH_PROMISE', scope: 'stream', isValidLength: anyLength },
  { name: 'PING', scope: 'connection', isValidLength: (length) => length === 8 },
  { name: 'GOAWAY', scope: 'connection', isValidLength: (length) => length >= 8 },
  { name: 'WINDOW_UPDATE', scope: 'both', isValidLength: (length) => length === 4 },
  { name: 'CONTINUATION', scope: 'stream', isValidLength: anyLength },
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
  private at = 0
  private prefaceAt: number
  private readonly header = new Uint8Array(HEADER_BYTES)
  private headerAt = 0
  /** The buffer for a payload that spans several pushes, and how much of it has been filled. */
  private partialPayload: Uint8Array | undefined
  private partialLength = 0

  constructor(expectsPreface: boolean) {
    this.prefaceAt = expectsPreface ? 0 : PREFACE.length
  }

  /** The stream ID of a HEADERS frame whose payload is still incomplete. */
  get incompleteHeadersId(): number | undefined {
    const isHeaders = this.headerAt === HEADER_BYTES && this.header[3] === FrameType.headers
    return isHeaders ? readUint31(this.header, 5) : undefined
  }

  /**
   * Sets the next chunk to parse. The previous chunk must first be consumed with `next` or
   * `takeRest`.
   */
  push(chunk: Uint8Array): void {
    this.chunk = chunk
    this.at = 0
  }

  /** Returns the next frame, or undefined if more bytes are needed. A Violation is terminal. */
  next(): Frame | Violation | undefined {
    const { chunk, header } = this
    while (this.prefaceAt < PREFACE.length && this.at < chunk.length) {
      if (chunk[this.at++] !== PREFACE[this.prefaceAt++]) {
        return new Violation(ErrorCode.protocol, 'invalid preface')
      }
    }
    while (this.headerAt < HEADER_BYTES && this.at < chunk.length) {
      header[this.headerAt++] = chunk[this.at++] as number
    }
    if (this.headerAt < HEADER_BYTES) return this.releaseChunk()
    const length = readUint32(header, 0) >>> 8
    if (length > PAYLOAD_BYTES_MAX) {
      return new Violation(ErrorCode.frameSize, `a frame of ${length} bytes`)
    }
    const payload = this.takePayload(length)
    if (payload === undefined) return this.releaseChunk()
    this.headerAt = 0
    return parseFrame(header, payload)
  }

  /** Returns and releases the bytes that `next` has not consumed. */
  takeRest(): Uint8Array {
    const rest = this.at < this.chunk.length ? this.chunk.subarray(this.at) : NO_BYTES
    this.push(NO_BYTES)
    return rest
  }

  private takePayload(length: number): Uint8Array | undefined {
    if (length === 0) return NO_BYTES
    const piece = this.chunk.subarray(this.at, this.at + length - this.partialLength)
    this.at += piece.length
    if (piece.length === length) return piece
    if (piece.length === 0) return undefined
    const partialPayload = (this.partialPayload ??= new Uint8Array(length))
    partialPayload.set(piece, this.partialLength)
    this.partialLength += piece.length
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

function parseFrame(header: Uint8Array, rawPayload: Uint8Array): Frame | Violation {
  const type = header[3] as number
  const flags = header[4] as number
  const streamId = readUint31(header, 5)
  const { length } = rawPayload
  const rule = FRAME_RULES[type]
  if (rule?.scope === (streamId === 0 ? 'stream' : 'connection')) {
    return new Violation(ErrorCode.protocol, `${rule.name} on stream ${streamId}`)
  }
  if (rule?.isValidLength(length) === false) {
    return new Violation(ErrorCode.frameSize, `${rule.name} of ${length} bytes`)
  }
  const mayPad = type === FrameType.data || type === FrameType.headers
  const padAt = mayPad && (flags & Flag.padded) !== 0 ? 1 : 0
  const hasPriority =
    type === FrameType.priority || (type === FrameType.headers && (flags & Flag.priority) !== 0)
  const start = padAt + (hasPriority ? PRIORITY_BYTES : 0)
  if (start === 0) return { type, flags, streamId, length, payload: rawPayload }
  if (start > length) return new Violation(ErrorCode.frameSize, 'a frame too short for its flags')
  const end = length - (padAt === 0 ? 0 : (rawPayload[0] as number))
  if (end < start) return new Violation(ErrorCode.protocol, 'more padding than payload')
  // Priorities are ignored (§5.3.2), but a self-dependency is invalid (RFC 7540 §5.3.1).
  if (hasPriority && readUint31(rawPayload, padAt) === streamId) {
    return new Violation(ErrorCode.protocol, `stream ${streamId} depends on itself`)
  }
  return { type, flags, streamId, length, payload: rawPayload.subarray(start, end) }
}
