import { HAS_TRAILERS } from '../../protocol/late-trailers.ts'
import type { BodyFraming } from '../../http1/body/body-framing.ts'
import { staysOpen } from '../../http/connection.ts'
import type { Fields } from '../../http/fields.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import { formatResponseHead } from '../../http1/head/head-writer.ts'
import { wantsUpgrade, withoutHopByHop } from '../../http/hop-by-hop.ts'
import type { ResponseHandler } from '../../http1/response-reader.ts'
import { encodeChunk, encodeLastChunk, encodeTrailers } from '../../net/http/chunked-body.ts'
import { encodeLatin1 } from '../../net/http/latin1.ts'
import type { Stream } from '../../yamux/session.ts'
import type { ServiceTrace } from './service-trace.ts'

/** A first body chunk up to this size is sent in the same frame as the head. */
const JOIN_BYTES_MAX = 4_096

/** Writes a service's response to the tunnel stream, re-framing the body, then ends the stream. */
export class ServiceResponse implements ResponseHandler {
  private readonly stream: Stream
  /** Called once the whole body has been written to the stream. */
  private readonly completed: () => void
  private chunked = false
  /** Whether trailers follow a Content-Length body. */
  private hasLateTrailers = false
  /** The response head, held back so that it can share a frame with the first body chunk. */
  private headText = ''
  status = 0
  fields: Fields = []
  byteCount = 0
  /** Whether the service has sent 100 Continue. */
  hasContinued = false
  /** Whether the service keeps the connection open for another request. */
  keepsAlive = false
  /** Whether the stream accepted the last write without queueing it. */
  writable = true
  /** Set if the request is traced. */
  trace: ServiceTrace | undefined
  /** Rewrites the headers sent to the client. `headers` keeps the service's originals. */
  rewrite: ((fields: Fields) => Fields) | undefined

  constructor(stream: Stream, completed: () => void) {
    this.stream = stream
    this.completed = completed
  }

  informational(head: ResponseHead): void {
    this.hasContinued ||= head.status === 100
    this.headText = formatHead(head, withoutHopByHop(head.fields))
    this.flush()
  }

  head(head: ResponseHead, framing: BodyFraming): void {
    this.status = head.status
    this.fields = withoutHopByHop(head.fields)
    // A close-delimited body must be sent chunked if spans follow it on the stream.
    const isEndless = framing.kind === 'until-close' && this.trace?.isReturned === true
    this.chunked = framing.kind === 'chunked' || isEndless
    this.hasLateTrailers = framing.kind === 'length' && framing.hasTrailers === true
    this.keepsAlive =
      framing.kind !== 'until-close' &&
      head.status !== 101 &&
      staysOpen(head.fields, head.minorVersion)
    const fields = this.rewrite?.(this.fields) ?? this.fields
    this.headText = formatHead(head, [...fields, ...this.connectionFields(head)])
    // An upgraded connection may last for days, so the trace covers only the handshake.
    if (head.status === 101) this.trace?.ended(head)
  }

  data(bytes: Uint8Array): void {
    this.byteCount += bytes.length
    if (this.chunked) {
      this.flush()
      for (const piece of encodeChunk(bytes)) this.writable = this.stream.writeLent(piece)
    } else if (this.headText !== '' && bytes.length <= JOIN_BYTES_MAX) {
      this.writeWithHead(bytes)
    } else {
      this.flush()
      this.writable = this.stream.writeLent(bytes)
    }
  }

  end(trailers: Fields): void {
    this.flush()
    if (this.chunked) this.stream.write(encodeLastChunk(trailers))
    else if (this.hasLateTrailers) this.stream.write(encodeTrailers(trailers))
    const spans = this.trace?.responded({ status: this.status })
    if (spans !== undefined && spans.length > 0) this.stream.write(spans)
    this.completed()
  }

  /** Sends the head if it is being held back. */
  flush(): void {
    if (this.headText === '') return
    this.writable = this.stream.write(encodeLatin1(this.headText))
    this.headText = ''
  }

  /** Writes the head and the first bytes of the body as one frame. */
  private writeWithHead(bytes: Uint8Array): void {
    const { headText } = this
    const joined = Buffer.allocUnsafe(headText.length + bytes.length)
    joined.write(headText, 'latin1')
    joined.set(bytes, headText.length)
    this.headText = ''
    this.writable = this.stream.write(joined)
  }

  private connectionFields(head: ResponseHead): Fields {
    if (head.status === 101) {
      return ['Connection', 'Upgrade', 'Upgrade', wantsUpgrade(head.fields) ?? '']
    }
    if (this.hasLateTrailers) return ['Connection', `close, ${HAS_TRAILERS}`]
    return this.chunked
      ? ['Transfer-Encoding', 'chunked', 'Connection', 'close']
      : ['Connection', 'close']
  }
}

function formatHead(head: ResponseHead, fields: Fields): string {
  return formatResponseHead({ ...head, minorVersion: 1, fields })
}
