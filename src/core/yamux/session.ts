import type { AckBacklog } from './ack-backlog.ts'
import { assert } from '#std/assert.ts'
import type { SessionConfig } from './config.ts'
import { FrameDecoder } from './decoder.ts'
import { toGoAwayCode, YamuxError } from './errors.ts'
import { FloodGuard } from './flood-guard.ts'
import type { FloodKind } from './flood-guard.ts'
import {
  Flag,
  FrameType,
  GoAwayCode,
  HEADER_BYTES,
  INITIAL_WINDOW_BYTES,
  TypeAndFlags,
  ResetReason,
} from './frame.ts'
import { KeepAlive } from './keep-alive.ts'
import type { MuxStream, StreamWriter } from './mux-stream.ts'
import { ResetTextReader } from './reset-text.ts'
import { StreamSet } from './stream-set.ts'
import type { Stream, StreamHandler } from './stream.ts'

/** Callbacks from a session to its owner. They are called synchronously and must not throw. */
export interface SessionOwner extends StreamWriter {
  /** Called when the peer opens a stream. Attach a handler or reset the stream before returning. */
  onStreamAccepted(stream: Stream): void
  /** Called at most once, when the peer stops accepting new streams. Open streams continue. */
  peerGoAway(): void
  /** Called for each signal frame from the peer. */
  onSignal?(signal: number, value: number): void
  /**
   * Called when the peer declines a stream because its service is unreachable, before the stream's
   * handler is notified.
   */
  onServiceUnreachable?(): void
  /**
   * Called when the peer becomes unresponsive and the session keeps its streams open. The streams'
   * handlers are notified first.
   */
  onUnresponsive?(cause: YamuxError): void
  /**
   * Called when an unresponsive peer recovers. Any GoAway that it sent during the outage is handled
   * first.
   */
  onResumed?(): void
  /**
   * The final callback, called exactly once when the session closes, after all stream handlers have
   * been notified.
   */
  closed(error: YamuxError): void
}

/**
 * A window update with less credit than this counts as a no-op frame. All known implementations
 * grant more.
 */
const NOOP_CREDIT_BYTES = 1_024

/** The ping value reserved for the ping sent at the start of an outage (see pings.ts). */
const OUTAGE_PING = 1

/** After an outage, streams get this long to make progress before their deadlines apply again. */
const RECOVERY_GRACE_MS = 10_000

/**
 * A sans-I/O yamux session: it takes bytes and `nowMs`, and produces frames.
 *
 *     receive ──▶ FrameDecoder ──▶ Session ──▶ MuxStream ──▶ StreamHandler
 *                                     │            │
 *     tick ─▶ KeepAlive, deadlines ───┴────────────┴──▶ SessionOwner (writes frames)
 *
 * Protocol errors from the peer end a stream or the session, and never throw.
 *
 * Two timeouts watch the peer. The short keep-alive timeout marks the peer as unresponsive: no new
 * streams are opened, and existing ones wait with their deadlines suspended. The longer outage
 * timeout closes the session.
 *
 *     open ──keep-alive timeout──▶ unresponsive ──outageTimeoutMs, or no stream left──▶ closed
 *       ▲                                 │
 *       └──the pong to OUTAGE_PING────────┘
 *
 * The outage ends with that pong, not with the first byte. The pong follows everything that the
 * peer sent during the outage, so by then the caller knows whether the peer has abandoned the
 * session.
 */
export class Session {
  private readonly host: SessionOwner
  private readonly streams: StreamSet
  private readonly decoder = new FrameDecoder()
  private readonly keepAlive: KeepAlive
  private readonly floodGuard = new FloodGuard()
  private readonly acceptsStreams: boolean
  /** The stream that receives the current payload, or undefined if the payload is dropped. */
  private receivingStream: MuxStream | undefined
  /** An RST whose reason string is still arriving. The stream is reset once it is complete. */
  private pendingReset: ResetTextReader<{ stream: MuxStream; hasAck: boolean }> | undefined
  private isReceiving = false
  private hasClosed = false
  private isPeerGoingAway = false
  private isGoingAway = false
  private isRefusingStreams = false
  private hasReceivedData = false
  private outageTimeoutMs: number
  /** When the peer became unresponsive. Undefined while it is responsive. */
  private unresponsiveSinceMs: number | undefined
  private resumedAtMs = Number.NEGATIVE_INFINITY
  private readonly rttIntervalMs: number
  /** Total bytes sent as of the last tick. */
  private sentBytesAtLastTick = 0

