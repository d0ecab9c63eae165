import { assert } from '../std/assert.ts'
import type { SessionConfig } from './config.ts'
import { FrameDecoder } from './decoder.ts'
import { goAwayCodeOf, YamuxError } from './errors.ts'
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
import { ResetText } from './reset-text.ts'
import { StreamSet } from './stream-set.ts'
import type { Stream, StreamHandler } from './stream.ts'

/** The callbacks that a session's host provides. Called synchronously. Must not throw. */
export interface SessionHost extends StreamWriter {
  /** Called when the peer opens a stream. Attach a handler or reset the stream before returning. */
  accepted(stream: Stream): void
  /** Called at most once, when the peer stops accepting new streams. Open streams continue. */
  peerGoAway(): void
  /**
   * Called when the peer declines a stream because its service is unreachable, before the stream's
   * handler is notified.
   */
  serviceUnreachable?(): void
  /**
   * Called when the peer stops responding and streams are kept, after their handlers are notified.
   */
  silent?(cause: YamuxError): void
  /** Called when the peer responds again, after any GoAway it sent during the outage is handled. */
  resumed?(): void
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
const SILENCE_PING = 1

/** After an outage, streams get this long to make progress before their deadlines apply again. */
const CATCH_UP_MS = 10_000

/**
 * A sans-I/O yamux session: it takes bytes and `nowMs`, and produces frames.
 *
 *     receive ──▶ FrameDecoder ──▶ Session ──▶ MuxStream ──▶ StreamHandler
 *                                     │            │
 *     tick ─▶ KeepAlive, deadlines ───┴────────────┴──▶ SessionHost (control, data)
 *
 * Protocol errors from the peer end a stream or the session, and never throw.
 *
 * Two timeouts watch the peer. The short keep-alive timeout marks the session as silent, meaning
 * that the peer is unresponsive: no new streams are opened, and existing ones wait with their
 * deadlines suspended. The longer outage timeout closes the session.
 *
 *     open ──no byte, despite a ping──▶ silent ──outageTimeoutMs, or no stream left──▶ closed
 *       ▲                                 │
 *       └──the pong to OUTAGE_PING────────┘
 *
 * The outage ends with that pong, not with the first byte. The pong follows everything that the
 * peer sent during the outage, so by then the host knows whether the peer has abandoned the
 * session.
 */
export class Session {
  private readonly host: SessionHost
  private readonly streams: StreamSet
  private readonly decoder = new FrameDecoder()
  private readonly keepAlive: KeepAlive
  private readonly flood = new FloodGuard()
  private readonly acceptsStreams: boolean
  /** The stream that receives the current payload, or undefined if the payload is dropped. */
  private receiver: MuxStream | undefined
  /** An RST whose reason string is still arriving. The stream is reset once it is complete. */
  private resetting: ResetText<{ stream: MuxStream; hasAnswered: boolean }> | undefined
  private isReceiving = false
  private isOver = false
  private isPeerGone = false
  private isGoingAway = false
  private isRefusing = false
  private hasHeard = false
  private outageTimeoutMs: number
  /** When the current outage began. Undefined unless the session is silent. */
  private silentSinceMs: number | undefined
  private resumedMs = Number.NEGATIVE_INFINITY
  private readonly rttIntervalMs: number
  /** Total bytes sent as of the last tick. */
  private tickedSentBytes = 0

  constructor(config: SessionConfig, host: SessionHost, nowMs: number) {
    assert(config.windowBytesMax >= INITIAL_WINDOW_BYTES, 'windowBytesMax is at least the initial window size')
    this.host = host
    this.acceptsStreams = config.acceptStreams
    this.outageTimeoutMs = config.outageTimeoutMs
    this.rttIntervalMs = config.rttIntervalMs ?? Number.POSITIVE_INFINITY
    this.streams = new StreamSet(config, host, nowMs)
    const { keepAliveIntervalMs, keepAliveTimeoutMs, strain } = config
    this.keepAlive = new KeepAlive(keepAliveIntervalMs, keepAliveTimeoutMs, nowMs, strain)
    // Ping before any data is sent, to measure the idle link.
    if (config.rttIntervalMs !== undefined) this.streams.flight.mark(nowMs)
  }

  /** The most recent RTT, or undefined before the first pong. */
  get rttMs(): number | undefined {
    return this.streams.flight.pings.rttMs
  }

