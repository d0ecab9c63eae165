import { type Fields, textBytes } from '../http/fields.ts'
import { assert } from '../std/assert.ts'
import type { Cause } from './cause.ts'
import type { ConnectionConfig } from './config.ts'
import type { FloodKind } from './flood-guard.ts'
import { FieldBlock } from './frame/field-block.ts'
import { FrameReader } from './frame/frame-reader.ts'
import {
  ErrorCode,
  Flag,
  type Frame,
  FrameType,
  NO_BYTES,
  readUint31,
  readUint32,
  UINT31_MAX,
  Violation,
} from './frame/frame.ts'
import {
  changedSettings,
  DEFAULT_WINDOW_BYTES,
  encodeSettings,
  type PeerSettings,
  Setting,
  SETTING_BYTES,
  TABLE_BYTES,
} from './frame/settings.ts'
import { HeaderDecoder } from './hpack/header-decoder.ts'
import type { Http2Stream } from './stream/http2-stream.ts'
import { StreamSet, type StreamSetHost } from './stream/stream-set.ts'
import { type FrameEvent, STATES } from './stream/stream-state.ts'

/** The services that a connection needs from its owner. Called synchronously. Must not throw. */
export interface ConnectionHost extends StreamSetHost {
  /** The peer's settings have arrived or changed. */
  settled?(): void
  /** The peer's first GOAWAY. Streams that it has taken continue. */
  peerGoAway?(code: number): void
  /**
   * The last call, after those of all streams: send what was written, and close the transport.
   * Without a cause, the last stream ended after a GOAWAY without an error.
   */
  closed(cause: Cause | undefined): void
}

/**
 * The receive window of the connection. Its credit returns as bytes arrive, so that a slow stream
 * holds up no other. The windows of the streams and `heldBytesMax` bound the memory.
 */
const CONNECTION_WINDOW_BYTES = 2 ** 30

/** A head beyond the limit must be decoded to be answered. Beyond this, the connection ends. */
const BLOCK_FACTOR = 4
const BLOCK_BYTES_MIN = 256 * 1024

/** Honest compression yields at most twice the block, and the entries of both tables once. */
const EXPANSION_FACTOR = 2
const EXPANSION_FREE_BYTES = 2 * TABLE_BYTES

/** The prefix of a message of gRPC. */
const TINY_DATA_BYTES = 5

/** Checking so many bytes of a decoded head is about as much work as a frame. */
const HEAD_BYTES_PER_FRAME = 512

/** Replies that a peer may ask for while the transport stays full. */
const UNREAD_REPLIES_MAX = 10_000

const OVERFLOW = 'a window beyond 2^31 - 1'

/**
 * An HTTP/2 connection without sockets or clocks: bytes and `nowMs` in, bytes and events out. This
 * is the part that both roles share; see `ServerConnection` and `ClientConnection`.
 *
 *     receive ──▶ FrameReader ──▶ FloodGuard, STATES ──▶ Http2Stream ──▶ StreamHandler
 *                                        │                    │
 *     tick ──────────────────────────────┴─▶ FrameWriter ◀────┘──▶ host.write
 *
 * Errors of the peer end a stream or the connection, and never throw.
 */
export abstract class Connection<Host extends ConnectionHost> {
  protected readonly host: Host
  protected readonly streams: StreamSet
  /** The highest stream that the owner got from the peer. */
  protected lastTakenId = 0
  /** The code of the peer's last GOAWAY. */
  protected peerGoAwayCode: number | undefined
  /** Whether the connection closes with its last stream. */
  protected isDraining = false
  private readonly reader: FrameReader
  private readonly decoder = new HeaderDecoder(TABLE_BYTES)
  private block: FieldBlock | undefined
  private hasSettings = false
  /** The time at which this side's SETTINGS left, until they are acknowledged. */
  private settingsSentMs: number | undefined
  private owedBytes = 0
  private unreadReplies = 0
  /** The writer's `controlBytes` when the transport became full. */
  private congestedAtBytes = 0
  /** The work of the present `receive` so far, in frames. */
  private work = 0
  private isReceiving = false
  private isOver = false

