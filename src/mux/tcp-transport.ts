import { Socket } from 'node:net'
import type { Dialled } from '../net/socket/socket-dialer.ts'
import type { Transport, TransportHandler } from './transport.ts'

/** How long a closing connection may take to flush pending bytes. */
const LINGER_MS = 2_000

/**
 * Carries a session over a plain TCP or TLS socket, without framing. Used between nodes. Bytes sent
 * while dialling are queued.
 *
 *     dialling ──▶ connected ──▶ closed
 *        └───── failed ────────────┘
 */
export class TcpTransport implements Transport {
  readonly overwrites = false
  private socket: Socket | undefined
  private waiting: Uint8Array[] = []
  private waitingBytes = 0
  private cancelDial: (() => void) | undefined
  private handler: TransportHandler | undefined
  private failure: Error | undefined
  private isClosed = false

  /**
   * Takes a connected socket, or a function that dials one asynchronously. No data is delivered
   * before `start`.
   */
  constructor(connection: Socket | ((done: Dialled) => () => void)) {
    if (connection instanceof Socket) this.adopt(connection)
    else this.cancelDial = connection((outcome) => this.dialled(outcome))
  }

  get bufferedBytes(): number {
    return this.socket?.writableLength ?? this.waitingBytes
  }

  start(handler: TransportHandler): void {
    this.handler = handler
    if (this.socket !== undefined) this.deliver(this.socket, handler)
    else if (this.isClosed) this.tellClosed()
  }

  send(pieces: readonly Uint8Array[]): void {
    const { socket } = this
    if (socket === undefined) return this.wait(pieces)
    if (pieces.length > 1) socket.cork()
    for (const piece of pieces) socket.write(piece)
    if (pieces.length > 1) socket.uncork()
  }

  close(): void {
    const { socket } = this
    if (socket === undefined) return this.destroy()
    if (socket.destroyed) return
    socket.end()
    const linger = setTimeout(() => socket.destroy(), LINGER_MS)
    socket.once('close', () => clearTimeout(linger))
  }

  destroy(): void {
    if (this.socket !== undefined) this.socket.destroy()
    else this.neverConnected(undefined)
  }

  private dialled(outcome: Socket | Error): void {
    this.cancelDial = undefined
    if (!(outcome instanceof Socket)) return this.neverConnected(outcome)
    this.adopt(outcome)
    if (this.handler !== undefined) this.deliver(outcome, this.handler)
    if (this.waitingBytes === 0) return
    this.waitingBytes = 0
    this.send(this.waiting.splice(0))
    this.drained()
  }

  private adopt(socket: Socket): void {
    this.socket = socket
    socket.setNoDelay(true)
    socket.on('error', (error) => {
      this.failure = error
    })
  }

  private deliver(socket: Socket, handler: TransportHandler): void {
    socket.on('data', (chunk: Buffer) => handler.bytes(chunk))
    socket.on('drain', () => this.drained())
    socket.on('end', () => socket.destroy())
    socket.once('close', () => handler.transportClosed(this.failure))
    // The socket was paused after its preamble was read.
    socket.resume()
  }

  private wait(pieces: readonly Uint8Array[]): void {
    if (this.isClosed) return
    for (const piece of pieces) {
      this.waiting.push(piece)
      this.waitingBytes += piece.length
    }
  }

  private neverConnected(failure: Error | undefined): void {
    if (this.isClosed) return
    this.isClosed = true
    this.cancelDial?.()
    this.failure = failure
    this.waiting = []
    this.waitingBytes = 0
    if (this.handler !== undefined) this.tellClosed()
  }

  /** Reports the close asynchronously, like a socket's 'close' event. */
  private tellClosed(): void {
    process.nextTick(() => this.handler?.transportClosed(this.failure))
  }

  private drained(): void {
    if (this.socket?.writableLength === 0) this.handler?.drained()
  }
}
