import { assert } from '#std/assert.ts'
import type { BufferHolder } from '#std/receive-budget.ts'
import { ChunkCoalescer } from '#std/chunk-coalescer.ts'
import { ABANDONED_REQUESTS_MAX, RESET_DELIVERY_TIMEOUT_MS, type SessionConfig } from './config.ts'
import { YamuxError } from './errors.ts'
import { ReceiveWindow } from './flow-control.ts'
import type { WindowOwner } from './flow-control.ts'
import type { LateFrameAllowance } from './flood-guard.ts'
import { Flag, RESET_CODE_BASE, TypeAndFlags, ResetReason } from './frame.ts'
import type { FrameWriter } from './frame.ts'
import type { StreamOpener, AckBacklog } from './ack-backlog.ts'
import type { SendScheduler } from './send-scheduler.ts'
import { QueueCharge } from './queue-charge.ts'
import { encodeReset } from './reset-text.ts'
import { TRANSITIONS } from './stream-state.ts'
import type { StreamEvent, StreamState } from './stream-state.ts'
import { StreamSender } from './stream-sender.ts'
import type { SenderStream } from './stream-sender.ts'
import type { Stream, StreamHandler } from './stream.ts'

/** Writes a stream's frames, and is notified when this side resets a stream because of an error. */
export interface StreamWriter extends FrameWriter {
  /**
   * Returns the current time, on the same clock as `nowMs`. It gives link measurements an accurate
   * start time. If omitted, the last `nowMs` is used.
   */
  clockMs?(): number
  onStreamAborted?(error: YamuxError): void
  /** Called when a stream is abandoned after a long wait for the peer to acknowledge others. */
  onPeerOverloaded?(): void
}

/** State and services shared by all streams in a session. */
export interface StreamOwner extends WindowOwner {
  readonly config: SessionConfig
  readonly writer: StreamWriter
  readonly ackBacklog: AckBacklog
  readonly scheduler: SendScheduler
  readonly lateFrames: LateFrameAllowance
  /** The number of requests whose pending reset waits for the peer's credit. */
  abandonedCount: number
  /** The current time in milliseconds, as last passed in by the session's caller. */
  readonly nowMs: number
  /**
   * Adjusts the session's count of buffered bytes. An increase may exceed the limit and reset any
   * stream, including the calling one.
   */
  trackBuffered(byteCount: number): void
  /** Reports that a stream is finished and is only waiting for its peer. */
  onStreamFinished(): void
  /** Removes a stream that was closed or reset. */
  remove(streamId: number, wasFinished: boolean): void
}

/**
 * Frames below TINY_FRAME_BYTES cost far more memory to buffer than their payload. A slow consumer
 * gets up to TINY_FRAMES_MAX of them individually, and later ones are coalesced. Coalesced bytes
 * are flushed when they fill a buffer, when the consumer catches up, or on the next tick.
 */
const TINY_FRAME_BYTES = 16
const TINY_FRAMES_MAX = 1_024

/**
 * Number of control frames that may still be in flight when this side closes a stream: the peer's
 * ACK, confirmation, FIN and RST.
 */
const LATE_CONTROL_FRAMES = 4

/** A reset that waits for the stream's queued bytes. */
interface PendingReset {
  readonly reason: number
  readonly text: string | undefined
  readonly deadlineMs: number
  /** The queued bytes count against the buffer limits, since no consumer answers for them now. */
  readonly chargedBytes: number
  readonly isCounted: boolean
}

/**
 * The session's implementation of a stream. Both local calls and the peer's frames drive the state
 * table in stream-state.ts. StreamSender handles outgoing bytes.
 */
export class MuxStream implements Stream, StreamOpener, SenderStream, BufferHolder {
  readonly id: number
  client = ''
  isOpenEnded = false
  isRequest = false
  isResumePath = false
  hasCallerHeader = false
  isQueueCharged = true
  isAckDeferred = false
  isAgentBusy = false
  backlogEntry: StreamOpener['backlogEntry']
  slot: StreamOpener['slot']
  nextInBucket: MuxStream | undefined
  verifiedCaller: string | undefined
  lastProgressAtMs = 0
  private readonly host: StreamOwner
  private readonly sender: StreamSender
  private readonly receiveWindow: ReceiveWindow
  private handler: StreamHandler | undefined
  private state: StreamState
  private receivedByteCount = 0
  private sentByteCount = 0
  /** Coalesces tiny frames. Created when the consumer falls behind. */
  private coalescer: ChunkCoalescer | undefined
  /** Created when written bytes first have to wait. */
  private queueCharge: QueueCharge | undefined
  private hasConfirmed = false
  /** Set by `finish`: FIN follows the written bytes, and received bytes are dropped. */
  private isFinishing = false
  /**
   * True once the stream has no data left to send: `finish` has sent its FIN, or the peer has fully
   * closed the stream.
   */
  private isFinished = false
  /** Deadline of the open or half-close timeout, at which `tick` resets the stream. */
  private deadlineMs = Infinity
  private pendingReset: PendingReset | undefined
  private readonly isOpenedLocally: boolean