  protected constructor(config: ConnectionConfig, host: Host, isServer: boolean) {
    const { windowBytes, windowBytesMax } = config
    assert(windowBytes >= DEFAULT_WINDOW_BYTES, 'a peer may use the default window at first')
    assert(windowBytes <= windowBytesMax && windowBytesMax <= UINT31_MAX, 'windows are in range')
    this.host = host
    this.reader = new FrameReader(isServer)
    this.streams = new StreamSet(config, isServer, host, () => this.closeIfDrained())
  }

  get streamCount(): number {
    return this.streams.size
  }

  /** The received bytes of all streams that were not consumed. */
  get heldBytes(): number {
    return this.streams.heldBytes
  }

  get isClosed(): boolean {
    return this.isOver
  }

  /** Undefined until the peer's first SETTINGS. */
  get peerSettings(): PeerSettings | undefined {
    return this.hasSettings ? this.streams.peerSettings : undefined
  }

  /** The stream whose head or trailers have begun to arrive, for the owner's timer. */
  get incompleteHeadId(): number | undefined {
    return this.block?.streamId ?? this.reader.incompleteHeadersId
  }

  /**
   * Processes the next bytes of the peer, split anywhere. Handlers get views of them, so they must
   * not change later. Returns the bytes after `framesMax` frames, which must come next. A
   * large head counts as many frames, however few bytes HPACK needed for it.
   */
  receive(bytes: Uint8Array, nowMs: number, framesMax = Number.POSITIVE_INFINITY): Uint8Array {
    if (this.isOver) return NO_BYTES
    assert(!this.isReceiving, 'bytes come one after the other')
    this.isReceiving = true
    this.streams.nowMs = nowMs
    this.reader.push(bytes)
    for (this.work = 0; this.work < framesMax && !this.isOver; this.work++) {
      const frame = this.reader.next()
      if (frame === undefined) break
      if (frame instanceof Violation) this.violated(frame.code, frame.rule)
      else this.frame(frame)
    }
    this.isReceiving = false
    const rest = this.reader.takeRest()
    return this.isOver ? NO_BYTES : rest
  }

  /** Checks the deadlines of the configuration. Call it about once a second. */
  tick(nowMs: number): void {
    this.streams.nowMs = nowMs
    this.streams.resetStalled()
  }

  /**
   * Reports whether the transport is full, so that bodies wait. A repeated `true` means that it
   * accepted some bytes and has not stalled.
   */
  setCongested(isCongested: boolean): void {
    const { line, writer } = this.streams
    if (line.isCongested) line.movedMs = this.streams.clockMs()
    else this.congestedAtBytes = writer.controlBytes
    line.isCongested = isCongested
    if (isCongested) return
    this.unreadReplies = 0
    line.run()
  }

  /** Ends the connection and all its streams at once, with a GOAWAY of this `ErrorCode`. */
  close(code: number): void {
    this.fail({ kind: 'local', code, detail: 'closed by this side' })
  }

  /** Closes as `close` does, for a cause that the owner has found. */
  fail(cause: Cause): void {
    if (this.isOver) return
    this.streams.writer.goAway(this.lastTakenId, cause.code)
    this.end(cause)
  }

  /** Reports that the transport has ended. */
  lost(): void {
    const cause: Cause = { kind: 'lost', code: ErrorCode.cancel, detail: 'the connection ended' }
    this.end(this.peerError() ?? cause)
  }

  /** HEADERS on an idle stream. `list` is undefined if the head exceeds a limit. */
  protected abstract peerOpened(id: number, list: Fields | undefined, isLast: boolean): void

  /** The peer's GOAWAY: it processes no stream of this side above that id. */
  protected abstract peerExcluded(lastId: number, code: number): void

