import { withoutLateTrailers } from '#core/protocol/late-trailers.ts'
import { decodeLatin1, encodeLatin1 } from '#io/net/http/latin1.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/**
 * The maximum buffered request head size. It is far above the limit that the relaying node enforces
 * on clients.
 */
const HEAD_BYTES_MAX = 16 * 1024 * 1024
const HEAD_END = '\r\n\r\n'

/**
 * Converts a relayed request to plain HTTP/1.1 for a listener that does not support
 * `late-trailers`. The receiving node does this, because the relaying node does not know which
 * listener will get the request. The converted bytes are passed on to the splice handler.
 */
export class PlainRequestConverter implements StreamHandler {
  private readonly relayStream: Stream
  private readonly tunnel: Stream
  private readonly spliceHandler: StreamHandler
  /** The part of the head received so far. Undefined once the head is complete. */
  private head: string | undefined = ''
  /** The number of body bytes still to be forwarded. */
  private bodyBytes = 0

  constructor(relayStream: Stream, tunnel: Stream, spliceHandler: StreamHandler) {
    this.relayStream = relayStream
    this.tunnel = tunnel
    this.spliceHandler = spliceHandler
    relayStream.attach(this)
  }

  data(bytes: Uint8Array): void {
    const rest = this.head === undefined ? bytes : this.readHead(this.head, bytes)
    const body = rest.length > this.bodyBytes ? rest.subarray(0, this.bodyBytes) : rest
    this.bodyBytes -= body.length
    if (body.length < bytes.length) this.relayStream.consumed(bytes.length - body.length)
    if (body.length > 0) this.spliceHandler.data(body)
  }

  end(): void {
    this.spliceHandler.end()
  }

  drain(): void {
    this.spliceHandler.drain()
  }

  reset(error: YamuxError): void {
    this.spliceHandler.reset(error)
  }

  /** Buffers the request head and forwards it once complete. Returns the bytes after the head. */
  private readHead(bufferedHead: string, bytes: Uint8Array): Uint8Array {
    const text = bufferedHead + decodeLatin1(bytes, 0, bytes.length)
    const headEndIndex = text.indexOf(HEAD_END, bufferedHead.length - HEAD_END.length)
    if (headEndIndex < 0) {
      this.head = text
      if (text.length > HEAD_BYTES_MAX)
        for (const stream of [this.relayStream, this.tunnel]) stream.reset()
      return bytes.subarray(bytes.length)
    }
    const end = headEndIndex + HEAD_END.length
    const { head, bodyBytes } = withoutLateTrailers(text.slice(0, end))
    this.head = undefined
    this.bodyBytes = bodyBytes
    this.tunnel.write(encodeLatin1(head))
    return bytes.subarray(end - bufferedHead.length)
  }
}