  /** `state` is `idle` for a stream opened locally, and `offered` for one opened by the peer. */
  constructor(host: StreamOwner, id: number, state: 'idle' | 'offered') {
    this.host = host
    this.id = id
    this.state = state
    this.isOpenedLocally = state === 'idle'
    this.sender = new StreamSender(this, host.scheduler)
    this.receiveWindow = new ReceiveWindow(host)
  }

  get isClosed(): boolean {
    return this.state === 'closed' || this.state === 'reset'
  }

  /** Whether the stream is closed, or is only waiting for the peer to close it. */
  get isComplete(): boolean {
    return this.isClosed || this.isFinished
  }

  get transferredBytes(): number {
    return this.receivedByteCount + this.sentByteCount
  }

  get hasBackpressure(): boolean {
    return this.bufferedBytes > 0 || this.sender.hasBackpressure
  }

  get peerEnded(): boolean {
    return this.state === 'peerEnded' || this.state === 'closed'
  }

  get peerSupportsResetText(): boolean {
    return this.host.config.peerSupportsResetText === true
  }

  get peerSupportsResetCodes(): boolean {
    return this.isResumePath || this.host.config.peerSupportsResetCodes === true
  }

  get receivedBytes(): number {
    return this.receivedByteCount
  }

  get queuedBytes(): number {
    return this.sender.queuedBytes
  }

  get bufferedBytes(): number {
    return this.isClosed ? 0 : this.chargedBytes
  }

  /** True until the SYN is sent. Until then, frames with this ID are for an unknown stream. */
  get isIdle(): boolean {
    return this.state === 'idle'
  }

  get overdue(): Stream['overdue'] {
    if (!this.host.ackBacklog.isOverdue(this)) return this.isAgentBusy ? 'relayed' : undefined
    return this.isIdle ? 'unsent' : 'unacknowledged'
  }

  // Stream: called by the consumer.

  attach(handler: StreamHandler): void {
    this.handler = handler
  }

  redeliver(bytes: Uint8Array): void {
    if (!this.isClosed) this.handler?.data(bytes)
  }

  flushOpen(): void {
    if (this.state === 'idle' && this.claimSlot()) this.sendSyn()
  }

  write(bytes: Uint8Array): boolean {
    return this.isWritable && this.sender.write(bytes)
  }

  writeBorrowed(bytes: Uint8Array): boolean {
    return this.isWritable && this.sender.writeBorrowed(bytes)
  }

  end(): void {
    if (this.pendingReset === undefined) this.sender.end()
  }

  finish(): void {
    if (this.isClosed || this.pendingReset !== undefined) return
    this.isFinishing = true
    this.handler = undefined
    this.renewHalfCloseTimeout()
    this.sender.end()
    this.completeGracefulClose()
  }

  reset(text?: string, resetCode?: number): void {
    if (this.isClosed) return
    this.sendRst(this.encodeResetCode(resetCode) ?? ResetReason.none, text)
    this.close('aborted')
  }

  resetAfterData(text?: string, resetCode?: number): void {
    if (this.isClosed || this.pendingReset !== undefined) return
    const { host, queuedBytes } = this
    if (this.isIdle || host.ackBacklog.isOverdue(this)) return this.reset(text, resetCode)
    const isCounted = this.isRequest && this.receivedByteCount === 0 && this.sender.needsCredit
    if (isCounted && host.abandonedCount >= ABANDONED_REQUESTS_MAX.large) return this.reset()
    if (isCounted) host.abandonedCount += 1
    this.releaseQueueCharge()
    this.handler = undefined
    this.pendingReset = {
      reason: this.encodeResetCode(resetCode) ?? ResetReason.afterData,
      text,
      deadlineMs: host.nowMs + RESET_DELIVERY_TIMEOUT_MS,
      chargedBytes: queuedBytes,
      isCounted,
    }
    this.lastProgressAtMs = host.nowMs
    if (queuedBytes === 0) this.sendPendingReset()
    else host.trackBuffered(queuedBytes)
  }

  decline(text?: string, kind: 'declined' | 'forbidden' = 'declined'): void {
    if (this.isClosed) return
    this.sendRst(ResetReason[kind], text)
    this.close('aborted')
  }

