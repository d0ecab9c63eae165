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
   * A valid request. Before returning, attach a handler to the stream, or finish or reset it.
   * Without a body the request is whole, and the handler gets no `end`.
   */
  request(stream: Stream, head: RequestHead, hasBody: boolean): void
  /** A head exceeds `headBytesMax` or `fieldsMax`: respond with 431. The stream is finished. */
  headTooLarge(stream: Stream): void
  /**
   * A request is malformed: respond with 400 at once. The stream is reset after this call (RFC
   * 9113 §8.1.1). Go clients take a reset alone for a reason to send the request again and again.
   */
  malformed(stream: Stream, mistake: Malformed, list: Readonly<Fields>): void
}

/** New requests are refused while heads and resets of this size wait behind a full transport. */
const UNREAD_CONTROL_BYTES_MAX = 1024 * 1024

/** The payload of the PING between the two GOAWAY frames. */
const LEAVING_PING = 0x62_79_65

const MISSING_BODY = new Malformed('less DATA than content-length')

type Leaving =
  | { readonly step: 'staying' }
  /** Requests that are on their way are still taken. */
  | { readonly step: 'announced'; readonly untilMs: number }
  | { readonly step: 'final' }

/** The server's end of a connection. It writes its SETTINGS at once. */
export class ServerConnection extends Connection<ServerHost> {
  private leaving: Leaving = { step: 'staying' }

  constructor(config: ConnectionConfig, host: ServerHost, nowMs: number) {
    super(config, host, true)
    const settings: [number, number][] = [[Setting.maxConcurrentStreams, config.streamsMax]]
    if (config.takesExtendedConnect) settings.push([Setting.enableConnectProtocol, 1])
    this.begin(settings, nowMs)
  }

  /**
   * Closes without losing a request (§6.8). A first GOAWAY tells the client to open no more
   * streams. One round trip later, a second one names the last stream that was taken. The
   * connection closes when the taken streams have ended.
   */
  goAway(nowMs: number): void {
    if (this.leaving.step !== 'staying') return
    const { config, writer } = this.streams
    this.leaving = { step: 'announced', untilMs: nowMs + config.goAwayGraceMs }
    writer.goAway(UINT31_MAX, ErrorCode.none)
    writer.ping(0, LEAVING_PING, false)
  }

  /** Sends the second GOAWAY now. Later requests are refused, and clients may repeat them. */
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

  /** A server opens no streams. */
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
    // The DATA of a CONNECT is no content (§8.5).
    const stream = this.take(id, head.method, head.method === 'CONNECT' ? undefined : length)
    // The state comes first: a response within the call must not reset a request that is whole.
    if (isLast) stream.peerEnd([])
    this.host.request(stream, head, !isLast)
    assert(stream.isAttended, 'a request gets a handler at once')
  }

  private take(id: number, method: string, expectedBytes: number | undefined): Http2Stream {
    this.lastTakenId = id
    return this.streams.add(id, method, expectedBytes)
  }

  /** It is routed nowhere, so it counts as a refusal. */
  private malformed(id: number, mistake: Malformed, list: Fields, isLast: boolean): void {
    if (!this.count('refusal')) return
    const stream = this.take(id, '', undefined)
    this.host.malformed(stream, mistake, list)
    // curl drops the response if an error ends its upload, so that is only told to stop (§8.1).
    if (isLast) stream.abort({ kind: 'malformed', code: ErrorCode.protocol, detail: mistake.rule })
    else stream.finish()
  }
}
