import type { BodyHandler } from '#core/http1/body/body-decoder.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import type { InFlightHandler } from '#io/net/edge/client-request.ts'
import { encodeChunk, encodeLastChunk } from '#io/net/http/chunked-body.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import { filterTrailers } from './upload.ts'
import type { Http1Request } from '#io/net/edge/http1-request.ts'

/**
 * The maximum body size of an upgrade request. A request with a larger body is proxied without the
 * upgrade.
 */
const BODY_BYTES_MAX = 64 * 1024

export interface UpgradeBodyOptions {
  readonly framing: EdgeRequest['body']
  /** The idle timeout while reading the body. 0 disables it. */
  readonly timeoutMs: number
  /** Called with the complete body, framed as declared in the head. */
  readonly onBody: (body: Uint8Array) => void
  /** Called when the body is too large. The body can then be read again from the start. */
  readonly onTooLarge: () => void
  readonly onRejected: (reply: LocalReply) => void
}

/**
 * Whether an upgrade request must be handled as an ordinary request because of its body. The TCP
 * route accepts no body, and a client that expects 100 Continue would never send its body while
 * Piko waits to buffer it.
 */
export function bodyPreventsUpgrade({ body, kind }: EdgeRequest, { expectation }: Http1Request) {
  return body !== 'none' && (kind !== 'http' || expectation !== 'none')
}

/**
 * Buffers the whole body of an upgrade request, so that it can be replayed if an upstream fails and
 * separated from the bytes that follow it.
 */
export class UpgradeBody implements InFlightHandler, BodyHandler {
  private readonly request: Http1Request
  private readonly options: UpgradeBodyOptions
  private readonly timer: NodeJS.Timeout | undefined
  private readonly chunks: Uint8Array[] = []
  private byteCount = 0
  private isClosed = false

  constructor(request: Http1Request, options: UpgradeBodyOptions) {
    this.request = request
    this.options = options
    if (options.timeoutMs > 0) this.timer = setTimeout(this.onTimeout, options.timeoutMs)
    request.begin(this)
    request.body.read(this)
  }

  onClientDone(): void {
    this.isClosed = true
    clearTimeout(this.timer)
  }

  reply(reply: LocalReply): void {
    this.onClientDone()
    this.request.replyAndClose(reply)
  }

  data(bytes: Uint8Array): void {
    this.timer?.refresh()
    this.chunks.push(bytes)
    this.byteCount += bytes.length
    if (this.byteCount <= BODY_BYTES_MAX) return
    clearTimeout(this.timer)
    this.request.body.unread(this.chunks)
    this.options.onTooLarge()
  }

  end(trailers: RawHeaders): void {
    clearTimeout(this.timer)
    const isChunked = this.options.framing === 'chunked'
    const framedChunks = isChunked
      ? [...this.chunks.flatMap(encodeChunk), encodeLastChunk(filterTrailers(trailers))]
      : this.chunks
    // Wait until the current read is processed, so that the bytes after the request are known.
    process.nextTick(() => {
      if (!this.isClosed) this.options.onBody(Buffer.concat(framedChunks))
    })
  }

  private readonly onTimeout = (): void => {
    this.options.onRejected(ERROR_REPLIES.requestTimeout)
  }
}