  constructor(config: SessionConfig, host: SessionOwner, nowMs: number) {
    assert(
      config.windowBytesMax >= INITIAL_WINDOW_BYTES,
      'windowBytesMax must be at least the initial window size',
    )
    this.host = host
    this.acceptsStreams = config.acceptStreams
    this.outageTimeoutMs = config.outageTimeoutMs
    this.rttIntervalMs = config.rttIntervalMs ?? Number.POSITIVE_INFINITY
    this.streams = new StreamSet(config, host, nowMs)
    const { keepAliveIntervalMs, keepAliveTimeoutMs, overload: overloadDetector } = config
    this.keepAlive = new KeepAlive(keepAliveIntervalMs, keepAliveTimeoutMs, nowMs, overloadDetector)
    // Ping before any data is sent, to measure the idle link.
    if (config.rttIntervalMs !== undefined) this.streams.inFlightLimit.sendMarker(nowMs)
  }

  /** The most recent RTT, or undefined before the first pong. */
  get rttMs(): number | undefined {
    return this.streams.inFlightLimit.pings.rttMs
  }

  /** The exponentially weighted moving average of the RTT. */
  get smoothedRttMs(): number | undefined {
    return this.streams.inFlightLimit.pings.smoothedRttMs
  }

  /** When the last byte arrived from the peer. */
  get lastReceivedMs(): number {
    return this.keepAlive.lastReceivedMs
  }

  /** Number of active streams, whichever side opened them. Finished streams do not count. */
  get streamCount(): number {
    return this.streams.activeCount
  }

  /** Returns the streams that `streamCount` counts. */
  getActiveStreams(): MuxStream[] {
    return this.streams.holders().filter(({ isComplete }) => !isComplete)
  }

  /** Whether the maximum number of streams is open. */
  get isFull(): boolean {
    return this.streams.isFull
  }

  /** The new streams that the peer has yet to accept. */
  get backlog(): Pick<AckBacklog, 'size' | 'getWaitMs' | 'isBusy'> {
    return this.streams.ackBacklog
  }

  /** True if `open` would currently return a stream. */
  get canOpenStream(): boolean {
    const isUsable = !this.hasClosed && !this.isPeerGoingAway && !this.isUnresponsive
    return isUsable && !this.streams.isFull && this.streams.hasFreeIds
  }

  /** True while the peer is unresponsive. Stays true if the session closes during the outage. */
  get isUnresponsive(): boolean {
    return this.unresponsiveSinceMs !== undefined
  }

  /** True once the peer has sent GoAway and accepts no more streams. */
  get hasReceivedGoAway(): boolean {
    return this.isPeerGoingAway
  }

  /** True once this side has sent GoAway. */
  get hasSentGoAway(): boolean {
    return this.isGoingAway
  }

  get isClosed(): boolean {
    return this.hasClosed
  }

  /**
   * Processes the peer's next bytes, split at any boundary. Handlers get views into them, so do not
   * modify them afterwards.
   */
  receive(bytes: Uint8Array, nowMs: number): void {
    if (this.hasClosed) return
    const isShortRead =
      bytes.length < HEADER_BYTES && bytes.length !== this.decoder.remainingPayloadBytes
    if (isShortRead && !this.checkFloodLimit(this.isReadingPayload ? 'shortRead' : 'idleShortRead'))
      return
    assert(!this.isReceiving, 'receive must not be called reentrantly')
    this.isReceiving = true
    this.streams.nowMs = nowMs
    this.keepAlive.onReceived(nowMs)
    this.hasReceivedData = true
    this.decoder.push(bytes)
    while (!this.hasClosed) {
      const decodedPart = this.decoder.next()
      if (decodedPart === 'starved') break
      if (decodedPart === 'frame') this.onFrame()
      else this.onPayload()
    }
    this.isReceiving = false
  }

  /** Checks all deadlines. Call it about once a second. */
  tick(nowMs: number): void {
    if (this.hasClosed) return
    this.streams.nowMs = nowMs
    this.floodGuard.tick()
    const { sentBytes, pings, isWindowRttStale } = this.streams.inFlightLimit
    this.keepAlive.onSent(sentBytes > this.sentBytesAtLastTick ? nowMs : pings.sentMs)
    this.sentBytesAtLastTick = sentBytes
    this.selectKeepAliveInterval(nowMs)
    const action = this.keepAlive.tick(nowMs)
    if (this.unresponsiveSinceMs !== undefined) {
      const shouldKeepWaiting =
        this.streams.size > 0 && nowMs - this.unresponsiveSinceMs < this.outageTimeoutMs
      if (!shouldKeepWaiting) this.fail(new YamuxError('keep-alive-timeout'))
    } else if (action === 'dead') {
      this.markUnresponsive(new YamuxError('keep-alive-timeout'), nowMs)
    }
    if (this.hasClosed) return
    const isRttDue = isWindowRttStale || nowMs - pings.sentMs >= this.rttIntervalMs
    if (action === 'ping' || (isRttDue && !this.keepAlive.isSlow))
      this.streams.inFlightLimit.sendMarker(nowMs)
    const hasDeadlines = !this.isUnresponsive && nowMs - this.resumedAtMs >= RECOVERY_GRACE_MS
    if (this.streams.size > 0) this.streams.tick(nowMs, hasDeadlines)
  }

