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

/** The services that a session needs from its host. Called synchronously. Must not throw. */
export interface SessionHost extends StreamWriter {
  /** The peer opened a stream: attach a handler, or reset it, before returning. */
  accepted(stream: Stream): void
  /** The peer accepts no more streams. Open ones continue. Called at most once. */
  peerGoAway(): void
  /** The peer cannot reach its service and declined a stream, whose handler is called next. */
  serviceUnreachable?(): void
  /** The session has fallen silent and keeps streams, whose handlers were told before. */
  silent?(cause: YamuxError): void
  /** The silence is over. A GoAway that the peer sent during it has arrived before. */
  resumed?(): void
  /**
   * The session has ended, after the handlers of all streams were called. Called exactly once,
   * last.
   */
  closed(error: YamuxError): void
}

/**
 * A window update with less credit counts as a frame without effect. All known implementations send
 * more.
 */
const NOOP_CREDIT_BYTES = 1_024

/** The value of the ping that a session sends as it falls silent, and of no other (pings.ts). */
const SILENCE_PING = 1

/** After a silence, streams have this long to move again until their deadlines apply. */
const CATCH_UP_MS = 10_000

/**
 * A yamux session without sockets or clocks: bytes and `nowMs` in, frames out.
 *
 *     receive ──▶ FrameDecoder ──▶ Session ──▶ MuxStream ──▶ StreamHandler
 *                                     │            │
 *     tick ─▶ KeepAlive, deadlines ───┴────────────┴──▶ SessionHost (control, data)
 *
 * Errors of the peer end a stream or the session, and never throw.
 *
 * Two timers watch the peer. The short one of KeepAlive makes the session silent: it opens no more
 * streams, and those that it has wait without deadlines. The long one ends it.
 *
 *     open ──no byte, despite a ping──▶ silent ──outageTimeoutMs, or no stream left──▶ closed
 *       ▲                                 │
 *       └──the pong to SILENCE_PING───────┘
 *
 * Only that pong ends the silence, and not the first byte: it follows all that the peer sent during
 * the outage, so the host knows by then whether the peer has given the session up.
 */
export class Session {
  private readonly host: SessionHost
  private readonly streams: StreamSet
  private readonly decoder = new FrameDecoder()
  private readonly keepAlive: KeepAlive
  private readonly flood = new FloodGuard()
  private readonly acceptsStreams: boolean
  /** The stream of the current payload; undefined if the payload is dropped. */
  private receiver: MuxStream | undefined
  /** A stream that is reset once the text of its RST has come. */
  private resetting: ResetText<{ stream: MuxStream; hasAnswered: boolean }> | undefined
  private isReceiving = false
  private isOver = false
  private isPeerGone = false
  private isGoingAway = false
  private isRefusing = false
  private hasHeard = false
  private outageTimeoutMs: number
  /** Undefined unless the session is silent. */
  private silentSinceMs: number | undefined
  private resumedMs = Number.NEGATIVE_INFINITY
  private readonly rttIntervalMs: number
  /** The payload that had been sent at the last tick. */
  private tickedSentBytes = 0

  constructor(config: SessionConfig, host: SessionHost, nowMs: number) {
    assert(config.windowBytesMax >= INITIAL_WINDOW_BYTES, 'a window is never below the initial one')
    this.host = host
    this.acceptsStreams = config.acceptStreams
    this.outageTimeoutMs = config.outageTimeoutMs
    this.rttIntervalMs = config.rttIntervalMs ?? Number.POSITIVE_INFINITY
    this.streams = new StreamSet(config, host, nowMs)
    const { keepAliveIntervalMs, keepAliveTimeoutMs, strain } = config
    this.keepAlive = new KeepAlive(keepAliveIntervalMs, keepAliveTimeoutMs, nowMs, strain)
    // Ahead of all payload, so that it measures the empty link.
    if (config.rttIntervalMs !== undefined) this.streams.flight.mark(nowMs)
  }

  /** The round trip time of the last ping; undefined before the first pong. */
  get rttMs(): number | undefined {
    return this.streams.flight.pings.rttMs
  }

  /** The round trip time over all pings, the last ones weighing most. */
  get smoothedRttMs(): number | undefined {
    return this.streams.flight.pings.smoothedRttMs
  }

