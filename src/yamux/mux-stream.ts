import { assert } from '../std/assert.ts'
import type { Holder } from '../std/held-budget.ts'
import { SmallPieces } from '../std/small-pieces.ts'
import type { SessionConfig } from './config.ts'
import { YamuxError } from './errors.ts'
import { ReceiveWindow } from './flow-control.ts'
import type { WindowHost } from './flow-control.ts'
import type { LateFrames } from './flood-guard.ts'
import { Flag, RESET_CODE_BASE, TypeAndFlags, ResetReason } from './frame.ts'
import type { FrameWriter } from './frame.ts'
import type { Opener, AckBacklog } from './ack-backlog.ts'
import type { SendScheduler } from './send-scheduler.ts'
import { encodeReset } from './reset-text.ts'
import { TRANSITIONS } from './stream-state.ts'
import type { StreamEvent, StreamState } from './stream-state.ts'
import { StreamSender } from './stream-sender.ts'
import type { SenderStream } from './stream-sender.ts'
import type { Stream, StreamHandler } from './stream.ts'

/** Writes the frames of a stream, and reports streams that this side reset. */
export interface StreamWriter extends FrameWriter {
  /**
   * The time on the clock of `nowMs`, for measurements of the link that begin in a call of a
   * stream. Without it they use the last `nowMs`.
   */
  clockMs?(): number
  gaveUp?(error: YamuxError): void
}

/** Shared by the streams of a session. */
export interface StreamHost extends WindowHost {
  readonly config: SessionConfig
  readonly writer: StreamWriter
  readonly gate: AckBacklog
  readonly line: SendScheduler
  readonly late: LateFrames
  /** The time of the last call from the host, in milliseconds. */
  readonly nowMs: number
  /** Counts unconsumed bytes. More of them may evict any stream, also the caller. */
  hold(byteCount: number): void
  /** Reports that a stream is finished: it only waits for its peer. */
  finished(): void
  /** Forgets a stream that was closed or reset. */
  forget(streamId: number, wasFinished: boolean): void
}

/**
 * Keeping a frame below this size costs far more memory than its payload. A user that is behind
 * gets so many of them one by one. Further ones are joined, and wait until they fill a piece, the
 * user has caught up, or the next tick comes: the user may be waiting for more bytes.
 */
const TINY_BYTES = 16
const TINY_FRAMES_MAX = 1_024

/** ACK, confirmation, FIN and RST may all cross the frame with which this side ends a stream. */
const LATE_CONTROL_FRAMES = 4

/**
 * A stream inside its session. Calls of its user and frames of the peer both go through the table
 * in stream-state.ts. The sender handles outgoing bytes.
 */
export class MuxStream implements Stream, Opener, SenderStream, Holder {
  readonly id: number
  client = ''
  movedMs = 0
  private readonly host: StreamHost
  private readonly sender: StreamSender
  private readonly receiveWindow: ReceiveWindow
  private handler: StreamHandler | undefined
  private state: StreamState
  private received = 0
  /** Created when the user falls behind. */
  private pieces: SmallPieces | undefined
  private hasSlot = false
  private hasConfirmed = false
  /** FIN follows the written bytes, and received bytes are dropped. */
  private isFinishing = false
  /** That FIN was sent, or the peer has closed the stream: nothing is in flight on the stream. */
  private isFinished = false
  /** The time at which the stream is reset unless the peer sends something; see `tick`. */
  private deadlineMs = Infinity

  /** `idle`: opened on this side. `offered`: opened by the peer. */
  constructor(host: StreamHost, id: number, state: 'idle' | 'offered') {
    this.host = host
    this.id = id
    this.state = state
    this.sender = new StreamSender(this, host.line)
    this.receiveWindow = new ReceiveWindow(host)
  }

  get isClosed(): boolean {
    return this.state === 'closed' || this.state === 'reset'
  }

  get peerEnded(): boolean {
    return this.state === 'peerEnded' || this.state === 'closed'
  }