  /**
   * Marks the peer as unresponsive. The session closes with `cause` if it has no streams to keep.
   * It also closes if the peer has never sent anything, since the connection may never have worked.
   */
  markUnresponsive(cause: YamuxError, nowMs: number): void {
    if (this.hasClosed || this.isUnresponsive) return
    if (this.outageTimeoutMs === 0 || !this.hasReceivedData) return this.fail(cause)
    this.unresponsiveSinceMs = nowMs
    this.streams.abortIdleStreams(new YamuxError('refused', undefined, { cause }))
    this.streams.notifyUnresponsive(new YamuxError('session-lost', undefined, { cause }))
    if (this.hasClosed || this.streams.size === 0) {
      this.unresponsiveSinceMs = undefined
      return this.fail(cause)
    }
    this.host.appendControlFrame(TypeAndFlags.ping, 0, OUTAGE_PING)
    this.host.onUnresponsive?.(cause)
  }

  /**
   * Makes the session close as soon as the peer is unresponsive, without waiting for the outage
   * timeout. If the peer is already unresponsive, the session closes now.
   */
  closeWhenUnresponsive(): void {
    this.outageTimeoutMs = 0
    if (this.isUnresponsive) this.fail(new YamuxError('keep-alive-timeout'))
  }

  /**
   * Opens a stream. Its SYN is sent with its first frame. Returns undefined if `canOpenStream` is
   * false.
   */
  open(handler: StreamHandler, nowMs: number): Stream | undefined {
    if (!this.canOpenStream) return undefined
    this.streams.nowMs = nowMs
    this.keepAlive.speedUp(nowMs)
    const stream = this.streams.open()
    stream.attach(handler)
    return stream
  }

  /**
   * Sets whether the transport is congested, in which case writes are queued. Calling it with
   * `true` again reports that the transport has made progress and is not stalled.
   */
  setCongested(isCongested: boolean): void {
    if (!this.hasClosed) this.streams.scheduler.setCongested(isCongested, this.streams.nowMs)
  }

  /** Checks within seconds whether an idle peer is alive, instead of after the idle interval. */
  checkPeer(): void {
    this.keepAlive.speedUp(Number.NEGATIVE_INFINITY)
  }

  /** Whether the stream is open in at least one direction. */
  has(streamId: number): boolean {
    return this.streams.get(streamId) !== undefined
  }

  /** Sends a signal frame. Does nothing if the peer does not support them. */
  sendSignal(signal: number, value = 0): void {
    if (this.hasClosed || this.streams.config.peerSupportsSignals !== true) return
    this.host.appendControlFrame(TypeAndFlags.signal, signal, value)
  }

  /** Sends GoAway and refuses new streams from the peer. Open streams continue. */
  goAway(code: GoAwayCode = GoAwayCode.normal): void {
    this.isRefusingStreams = true
    this.retire(code)
  }

  /** Asks the peer to open no more streams, but still accepts those already in flight. */
  retire(code: GoAwayCode = GoAwayCode.normal): void {
    if (this.hasClosed || this.isGoingAway) return
    this.isGoingAway = true
    this.host.appendControlFrame(TypeAndFlags.goAway, 0, code)
  }

  /**
   * Closes the session. Sends GoAway if `code` is given, then notifies each stream's handler and
   * the session's owner.
   */
  close(code: GoAwayCode | undefined, error: YamuxError): void {
    if (this.hasClosed) return
    this.hasClosed = true
    this.receivingStream = undefined
    if (code !== undefined) this.host.appendControlFrame(TypeAndFlags.goAway, 0, code)
    this.streams.abortIdleStreams(new YamuxError('refused', undefined, { cause: error }))
    this.streams.abortAll(new YamuxError('session-lost', undefined, { cause: error }))
    this.host.closed(error)
  }

