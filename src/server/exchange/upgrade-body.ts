import type { BodyHandler } from '../../http1/body/body-decoder.ts'
import type { Fields } from '../../http/fields.ts'
import type { InFlight } from '../../net/edge/client-request.ts'
import { encodeChunk, encodeLastChunk } from '../../net/http/chunked-body.ts'
import { ERROR_REPLIES, type LocalReply } from '../../net/http/local-reply.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import { forwardedTrailers } from './forwarded-trailers.ts'
import type { Http1Request } from '../../net/edge/http1-request.ts'

/** An upgrade request with a larger body is handled as an ordinary request. */
const BODY_BYTES_MAX = 64 * 1024

export interface UpgradeBodyOptions {
  readonly framing: EdgeRequest['body']
  /** The maximum pause within the body. 0 disables the timeout. */
  readonly timeoutMs: number
  /** Called with the complete body, framed as declared in the head. */
  readonly read: (body: Uint8Array) => void
  /** Called when the body is too large. The body can then be read again from the start. */
  readonly tooLarge: () => void
  readonly refused: (reply: LocalReply) => void
}

/**
 * Whether an upgrade request must be handled as an ordinary request because of its body. The TCP
 * route accepts no body, and a client that expects 100 Continue would never send it.
 */
export function isPlainWithBody({ body, isTcp }: EdgeRequest, { expectation }: Http1Request) {
  return body !== 'none' && (isTcp || expectation !== 'none')
}

/**
 * Buffers the whole body of an upgrade request, so that it can be replayed if an upstream fails and
 * separated from the bytes that follow it.
 */
export class UpgradeBody implements InFlight, BodyHandler {
  private readonly request: Http1Request
  private readonly options: UpgradeBodyOptions
  private readonly timer: NodeJS.Timeout | undefined
  private readonly pieces: Uint8Array[] = []
  private byteCount = 0
  private isOver = false

  constructor(request: Http1Request, options: UpgradeBodyOptions) {
    this.request = request
    this.options = options
    if (options.timeoutMs > 0) this.timer = setTimeout(this.late, options.timeoutMs)
    request.begin(this)
    request.body.read(this)
  }

  clientDone(): void {
    this.isOver = true
    clearTimeout(this.timer)
  }

  reply(reply: LocalReply): void {
    this.clientDone()
    this.request.replyAndClose(reply)
  }

  data(bytes: Uint8Array): void {
    this.timer?.refresh()
    this.pieces.push(bytes)
    this.byteCount += bytes.length
    if (this.byteCount <= BODY_BYTES_MAX) return
    clearTimeout(this.timer)
    this.request.body.unread(this.pieces)
    this.options.tooLarge()
  }

  end(trailers: Fields): void {
    clearTimeout(this.timer)
    const isChunked = this.options.framing === 'chunked'
    const framed = isChunked
      ? [...this.pieces.flatMap(encodeChunk), encodeLastChunk(forwardedTrailers(trailers))]
      : this.pieces
    // Wait until the current read is processed, so that the bytes after the request are known.
    process.nextTick(() => {
      if (!this.isOver) this.options.read(Buffer.concat(framed))
    })
  }

  private readonly late = (): void => {
    this.options.refused(ERROR_REPLIES.requestTimeout)
  }
}
