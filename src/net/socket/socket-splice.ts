import type { Socket } from 'node:net'
import { peerReason, type YamuxError } from '../../yamux/errors.ts'
import { abortSocket } from './abort-socket.ts'
import { closeGently } from './close-gently.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import type { ClientConnection } from './disappeared-clients.ts'

/** The part of a stream that a connection to a service needs. */
export type SplicedStream = Pick<
  Stream,
  | 'attach'
  | 'write'
  | 'end'
  | 'reset'
  | 'decline'
  | 'confirm'
  | 'consumed'
  | 'isClosed'
  | 'peerEnded'
>

/** How long the socket's peer may go on sending when both directions have ended. */
const LINGER_MS = 500

/**
 * Joins a stream and a socket, byte for byte, in both directions:
 *
 *     socket data ──▶ stream.write   false → socket pauses until drain
 *     socket end  ──▶ stream.end     (half-close, the other direction goes on)
 *     socket lost ──▶ stream.reset
 *     stream data ──▶ socket.write   credit goes back when the socket took the bytes
 *     stream end  ──▶ socket.end
 *     stream lost ──▶ RST on the socket, so that a cut never looks like an end
 *
 * Where the peer does not support half-close, or says that both directions have ended (`ended`), an
 * end closes both: pending bytes go out, and the socket closes in order.
 *
 * The socket must allow half-open connections; its `error` event is handled here.
 * Resetting the stream from outside does not reach the socket: call `reset` here as well.
 */
export class Splice implements StreamHandler, ClientConnection {
  private readonly stream: SplicedStream
  private readonly socket: Socket
  /** Bytes written to the socket whose credit was not returned to the peer yet. */
  private owedBytes = 0
  private isOver = false
  private readonly halfCloses: boolean
  /** Why the peer reset the stream, if it said so. */
  peerReason: string | undefined

  /** `closed` is called when the socket is gone. */
  constructor(
    stream: SplicedStream,
    socket: Socket,
    closed: () => void = () => {},
    /** Whether the stream's peer supports half-close. */
    halfCloses = true,
  ) {
    this.halfCloses = halfCloses
    this.stream = stream
    this.socket = socket
    stream.attach(this)
    socket.on('data', (chunk: Buffer) => {
      if (!this.isOver && !stream.write(chunk)) socket.pause()
    })
    socket.on('end', () => this.socketEnded())
    socket.on('drain', () => this.repay())
    socket.on('error', () => this.broke())
    socket.once('close', () => {
      // After an orderly close, the stream sends its queued bytes by itself.
      if (!socket.readableEnded || !stream.peerEnded) this.broke()
      closed()
    })
  }

  /** For a splice whose client is at the stream's other end. */
  get hasClientEnded(): boolean {
    return this.stream.peerEnded
  }

  /** Bytes for the socket count once the operating system has taken them. */
  get progress(): number {
    const { bytesRead, bytesWritten, writableLength } = this.socket
    return bytesRead + bytesWritten - writableLength
  }

  /** Call it for a socket whose end had come before the splice. */
  socketEnded(): void {
    if (this.halfCloses) this.stream.end()
    else this.finish()
  }

  disappear(): void {
    this.stream.reset()
    this.reset()
  }

  data(bytes: Uint8Array): void {
    if (this.isOver) return this.stream.consumed(bytes.length)
    this.owedBytes += bytes.length
    if (this.socket.write(bytes)) this.repay()
  }

  end(): void {
    if (this.halfCloses) this.socket.end()
    else this.finish()
  }

  drain(): void {
    this.socket.resume()
  }

  reset(error?: YamuxError): void {
    if (error !== undefined) this.peerReason = peerReason(error)
    if (error?.code === 'ended') this.finish()
    else abortSocket(this.socket)
  }

  /** Both directions have ended: queued bytes go out each way, and no more are accepted. */
  private finish(): void {
    if (this.isOver) return
    this.isOver = true
    this.stream.end()
    closeGently(this.socket, LINGER_MS)
  }

  private broke(): void {
    if (!this.isOver) this.stream.reset()
  }

  private repay(): void {
    const owedBytes = this.owedBytes
    this.owedBytes = 0
    if (owedBytes > 0) this.stream.consumed(owedBytes)
  }
}