  get peerReadsReasons(): boolean {
    return this.host.config.peerReadsReasons === true
  }

  get peerReadsResetCodes(): boolean {
    return this.host.config.peerReadsResetCodes === true
  }

  get receivedBytes(): number {
    return this.received
  }

  get queuedBytes(): number {
    return this.sender.queuedBytes
  }

  get heldBytes(): number {
    return this.isClosed ? 0 : this.receiveWindow.heldBytes
  }

  /** Whether the peer does not know the stream yet, and its frames are for an unknown one. */
  get isIdle(): boolean {
    return this.state === 'idle'
  }

  // Calls of the user.

  attach(handler: StreamHandler): void {
    this.handler = handler
  }

  flushOpen(): void {
    if (this.state === 'idle' && this.claimSlot()) this.sendSyn()
  }

  write(bytes: Uint8Array): boolean {
    return this.isWritable && this.sender.write(bytes)
  }

  writeLent(bytes: Uint8Array): boolean {
    return this.isWritable && this.sender.writeLent(bytes)
  }

  end(): void {
    this.sender.end()
  }

  finish(): void {
    if (this.isClosed) return
    this.isFinishing = true
    this.handler = undefined
    this.renewHalfClose()
    this.sender.end()
    this.finishNow()
  }

  reset(text?: string, resetCode?: number): void {
    if (this.isClosed) return
    const hasCode = resetCode !== undefined && this.peerReadsResetCodes
    this.sendRst(hasCode ? RESET_CODE_BASE + resetCode : ResetReason.none, text)
    this.leave('aborted')
  }

  decline(text?: string, kind: 'declined' | 'forbidden' = 'declined'): void {
    if (this.isClosed) return
    this.sendRst(ResetReason[kind], text)
    this.leave('aborted')
  }

  confirm(): void {
    if (!this.isClosed) this.host.writer.control(TypeAndFlags.windowUpdate, this.id, 0)
  }

  consumed(byteCount: number): void {
    if (this.isClosed) return
    const credit = this.receiveWindow.consume(byteCount)
    this.host.hold(-byteCount)
    this.renewHalfClose()
    if (credit > 0 && this.state !== 'peerEnded') {
      this.host.writer.control(TypeAndFlags.windowUpdate, this.id, credit)
    }
    if (byteCount > 0 && this.heldBytes > 0) this.movedMs = this.host.nowMs
    if (this.receiveWindow.heldBytes === this.pieces?.gatheredBytes) this.passGathered()
  }

  // Frames of the peer.

  /** Any frame of the peer counts as ACK. */
  answered(): void {
    if (this.state !== 'opening' && this.state !== 'openingEnded') return
    this.advance('answered')
    this.deadlineMs = Infinity
    this.renewHalfClose()
    this.releaseSlot()
    this.handler?.opened?.()
  }

  /** A data frame begins. Returns false if it exceeds the window. */
  reserve(byteCount: number): boolean {
    return this.receiveWindow.reserve(byteCount)
  }

  /**
   * A part of a payload. It is dropped after `finish`, and after the peer's FIN: a Go program may
   * close a stream while it writes to it, which must not end the session.
   */
  deliver(bytes: Uint8Array): void {
    if (this.isClosed || this.peerEnded || this.isFinishing) return
    const isBehind = this.receiveWindow.heldBytes > 0
    if (!isBehind) this.movedMs = this.host.nowMs
    this.receiveWindow.deliver(bytes.length)
    this.received += bytes.length
    this.renewHalfClose()
    this.host.hold(bytes.length)
    if (this.isClosed) return
    if (isBehind) this.pieces ??= new SmallPieces(TINY_BYTES, TINY_FRAMES_MAX)
    const { pieces } = this
    const piece = pieces === undefined ? bytes : pieces.add(bytes, isBehind)
    if (piece !== undefined || pieces?.isFull === true) this.passGathered()
    if (piece !== undefined && !this.isClosed) this.handler?.data(piece)
  }

