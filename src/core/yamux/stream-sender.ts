import { assert } from '#std/assert.ts'
import { ByteQueue } from '#std/byte-queue.ts'
import { SendWindow } from './flow-control.ts'
import { HEADER_BYTES } from './frame.ts'
import type { Sender, SendScheduler } from './send-scheduler.ts'

/** What a sender needs from its stream. */
export interface SenderStream {
  /**
   * Returns true if a frame may be sent now. If not, the stream calls `resume` once the SYN backlog
   * has a free slot.
   */
  ensureOpened(): boolean
  sendData(payload: Uint8Array): void
  sendFin(): void
  /** Called when all written bytes are sent and more may be written. */
  drained(): void
  onQueueChanged(queuedBytes: number): void
  /** Called whenever the queue is empty after a wait. */
  onQueueEmpty(): void
  /** Called when queued bytes have waited too long for the link. */
  onStalled(): void
}

/**
 * Bytes per RTT that a low-volume ("sparse") stream may send ahead of the queued streams, like a
 * new flow in fq_codel (RFC 8290 §4.1). Enough for a request, keystroke or event. A stream is
 * sparse if it has not had to queue.
 */
const SPARSE_FLOW_BYTES = 2_048

/**
 * The sending half of a stream. Bytes wait for three things, in this order:
 *
 *     write ──▶ ( queue ) ──▶ slot? ─────▶ link? ─────────▶ window? ──▶ data frame
 *     end ─────▶ after it     AckBacklog   SendScheduler   SendWindow
 *                             resume       sendNextFrame   onCredit     ◀── what ends the wait
 *
 * Callbacks may reenter this class. So each step rereads the state, and a payload is dequeued only
 * when its frame is written.
 */
export class StreamSender implements Sender {
  private readonly stream: SenderStream
  private readonly scheduler: SendScheduler
  private readonly sendWindow = new SendWindow()
  private readonly queue = new ByteQueue()
  /** `ending` means that `end` was called and FIN follows the queued bytes. */
  private phase: 'open' | 'ending' | 'ended' = 'open'
  /** True if the last `write` returned false, so `drained` must be called. */
  private wantsDrain = false
  /** True while the stream is waiting for a free slot in the SYN backlog. */
  private isWaitingForSlot = false
  /**
   * Bytes that this stream may still send ahead of queued streams. Refilled to SPARSE_FLOW_BYTES
   * once the session has delivered `sparseQuotaRenewsAtBytes` in total.
   */
  private sparseBytes = 0
  private sparseQuotaRenewsAtBytes = 0

  constructor(stream: SenderStream, scheduler: SendScheduler) {
    this.stream = stream
    this.scheduler = scheduler
  }

  get queuedBytes(): number {
    return this.queue.byteLength
  }

  get needsCredit(): boolean {
    return this.queue.byteLength > this.sendWindow.available
  }

  get hasBackpressure(): boolean {
    return this.wantsDrain || this.queue.byteLength > 0
  }

  /** Accepts all bytes. Returns false if the writer should wait for `drained`. */
  write(bytes: Uint8Array): boolean {
    assert(this.phase === 'open', 'write must not be called after end')
    if (this.canSendDirectly(bytes.length)) this.sendData(bytes)
    else this.enqueue(bytes)
    return this.checkBackpressure()
  }

  /** Like `write`, for a buffer that the caller reuses after this returns. */
  writeBorrowed(bytes: Uint8Array): boolean {
    assert(this.phase === 'open', 'writeBorrowed must not be called after end')
    if (this.canSendDirectly(bytes.length)) this.sendData(bytes)
    else this.enqueue(new Uint8Array(bytes))
    return this.checkBackpressure()
  }

  end(): void {
    if (this.phase !== 'open') return
    this.phase = 'ending'
    if (this.queue.byteLength === 0) this.sendFin()
  }

  /** Drops the queued bytes. Called when the stream has closed. */
  abandon(): void {
    this.phase = 'ended'
    this.wantsDrain = false
    this.queue.clear()
    this.scheduler.dequeue(this)
  }

  onCredit(byteCount: number): void {
    this.sendWindow.grant(byteCount)
    if (this.queue.byteLength > 0 || this.wantsDrain) this.resume()
  }

  /** Resumes sending after waiting for a backlog slot or for credit. */
  resume(): void {
    this.isWaitingForSlot = false
    this.flushUnscheduled()
    this.stream.onQueueChanged(this.queue.byteLength)
    this.finishOrReschedule()
  }

