import { assert, unreachable } from '#std/assert.ts'
import { parseClosePayload } from './close.ts'
import { createViolationError, WebSocketError } from './error.ts'
import {
  CONTROL_BIT,
  CONTROL_PAYLOAD_BYTES_MAX,
  FINAL_BIT,
  LENGTH_16,
  LENGTH_64,
  MASK_BIT,
  Opcode,
  RESERVED_BITS,
} from './frame.ts'
import type { WebSocketRole } from './frame.ts'
import { applyMask } from './mask.ts'

/** Receives decoded frames. Called synchronously from `push`. */
export interface WebSocketHandler {
  /** Unmasked data of a binary message. Never empty, and always a view into the pushed bytes. */
  payload(bytes: Uint8Array): void
  /** Called for an empty binary message. */
  onEmptyMessage(): void
  /**
   * An empty data frame within a fragmented message. `isLast` is true if it ends a non-empty
   * message.
   */
  onEmptyFragment(isLast: boolean): void
  /** Called for a ping frame. The handler may retain the payload. */
  ping(payload: Uint8Array): void
  /** A pong, which may be unsolicited (RFC 6455 §5.5.3). */
  pong(): void
  /**
   * Called for a Close frame, with CloseCode.noStatus if it had no code. No further callbacks
   * follow.
   */
  closed(closeCode: number, reason: string): void
  /** Called when the peer violates the protocol. No further callbacks follow. */
  onViolation(error: WebSocketError): void
}

type DecoderState =
  | 'lead'
  | 'length-16'
  | 'length-high'
  | 'length-low'
  | 'mask'
  | 'payload'
  | 'control'
  | 'over'

/**
 * A streaming decoder and validator for WebSocket frames (RFC 6455). Messages are not reassembled,
 * because their boundaries do not matter here: data is unmasked in place and emitted as it arrives.
 *
 *                 ┌───────────▶ length-16 ────────────┐
 *                 │126                                ▼
 *     ┌────▶ lead ┼──────────────────────────────────▶┬──▶ mask ──▶┬──▶ payload ──┐
 *     │           │127                                ▲            └──▶ control ──┤
 *     │           └─▶ length-high ─▶ length-low ──────┘                           │
 *     └───────────────────────────────────────────────────────────────────────────┘
 *
 * After a Close, a violation or `stop`, the state is `over` and nothing more is decoded. Server
 * frames are unmasked, which is treated as a mask of zero.
 */
export class WebSocketDecoder {
  private readonly handler: WebSocketHandler
  private readonly expectsMaskedFrames: boolean
  private readonly messageBytesMax: number
  private state: DecoderState = 'lead'
  private chunk: Uint8Array = EMPTY
  private offset = 0
  /** The integer being read, and how many of its bytes have arrived. */
  private value = 0
  private valueBytes = 0

  /** The opcode, remaining length and mask of the frame being decoded. */
  private opcode: number = Opcode.continuation
  private remainingBytes = 0
  private mask = 0
  private controlPayload: Uint8Array = EMPTY

  /** Whether a fragmented message is in progress, and its size so far. */
  private isInFragmentedMessage = false
  private messageBytes = 0

  /** `messageBytesMax` must be below 4 GiB. */
  constructor(role: WebSocketRole, messageBytesMax: number, handler: WebSocketHandler) {
    assert(messageBytesMax < 0x1_00_00_00_00, 'messageBytesMax must be below 4 GiB')
    this.expectsMaskedFrames = role === 'server'
    this.messageBytesMax = messageBytesMax
    this.handler = handler
  }

  /**
   * Decodes the next bytes, which may be split anywhere. They are modified in place, and ownership
   * passes to the handler.
   */
  push(bytes: Uint8Array): void {
    this.chunk = bytes
    this.offset = 0
    while (this.step());
    // Release the chunk, so that an idle connection does not retain it.
    this.chunk = EMPTY
  }

  /** Ignores all further bytes. */
  stop(): void {
    this.state = 'over'
  }

  /** Decodes the next part of a frame. Returns false if more bytes are needed. */
  private step(): boolean {
    switch (this.state) {
      case 'lead':
        return this.readBaseHeader()
      case 'length-16':
        return this.readLength16()
      case 'length-high':
        return this.readLengthHigh()
      case 'length-low':
        return this.readLengthLow()
      case 'mask':
        return this.readMask()
      case 'payload':
        return this.readPayload()
      case 'control':
        return this.readControlFrame()
      case 'over':
        return false
      default:
        return unreachable(this.state)
    }
  }

  /** Reads a big-endian integer into `value`. Returns false if more bytes are needed. */
  private readUint(byteCount: number): boolean {
    if (this.valueBytes === 0) this.value = 0
    while (this.valueBytes < byteCount) {
      if (this.offset === this.chunk.length) return false
      this.value = ((this.value << 8) | (this.chunk[this.offset] as number)) >>> 0
      this.offset += 1
      this.valueBytes += 1
    }
    this.valueBytes = 0
    return true
  }

  private readBaseHeader(): boolean {
    if (!this.readUint(2)) return false
    const firstByte = this.value >>> 8
    const secondByte = this.value & 0xff
    const error = this.validateBaseHeader(firstByte, secondByte)
    if (error !== undefined) return this.fail(error)
    this.opcode = firstByte & 0x0f
    if ((this.opcode & CONTROL_BIT) === 0) {
      if (this.opcode === Opcode.binary) this.messageBytes = 0
      this.isInFragmentedMessage = (firstByte & FINAL_BIT) === 0
    }
    const length = secondByte & ~MASK_BIT
    if (length === LENGTH_16) this.state = 'length-16'
    else if (length === LENGTH_64) this.state = 'length-high'
    else return this.setPayloadLength(length)
    return true
  }