  /** A PING was acknowledged. */
  protected pingAnswered(_value: number): void {
    this.count('noop')
  }

  /** Sends the first frames (RFC 9113 §3.4), with the settings of the role. */
  protected begin(settings: readonly (readonly [number, number])[], nowMs: number): void {
    const { config, writer } = this.streams
    this.streams.nowMs = nowMs
    this.settingsSentMs = nowMs
    writer.settings(
      encodeSettings([
        ...settings,
        [Setting.initialWindowSize, config.windowBytes],
        [Setting.maxHeaderListSize, config.headBytesMax],
      ]),
    )
    writer.windowUpdate(0, CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW_BYTES)
  }

  /** The memory of the frames other than DATA that were written since the transport became full. */
  protected get unreadControlBytes(): number {
    const { line, writer } = this.streams
    return line.isCongested ? writer.controlBytes - this.congestedAtBytes : 0
  }

  protected closeIfDrained(): void {
    if (!this.isDraining || this.streams.size > 0 || this.isOver) return
    this.sendLastGoAway()
    this.end(this.peerError())
  }

  protected sendLastGoAway(): void {
    this.streams.writer.goAway(this.lastTakenId, ErrorCode.none)
  }

  /** Resets an id that has no stream. */
  protected refuse(id: number, code: number): void {
    this.streams.discard(id)
    if (this.mayReply()) this.streams.writer.reset(id, code)
  }

  /** Counts cheap frames. Returns false if they exceeded their limit and ended the connection. */
  protected count(kind: FloodKind, events = 1): boolean {
    if (!this.streams.flood.admits(kind, this.streams.nowMs, events)) this.flooded(kind)
    return !this.isOver
  }

  protected violated(code: number, detail: string): void {
    this.fail({ kind: 'protocol', code, detail })
  }

  private frame(frame: Frame): void {
    const { type } = frame
    if (!this.hasSettings && (type !== FrameType.settings || (frame.flags & Flag.ack) !== 0)) {
      return this.violated(ErrorCode.protocol, 'the first frame is not SETTINGS')
    }
    if (this.block !== undefined) return this.continuation(this.block, frame)
    switch (type) {
      case FrameType.data:
        return this.data(frame)
      case FrameType.headers:
        return this.headers(frame)
      case FrameType.reset:
        return this.reset(frame)
      case FrameType.settings:
        return this.settings(frame)
      case FrameType.ping:
        return this.ping(frame)
      case FrameType.goAway:
        return this.peerLeaves(frame)
      case FrameType.windowUpdate:
        return this.windowUpdate(frame)
      case FrameType.pushPromise:
        return this.violated(ErrorCode.protocol, 'PUSH_PROMISE')
      case FrameType.continuation:
        return this.violated(ErrorCode.protocol, 'CONTINUATION without HEADERS')
      default:
        // PRIORITY (§5.3.2), and types of extensions (§5.5).
        this.count('noop')
    }
  }

  /** §6.1. The connection's window also counts DATA that is dropped. */
  private data(frame: Frame): void {
    const isEnd = (frame.flags & Flag.endStream) !== 0
    const endsStream = isEnd && this.streams.get(frame.streamId) !== undefined
    if (frame.payload.length < TINY_DATA_BYTES && !endsStream) {
      // A client can make a proxy or a service send single bytes, but not frames without any.
      const isIdle = frame.payload.length === 0 && this.streams.config.isShared && !isEnd
      if (!this.count(isIdle ? 'noop' : 'tinyData')) return
    }
    this.owedBytes += frame.length
    if (this.owedBytes >= CONNECTION_WINDOW_BYTES / 2) {
      this.streams.writer.windowUpdate(0, this.owedBytes)
      this.owedBytes = 0
    }
    const stream = this.streamFor('data', frame.streamId)
    if (stream !== undefined) this.streamError(stream, stream.peerData(frame))
  }