  /** A window update without credit. Returns false if it is not the first one. */
  peerConfirmed(): boolean {
    if (this.hasConfirmed) return false
    this.hasConfirmed = true
    this.handler?.confirmed?.()
    return true
  }

  granted(byteCount: number): void {
    this.sender.granted(byteCount)
    // The credit shows that the peer still delivers received bytes.
    if (this.isFinishing && !this.isClosed) this.renewHalfClose()
  }

  /** The peer's FIN, after its data. Returns false for a second one. */
  peerFin(): boolean {
    this.passGathered()
    if (this.isClosed) return true
    const next = TRANSITIONS[this.state].peerFin
    if (next === 'violation') return false
    if (next === 'closed') this.leave('peerFin')
    else this.advance('peerFin')
    this.handler?.end()
    if (this.host.config.peerHalfCloses !== false || this.isClosed) return true
    // The peer has closed the whole stream: what this side still writes has no reader.
    const { handler } = this
    this.finish()
    this.countAsFinished()
    handler?.reset(new YamuxError('ended'))
    return true
  }

  /** `hasAnswered`: the peer accepted the stream, with this frame at the latest. */
  peerRst(hasAnswered: boolean, reason: number, text?: string): void {
    this.passGathered()
    if (this.isClosed) return
    const isTaken = hasAnswered || !this.hasSlot
    const code = isTaken ? this.meaningOf(reason) : 'refused'
    const hasCode = code === 'reset' && reason >= RESET_CODE_BASE && reason < 2 * RESET_CODE_BASE
    const resetCode = hasCode ? reason - RESET_CODE_BASE : undefined
    this.leave('peerRst')
    this.handler?.reset(new YamuxError(code, text, { resetCode }))
  }

  // Calls of the session.

  /** The owner accepted the stream: sends ACK. */
  acknowledge(): void {
    if (this.state !== 'offered') return
    assert(this.handler !== undefined, 'an accepted stream is given a handler at once')
    this.advance('ackSent')
    this.host.writer.control(TypeAndFlags.ack, this.id, 0)
  }

  /** Resets the stream for a reason of this side, and reports it to the user. */
  fail(error: YamuxError): void {
    if (this.isClosed) return
    this.sendRst(ResetReason.none, error.message)
    this.host.writer.gaveUp?.(error)
    this.lose(error)
  }

  evict(limit: 'own' | 'budget'): void {
    const code = limit === 'own' ? 'held-too-much' : 'budget-spent'
    const name = limit === 'own' ? this.host.config.heldBytesName : 'limits.max_buffered_bytes'
    this.fail(new YamuxError(code, `unread bytes exceed ${name}`, { client: this.client }))
  }

  /** Ends the stream without a frame to the peer. */
  lose(error: YamuxError): void {
    if (this.isClosed) return
    this.leave('aborted')
    this.handler?.reset(error)
  }

  silent(error: YamuxError): void {
    if (!this.isClosed) this.handler?.silent?.(error)
  }

  tick(nowMs: number, hasDeadline: boolean): void {
    this.passGathered()
    if (!hasDeadline || nowMs < this.deadlineMs) return
    const isEnding = this.state === 'localEnded' || this.isFinishing
    this.fail(new YamuxError(isEnding ? 'half-close-timeout' : 'open-timeout'))
  }

  /** A slot for a SYN is free. */
  openNow(): void {
    this.flushOpen()
    this.sender.resume()
  }

  // Calls of the sender.

  /** Whether a data frame may be sent. The first one carries SYN. */
  ensureOpened(): boolean {
    if (this.state === 'offered') this.acknowledge()
    return this.state !== 'idle' || this.claimSlot()
  }

  sendData(payload: Uint8Array): void {
    let flags = 0
    if (this.state === 'idle') {
      this.advance('synSent')
      flags = Flag.syn
    }
    this.host.writer.data(flags, this.id, payload)
    if (this.isFinishing) this.renewHalfClose()
  }