  /** Validates the first two bytes of a frame (RFC 6455 §5.2 to §5.5). */
  private validateBaseHeader(firstByte: number, secondByte: number): WebSocketError | undefined {
    if ((firstByte & RESERVED_BITS) !== 0)
      return createViolationError('protocol', 'a reserved bit is set')
    if (((secondByte & MASK_BIT) !== 0) !== this.expectsMaskedFrames) {
      return createViolationError(
        'protocol',
        this.expectsMaskedFrames
          ? 'client frames must be masked'
          : 'server frames must not be masked',
      )
    }
    const isFinal = (firstByte & FINAL_BIT) !== 0
    switch (firstByte & 0x0f) {
      case Opcode.continuation:
        return this.isInFragmentedMessage
          ? undefined
          : createViolationError('protocol', 'continuation frame without a preceding message')
      case Opcode.binary:
        return this.isInFragmentedMessage
          ? createViolationError(
              'protocol',
              'a new message started before the previous message ended',
            )
          : undefined
      case Opcode.text:
        return this.isInFragmentedMessage
          ? createViolationError(
              'protocol',
              'a new message started before the previous message ended',
            )
          : createViolationError('unsupported-data', 'text messages are not supported')
      case Opcode.close:
      case Opcode.ping:
      case Opcode.pong:
        if (!isFinal) return createViolationError('protocol', 'a control frame is fragmented')
        return (secondByte & ~MASK_BIT) > CONTROL_PAYLOAD_BYTES_MAX
          ? createViolationError('protocol', 'a control frame is too long')
          : undefined
      default:
        return createViolationError('protocol', 'reserved opcode')
    }
  }

  private readLength16(): boolean {
    if (!this.readUint(2)) return false
    return this.value < LENGTH_16
      ? this.fail(nonMinimalLengthError())
      : this.setPayloadLength(this.value)
  }

  private readLengthHigh(): boolean {
    if (!this.readUint(4)) return false
    if (this.value > 0x7f_ff_ff_ff) {
      return this.fail(
        createViolationError('protocol', 'the most significant bit of the payload length is set'),
      )
    }
    if (this.value > 0) return this.fail(messageTooBigError())
    this.state = 'length-low'
    return true
  }

  private readLengthLow(): boolean {
    if (!this.readUint(4)) return false
    return this.value <= 0xff_ff
      ? this.fail(nonMinimalLengthError())
      : this.setPayloadLength(this.value)
  }

  private setPayloadLength(length: number): boolean {
    this.remainingBytes = length
    if ((this.opcode & CONTROL_BIT) === 0) {
      this.messageBytes += length
      if (this.messageBytes > this.messageBytesMax) return this.fail(messageTooBigError())
    } else {
      this.controlPayload = new Uint8Array(length)
    }
    if (this.expectsMaskedFrames) this.state = 'mask'
    else this.beginPayload(0)
    return true
  }

  private readMask(): boolean {
    if (!this.readUint(4)) return false
    this.beginPayload(this.value)
    return true
  }

  private beginPayload(mask: number): void {
    this.mask = mask
    if ((this.opcode & CONTROL_BIT) !== 0) this.state = 'control'
    else if (this.remainingBytes > 0) this.state = 'payload'
    else this.endEmptyFrame()
  }

  private endEmptyFrame(): void {
    this.state = 'lead'
    if (!this.isInFragmentedMessage && this.messageBytes === 0) this.handler.onEmptyMessage()
    else this.handler.onEmptyFragment(!this.isInFragmentedMessage)
  }

  private readPayload(): boolean {
    const { chunk, offset } = this
    if (offset === chunk.length) return false
    const end = Math.min(chunk.length, offset + this.remainingBytes)
    const bytes = offset === 0 && end === chunk.length ? chunk : chunk.subarray(offset, end)
    this.offset = end
    this.remainingBytes -= bytes.length
    if (this.mask !== 0) this.mask = applyMask(bytes, this.mask)
    if (this.remainingBytes === 0) this.state = 'lead'
    this.handler.payload(bytes)
    return true
  }

  /** Control frames are buffered, because they are short and must be handled whole. */
  private readControlFrame(): boolean {
    const { chunk, offset, controlPayload } = this
    const end = Math.min(chunk.length, offset + this.remainingBytes)
    controlPayload.set(chunk.subarray(offset, end), controlPayload.length - this.remainingBytes)
    this.remainingBytes -= end - offset
    this.offset = end
    if (this.remainingBytes > 0) return false
    applyMask(controlPayload, this.mask)
    this.controlPayload = EMPTY
    this.state = 'lead'
    if (this.opcode === Opcode.ping) this.handler.ping(controlPayload)
    else if (this.opcode === Opcode.close) return this.handleClose(controlPayload)
    else this.handler.pong()
    return true
  }

  private handleClose(payload: Uint8Array): boolean {
    const closeFrame = parseClosePayload(payload)
    if (closeFrame instanceof WebSocketError) return this.fail(closeFrame)
    this.state = 'over'
    this.handler.closed(closeFrame.closeCode, closeFrame.reason)
    return false
  }

  private fail(error: WebSocketError): false {
    this.state = 'over'
    this.handler.onViolation(error)
    return false
  }
}

function nonMinimalLengthError(): WebSocketError {
  return createViolationError('protocol', 'the payload length is not minimally encoded')
}

function messageTooBigError(): WebSocketError {
  return createViolationError('message-too-big', 'the message exceeds the size limit')
}

const EMPTY = new Uint8Array(0)