  confirm(): void {
    if (!this.isClosed) this.host.writer.appendControlFrame(TypeAndFlags.windowUpdate, this.id, 0)
  }

  reportUnresponsive(): void {
    if (!this.isResumePath || this.isClosed || this.isIdle) return
    const { peerOpensStreamsForClients, peerSupportsOutageReports } = this.host.config
    if (peerOpensStreamsForClients !== true && peerSupportsOutageReports !== true) return
    this.host.writer.appendControlFrame(TypeAndFlags.unresponsive, this.id, 0)
  }

  consumed(byteCount: number): void {
    if (this.isClosed) return
    const credit = this.receiveWindow.consume(byteCount, this.client)
    this.host.trackBuffered(-byteCount)
    this.renewHalfCloseTimeout()
    if (credit > 0 && this.state !== 'peerEnded') {
      this.host.writer.appendControlFrame(TypeAndFlags.windowUpdate, this.id, credit)
    }
    if (byteCount > 0 && this.bufferedBytes > 0) this.lastProgressAtMs = this.host.nowMs
    if (this.receiveWindow.bufferedBytes === this.coalescer?.pendingBytes) this.flushCoalesced()
  }

  // Frames from the peer.

  /** Called for every frame from the peer, since any frame counts as an ACK. */
  onPeerFrame(): void {
    if (this.state !== 'opening' && this.state !== 'openingEnded') return
    this.transition('answered')
    this.deadlineMs = Infinity
    this.renewHalfCloseTimeout()
    this.host.ackBacklog.release(this, 'acknowledged')
    this.handler?.opened?.()
  }

  /** Reserves window space at the start of a data frame. Returns false if it exceeds the window. */
  reserve(byteCount: number): boolean {
    return this.receiveWindow.reserve(byteCount)
  }

  /**
   * Delivers a chunk of payload. After `finish` or the peer's FIN, the chunk is dropped. Data after
   * a FIN is not a protocol error, because a Go peer may close a stream while still writing to it.
   */
  deliver(bytes: Uint8Array): void {
    if (this.isClosed || this.peerEnded || this.isFinishing) return
    const isBehind = this.receiveWindow.bufferedBytes > 0
    if (!isBehind) this.lastProgressAtMs = this.host.nowMs
    this.receiveWindow.deliver(bytes.length)
    this.receivedByteCount += bytes.length
    this.renewHalfCloseTimeout()
    this.host.trackBuffered(bytes.length)
    if (this.isClosed) return
    if (isBehind) this.coalescer ??= new ChunkCoalescer(TINY_FRAME_BYTES, TINY_FRAMES_MAX)
    const { coalescer } = this
    const chunk = coalescer === undefined ? bytes : coalescer.add(bytes, isBehind)
    if (chunk !== undefined || coalescer?.isFull === true) this.flushCoalesced()
    if (chunk !== undefined && !this.isClosed) this.handler?.data(chunk)
  }

  /**
   * Handles a zero-credit window update, by which the peer confirms that it has reached the
   * service. Returns false if it is a duplicate.
   */
  onPeerConfirmed(): boolean {
    if (this.hasConfirmed) return false
    this.hasConfirmed = true
    this.handler?.confirmed?.()
    return true
  }

  onCredit(byteCount: number): void {
    this.sender.onCredit(byteCount)
    if (this.isClosed) return
    // New credit shows that the peer is still delivering the bytes it received.
    if (this.isFinishing) this.renewHalfCloseTimeout()
    this.handler?.onCredit?.()
  }

  /** Handles the peer's FIN. Returns false if it is a duplicate. */
  onPeerFin(): boolean {
    if (this.state === 'offered') this.handler?.onEarlyEnd?.()
    this.flushCoalesced()
    if (this.isClosed) return true
    const nextState = TRANSITIONS[this.state].peerFin
    if (nextState === 'violation') return false
    if (nextState === 'closed') this.close('peerFin')
    else this.transition('peerFin')
    this.handler?.end()
    if (this.host.config.peerSupportsHalfClose !== false || this.isClosed) return true
    // The peer cannot half-close, so nothing will read what this side writes from now on.
    const { handler } = this
    this.finish()
    this.markFinished()
    handler?.reset(new YamuxError('ended'))
    return true
  }