  /** The exponentially weighted moving average of the RTT. */
  get smoothedRttMs(): number | undefined {
    return this.streams.flight.pings.smoothedRttMs
  }

  /** When the last byte arrived from the peer. */
  get heardMs(): number {
    return this.keepAlive.heardMs
  }

  /** Number of active streams, whichever side opened them. Finished streams do not count. */
  get streamCount(): number {
    return this.streams.busyCount
  }

  /** Whether the maximum number of streams is open. */
  get isFull(): boolean {
    return this.streams.isFull
  }

  /** True if `open` would currently return a stream. */
  get canOpen(): boolean {
    const isUsable = !this.isOver && !this.isPeerGone && !this.isSilent
    return isUsable && !this.streams.isFull && this.streams.hasIds
  }

  /** True while the peer is unresponsive. Stays true if the session closes during the outage. */
  get isSilent(): boolean {
    return this.silentSinceMs !== undefined
  }

  /** True once the peer has sent GoAway and accepts no more streams. */
  get peerGone(): boolean {
    return this.isPeerGone
  }

  get isClosed(): boolean {
    return this.isOver
  }

  /**
   * Processes the peer's next bytes, split at any boundary. Handlers get views into them, so do not
   * modify them afterwards.
   */
  receive(bytes: Uint8Array, nowMs: number): void {
    if (this.isOver) return
    const isShort = bytes.length < HEADER_BYTES && bytes.length !== this.decoder.payloadLeft
    if (isShort && !this.count(this.isWanted ? 'shortRead' : 'idleShortRead')) return
    assert(!this.isReceiving, 'receive is not called reentrantly')
    this.isReceiving = true
    this.streams.nowMs = nowMs
    this.keepAlive.heard(nowMs)
    this.hasHeard = true
    this.decoder.push(bytes)
    while (!this.isOver) {
      const part = this.decoder.next()
      if (part === 'starved') break
      if (part === 'frame') this.frame()
      else this.payload()
    }
    this.isReceiving = false
  }

  /** Checks all deadlines. Call it about once a second. */
  tick(nowMs: number): void {
    if (this.isOver) return
    this.streams.nowMs = nowMs
    this.flood.tick()
    const { sentBytes, pings, isCreditRttOld } = this.streams.flight
    this.keepAlive.spoke(sentBytes > this.tickedSentBytes ? nowMs : pings.sentMs)
    this.tickedSentBytes = sentBytes
    const pulse = this.keepAlive.tick(nowMs)
    if (this.silentSinceMs !== undefined) {
      const isKept = this.streams.size > 0 && nowMs - this.silentSinceMs < this.outageTimeoutMs
      if (!isKept) this.fail(new YamuxError('keep-alive-timeout'))
    } else if (pulse === 'dead') {
      this.fallSilent(new YamuxError('keep-alive-timeout'), nowMs)
    }
    if (this.isOver) return
    const isRttDue = isCreditRttOld || nowMs - pings.sentMs >= this.rttIntervalMs
    if (pulse === 'ping' || isRttDue) this.streams.flight.mark(nowMs)
    const hasDeadlines = !this.isSilent && nowMs - this.resumedMs >= CATCH_UP_MS
    if (this.streams.size > 0) this.streams.tick(nowMs, hasDeadlines)
  }

  /**
   * Marks the peer as unresponsive. The session closes with `cause` if it has no streams to keep,
   * or if nothing was ever received, in which case there may be no connection at all.
   */
  fallSilent(cause: YamuxError, nowMs: number): void {
    if (this.isOver || this.isSilent) return
    if (this.outageTimeoutMs === 0 || !this.hasHeard) return this.fail(cause)
    this.silentSinceMs = nowMs
    this.streams.loseIdle(new YamuxError('refused', undefined, { cause }))
    this.streams.silent(new YamuxError('session-lost', undefined, { cause }))
    if (this.isOver || this.streams.size === 0) {
      this.silentSinceMs = undefined
      return this.fail(cause)
    }
    this.host.control(TypeAndFlags.ping, 0, SILENCE_PING)
    this.host.silent?.(cause)
  }

  /**
   * Stops waiting out outages: the session closes now if it is silent, or as soon as it becomes so.
   */
  endAtSilence(): void {
    this.outageTimeoutMs = 0
    if (this.isSilent) this.fail(new YamuxError('keep-alive-timeout'))
  }

