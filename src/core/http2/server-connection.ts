import type { RawHeaders } from '../http/headers.ts'
import { assert } from '#std/assert.ts'
import type { ConnectionConfig } from './config.ts'
import { Connection, type ConnectionOwner } from './connection.ts'
import { ErrorCode, UINT31_MAX } from './frame/frame.ts'
import { Setting } from './frame/settings.ts'
import { parseContentLength, MalformedMessage, parseRequest, type RequestHead } from './message.ts'
import type { Http2Stream } from './stream/http2-stream.ts'
import type { Stream } from './stream/stream.ts'

export interface ServerConnectionOwner extends ConnectionOwner {
  /**
   * Called for a valid request. Before returning, the callback must attach a handler to the stream,
   * or finish or reset it. If `hasBody` is false, the request is complete and the handler's `end`
   * is not called.
   */
  request(stream: Stream, head: RequestHead, hasBody: boolean): void
  /**
   * Called when request headers exceed `headBytesMax` or `headersMax`. The callback must respond
   * with 431. The request body is already being discarded.
   */
  onHeadTooLarge(stream: Stream): void
  /**
   * Called for a malformed request. Respond with 400 synchronously, because the stream is reset
   * after this call (RFC 9113 §8.1.1). Go clients that get only a reset retry the request
   * repeatedly.
   */
  onMalformed(stream: Stream, error: MalformedMessage, headerList: Readonly<RawHeaders>): void
}

/**
 * New requests are refused while backpressure keeps more than this many bytes of control frames
 * queued.
 */
const QUEUED_CONTROL_BYTES_MAX = 1024 * 1024

/** The payload of the PING sent between the two GOAWAY frames of a graceful shutdown. */
const SHUTDOWN_PING_PAYLOAD = 0x62_79_65

const MISSING_BODY_ERROR = new MalformedMessage('less DATA than content-length')

type ShutdownState =
  | { readonly step: 'running' }
  /** The first GOAWAY was sent. Requests already in flight are still accepted. */
  | { readonly step: 'announced'; readonly deadlineMs: number }
  | { readonly step: 'final' }

/** The server side of an HTTP/2 connection. Sends SETTINGS on construction. */
export class ServerConnection extends Connection<ServerConnectionOwner> {
  private shutdownState: ShutdownState = { step: 'running' }

  constructor(config: ConnectionConfig, host: ServerConnectionOwner, nowMs: number) {
    super(config, host, true)
    const settings: [number, number][] = [[Setting.maxConcurrentStreams, config.streamsMax]]
    if (config.allowsExtendedConnect) settings.push([Setting.enableConnectProtocol, 1])
    this.sendInitialFrames(settings, nowMs)
  }

  /**
   * Starts a graceful shutdown that loses no request (§6.8). The first GOAWAY tells the client to
   * stop opening streams. One RTT later, a second GOAWAY carries the last accepted stream ID. The
   * connection closes once all accepted streams have ended.
   */
  goAway(nowMs: number): void {
    if (this.shutdownState.step !== 'running') return
    const { config, writer } = this.streams
    this.shutdownState = { step: 'announced', deadlineMs: nowMs + config.goAwayGraceMs }
    writer.goAway(UINT31_MAX, ErrorCode.none)
    writer.writePing(0, SHUTDOWN_PING_PAYLOAD, false)
  }

  /** Sends the final GOAWAY now. Later requests are refused, and clients may retry them. */
  stopAccepting(): void {
    this.sendLastGoAway()
    this.isDraining = true
    this.closeIfDrained()
  }

  override tick(nowMs: number): void {
    super.tick(nowMs)
    if (this.shutdownState.step === 'announced' && nowMs >= this.shutdownState.deadlineMs)
      this.stopAccepting()
  }

  protected override onPingAck(value: number): void {
    if (this.shutdownState.step === 'announced' && value === SHUTDOWN_PING_PAYLOAD)
      this.stopAccepting()
    else super.onPingAck(value)
  }

  protected override sendLastGoAway(): void {
    if (this.shutdownState.step === 'final') return
    this.shutdownState = { step: 'final' }
    super.sendLastGoAway()
  }

  /** Nothing to do, because a server never opens streams. */
  protected onGoAwayLastId(): void {}

  protected onStreamOpened(id: number, headerList: RawHeaders | undefined, isLast: boolean): void {
    const { config, size } = this.streams
    if (id % 2 === 0)
      return this.failProtocol(
        ErrorCode.protocol,
        `client sent HEADERS on even-numbered stream ${id}`,
      )
    const isFull = size >= config.streamsMax || this.queuedControlBytes > QUEUED_CONTROL_BYTES_MAX
    if (isFull || this.shutdownState.step === 'final') {
      if (this.checkFloodLimit('refusal')) this.refuseStream(id, ErrorCode.refusedStream)
    } else if (headerList !== undefined) {
      this.onRequest(id, headerList, isLast)
    } else if (this.checkFloodLimit('refusal')) {
      const stream = this.acceptStream(id, '', undefined)
      stream.finish()
      if (isLast) stream.onPeerEnd([])
      this.host.onHeadTooLarge(stream)
    }
  }

  private onRequest(id: number, headerList: RawHeaders, isLast: boolean): void {
    const head = parseRequest(headerList, this.streams.config.allowsExtendedConnect)
    if (head instanceof MalformedMessage) return this.rejectMalformed(id, head, headerList, isLast)
    const length = parseContentLength(head.headers)
    if (length instanceof MalformedMessage)
      return this.rejectMalformed(id, length, headerList, isLast)
    if (isLast && (length ?? 0) > 0)
      return this.rejectMalformed(id, MISSING_BODY_ERROR, headerList, isLast)
    // DATA on a CONNECT stream is not content, so Content-Length does not apply (§8.5).
    const stream = this.acceptStream(
      id,
      head.method,
      head.method === 'CONNECT' ? undefined : length,
    )
    // Update the state first, so that a synchronous response does not reset a complete request.
    if (isLast) stream.onPeerEnd([])
    this.host.request(stream, head, !isLast)
    assert(
      stream.hasConsumer,
      'the request callback must attach a handler to the stream, or finish or reset it',
    )
  }

  private acceptStream(id: number, method: string, expectedBytes: number | undefined): Http2Stream {
    this.lastAcceptedStreamId = id
    return this.streams.add(id, method, expectedBytes)
  }

  /**
   * Rejects a malformed request. It never reaches routing, so it counts against the flood limit for
   * rejected requests.
   */
  private rejectMalformed(
    id: number,
    error: MalformedMessage,
    headerList: RawHeaders,
    isLast: boolean,
  ): void {
    if (!this.checkFloodLimit('refusal')) return
    const stream = this.acceptStream(id, '', undefined)
    this.host.onMalformed(stream, error, headerList)
    // curl discards the response if its upload is reset with an error code, so stop an unfinished
    // upload with NO_ERROR (RFC 9113 §8.1).
    if (isLast) stream.abort({ kind: 'malformed', code: ErrorCode.protocol, detail: error.rule })
    else stream.finish()
  }
}