  /** Handles the peer's RST. `hasAck` means that the frame also carried an ACK. */
  onPeerRst(hasAck: boolean, reason: number, text?: string): void {
    this.flushCoalesced()
    if (this.isClosed) return
    const wasAccepted = hasAck || this.slot === undefined
    const code = wasAccepted ? this.toErrorCode(reason) : 'refused'
    const hasCode = code === 'reset' && reason >= RESET_CODE_BASE && reason < 2 * RESET_CODE_BASE
    const resetCode = hasCode ? reason - RESET_CODE_BASE : undefined
    // A code takes the place of `afterData`. In the response's direction, it is the service's.
    const isFromService = hasCode && this.isOpenedLocally && !this.isResumePath
    const isAfterData = reason === ResetReason.afterData || isFromService
    this.close('peerRst')
    this.handler?.reset(new YamuxError(code, text, { resetCode, isAfterData }))
  }

  // Called by the session.

  /** Sends ACK once the stream has been accepted. */
  acknowledge(): void {
    if (this.state !== 'offered') return
    assert(this.handler !== undefined, 'an accepted stream must have a handler')
    this.transition('ackSent')
    this.host.writer.appendControlFrame(TypeAndFlags.ack, this.id, 0)
  }

  /** Resets the stream because of a local error, and notifies the handler. */
  fail(error: YamuxError): void {
    if (this.isClosed) return
    const { resetCode, message } = error
    this.sendRst(resetCode === undefined ? ResetReason.none : RESET_CODE_BASE + resetCode, message)
    this.host.writer.onStreamAborted?.(error)
    this.abortLocally(error)
  }

  evict(limit: 'own' | 'budget'): void {
    const code = limit === 'own' ? 'held-too-much' : 'budget-spent'
    const limitName =
      limit === 'own' ? 'upstream.limits.max_buffered_bytes' : this.host.config.budgetName
    this.fail(new YamuxError(code, `unread bytes exceed ${limitName}`, { client: this.client }))
  }

  /** Aborts the stream locally, without sending a frame to the peer. */
  abortLocally(error: YamuxError): void {
    if (this.isClosed) return
    this.close('aborted')
    this.handler?.reset(error)
  }

  onUnresponsive(error: YamuxError): void {
    if (!this.isClosed) this.handler?.onUnresponsive?.(error)
  }

  tick(nowMs: number, hasDeadline: boolean): void {
    this.flushCoalesced()
    if (!hasDeadline) return
    if (nowMs >= (this.pendingReset?.deadlineMs ?? Infinity)) return this.sendPendingReset()
    if (nowMs < this.deadlineMs) return
    const isHalfClosing = this.state === 'localEnded' || this.isFinishing
    this.fail(new YamuxError(isHalfClosing ? 'half-close-timeout' : 'open-timeout'))
  }

  /** Called when the SYN backlog has a free slot for this stream. */
  openNow(): void {
    this.flushOpen()
    this.sender.resume()
  }

  // Called by StreamSender.

  /** Returns true if a data frame may be sent. The first one carries SYN. */
  ensureOpened(): boolean {
    if (this.state === 'offered') this.acknowledge()
    return this.state !== 'idle' || this.claimSlot()
  }

  sendData(payload: Uint8Array): void {
    let flags = 0
    if (this.state === 'idle') {
      this.transition('synSent')
      flags = Flag.syn | this.extensionFlags
    }
    this.sentByteCount += payload.length
    this.host.writer.data(flags, this.id, payload)
    if (this.isFinishing) this.renewHalfCloseTimeout()
  }

  /** Sends FIN in its own frame, because Go peers process a data frame's FIN before its payload. */
  sendFin(): void {
    if (this.state === 'idle') this.sendSyn()
    this.host.writer.appendControlFrame(TypeAndFlags.fin, this.id, 0)
    if (TRANSITIONS[this.state].finSent === 'closed') {
      this.close('finSent')
    } else {
      this.transition('finSent')
      this.renewHalfCloseTimeout()
      this.completeGracefulClose()
    }
  }

  drained(): void {
    this.handler?.drain()
  }

  onQueueChanged(queuedBytes: number): void {
    const { config, nowMs } = this.host
    if (queuedBytes > 0 && this.isQueueCharged && config.budget !== undefined)
      this.queueCharge ??= new QueueCharge(this, config.budget)
    this.queueCharge?.update(this.isQueueCharged ? queuedBytes : 0, nowMs)
  }

  onQueueEmpty(): void {
    this.sendPendingReset()
  }

  onStalled(): void {
    this.fail(new YamuxError('write-stalled'))
  }

  // State accessors and transitions.

  private get isWritable(): boolean {
    return !this.isClosed && !this.isFinishing && this.pendingReset === undefined
  }

  private get chargedBytes(): number {
    return this.receiveWindow.bufferedBytes + (this.pendingReset?.chargedBytes ?? 0)
  }