  /**
   * Opens a stream, which the peer learns of with its first frame. Returns undefined unless
   * `canOpen`.
   */
  open(handler: StreamHandler, nowMs: number): Stream | undefined {
    if (!this.canOpen) return undefined
    this.streams.nowMs = nowMs
    const stream = this.streams.open()
    stream.attach(handler)
    return stream
  }

  /**
   * Sets whether the transport is full, in which case writes are queued. Repeating `true` signals
   * that it accepted some bytes and has not stalled.
   */
  setCongested(congested: boolean): void {
    if (!this.isOver) this.streams.line.setCongested(congested, this.streams.nowMs)
  }

  /** Whether the stream is open in at least one direction. */
  has(streamId: number): boolean {
    return this.streams.get(streamId) !== undefined
  }

  /** Sends GoAway and refuses new streams from the peer. Open streams continue. */
  goAway(code: GoAwayCode = GoAwayCode.normal): void {
    this.isRefusing = true
    this.retire(code)
  }

  /** Asks the peer to open no more streams, but still accepts those already in flight. */
  retire(code: GoAwayCode = GoAwayCode.normal): void {
    if (this.isOver || this.isGoingAway) return
    this.isGoingAway = true
    this.host.control(TypeAndFlags.goAway, 0, code)
  }

  /**
   * Closes the session. Sends GoAway if `code` is given, then notifies each stream and the host.
   */
  close(code: GoAwayCode | undefined, error: YamuxError): void {
    if (this.isOver) return
    this.isOver = true
    this.receiver = undefined
    if (code !== undefined) this.host.control(TypeAndFlags.goAway, 0, code)
    this.streams.loseIdle(new YamuxError('refused', undefined, { cause: error }))
    this.streams.loseAll(new YamuxError('session-lost', undefined, { cause: error }))
    this.host.closed(error)
  }

  private frame(): void {
    const { typeAndFlags, streamId, length } = this.decoder
    switch (typeAndFlags >>> 16) {
      case FrameType.data:
      case FrameType.windowUpdate:
        return this.streamFrame(typeAndFlags, streamId, length)
      case FrameType.ping:
        return this.pinged(typeAndFlags, streamId, length)
      case FrameType.goAway:
        return this.peerLeaves(length)
      default:
        return this.violated(`version ${typeAndFlags >>> 24}, type ${(typeAndFlags >>> 16) & 0xff}`)
    }
  }

  /**
   * Handles a data or window update frame, in this order: SYN, ACK, credit or payload, FIN. RST
   * overrides the rest.
   */
  private streamFrame(typeAndFlags: number, streamId: number, length: number): void {
    this.receiver = undefined
    if ((typeAndFlags & Flag.syn) !== 0) this.incoming(streamId)
    const stream = this.streams.get(streamId)
    const isData = typeAndFlags >>> 16 === FrameType.data
    if (stream === undefined || stream.isIdle) {
      if (!this.streams.late.explains(isData ? length : 0, this.streams.nowMs)) this.count('noop')
    } else if ((typeAndFlags & Flag.rst) !== 0) {
      if (this.streams.isPeerId(streamId) && !this.countOwn('cancellation')) return
      const hasAnswered = (typeAndFlags & Flag.ack) !== 0
      // In a data frame, the length is the payload size, and the payload holds the reason.
      if (isData && length > 0) this.resetting = new ResetText({ stream, hasAnswered })
      else this.peerRst(stream, hasAnswered, isData ? ResetReason.none : length)
    } else {
      stream.answered()
      if (isData) this.dataFrame(stream, typeAndFlags, length)
      else this.windowUpdate(stream, typeAndFlags, length)
    }
  }

  private dataFrame(stream: MuxStream, typeAndFlags: number, length: number): void {
    if (!stream.reserve(length)) {
      this.violated(`data beyond the window of stream ${stream.id}`)
    } else if (length > 0) {
      this.receiver = stream
    } else if ((typeAndFlags & Flag.fin) !== 0) {
      this.peerFin(stream)
    } else if (typeAndFlags === 0) {
      this.count('noop')
    }
  }

  private peerRst(stream: MuxStream, hasAnswered: boolean, reason: number, text?: string): void {
    if (reason === ResetReason.declined) this.host.serviceUnreachable?.()
    stream.peerRst(hasAnswered, reason, text)
  }

  private resetPayload(resetting: NonNullable<typeof this.resetting>): void {
    resetting.push(this.decoder.payload)
    if (this.decoder.payloadLeft > 0) return
    this.resetting = undefined
    const { target, reason = ResetReason.none, text } = resetting
    if (target.stream.isClosed) return
    this.peerRst(target.stream, target.hasAnswered, reason, text === '' ? undefined : text)
  }

