import { assert } from '../std/assert.ts'
import type { Cause } from './cause.ts'
import type { ConnectionConfig } from './config.ts'
import { Connection, type ConnectionHost } from './connection.ts'
import { ErrorCode, PREFACE, UINT31_MAX } from './frame/frame.ts'
import { Setting } from './frame/settings.ts'
import { type RequestHead, requestList } from './message.ts'
import type { Stream, StreamHandler } from './stream/stream.ts'

/** Streams at once until the server's settings arrive: the least that RFC 9113 §6.5.2 advises. */
const ASSUMED_STREAMS_MAX = 100

/** The client's end of a connection. It writes the preface and its SETTINGS at once. */
export class ClientConnection extends Connection<ConnectionHost> {
  constructor(config: ConnectionConfig, host: ConnectionHost, nowMs: number) {
    // A service sends what its clients ask for.
    super({ ...config, isShared: true }, host, false)
    host.write(PREFACE)
    this.begin([[Setting.enablePush, 0]], nowMs)
  }

  /** Whether `open` returns a stream now. */
  get canOpen(): boolean {
    const { size, config } = this.streams
    const streamsMax = this.peerSettings?.streamsMax ?? ASSUMED_STREAMS_MAX
    return !this.isClosed && !this.isDraining && size < Math.min(streamsMax, config.streamsMax)
  }

  /** The bytes of bodies that all streams together may still send (§6.9.1). */
  get sendWindowBytes(): number {
    return this.streams.line.windowBytes
  }

  /** Whether a stream was ever opened. */
  get hasOpened(): boolean {
    return this.streams.lastId > 0
  }

  /** Sends the head of a request. Returns undefined unless `canOpen`. */
  open(head: RequestHead, hasBody: boolean, handler: StreamHandler): Stream | undefined {
    if (!this.canOpen) return undefined
    const mayExtend = this.streams.peerSettings.takesExtendedConnect
    assert(head.protocol === undefined || mayExtend, ':protocol needs the setting of the server')
    const stream = this.streams.add(this.streams.lastId + 2, head.method)
    // Ids are not used twice (§5.1.1).
    if (stream.id === UINT31_MAX) this.isDraining = true
    stream.attach(handler)
    this.streams.sendFields(stream.id, requestList(head), !hasBody)
    if (!hasBody) stream.sentEnd()
    return stream
  }

  /**
   * Opens no more streams, and closes when the last one has ended. GOAWAY is sent only then:
   * grpc-js ends all calls of a connection when a PING is due after a GOAWAY.
   */
  goAway(): void {
    this.isDraining = true
    this.closeIfDrained()
  }

  protected peerOpened(id: number): void {
    this.violated(ErrorCode.protocol, `headers on stream ${id}, which is idle`)
  }

  protected peerExcluded(lastId: number, code: number): void {
    const cause: Cause = { kind: 'peer-go-away', code, detail: 'the server is going away' }
    for (const stream of this.streams.members()) {
      if (stream.id > lastId) stream.peerExcluded(cause)
    }
  }
}