  /** §6.2 */
  private headers(frame: Frame): void {
    if ((frame.flags & Flag.endHeaders) !== 0) {
      return this.fieldBlock(frame.streamId, frame.payload, (frame.flags & Flag.endStream) !== 0)
    }
    const { headBytesMax } = this.streams.config
    this.block = new FieldBlock(frame, Math.max(BLOCK_BYTES_MIN, BLOCK_FACTOR * headBytesMax))
    this.block.add(frame.payload)
  }

  /** §6.10 */
  private continuation(block: FieldBlock, frame: Frame): void {
    if (frame.type !== FrameType.continuation || frame.streamId !== block.streamId) {
      return this.violated(ErrorCode.protocol, 'another frame within a field block')
    }
    block.add(frame.payload)
    if (block.isShredded || block.isEndless) return this.flooded('continuation')
    if ((frame.flags & Flag.endHeaders) === 0) return
    if (block.isTooLarge) {
      const detail = 'a head far beyond the limit'
      return this.fail({ kind: 'head-too-large', code: ErrorCode.enhanceYourCalm, detail })
    }
    this.block = undefined
    this.fieldBlock(block.streamId, block.join(), block.endsStream)
  }

  /** Every block is decoded, also that of a closed stream: it may change HPACK's table (§4.3). */
  private fieldBlock(id: number, block: Uint8Array, isLast: boolean): void {
    const { headBytesMax, fieldsMax } = this.streams.config
    const decoded = this.decoder.decode(block, { listBytesMax: headBytesMax, fieldsMax })
    if (decoded.kind === 'broken') return this.violated(ErrorCode.compression, decoded.reason)
    const list = decoded.kind === 'fields' ? decoded.fields : undefined
    const listBytes = list === undefined ? 0 : textBytes(list)
    this.work += Math.floor(listBytes / HEAD_BYTES_PER_FRAME)
    const excessBytes = listBytes - EXPANSION_FREE_BYTES - EXPANSION_FACTOR * block.length
    if (excessBytes > 0 && !this.count('expansion', excessBytes)) return
    if (this.streams.stateOf(id) === 'idle') return this.peerOpened(id, list, isLast)
    const stream = this.streamFor('headers', id)
    if (stream === undefined) return
    if (list === undefined) {
      const detail = 'a head or trailers beyond the limit'
      return this.streamError(stream, { kind: 'head-too-large', code: ErrorCode.cancel, detail })
    }
    this.streamError(stream, stream.peerFields(list, isLast))
    if (!stream.hasHead) this.count('noop')
  }

  /** §6.4 */
  private reset({ streamId, payload }: Frame): void {
    const stream = this.streamFor('reset', streamId)
    if (stream !== undefined && this.count('reset')) stream.peerReset(readUint32(payload, 0))
  }

  /** §6.5. The acknowledgement measures the round trip, so that windows need no PING to grow. */
  private settings({ flags, payload }: Frame): void {
    const { streams } = this
    if (!this.count('settings', 1 + Math.floor(payload.length / SETTING_BYTES / 16))) return
    if ((flags & Flag.ack) !== 0) {
      if (payload.length > 0) return this.violated(ErrorCode.frameSize, 'an ACK with settings')
      if (this.settingsSentMs !== undefined) streams.rttMs = streams.nowMs - this.settingsSentMs
      this.settingsSentMs = undefined
      return
    }
    const settings = changedSettings(streams.peerSettings, payload, !streams.isServer)
    if (settings instanceof Violation) return this.violated(settings.code, settings.rule)
    if (!streams.configure(settings)) return this.violated(ErrorCode.flowControl, OVERFLOW)
    if (!this.mayReply()) return
    this.hasSettings = true
    streams.writer.settingsAck()
    this.host.settled?.()
    streams.line.run()
  }