  /** Sends FIN in its own frame: Go peers process the FIN of a data frame before its payload. */
  sendFin(): void {
    if (this.state === 'idle') this.sendSyn()
    this.host.writer.control(TypeAndFlags.fin, this.id, 0)
    if (TRANSITIONS[this.state].finSent === 'closed') {
      this.leave('finSent')
    } else {
      this.advance('finSent')
      this.renewHalfClose()
      this.finishNow()
    }
  }

  drained(): void {
    this.handler?.drain()
  }

  stalled(): void {
    this.fail(new YamuxError('write-stalled'))
  }

  // State.

  private get isWritable(): boolean {
    return !this.isClosed && !this.isFinishing
  }

  private passGathered(): void {
    const { pieces } = this
    if (pieces === undefined || pieces.gatheredBytes === 0 || this.isClosed) return
    const bytes = pieces.flush()
    this.handler?.data(bytes)
  }

  private sendSyn(): void {
    this.advance('synSent')
    this.host.writer.control(TypeAndFlags.syn, this.id, 0)
  }

  private sendRst(reason: number = ResetReason.none, text = ''): void {
    const { writer } = this.host
    if (this.state === 'idle') return
    if (text === '' || !this.peerReadsReasons) writer.control(TypeAndFlags.rst, this.id, reason)
    else writer.data(Flag.rst, this.id, encodeReset(reason, text))
  }

  private meaningOf(reason: number): 'declined' | 'forbidden' | 'ended' | 'reset' {
    if (reason === ResetReason.declined && this.received === 0) return 'declined'
    if (reason === ResetReason.forbidden && this.received === 0) return 'forbidden'
    return reason === ResetReason.ended && this.peerEnded ? 'ended' : 'reset'
  }

  /** Peers that know `ended` get it after FIN. Others get time to deliver the received bytes. */
  private finishNow(): void {
    const hasSentFin = this.state === 'localEnded' || this.state === 'openingEnded'
    if (!this.isFinishing || !hasSentFin) return
    if (this.host.config.peerReadsEnded !== true) return this.countAsFinished()
    this.sendRst(ResetReason.ended)
    this.leave('aborted')
  }

  private countAsFinished(): void {
    if (this.isFinished || this.isClosed) return
    this.isFinished = true
    this.host.finished()
    this.renewHalfClose()
  }

  private claimSlot(): boolean {
    if (this.deadlineMs === Infinity) {
      this.deadlineMs = this.host.nowMs + this.host.config.openTimeoutMs
    }
    this.hasSlot ||= this.host.gate.claim(this)
    return this.hasSlot
  }

  private releaseSlot(): void {
    if (!this.hasSlot) return
    this.hasSlot = false
    this.host.gate.release()
  }

  /** Extends the life of a half-closed stream after any activity: a response may take hours. */
  private renewHalfClose(): void {
    if (this.state !== 'localEnded' && !this.isFinishing) return
    const { finishTimeoutMs, halfCloseTimeoutMs } = this.host.config
    const silenceMs = this.isFinishing ? finishTimeoutMs : halfCloseTimeoutMs
    this.deadlineMs = this.host.nowMs + silenceMs
  }

  private advance(event: StreamEvent): void {
    const next = TRANSITIONS[this.state][event]
    assert(next !== 'never' && next !== 'violation', `no ${event} while ${this.state}`)
    this.state = next
  }

  /** Closes the stream. The slot is released last, because that opens other streams. */
  private leave(event: StreamEvent): void {
    const lateBytes = event === 'aborted' && !this.peerEnded ? this.receiveWindow.leftBytes : 0
    this.host.late.expect(lateBytes + LATE_CONTROL_FRAMES, this.host.nowMs)
    this.advance(event)
    this.sender.abandon()
    this.host.hold(-this.receiveWindow.heldBytes)
    if (this.receiveWindow.grownBytes > 0) this.host.growWindow(-this.receiveWindow.grownBytes)
    this.host.forget(this.id, this.isFinished)
    this.host.gate.leave(this)
    this.releaseSlot()
  }
}
