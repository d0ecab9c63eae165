import type { Duplex } from 'node:stream'
import type { Stream } from '#core/yamux/session.ts'

/** How much unread data is accepted after the last response. A node's FIN queues behind it. */
const LATE_BYTES_MAX = 512 * 1024

/** A socket with the undocumented properties that a node:http server sets on it. */
interface HttpSocket extends Duplex {
  /** True while pipelined requests are held back. Any 'data' event then fails an assertion. */
  readonly _paused?: boolean
  readonly _httpMessage?: { readonly req?: { readonly method?: string } } | null
}

/**
 * Lets a node:http server close a connection whose request it has not read.
 *
 * node:http destroys a socket after its last response. That would reset a tunnel stream, so the
 * connection only ends, and closes at the peer's FIN. A server that has paused the connection would
 * never see that FIN, so the adapter hands it the buffered bytes. The request keeps them for a
 * handler that reads late. For a connection without a node:http server, the adapter does nothing.
 */
export class HttpServerAdapter {
  private readonly socket: HttpSocket
  private readonly stream: Stream
  /** The received byte count at which `deliverRest` stops. 0 until the last response. */
  private deliverUntilBytes = 0

  constructor(socket: HttpSocket, stream: Stream) {
    this.socket = socket
    this.stream = stream
  }

  onLastResponse(): void {
    this.deliverUntilBytes = this.stream.receivedBytes + LATE_BYTES_MAX
    if (this.socket.writable) this.socket.end()
    process.nextTick(() => this.deliverRest())
  }

  onData(): void {
    if (this.deliverUntilBytes > 0) process.nextTick(() => this.deliverRest())
  }

  onPeerEnd(): void {
    if (this.socket.readableLength > 0) process.nextTick(() => this.deliverRest())
  }

  private deliverRest(): void {
    const { socket, stream } = this
    const hasEnded = stream.peerEnded || stream.isClosed
    if (!hasEnded && stream.receivedBytes >= this.deliverUntilBytes) return
    // A HEAD response writes no body, so an endless one would never notice that the peer has left.
    if (this.deliverUntilBytes === 0 && socket._httpMessage?.req?.method !== 'HEAD') return
    while (!socket.destroyed && socket.readableLength > 0 && socket._paused !== true) socket.read()
    if (hasEnded && socket.readableLength > 0) socket.destroy()
  }
}
