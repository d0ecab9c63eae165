import type { IncomingMessage } from 'node:http'
import { WebSocket, WebSocketServer } from 'ws'
import type { TransportHandler } from '#io/mux/transport.ts'
import type { UpgradedSocket } from '#io/websocket/accept.ts'
import { CloseCode, closeError } from '#io/websocket/error.ts'
import type { MessageTransport } from '#io/websocket/message-transport.ts'
import { LINGER_MS, MESSAGE_BYTES_MAX } from '#io/websocket/transport.ts'

/** WebSockets of the `ws` package as an oracle: they must pass the same tests as Piko's own. */

const LIMITS = {
  perMessageDeflate: false,
  maxPayload: MESSAGE_BYTES_MAX,
  closeTimeout: LINGER_MS,
} as const

/** The server's side of a handshake. */
export function acceptWs(
  request: IncomingMessage,
  { socket, head }: UpgradedSocket,
  opened: (transport: MessageTransport) => void,
): void {
  const server = new WebSocketServer({ noServer: true, clientTracking: false, ...LIMITS })
  server.handleUpgrade(request, socket, head, (webSocket) => opened(new WsTransport(webSocket)))
}

/** The client's side of a handshake. */
export async function dialWs(url: URL): Promise<MessageTransport> {
  const socket = new WebSocket(url, LIMITS)
  return new Promise((resolve, reject) => {
    socket.once('open', () => resolve(new WsTransport(socket)))
    socket.once('error', reject)
  })
}

/** A tunnel's transport over a WebSocket of the `ws` package. */
class WsTransport implements MessageTransport {
  /**
   * A client's `ws` masks payloads, and its documentation does not exclude that it does so in
   * place.
   */
  readonly mutatesBuffers = true
  private readonly socket: WebSocket
  private handler: TransportHandler | undefined
  private failure: Error | undefined
  /** Whether this side closed: then the response of the peer is no error. */
  private asked = false
  private ended = false
  private readonly sent = (): void => {
    if (this.socket.bufferedAmount === 0) this.handler?.drained()
  }

  /** `socket` is open. It delivers nothing before `start`. */
  constructor(socket: WebSocket) {
    this.socket = socket
    socket.pause()
    socket.on('error', (error) => {
      this.failure = error
    })
    socket.once('close', (closeCode, reason) => {
      if (!this.asked) this.failure ??= closeError(closeCode, reason.toString())
      this.ended = true
      this.report()
    })
  }

  get bufferedBytes(): number {
    return this.socket.bufferedAmount
  }

  start(handler: TransportHandler): void {
    this.handler = handler
    this.socket.on('message', (data: Buffer, isBinary: boolean) => {
      if (isBinary) this.deliver(data)
      else this.socket.close(CloseCode.unsupportedData, 'binary messages only')
    })
    this.socket.resume()
    // A socket that closed after the handshake emits no further event.
    if (this.ended) process.nextTick(() => this.report())
  }

  send(pieces: readonly Uint8Array[]): void {
    const last = pieces.length - 1
    for (let i = 0; i < last; i++) this.socket.send(pieces[i] as Uint8Array, { fin: false })
    this.socket.send(pieces[last] as Uint8Array, { fin: true }, this.sent)
  }

  pause(): void {
    this.socket.pause()
  }

  resume(): void {
    this.socket.resume()
  }

  close(closeCode?: number): void {
    this.asked = true
    this.socket.close(closeCode)
    // Reads on until the peer's Close.
    this.socket.resume()
  }

  closeAfterDelivery(): void {
    this.close()
  }

  destroy(): void {
    this.asked = true
    this.socket.terminate()
  }

  /** Delivers nothing after this side closed. */
  private deliver(data: Buffer): void {
    if (this.asked) return
    if (data.length > 0) this.handler?.bytes(data)
    else this.handler?.onEmptyMessage?.()
  }

  private report(): void {
    const { handler } = this
    this.handler = undefined
    handler?.transportClosed(this.failure)
  }
}