  private selectKeepAliveInterval(nowMs: number): void {
    const intervalMs = this.streams.config.idleKeepAliveIntervalMs
    if (intervalMs === undefined) return
    const isIdle = this.streams.size === 0 && !this.isGoingAway && !this.isPeerGoingAway
    if (isIdle) this.keepAlive.slowDown(intervalMs)
    else this.keepAlive.speedUp(nowMs)
  }

  private onFrame(): void {
    const { typeAndFlags, streamId, length } = this.decoder
    switch (typeAndFlags >>> 16) {
      case FrameType.data:
      case FrameType.windowUpdate:
        return this.onStreamFrame(typeAndFlags, streamId, length)
      case FrameType.ping:
        return this.onPing(typeAndFlags, streamId, length)
      case FrameType.goAway:
        return this.onGoAway(length)
      default:
        if (
          typeAndFlags === TypeAndFlags.signal &&
          this.streams.config.peerSupportsSignals === true
        )
          return this.onSignal(streamId, length)
        return this.failProtocol(
          `version ${typeAndFlags >>> 24}, type ${(typeAndFlags >>> 16) & 0xff}`,
        )
    }
  }

  /**
   * Handles a data or window update frame, in this order: SYN, ACK, credit or payload, FIN. RST
   * overrides the rest.
   */
  private onStreamFrame(typeAndFlags: number, streamId: number, length: number): void {
    this.receivingStream = undefined
    if ((typeAndFlags & Flag.syn) !== 0) this.onSyn(streamId, typeAndFlags)
    const stream = this.streams.get(streamId)
    const isData = typeAndFlags >>> 16 === FrameType.data
    if (stream === undefined || stream.isIdle) {
      if (!this.streams.lateFrames.tryConsume(isData ? length : 0, this.streams.nowMs))
        this.checkFloodLimit('noop')
    } else if ((typeAndFlags & Flag.rst) !== 0) {
      if (this.streams.isPeerId(streamId) && !this.checkStreamFloodLimit('cancellation')) return
      const hasAck = (typeAndFlags & Flag.ack) !== 0
      // In a data frame, the length is the payload size, and the payload holds the reason.
      if (isData && length > 0) this.pendingReset = new ResetTextReader({ stream, hasAck })
      else this.onRst(stream, hasAck, isData ? ResetReason.none : length)
    } else {
      stream.onPeerFrame()
      if (isData) this.onDataFrame(stream, typeAndFlags, length)
      else this.onWindowUpdate(stream, typeAndFlags, length)
    }
  }

  private onDataFrame(stream: MuxStream, typeAndFlags: number, length: number): void {
    if (!stream.reserve(length)) {
      this.failProtocol(`data exceeds the receive window of stream ${stream.id}`)
    } else if (length > 0) {
      this.receivingStream = stream
    } else if ((typeAndFlags & Flag.fin) !== 0) {
      this.onFin(stream)
    } else if (typeAndFlags === 0) {
      this.checkFloodLimit('noop')
    }
  }

  private onRst(stream: MuxStream, hasAck: boolean, reason: number, text?: string): void {
    if (reason === ResetReason.declined) this.host.onServiceUnreachable?.()
    stream.onPeerRst(hasAck, reason, text)
  }

  private onResetPayload(pendingReset: NonNullable<typeof this.pendingReset>): void {
    pendingReset.push(this.decoder.payload)
    if (this.decoder.remainingPayloadBytes > 0) return
    this.pendingReset = undefined
    const { target, reason = ResetReason.none, text } = pendingReset
    if (target.stream.isClosed) return
    this.onRst(target.stream, target.hasAck, reason, text === '' ? undefined : text)
  }

  private onPayload(): void {
    this.keepAlive.onPayloadReceived()
    this.streams.inFlightLimit.receivedBytes += this.decoder.payload.length
    if (this.pendingReset !== undefined) return this.onResetPayload(this.pendingReset)
    const stream = this.receivingStream
    if (stream === undefined) return
    stream.deliver(this.decoder.payload)
    const isPayloadComplete = this.decoder.remainingPayloadBytes === 0
    if (isPayloadComplete && (this.decoder.typeAndFlags & Flag.fin) !== 0) this.onFin(stream)
  }

  private onWindowUpdate(stream: MuxStream, typeAndFlags: number, credit: number): void {
    if (typeAndFlags === TypeAndFlags.windowUpdate && credit < NOOP_CREDIT_BYTES) {
      const isConfirmation =
        credit === 0 && !this.streams.isPeerId(stream.id) && stream.onPeerConfirmed()
      if (!isConfirmation) this.checkFloodLimit('noop')
    }
    if (typeAndFlags === TypeAndFlags.unresponsive) {
      if (stream.isResumePath && this.streams.config.peerReportsOutages === true)
        stream.onUnresponsive(new YamuxError('keep-alive-timeout'))
      else this.checkFloodLimit('noop')
    }
    if (credit > 0) stream.onCredit(credit)
    if ((typeAndFlags & Flag.fin) !== 0) this.onFin(stream)
  }

