import { assert } from '../std/assert.ts'
import { ByteQueue } from '../std/byte-queue.ts'
import { SendWindow } from './flow-control.ts'
import { HEADER_BYTES } from './frame.ts'
import type { Sender, SendScheduler } from './send-scheduler.ts'

/** The part of its stream that a sender needs. */
export interface SenderStream {
  /** Whether a frame may be sent. If not, the stream calls `resume` once it may. */
  ensureOpened(): boolean
  sendData(payload: Uint8Array): void
  sendFin(): void
  /** All written bytes were sent, and more may be written. */
  drained(): void
  /** Bytes have waited for the link for too long. */
  stalled(): void
}

/**
 * A stream that has not had to wait may send this much in each round trip ahead of the waiting
 * ones, as a new flow does in fq_codel (RFC 8290 §4.1): a request, a keystroke, an event.
 */
const SPARSE_BYTES = 2_048

/**
 * The outgoing half of a stream. Bytes wait for three things, in this order:
 *
 *     write ──▶ ( queue ) ──▶ slot? ─────▶ link? ─────────▶ window? ──▶ data frame
 *     end ─────▶ after it     AckBacklog   SendScheduler   SendWindow
 *                             resume       takeTurn        granted      ◀── what ends the wait
 *
 * Called functions may call back. So each step reads the state again, and a payload is removed from
 * the queue only when its frame is written.
 */
export class StreamSender implements Sender {
  private readonly stream: SenderStream
  private readonly line: SendScheduler
  private readonly window = new SendWindow()
  private readonly queue = new ByteQueue()
  /** `ending`: `end` was called, and FIN follows the queue. */
  private phase: 'open' | 'ending' | 'ended' = 'open'
  /** The last `write` returned false, so `drained` must follow. */
  private wantsDrain = false
  /** The stream waits for a slot for its SYN, not for the link. */
  private isHeld = false
  /** The rest of SPARSE_BYTES. It is renewed when the session has delivered `renewalBytes`. */
  private sparseBytes = 0
  private renewalBytes = 0

  constructor(stream: SenderStream, line: SendScheduler) {
    this.stream = stream
    this.line = line
  }

  get queuedBytes(): number {
    return this.queue.byteLength
  }

  /** Accepts all bytes. Returns false if the writer should wait for `drained`. */
  write(bytes: Uint8Array): boolean {
    assert(this.phase === 'open', 'nothing is written after the end')
    if (this.leavesWhole(bytes.length)) this.sendData(bytes)
    else this.enqueue(bytes)
    return this.askForDrain()
  }

  /** Like `write`, for bytes that change after this returns. */
  writeLent(bytes: Uint8Array): boolean {
    assert(this.phase === 'open', 'nothing is written after the end')
    if (this.leavesWhole(bytes.length)) this.sendData(bytes)
    else this.enqueue(new Uint8Array(bytes))
    return this.askForDrain()
  }

  end(): void {
    if (this.phase !== 'open') return
    this.phase = 'ending'
    if (this.queue.byteLength === 0) this.sendFin()
  }

  /** The stream has ended: drops the queue. */
  abandon(): void {
    this.phase = 'ended'
    this.wantsDrain = false
    this.queue.clear()
    this.line.leave(this)
  }

  granted(byteCount: number): void {
    this.window.grant(byteCount)
    if (this.queue.byteLength > 0 || this.wantsDrain) this.resume()
  }

  /** Continues after a wait for a slot or for credit. */
  resume(): void {
    this.isHeld = false
    this.pumpOutOfTurn()
    this.settle()
  }

  takeTurn(): void {
    const { flight } = this.line
    this.pump(flight.frameBytes)
    this.sparseBytes = 0
    this.renewalBytes = flight.sentBytes
    if (this.queue.byteLength > 0) this.joinLine()
    else this.settle()
  }

  stalled(): void {
    if (this.queue.byteLength > 0) this.stream.stalled()
  }

  /** Whether nothing is queued and the next byte could be sent. */
  private get isWritable(): boolean {
    if (this.queue.byteLength > 0 || this.window.available === 0) return false
    return !this.line.isFull || this.mayOvertake()
  }

  private enqueue(bytes: Uint8Array): void {
    this.queue.push(bytes)
    this.pumpOutOfTurn()
  }

  /** Sends what need not wait in the line. */
  private pumpOutOfTurn(): void {
    if (!this.line.isBusy) return this.pump(Infinity)
    if (this.line.has(this) || !this.mayOvertake()) return
    const { byteLength } = this.queue
    this.pump(this.sparseBytes, true)
    this.sparseBytes -= byteLength - this.queue.byteLength
  }

  private mayOvertake(): boolean {
    const { flight, isCongested } = this.line
    if (flight.deliveredBytes >= this.renewalBytes) {
      this.sparseBytes = SPARSE_BYTES
      this.renewalBytes = flight.sentBytes + 1
    }
    return this.sparseBytes > 0 && !isCongested
  }

  /** Whether more may be written. If not, `drained` follows. */
  private askForDrain(): boolean {
    this.wantsDrain = !this.isWritable
    if (this.wantsDrain) this.joinLine()
    return !this.wantsDrain
  }

  /** Whether the bytes fit into one frame that can be sent now, without the queue. */
  private leavesWhole(byteCount: number): boolean {
    return (
      byteCount > 0 &&
      byteCount <= this.line.flight.frameBytes &&
      this.queue.byteLength === 0 &&
      !this.line.isBusy &&
      this.mayOpen() &&
      byteCount <= this.window.available
    )
  }

  private pump(bytesMax: number, isSparse = false): void {
    const { line } = this
    let left = bytesMax
    while (left > 0 && this.queue.byteLength > 0 && !(isSparse ? line.isCongested : line.isFull)) {
      if (!this.mayOpen() || this.window.available === 0) return
      const frameBytes = Math.min(left, this.window.available, line.flight.frameBytes)
      const payload = this.queue.shift(frameBytes)
      left -= payload.length
      this.sendData(payload, isSparse)
    }
  }

  private mayOpen(): boolean {
    this.isHeld = !this.stream.ensureOpened()
    return !this.isHeld
  }

  private sendData(payload: Uint8Array, isSparse = false): void {
    this.window.take(payload.length)
    this.stream.sendData(payload)
    this.line.flight.sent(HEADER_BYTES + payload.length, isSparse)
  }

  private sendFin(): void {
    if (!this.mayOpen()) return
    this.phase = 'ended'
    this.stream.sendFin()
  }

  /** Sends FIN or reports `drained` if the queue is empty, else waits. */
  private settle(): void {
    if (this.phase === 'ending' && this.queue.byteLength === 0) {
      this.sendFin()
    } else if (this.wantsDrain && this.isWritable) {
      this.wantsDrain = false
      if (this.phase === 'open') this.stream.drained()
    } else {
      this.joinLine()
    }
  }

  /** Joins the line only if a turn would help. Otherwise the line would never become empty. */
  private joinLine(): void {
    const wants = this.queue.byteLength > 0 || this.wantsDrain
    if (wants && !this.isHeld && this.window.available > 0) this.line.join(this)
  }
}