  /** §6.7 */
  private ping({ flags, payload }: Frame): void {
    const low = readUint32(payload, 4)
    if ((flags & Flag.ack) !== 0) return this.pingAnswered(low)
    if (!this.count('ping') || !this.mayReply()) return
    this.streams.writer.ping(readUint32(payload, 0), low, true)
  }

  /** §6.8. A further GOAWAY may visit every stream, as SETTINGS may. */
  private peerLeaves({ payload }: Frame): void {
    if (!this.count('settings')) return
    const isFirst = this.peerGoAwayCode === undefined
    const code = readUint32(payload, 4)
    this.peerGoAwayCode = code
    this.isDraining = true
    if (isFirst) this.host.peerGoAway?.(code)
    this.peerExcluded(readUint31(payload, 0), code)
    this.closeIfDrained()
  }

  /** §6.9 */
  private windowUpdate({ streamId, payload }: Frame): void {
    const { line, flood } = this.streams
    if (!flood.spendUpdate() && !this.count('noop')) return
    const creditBytes = readUint31(payload, 0)
    const code = creditBytes === 0 ? ErrorCode.protocol : ErrorCode.flowControl
    const detail = creditBytes === 0 ? 'WINDOW_UPDATE without credit' : OVERFLOW
    if (streamId === 0) {
      line.windowBytes += creditBytes
      if (creditBytes === 0 || line.windowBytes > UINT31_MAX) return this.violated(code, detail)
    } else {
      const stream = this.streamFor('windowUpdate', streamId)
      if (stream === undefined) return
      const isValid = creditBytes > 0 && stream.sender.grant(creditBytes)
      if (!isValid) this.streamError(stream, { kind: 'protocol', code, detail })
    }
    line.run()
  }

  /** The stream that takes a frame. If there is none, this does what the table says (§5.1). */
  private streamFor(event: FrameEvent, id: number): Http2Stream | undefined {
    const stream = this.streams.get(id)
    const state = stream?.state ?? this.streams.stateOf(id)
    const verdict = STATES[state][event]
    if (verdict === 'take') return stream
    if (verdict === 'ignore') {
      // Credit was counted before. A whole window of DATA may be on its way after a reset.
      if (event === 'headers' || event === 'reset') this.count('noop')
      return undefined
    }
    const code = verdict === 'fail' ? ErrorCode.protocol : ErrorCode.streamClosed
    const detail = `${event} on stream ${id}, which is ${state}`
    if (verdict !== 'resetClosed') this.violated(code, detail)
    else if (stream !== undefined) this.streamError(stream, { kind: 'protocol', code, detail })
    else if (this.count('noop')) this.refuse(id, code)
    return undefined
  }

  /** §5.4.2. A reset that the peer provokes costs as much as one that it sends. */
  private streamError(stream: Http2Stream, cause: Cause | undefined): void {
    if (cause !== undefined && this.count('reset') && this.mayReply()) stream.abort(cause)
  }

  private mayReply(): boolean {
    if (this.streams.line.isCongested) this.unreadReplies += 1
    if (this.unreadReplies > UNREAD_REPLIES_MAX) this.flooded('unread replies')
    return !this.isOver
  }

  private peerError(): Cause | undefined {
    const { peerGoAwayCode: code = ErrorCode.none } = this
    if (code === ErrorCode.none) return undefined
    return { kind: 'peer-go-away', code, detail: `the peer ended the connection (${code})` }
  }

  private flooded(detail: string): void {
    this.fail({ kind: 'flood', code: ErrorCode.enhanceYourCalm, detail })
  }

  private end(cause: Cause | undefined): void {
    if (this.isOver) return
    this.isOver = true
    this.block = undefined
    // A handler may use another stream before that one is closed.
    this.streams.writer.stop()
    const ofStreams: Cause | undefined = cause && { ...cause, isOfConnection: true }
    for (const stream of this.streams.members()) stream.close('aborted', ofStreams)
    this.streams.config.budget?.leave?.(this.streams)
    this.host.closed(cause)
  }
}