  private payload(): void {
    this.keepAlive.heardPayload()
    this.streams.flight.receivedBytes += this.decoder.payload.length
    if (this.resetting !== undefined) return this.resetPayload(this.resetting)
    const stream = this.receiver
    if (stream === undefined) return
    stream.deliver(this.decoder.payload)
    const isLast = this.decoder.payloadLeft === 0
    if (isLast && (this.decoder.typeAndFlags & Flag.fin) !== 0) this.peerFin(stream)
  }

  private windowUpdate(stream: MuxStream, typeAndFlags: number, credit: number): void {
    if (typeAndFlags === TypeAndFlags.windowUpdate && credit < NOOP_CREDIT_BYTES) {
      const isNews = credit === 0 && !this.streams.isPeerId(stream.id) && stream.peerConfirmed()
      if (!isNews) this.count('noop')
    }
    if (credit > 0) stream.granted(credit)
    if ((typeAndFlags & Flag.fin) !== 0) this.peerFin(stream)
  }

  private peerFin(stream: MuxStream): void {
    if (stream.isClosed || this.isOver) return
    if (!stream.peerFin()) this.violated(`a second FIN on stream ${stream.id}`)
  }

  /**
   * Handles the peer's SYN. IDs may arrive out of order, because a Go peer assigns them before it
   * sends, so only an ID that is in use counts as a duplicate.
   */
  private incoming(id: number): void {
    if (!this.streams.isPeerId(id)) {
      this.violated(`SYN with id ${id}, which has the parity of this side`)
    } else if (this.streams.get(id) !== undefined) {
      this.violated(`a second SYN on stream ${id}`)
    } else if (!this.acceptsStreams || this.isRefusing || this.streams.isFull) {
      const { config, late, nowMs } = this.streams
      if (config.peerOpensForClients === true) late.expect(INITIAL_WINDOW_BYTES, nowMs)
      if (this.countOwn('refusal')) this.host.control(TypeAndFlags.rst, id, 0)
    } else {
      const stream = this.streams.offer(id)
      this.host.accepted(stream)
      stream.acknowledge()
    }
  }

  /** Handles a ping or pong. A pong's stream ID may carry the peer's clock (pings.ts). */
  private pinged(typeAndFlags: number, streamId: number, value: number): void {
    const { flight, line, nowMs } = this.streams
    if ((typeAndFlags & Flag.syn) === 0) {
      flight.answered(value, streamId, nowMs)
      line.run()
      if (value === SILENCE_PING && this.isSilent) this.resume(nowMs)
    } else if (this.count('ping')) {
      this.keepAlive.spoke(nowMs)
      flight.pings.answer(value, nowMs)
    }
  }

  private resume(nowMs: number): void {
    if (this.isOver) return
    this.silentSinceMs = undefined
    this.resumedMs = nowMs
    this.host.resumed?.()
  }

  private peerLeaves(code: number): void {
    if (code !== GoAwayCode.normal) {
      this.close(undefined, new YamuxError('peer-go-away', `the peer ended the session (${code})`))
    } else if (!this.isPeerGone) {
      this.isPeerGone = true
      this.streams.loseIdle(new YamuxError('refused'))
      this.host.peerGoAway()
    }
  }

  /** True if the next bytes are payload for an open stream. */
  private get isWanted(): boolean {
    return this.receiver !== undefined && this.decoder.payloadLeft > 0
  }

  /** Counts a cheap frame. Returns false if it exceeded the flood limit and closed the session. */
  private count(kind: FloodKind): boolean {
    if (this.isOver) return false
    if (this.flood.admits(kind)) return true
    this.fail(new YamuxError('flood', `too many frames of kind ${kind}`))
    return false
  }

  /** Like `countCheapFrame`, but skips the count if the peer opens streams on behalf of clients. */
  private countOwn(kind: 'cancellation' | 'refusal'): boolean {
    return this.streams.config.peerOpensForClients === true ? !this.isOver : this.count(kind)
  }

  private violated(rule: string): void {
    this.fail(new YamuxError('protocol', `the peer violated the protocol: ${rule}`))
  }

  private fail(error: YamuxError): void {
    this.close(goAwayCodeOf(error), error)
  }
}

/* Re-exported so that users of a session need only one import. */
export type { Stream, StreamHandler }
