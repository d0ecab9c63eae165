import { assert } from '#std/assert.ts'
import type { CloseCause } from './close-cause.ts'
import type { ConnectionConfig } from './config.ts'
import { Connection, type ConnectionOwner } from './connection.ts'
import { ErrorCode, PREFACE, UINT31_MAX } from './frame/frame.ts'
import { Setting } from './frame/settings.ts'
import { type RequestHead, toRequestHeaderList } from './message.ts'
import type { Stream, StreamHandler } from './stream/stream.ts'

/**
 * The concurrent stream limit assumed until the server's SETTINGS arrive. This is the minimum that
 * RFC 9113 §6.5.2 recommends.
 */
const ASSUMED_STREAMS_MAX = 100

/** The client side of an HTTP/2 connection. Sends the preface and SETTINGS on construction. */
export class ClientConnection extends Connection<ConnectionOwner> {
  constructor(config: ConnectionConfig, host: ConnectionOwner, nowMs: number) {
    // The connection is shared by unrelated clients, so a single client must not be able to trip
    // its flood limits.
    super({ ...config, isShared: true }, host, false)
    host.write(PREFACE)
    this.sendInitialFrames([[Setting.enablePush, 0]], nowMs)
  }

  /** Whether a new stream can be opened now. */
  get canOpenStream(): boolean {
    const { size, config } = this.streams
    const streamsMax = this.peerSettings?.streamsMax ?? ASSUMED_STREAMS_MAX
    return !this.isClosed && !this.isDraining && size < Math.min(streamsMax, config.streamsMax)
  }

  /** The remaining connection-level send window, shared by all streams (§6.9.1). */
  get sendWindowBytes(): number {
    return this.streams.scheduler.windowBytes
  }

  /** Whether a stream was ever opened. */
  get hasOpenedStream(): boolean {
    return this.streams.lastId > 0
  }

  /** Opens a stream by sending a request head. Returns undefined unless `canOpenStream` is true. */
  open(head: RequestHead, hasBody: boolean, handler: StreamHandler): Stream | undefined {
    if (!this.canOpenStream) return undefined
    const supportsExtendedConnect = this.streams.peerSettings.allowsExtendedConnect
    assert(
      head.protocol === undefined || supportsExtendedConnect,
      ':protocol requires the server to enable extended CONNECT',
    )
    const stream = this.streams.add(this.streams.lastId + 2, head.method)
    // Stream IDs cannot be reused (§5.1.1), so drain once they run out.
    if (stream.id === UINT31_MAX) this.isDraining = true
    stream.attach(handler)
    this.streams.sendHeaders(stream.id, toRequestHeaderList(head), !hasBody)
    if (!hasBody) stream.onEndSent()
    return stream
  }

  /**
   * Drains the connection: opens no new streams, and closes after the last stream ends. GOAWAY is
   * sent only then, because grpc-js aborts all calls on a connection if a PING is due after a
   * GOAWAY.
   */
  goAway(): void {
    this.isDraining = true
    this.closeIfDrained()
  }

  protected onStreamOpened(id: number): void {
    this.failProtocol(ErrorCode.protocol, `headers on stream ${id}, which is idle`)
  }

  protected onGoAwayLastId(lastId: number, code: number): void {
    const cause: CloseCause = { kind: 'peer-go-away', code, detail: 'the server is going away' }
    for (const stream of this.streams.toArray()) {
      if (stream.id > lastId) stream.closeUnprocessed(cause)
    }
  }
}
