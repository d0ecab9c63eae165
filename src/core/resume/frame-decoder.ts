import { CONTROL_BYTES_MAX, FrameType, HEADER_BYTES } from './frame.ts'

/** Receives decoded frames. Each method returns false to report a protocol violation. */
export interface FrameHandler {
  /** Called with each part of a payload, as a view into the pushed bytes. */
  onPayload(bytes: Uint8Array, isReplay: boolean): boolean
  onControl(type: number, body: readonly number[]): boolean
}

/** Decodes a path's frames from chunks that are split at any boundary. */
export class FrameDecoder {
  private readonly handler: FrameHandler
  private headerBytes = 0
  private type = 0
  private remainingBytes = 0
  private body: number[] = []

  constructor(handler: FrameHandler) {
    this.handler = handler
  }

  /** Returns false after a protocol violation. The decoder must not be used again then. */
  push(bytes: Uint8Array): boolean {
    for (let at = 0; at < bytes.length;) {
      if (this.headerBytes < HEADER_BYTES) {
        this.readHeaderByte(bytes[at++] as number)
      } else if (this.hasPayload) {
        const part = bytes.subarray(at, at + this.remainingBytes)
        at += part.length
        this.remainingBytes -= part.length
        if (!this.handler.onPayload(part, this.type === FrameType.replay)) return false
      } else {
        if (this.remainingBytes > CONTROL_BYTES_MAX) return false
        this.body.push(bytes[at++] as number)
        this.remainingBytes -= 1
      }
      const isComplete = this.headerBytes === HEADER_BYTES && this.remainingBytes === 0
      if (isComplete && !this.completeFrame()) return false
    }
    return true
  }

  private get hasPayload(): boolean {
    return this.type === FrameType.data || this.type === FrameType.replay
  }

  private readHeaderByte(byte: number): void {
    if (this.headerBytes === 0) this.type = byte
    else this.remainingBytes = this.remainingBytes * 256 + byte
    this.headerBytes += 1
  }

  private completeFrame(): boolean {
    this.headerBytes = 0
    if (this.hasPayload) return true
    const { body } = this
    this.body = []
    return this.handler.onControl(this.type, body)
  }
}