  /** When the last byte of the peer came. */
  get heardMs(): number {
    return this.keepAlive.heardMs
  }

  /** Streams with something in flight, of both sides. Finished streams do not count. */
  get streamCount(): number {
    return this.streams.busyCount
  }

  /** Whether the maximum number of streams is open. */
  get isFull(): boolean {
    return this.streams.isFull
  }

  /** Whether `open` returns a stream now. */
  get canOpen(): boolean {
    const isUsable = !this.isOver && !this.isPeerGone && !this.isSilent
    return isUsable && !this.streams.isFull && this.streams.hasIds
  }

  /** Whether the session waits for the end of an outage, or did so when it ended. */
  get isSilent(): boolean {
    return this.silentSinceMs !== undefined
  }

  /** Whether the peer announced that it accepts no more streams. */
  get peerGone(): boolean {
    return this.isPeerGone
  }

  get isClosed(): boolean {
    return this.isOver
  }

  /**
   * Processes the next bytes of the peer, split anywhere. Handlers get views of them, so they must
   * not change later.
   */
  receive(bytes: Uint8Array, nowMs: number): void {
    if (this.isOver) return
    const isShort = bytes.length < HEADER_BYTES && bytes.length !== this.decoder.payloadLeft
    if (isShort && !this.count(this.isWanted ? 'shortRead' : 'idleShortRead')) return
    assert(!this.isReceiving, 'bytes come one after the other')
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
   * Stops relying on the peer, which seems out of reach. The session ends with `cause` if it has
   * nothing to keep, or if the peer was never heard: then there may be no connection at all.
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

  /** Waits for the end of no outage any more: a silence ends the session, now or when it comes. */
  endAtSilence(): void {
    this.outageTimeoutMs = 0
    if (this.isSilent) this.fail(new YamuxError('keep-alive-timeout'))
  }

  /**
   * Opens a stream. The peer learns of it by its first frame. Returns undefined unless `canOpen`.
   */
  open(handler: StreamHandler, nowMs: number): Stream | undefined {
    if (!this.canOpen) return undefined
    this.streams.nowMs = nowMs
    const stream = this.streams.open()
    stream.attach(handler)
    return stream
  }

  /**
   * Reports whether the transport is full, so that writes are queued. A repeated `true` means that
   * it accepted some bytes and has not stalled.
   */
  setCongested(congested: boolean): void {
    if (!this.isOver) this.streams.line.setCongested(congested, this.streams.nowMs)
  }

  /** Whether the stream is open in at least one direction. */
  has(streamId: number): boolean {
    return this.streams.get(streamId) !== undefined
  }

  /** Refuses new streams of the peer and announces that. Open ones continue. */
  goAway(code: GoAwayCode = GoAwayCode.normal): void {
    this.isRefusing = true
    this.retire(code)
  }

  /** Asks the peer to open no more streams, but accepts those that are on their way. */
  retire(code: GoAwayCode = GoAwayCode.normal): void {
    if (this.isOver || this.isGoingAway) return
    this.isGoingAway = true
    this.host.control(TypeAndFlags.goAway, 0, code)
  }

  /** Ends the session. Informs the peer if there is a `code`, then every stream, then the host. */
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
   * The parts of a frame take effect in this order: SYN, ACK, window or payload, FIN. RST replaces
   * all.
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
      // The length of a data frame is that of its payload, which is the reason as text.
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
   * The peer's SYN. Ids may arrive out of order, because a Go opener assigns them before it sends.
   * So only an id in use is a duplicate.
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

  /** The stream id of a pong may be the peer's clock (pings.ts). */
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

  /** Whether the next bytes are payload of a stream. */
  private get isWanted(): boolean {
    return this.receiver !== undefined && this.decoder.payloadLeft > 0
  }

  /** Counts a cheap frame. Returns false if it exceeded its limit and ended the session. */
  private count(kind: FloodKind): boolean {
    if (this.isOver) return false
    if (this.flood.admits(kind)) return true
    this.fail(new YamuxError('flood', `too many frames of kind ${kind}`))
    return false
  }

  /** Like `count`, for frames that the peer chooses unless it opens streams for clients. */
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

/* Exported for users of a session, so that they import one file. */
export type { Stream, StreamHandler }
