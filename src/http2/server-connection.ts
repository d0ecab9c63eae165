import type { Fields } from '../http/fields.ts'
import { assert } from '../std/assert.ts'
import type { ConnectionConfig } from './config.ts'
import { Connection, type ConnectionHost } from './connection.ts'
import { ErrorCode, UINT31_MAX } from './frame/frame.ts'
import { Setting } from './frame/settings.ts'
import { contentLength, Malformed, readRequest, type RequestHead } from './message.ts'
import type { Http2Stream } from './stream/http2-stream.ts'
import type { Stream } from './stream/stream.ts'

export interface ServerHost extends ConnectionHost {
  /**
   * Called for a valid request. The host must attach a handler to the stream, or finish or reset
   * it, before returning. If `hasBody` is false, the request is complete and the handler's `end` is
   * not called.
   */
  request(stream: Stream, head: RequestHead, hasBody: boolean): void
  /**
   * A head exceeds `headBytesMax` or `headersMax`. Respond with 431; `finish` was already called.
   */
  headTooLarge(stream: Stream): void
  /**
   * Called for a malformed request. Respond with 400 synchronously, because the stream is reset
   * after this call (RFC 9113 §8.1.1). Go clients that get only a reset retry the request
   * repeatedly.
   */
  malformed(stream: Stream, mistake: Malformed, list: Readonly<Fields>): void
}

/** New requests are refused while this many bytes of control frames are queued by backpressure. */
const UNREAD_CONTROL_BYTES_MAX = 1024 * 1024

/** The payload of the PING between the two GOAWAY frames. */
const LEAVING_PING = 0x62_79_65

const MISSING_BODY = new Malformed('less DATA than content-length')

type Leaving =
  | { readonly step: 'running' }
  /** The first GOAWAY was sent. Requests already in flight are still accepted. */
  | { readonly step: 'announced'; readonly untilMs: number }
  | { readonly step: 'final' }

/** The server side of an HTTP/2 connection. Sends SETTINGS on construction. */
export class ServerConnection extends Connection<ServerHost> {
  private leaving: Leaving = { step: 'running' }

  constructor(config: ConnectionConfig, host: ServerHost, nowMs: number) {
    super(config, host, true)
    const settings: [number, number][] = [[Setting.maxConcurrentStreams, config.streamsMax]]
    if (config.takesExtendedConnect) settings.push([Setting.enableConnectProtocol, 1])
    this.begin(settings, nowMs)
  }

  /**
   * Starts a graceful shutdown that loses no request (§6.8). The first GOAWAY tells the client to
   * stop opening streams. One RTT later, a second GOAWAY carries the last accepted stream ID. The
   * connection closes once all accepted streams have ended.
   */
  goAway(nowMs: number): void {
    if (this.leaving.step !== 'running') return
    const { config, writer } = this.streams
    this.leaving = { step: 'announced', untilMs: nowMs + config.goAwayGraceMs }
    writer.goAway(UINT31_MAX, ErrorCode.none)
    writer.ping(0, LEAVING_PING, false)
  }

  /** Sends the final GOAWAY now. Later requests are refused, and clients may retry them. */
  stopTaking(): void {
    this.sendLastGoAway()
    this.isDraining = true
    this.closeIfDrained()
  }

  override tick(nowMs: number): void {
    super.tick(nowMs)
    if (this.leaving.step === 'announced' && nowMs >= this.leaving.untilMs) this.stopTaking()
  }

  protected override pingAnswered(value: number): void {
    if (this.leaving.step === 'announced' && value === LEAVING_PING) this.stopTaking()
    else super.pingAnswered(value)
  }

  protected override sendLastGoAway(): void {
    if (this.leaving.step === 'final') return
    this.leaving = { step: 'final' }
    super.sendLastGoAway()
  }

  /** Nothing to do, because a server never opens streams. */
  protected peerExcluded(): void {}

  protected peerOpened(id: number, list: Fields | undefined, isLast: boolean): void {
    const { config, size } = this.streams
    if (id % 2 === 0) return this.violated(ErrorCode.protocol, `HEADERS on the even stream ${id}`)
    const isFull = size >= config.streamsMax || this.unreadControlBytes > UNREAD_CONTROL_BYTES_MAX
    if (isFull || this.leaving.step === 'final') {
      if (this.count('refusal')) this.refuse(id, ErrorCode.refusedStream)
    } else if (list !== undefined) {
      this.request(id, list, isLast)
    } else if (this.count('refusal')) {
      const stream = this.take(id, '', undefined)
      stream.finish()
      if (isLast) stream.peerEnd([])
      this.host.headTooLarge(stream)
    }
  }

  private request(id: number, list: Fields, isLast: boolean): void {
    const head = readRequest(list, this.streams.config.takesExtendedConnect)
    if (head instanceof Malformed) return this.malformed(id, head, list, isLast)
    const length = contentLength(head.fields)
    if (length instanceof Malformed) return this.malformed(id, length, list, isLast)
    if (isLast && (length ?? 0) > 0) return this.malformed(id, MISSING_BODY, list, isLast)
    // DATA on a CONNECT stream is not content, so Content-Length does not apply (§8.5).
    const stream = this.take(id, head.method, head.method === 'CONNECT' ? undefined : length)
    // Update the state first, so that a synchronous response does not reset a complete request.
    if (isLast) stream.peerEnd([])
    this.host.request(stream, head, !isLast)
    assert(stream.isAttended, 'the host must attach a handler to the stream, or finish or reset it')
  }

  private take(id: number, method: string, expectedBytes: number | undefined): Http2Stream {
    this.lastTakenId = id
    return this.streams.add(id, method, expectedBytes)
  }

  /** A malformed request is never routed, so it counts against the `refusal` flood limit. */
  private malformed(id: number, mistake: Malformed, list: Fields, isLast: boolean): void {
    if (!this.count('refusal')) return
    const stream = this.take(id, '', undefined)
    this.host.malformed(stream, mistake, list)
    // curl discards the response if its upload fails with an error, so stop it with NO_ERROR
    // (§8.1).
    if (isLast) stream.abort({ kind: 'malformed', code: ErrorCode.protocol, detail: mistake.rule })
    else stream.finish()
  }
}