  private onFin(stream: MuxStream): void {
    if (stream.isClosed || this.hasClosed) return
    if (!stream.onPeerFin()) this.failProtocol(`a second FIN on stream ${stream.id}`)
  }

  /**
   * Handles the peer's SYN. IDs may arrive out of order, because a Go peer assigns them before it
   * sends, so only an ID that is in use counts as a duplicate.
   */
  private onSyn(id: number, flags: number): void {
    if (!this.streams.isPeerId(id)) {
      this.failProtocol(`SYN with id ${id}, which is reserved for locally opened streams`)
    } else if (this.streams.get(id) !== undefined) {
      this.failProtocol(`a second SYN on stream ${id}`)
    } else if (!this.acceptsStreams || this.isRefusingStreams || this.streams.isFull) {
      const { config, lateFrames, nowMs } = this.streams
      if (config.peerOpensStreamsForClients === true)
        lateFrames.addAllowance(INITIAL_WINDOW_BYTES, nowMs)
      if (this.checkStreamFloodLimit('refusal'))
        this.host.appendControlFrame(TypeAndFlags.rst, id, 0)
    } else {
      const stream = this.streams.createInboundStream(id)
      stream.isResumePath = (flags & Flag.resumePath) !== 0
      stream.hasCallerHeader = (flags & Flag.caller) !== 0
      this.host.onStreamAccepted(stream)
      if (!stream.isAckDeferred) stream.acknowledge()
    }
  }

  /** Handles a ping or pong. A pong's stream ID may carry the peer's clock (pings.ts). */
  private onPing(typeAndFlags: number, streamId: number, value: number): void {
    const { inFlightLimit, scheduler, nowMs } = this.streams
    if ((typeAndFlags & Flag.syn) === 0) {
      inFlightLimit.onPong(value, streamId, nowMs)
      scheduler.run()
      if (value === OUTAGE_PING && this.isUnresponsive) this.resume(nowMs)
    } else if (this.checkFloodLimit('ping')) {
      this.keepAlive.onSent(nowMs)
      inFlightLimit.pings.sendPong(value, nowMs)
    }
  }

  /** Signals share the flood limit of pings, because they too can make this side respond. */
  private onSignal(signal: number, value: number): void {
    if (this.checkFloodLimit('ping')) this.host.onSignal?.(signal, value)
  }

  private resume(nowMs: number): void {
    if (this.hasClosed) return
    this.unresponsiveSinceMs = undefined
    this.resumedAtMs = nowMs
    this.host.onResumed?.()
  }

  private onGoAway(code: number): void {
    if (code !== GoAwayCode.normal) {
      const cause =
        code === GoAwayCode.protocolError
          ? 'a protocol error'
          : 'a ping timeout, a shutdown or an internal error'
      this.close(
        undefined,
        new YamuxError('peer-go-away', `the peer ended the session (${code}: ${cause})`),
      )
    } else if (!this.isPeerGoingAway) {
      this.isPeerGoingAway = true
      this.streams.abortIdleStreams(new YamuxError('refused'))
      this.host.peerGoAway()
    }
  }

  /** True if the next bytes are payload for an open stream. */
  private get isReadingPayload(): boolean {
    return this.receivingStream !== undefined && this.decoder.remainingPayloadBytes > 0
  }

  /**
   * Counts a frame against its flood limit. Returns false if the limit was exceeded, which closes
   * the session.
   */
  private checkFloodLimit(kind: FloodKind): boolean {
    if (this.hasClosed) return false
    if (this.floodGuard.allow(kind)) return true
    this.fail(new YamuxError('flood', `too many frames of kind ${kind}`))
    return false
  }

  /**
   * Counts a cancelled or refused stream against its flood limit, unless the peer opens streams on
   * behalf of clients. Returns false if the session is closed.
   */
  private checkStreamFloodLimit(kind: 'cancellation' | 'refusal'): boolean {
    return this.streams.config.peerOpensStreamsForClients === true
      ? !this.hasClosed
      : this.checkFloodLimit(kind)
  }

  private failProtocol(rule: string): void {
    this.fail(new YamuxError('protocol', `the peer violated the protocol: ${rule}`))
  }

  private fail(error: YamuxError): void {
    this.close(toGoAwayCode(error), error)
  }
}

/* Re-exported so that users of a session need only one import. */
export type { Stream, StreamHandler }
