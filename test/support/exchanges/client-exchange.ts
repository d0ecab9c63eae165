import type { IncomingHttpHeaders } from 'node:http'
import type { Readable, Writable } from 'node:stream'

interface ResponseHead {
  readonly status: number
  readonly headers: IncomingHttpHeaders
}

/** The client's side of a request. */
export interface Sender {
  /** The body, for writers that wait for `drain`. */
  readonly body: Writable
  /** Sends a piece of the body. */
  write(piece: string | Buffer): boolean
  /** Ends the body. */
  end(trailers?: Record<string, string>): void
  /** Aborts the request. */
  cancel(): void
}

/** A request and what a client has received of its response, the same for HTTP/1.1 and HTTP/2. */
export class ClientExchange {
  readonly sender: Sender
  /** The error code that an HTTP/2 stream was closed with. */
  resetCode: number | undefined
  private readonly heads: ResponseHead[] = []
  private body = ''
  private source: Readable | undefined
  private trailers: IncomingHttpHeaders = {}
  private ending: 'whole' | 'cut' | undefined
  private wake: () => void = () => {}

  constructor(connect: (exchange: ClientExchange) => Sender) {
    this.sender = connect(this)
  }

  /** Waits for the next head, of an informational response or of the final one. */
  async head(): Promise<ResponseHead> {
    await this.until(() => this.heads.length > 0)
    return this.heads.shift() as ResponseHead
  }

  /** Waits until the body contains this string. */
  async text(text: string): Promise<void> {
    await this.until(() => this.body.includes(text))
  }

  /** Waits for this many body bytes, and consumes them. */
  async take(count: number): Promise<string> {
    await this.until(() => this.body.length >= count)
    const taken = this.body.slice(0, count)
    this.body = this.body.slice(count)
    return taken
  }

  /** Stops reading the body, whose head was read, and leaves it to the caller. */
  pause(): Readable {
    return (this.source as Readable).pause().removeAllListeners('data')
  }

  /** The number of heads that were received and not read yet. */
  get pendingHeads(): number {
    return this.heads.length
  }

  /** Waits for the next head and all that follows it. */
  async response() {
    return { ...(await this.head()), ...(await this.rest()) }
  }

  /** Waits for the end of the response, whose head was read. */
  async rest() {
    await this.until(() => this.ending !== undefined)
    const { ending, body, trailers } = this
    return { ending, body, trailers }
  }

  // Called by the protocol.

  receivedHead(status: number, headers: IncomingHttpHeaders): void {
    this.heads.push({ status, headers })
    this.wake()
  }

  receivesBody(source: Readable): void {
    this.source = source
    source.on('error', () => {})
    source.on('data', (piece: Buffer) => {
      this.body += piece.toString('latin1')
      this.wake()
    })
  }

  receivedTrailers(trailers: IncomingHttpHeaders): void {
    this.trailers = trailers
  }

  ended(isWhole: boolean, resetCode?: number): void {
    this.resetCode = resetCode
    this.ending ??= isWhole ? 'whole' : 'cut'
    this.wake()
  }

  private async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      if (this.ending !== undefined)
        throw new Error(`the response was ${this.ending}: ${this.body}`)
      await new Promise<void>((resolve) => {
        this.wake = resolve
      })
    }
  }
}
