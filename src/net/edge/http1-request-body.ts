import type { Socket } from 'node:net'
import type { BodyHandler } from '../../http1/body/body-decoder.ts'
import type { Fields } from '../../http/fields.ts'
import type { RequestBody } from './client-request.ts'

/** How long a client may continue to send a body after it has received its whole response. */
const LINGER_MS = 5_000

/**
 * The body of a request on an HTTP/1.1 connection. It pauses and resumes the socket until it is
 * complete. After that only the connection does, which limits the bytes of later requests.
 */
export class Http1RequestBody implements RequestBody, BodyHandler {
  private readonly socket: Socket
  private handler: BodyHandler | undefined
  /** Bytes that arrived before anything read the body. */
  private held: Uint8Array[] = []
  private trailers: Fields | undefined
  private isDiscarded = false
  isPaused = false
  isComplete: boolean

  constructor(socket: Socket, isEmpty: boolean) {
    this.socket = socket
    this.isComplete = isEmpty
  }

  read(handler: BodyHandler): void {
    this.handler = handler
    const { held, trailers } = this
    this.held = []
    this.resume()
    // In one piece, because the handler may pass the body on to another one with `unread`.
    if (held.length > 0) handler.data(Buffer.concat(held))
    if (trailers !== undefined && this.handler === handler) handler.end(trailers)
  }

  /** Makes `bytes`, which were read, the start of the body again for the next handler. */
  unread(bytes: readonly Uint8Array[]): void {
    this.handler = undefined
    this.held = [...bytes]
  }

  pause(): void {
    this.isPaused = true
    if (!this.isComplete) this.socket.pause()
  }

  resume(): void {
    this.isPaused = false
    if (!this.isComplete) this.socket.resume()
  }

  discard(): void {
    this.isDiscarded = true
    this.held = []
    this.resume()
    setTimeout(() => {
      if (!this.isComplete) this.socket.destroy()
    }, LINGER_MS).unref()
  }

  // Called by the connection.

  data(bytes: Uint8Array): void {
    if (this.isDiscarded) return
    if (this.handler !== undefined) return this.handler.data(bytes)
    this.held.push(bytes)
    this.socket.pause()
  }

  end(trailers: Fields): void {
    this.isComplete = true
    if (this.isPaused || this.handler === undefined) this.socket.resume()
    if (this.isDiscarded) return
    if (this.handler === undefined) this.trailers = trailers
    else this.handler.end(trailers)
  }
}