  sendNextFrame(): void {
    const { inFlightLimit } = this.scheduler
    this.flushQueue(inFlightLimit.frameBytes)
    this.stream.onQueueChanged(this.queue.byteLength)
    this.sparseBytes = 0
    this.sparseQuotaRenewsAtBytes = inFlightLimit.sentBytes
    if (this.queue.byteLength > 0) this.joinScheduler()
    else this.finishOrReschedule()
  }

  onStalled(): void {
    if (this.queue.byteLength > 0) this.stream.onStalled()
  }

  /** True if nothing is queued and the next byte could be sent immediately. */
  private get isWritable(): boolean {
    if (this.queue.byteLength > 0 || this.sendWindow.available === 0) return false
    return !this.scheduler.isFull || this.mayBypassQueue()
  }

  private enqueue(bytes: Uint8Array): void {
    this.queue.push(bytes)
    this.flushUnscheduled()
    this.stream.onQueueChanged(this.queue.byteLength)
  }

  /**
   * Sends queued bytes without waiting for the scheduler, if the link is free or the stream may
   * bypass the queue.
   */
  private flushUnscheduled(): void {
    if (!this.scheduler.isBusy) return this.flushQueue(Infinity)
    if (this.scheduler.has(this) || !this.mayBypassQueue()) return
    const { byteLength } = this.queue
    this.flushQueue(this.sparseBytes, true)
    this.sparseBytes -= byteLength - this.queue.byteLength
  }

  private mayBypassQueue(): boolean {
    const { inFlightLimit, isCongested } = this.scheduler
    if (inFlightLimit.deliveredBytes >= this.sparseQuotaRenewsAtBytes) {
      this.sparseBytes = SPARSE_FLOW_BYTES
      this.sparseQuotaRenewsAtBytes = inFlightLimit.sentBytes + 1
    }
    return this.sparseBytes > 0 && !isCongested
  }

  /** Returns true if more may be written. Otherwise arranges for `drained` to be called. */
  private checkBackpressure(): boolean {
    this.wantsDrain = !this.isWritable
    if (this.wantsDrain) this.joinScheduler()
    return !this.wantsDrain
  }

  /** Returns true if the bytes fit in one frame that can be sent now, bypassing the queue. */
  private canSendDirectly(byteCount: number): boolean {
    return (
      byteCount > 0 &&
      byteCount <= this.scheduler.inFlightLimit.frameBytes &&
      this.queue.byteLength === 0 &&
      !this.scheduler.isBusy &&
      this.mayOpen() &&
      byteCount <= this.sendWindow.available
    )
  }

  private flushQueue(bytesMax: number, isSparse = false): void {
    const { scheduler } = this
    let remainingBytes = bytesMax
    while (
      remainingBytes > 0 &&
      this.queue.byteLength > 0 &&
      !(isSparse ? scheduler.isCongested : scheduler.isFull)
    ) {
      if (!this.mayOpen() || this.sendWindow.available === 0) return
      const frameBytes = Math.min(
        remainingBytes,
        this.sendWindow.available,
        scheduler.inFlightLimit.frameBytes,
      )
      const payload = this.queue.shift(frameBytes)
      remainingBytes -= payload.length
      this.sendData(payload, isSparse)
    }
  }

  private mayOpen(): boolean {
    this.isWaitingForSlot = !this.stream.ensureOpened()
    return !this.isWaitingForSlot
  }

  private sendData(payload: Uint8Array, isSparse = false): void {
    this.sendWindow.take(payload.length)
    this.stream.sendData(payload)
    this.scheduler.inFlightLimit.onSent(HEADER_BYTES + payload.length, isSparse)
  }

  private sendFin(): void {
    if (!this.mayOpen()) return
    this.phase = 'ended'
    this.stream.sendFin()
  }

  /** Sends FIN or calls `drained` if the queue is empty. Otherwise waits for the scheduler. */
  private finishOrReschedule(): void {
    if (this.phase === 'ending' && this.queue.byteLength === 0) {
      this.sendFin()
    } else if (this.wantsDrain && this.isWritable) {
      this.wantsDrain = false
      if (this.phase === 'open') this.stream.drained()
    } else {
      this.joinScheduler()
    }
    if (this.queue.byteLength === 0) this.stream.onQueueEmpty()
  }

  /**
   * Joins the scheduler's queue if the stream has work and is able to send. A blocked stream must
   * stay out, or the scheduler would loop on it forever.
   */
  private joinScheduler(): void {
    const hasWork = this.queue.byteLength > 0 || this.wantsDrain
    if (hasWork && !this.isWaitingForSlot && this.sendWindow.available > 0)
      this.scheduler.enqueue(this)
  }
}
