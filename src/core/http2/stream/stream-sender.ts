import type { RawHeaders } from '../../http/headers.ts'
import { assert } from '#std/assert.ts'
import { ByteQueue } from '#std/byte-queue.ts'
import type { FloodGuard } from '../flood-guard.ts'
import type { FrameWriter } from '../frame/frame-writer.ts'
import { NO_BYTES, PAYLOAD_BYTES_MAX, UINT31_MAX } from '../frame/frame.ts'
import { appendHeaders } from '../message.ts'
import type { Sender, SendScheduler } from './send-scheduler.ts'

/** Connection-level state shared by all stream senders. */
export interface SenderOwner {
  readonly writer: FrameWriter
  readonly scheduler: SendScheduler
  readonly floodGuard: FloodGuard
  clockMs(): number
  sendHeaders(streamId: number, headerList: RawHeaders, isLast: boolean): void
}

export interface SenderHandler {
  readonly id: number
  drained(): void
  /** Called after END_STREAM has been sent. */
  onEndSent(): void
}

/**
 * Protects against the data dribble attack: if the peer's window limits a DATA frame to less than
 * this size, the resulting WINDOW_UPDATEs count against the flood limit.
 */
const TINY_FRAME_BYTES = 256

/** The sending half of a stream: its queue, send window and END_STREAM handling. */
export class StreamSender implements Sender {
  private readonly host: SenderOwner
  private readonly stream: SenderHandler
  private readonly queue = new ByteQueue()
  /**
   * The stream's send window. It can go negative if the peer lowers SETTINGS_INITIAL_WINDOW_SIZE
   * (RFC 9113 §6.9.2).
   */
  private windowBytes: number
  /** The trailers to send, which may be empty. Undefined until `end` is called. */
  private trailers: RawHeaders | undefined
  private needsDrain = false
  /** When data was first queued or last sent. */
  private lastProgressAtMs = 0

  constructor(host: SenderOwner, stream: SenderHandler, windowBytes: number) {
    this.host = host
    this.stream = stream
    this.windowBytes = windowBytes
  }

  get queuedBytes(): number {
    return this.queue.byteLength
  }

  write(bytes: Uint8Array): boolean {
    assert(this.trailers === undefined, 'write() was called after end()')
    if (this.queuedBytes === 0 && bytes.length === 0) return true
    if (this.canSendNow(bytes)) {
      this.send(bytes, false)
      return true
    }
    this.enqueue(bytes)
    this.needsDrain = this.queuedBytes > 0
    return !this.needsDrain
  }

  end(trailers: Readonly<RawHeaders>, lastChunk: Uint8Array): void {
    assert(this.trailers === undefined, 'end() was called twice')
    this.trailers = appendHeaders([], trailers)
    const hasTrailers = this.trailers.length > 0
    if (lastChunk.length > 0) {
      if (!this.canSendNow(lastChunk)) return this.enqueue(lastChunk)
      this.send(lastChunk, !hasTrailers)
    } else if (this.queuedBytes > 0) return
    else if (!hasTrailers) this.host.writer.data(this.stream.id, NO_BYTES, true)
    this.sendTrailers(this.trailers)
  }

  /**
   * Adjusts the send window. Returns false on overflow (§6.9.1). The caller must run the scheduler.
   */
  grantCredit(byteCount: number): boolean {
    this.windowBytes += byteCount
    this.schedule()
    return this.windowBytes <= UINT31_MAX
  }

  /**
   * Returns how long the stream's queued data has been stalled. Time spent waiting behind other
   * streams does not count while the connection is making progress.
   */
  stalledMs(nowMs: number): number {
    if (this.queuedBytes === 0) return 0
    const connectionProgressMs =
      this.windowBytes > 0 ? this.host.scheduler.lastProgressAtMs : this.lastProgressAtMs
    return nowMs - Math.max(this.lastProgressAtMs, connectionProgressMs)
  }

  /** Discards all queued data. */
  clear(): void {
    if (this.queuedBytes === 0) return
    this.queue.clear()
    this.host.scheduler.dequeue(this)
  }

  sendNextFrame(): void {
    if (this.windowBytes <= 0) return
    const { trailers, sendableBytes } = this
    const bytes = this.queue.shift(sendableBytes)
    const isEmpty = this.queuedBytes === 0
    this.lastProgressAtMs = this.host.clockMs()
    this.host.scheduler.lastProgressAtMs = this.lastProgressAtMs
    this.send(bytes, isEmpty && trailers?.length === 0)
    if (!isEmpty) {
      this.schedule()
    } else if (trailers !== undefined) {
      this.sendTrailers(trailers)
    } else if (this.needsDrain) {
      this.needsDrain = false
      this.stream.drained()
    }
  }

  private get sendableBytes(): number {
    return Math.min(this.windowBytes, this.host.scheduler.windowBytes, PAYLOAD_BYTES_MAX)
  }

  /** Whether the bytes fit in one frame that can be sent immediately. */
  private canSendNow({ length }: Uint8Array): boolean {
    return this.queuedBytes === 0 && !this.host.scheduler.isBusy && length <= this.sendableBytes
  }

  private enqueue(bytes: Uint8Array): void {
    if (this.queuedBytes === 0) this.lastProgressAtMs = this.host.clockMs()
    this.queue.push(bytes)
    this.schedule()
    this.host.scheduler.run()
  }

  private schedule(): void {
    if (this.queuedBytes > 0 && this.windowBytes > 0) this.host.scheduler.enqueue(this)
  }

  private send(bytes: Uint8Array, isLast: boolean): void {
    const { host } = this
    if (bytes.length >= TINY_FRAME_BYTES || bytes.length < this.sendableBytes)
      host.floodGuard.recordDataSent()
    this.windowBytes -= bytes.length
    host.scheduler.windowBytes -= bytes.length
    host.writer.data(this.stream.id, bytes, isLast)
  }

  /** Sends the trailers, if any. Otherwise the last DATA frame already carried END_STREAM. */
  private sendTrailers(trailers: RawHeaders): void {
    if (trailers.length > 0) this.host.sendHeaders(this.stream.id, trailers, true)
    this.stream.onEndSent()
  }
}
