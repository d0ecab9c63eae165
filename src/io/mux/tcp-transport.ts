import { Socket } from 'node:net'
import type { DialCallback } from '../net/socket/socket-dialer.ts'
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
  readonly mutatesBuffers = false
  private socket: Socket | undefined
  private queue: Uint8Array[] = []
  private queuedBytes = 0
  private cancelDial: (() => void) | undefined
  private handler: TransportHandler | undefined
  private failure: Error | undefined
  private isClosed = false

  /**
   * Takes a connected socket, or a function that dials one asynchronously. No data is delivered
   * before `start`.
   */
  constructor(connection: Socket | ((onDone: DialCallback) => () => void)) {
    if (connection instanceof Socket) this.adoptSocket(connection)
    else this.cancelDial = connection((result) => this.onDialResult(result))
  }

  get bufferedBytes(): number {
    return this.socket?.writableLength ?? this.queuedBytes
  }

  start(handler: TransportHandler): void {
    this.handler = handler
    if (this.socket !== undefined) this.attachHandler(this.socket, handler)
    else if (this.isClosed) this.notifyClosed()
  }

  send(buffers: readonly Uint8Array[]): void {
    const { socket } = this
    if (socket === undefined) return this.enqueue(buffers)
    if (buffers.length > 1) socket.cork()
    for (const buffer of buffers) socket.write(buffer)
    if (buffers.length > 1) socket.uncork()
  }

  close(): void {
    const { socket } = this
    if (socket === undefined) return this.destroy()
    if (socket.destroyed) return
    socket.end()
    const lingerTimer = setTimeout(() => socket.destroy(), LINGER_MS)
    socket.once('close', () => clearTimeout(lingerTimer))
  }

  destroy(): void {
    if (this.socket !== undefined) this.socket.destroy()
    else this.closeUnconnected(undefined)
  }

  private onDialResult(result: Socket | Error): void {
    this.cancelDial = undefined
    if (!(result instanceof Socket)) return this.closeUnconnected(result)
    this.adoptSocket(result)
    if (this.handler !== undefined) this.attachHandler(result, this.handler)
    if (this.queuedBytes === 0) return
    this.queuedBytes = 0
    this.send(this.queue.splice(0))
    this.notifyIfDrained()
  }

  private adoptSocket(socket: Socket): void {
    this.socket = socket
    socket.setNoDelay(true)
    socket.on('error', (error) => {
      this.failure = error
    })
  }

  private attachHandler(socket: Socket, handler: TransportHandler): void {
    socket.on('data', (chunk: Buffer) => handler.bytes(chunk))
    socket.on('drain', () => this.notifyIfDrained())
    socket.on('end', () => socket.destroy())
    socket.once('close', () => handler.transportClosed(this.failure))
    // The socket was paused after its preamble was read.
    socket.resume()
  }

  private enqueue(buffers: readonly Uint8Array[]): void {
    if (this.isClosed) return
    for (const buffer of buffers) {
      this.queue.push(buffer)
      this.queuedBytes += buffer.length
    }
  }

  private closeUnconnected(failure: Error | undefined): void {
    if (this.isClosed) return
    this.isClosed = true
    this.cancelDial?.()
    this.failure = failure
    this.queue = []
    this.queuedBytes = 0
    if (this.handler !== undefined) this.notifyClosed()
  }

  /** Reports the close asynchronously, like a socket's 'close' event. */
  private notifyClosed(): void {
    process.nextTick(() => this.handler?.transportClosed(this.failure))
  }

  private notifyIfDrained(): void {
    if (this.socket?.writableLength === 0) this.handler?.drained()
  }
}
