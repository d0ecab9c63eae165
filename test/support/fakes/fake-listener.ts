import { MuxConnection, MuxSharedState, type MuxConnectionHandler } from '#io/mux/mux-connection.ts'
import type { Transport, TransportHandler } from '#io/mux/transport.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode } from '#core/yamux/frame.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/** One end of a connection in memory. Bytes arrive in a later tick of the event loop. */
class MemoryTransport implements Transport {
  readonly mutatesBuffers = false
  readonly bufferedBytes = 0
  private readonly peer: () => MemoryTransport
  private handler: TransportHandler | undefined
  private readonly early: Uint8Array[] = []
  private isClosed = false

  constructor(peer: () => MemoryTransport) {
    this.peer = peer
  }

  start(handler: TransportHandler): void {
    this.handler = handler
    for (const bytes of this.early.splice(0)) handler.bytes(bytes)
  }

  send(pieces: readonly Uint8Array[]): void {
    const bytes = Buffer.concat(pieces)
    setImmediate(() => this.peer().arrived(bytes))
  }

  close(): void {
    setImmediate(() => {
      this.end()
      this.peer().end()
    })
  }

  destroy(): void {
    this.close()
  }

  private arrived(bytes: Uint8Array): void {
    if (this.isClosed) return
    if (this.handler === undefined) this.early.push(bytes)
    else this.handler.bytes(bytes)
  }

  private end(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.handler?.transportClosed(undefined)
  }
}

const SILENT: StreamHandler = { data() {}, end() {}, drain() {}, reset() {} }

/**
 * A listener's end of a tunnel in memory, for tests in virtual time: it accepts every stream and
 * keeps it open. `nodeEnd` is the transport of the node's end.
 */
export class FakeListener implements MuxConnectionHandler {
  readonly nodeEnd: Transport
  /** The accepted streams, in order. */
  readonly streams: Stream[] = []
  /** The received events: `asked to leave`, then `closed: <code>`. */
  readonly events: string[] = []
  readonly conn: MuxConnection

  constructor() {
    const nodeEnd: MemoryTransport = new MemoryTransport(() => ownEnd)
    const ownEnd = new MemoryTransport(() => nodeEnd)
    this.nodeEnd = nodeEnd
    this.conn = new MuxConnection(ownEnd, this, {
      runtime: new MuxSharedState(),
      config: { ...DEFAULT_SESSION_CONFIG, role: 'client', acceptStreams: true },
    })
  }

  onStreamAccepted(stream: Stream): void {
    stream.attach(SILENT)
    this.streams.push(stream)
  }

  peerGoAway(): void {
    this.events.push('asked to leave')
  }

  closed({ code }: YamuxError): void {
    this.events.push(`closed: ${code}`)
  }

  /** Sends GoAway, as a listener does when it has opened another tunnel. */
  leave(): void {
    this.conn.goAway()
  }

  /** Declines every stream, as a listener does that cannot reach its service. */
  decline(): void {
    for (const stream of this.streams) stream.decline()
  }

  /** Sends FIN on every stream. */
  finish(): void {
    for (const stream of this.streams) stream.end()
  }

  /** Closes the connection, as when the listener's process ends. */
  disappear(): void {
    this.conn.close(GoAwayCode.normal, new YamuxError('closed'))
  }
}