  private get extensionFlags(): number {
    return (this.isResumePath ? Flag.resumePath : 0) | (this.hasCallerHeader ? Flag.caller : 0)
  }

  private flushCoalesced(): void {
    const { coalescer } = this
    if (coalescer === undefined || coalescer.pendingBytes === 0 || this.isClosed) return
    const bytes = coalescer.flush()
    this.handler?.data(bytes)
  }

  private releaseQueueCharge(): void {
    this.isQueueCharged = false
    this.queueCharge?.release()
    this.queueCharge = undefined
  }

  private sendSyn(): void {
    this.transition('synSent')
    this.host.writer.appendControlFrame(TypeAndFlags.syn | this.extensionFlags, this.id, 0)
  }

  private sendRst(reason: number = ResetReason.none, text = ''): void {
    const { writer } = this.host
    if (this.state === 'idle') return
    if (text === '' || !this.peerSupportsResetText)
      writer.appendControlFrame(TypeAndFlags.rst, this.id, reason)
    else writer.data(Flag.rst, this.id, encodeReset(reason, text))
  }

  private sendPendingReset(): void {
    if (this.pendingReset === undefined || this.isClosed) return
    this.sendRst(this.pendingReset.reason, this.pendingReset.text)
    this.close('aborted')
  }

  /** Returns the RST reason for a reset code, if there is one and the peer supports it. */
  private encodeResetCode(resetCode: number | undefined): number | undefined {
    const hasCode = resetCode !== undefined && this.peerSupportsResetCodes
    return hasCode ? RESET_CODE_BASE + resetCode : undefined
  }

  private toErrorCode(reason: number): 'declined' | 'forbidden' | 'ended' | 'reset' {
    if (reason === ResetReason.declined && this.receivedByteCount === 0) return 'declined'
    if (reason === ResetReason.forbidden && this.receivedByteCount === 0) return 'forbidden'
    return reason === ResetReason.ended && this.peerEnded ? 'ended' : 'reset'
  }

  /**
   * Completes a graceful close after FIN was sent. Sends RST with ResetReason.ended if the peer
   * supports it. Otherwise waits for the peer to deliver the bytes it has received.
   */
  private completeGracefulClose(): void {
    const hasSentFin = this.state === 'localEnded' || this.state === 'openingEnded'
    if (!this.isFinishing || !hasSentFin) return
    if (this.host.config.peerSupportsGracefulClose !== true) return this.markFinished()
    this.sendRst(ResetReason.ended)
    this.close('aborted')
  }

  private markFinished(): void {
    if (this.isFinished || this.isClosed) return
    this.isFinished = true
    this.host.onStreamFinished()
    this.renewHalfCloseTimeout()
  }

  private claimSlot(): boolean {
    if (this.deadlineMs === Infinity) {
      this.deadlineMs = this.host.nowMs + this.host.config.openTimeoutMs
    }
    return this.host.ackBacklog.acquireSlot(this)
  }

  /**
   * Restarts a half-closed stream's idle timeout on any activity, since a response may take hours.
   */
  private renewHalfCloseTimeout(): void {
    if (this.state !== 'localEnded' && !this.isFinishing) return
    const { gracefulCloseTimeoutMs, halfCloseTimeoutMs } = this.host.config
    const timeoutMs = this.isFinishing ? gracefulCloseTimeoutMs : halfCloseTimeoutMs
    this.deadlineMs = this.host.nowMs + timeoutMs
  }

  private transition(event: StreamEvent): void {
    const nextState = TRANSITIONS[this.state][event]
    if (nextState === 'never' || nextState === 'violation')
      assert(false, `invalid event ${event} in stream state ${this.state}`)
    this.state = nextState
  }

  /**
   * Closes the stream. Its SYN backlog slot is released last, because that synchronously opens
   * other streams.
   */
  private close(event: StreamEvent): void {
    const lateBytes = event === 'aborted' && !this.peerEnded ? this.receiveWindow.availableBytes : 0
    this.host.lateFrames.addAllowance(lateBytes + LATE_CONTROL_FRAMES, this.host.nowMs)
    this.transition(event)
    this.sender.abandon()
    if (this.pendingReset?.isCounted === true) this.host.abandonedCount -= 1
    this.releaseQueueCharge()
    this.host.trackBuffered(-this.chargedBytes)
    if (this.receiveWindow.grownBytes > 0) this.host.growWindow(-this.receiveWindow.grownBytes)
    this.host.remove(this.id, this.isFinished)
    if (this.host.ackBacklog.isOverdue(this)) this.host.writer.onPeerOverloaded?.()
    this.host.ackBacklog.release(this, 'closed')
  }
}
