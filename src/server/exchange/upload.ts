import type { BodyHandler } from '../../http1/body/body-decoder.ts'
import type { Fields } from '../../http/fields.ts'
import { REPEATED_BYTES_MAX } from '../../http/idempotent.ts'
import { encodeChunk, encodeLastChunk, encodeTrailers } from '../../net/http/chunked-body.ts'
import { assert } from '../../std/assert.ts'
import type { Stream } from '../../yamux/session.ts'
import type { RequestBody } from '../../net/edge/client-request.ts'
import { forwardedTrailers } from './forwarded-trailers.ts'

/** How the upstream finds the end of the body; `until-end` is the end of the stream. */
export type UploadFraming = 'length' | 'length-and-trailers' | 'chunked' | 'until-end'

/**
 * Carries a request's body up the stream, as fast as the stream takes it. Until the response
 * begins, the start of the body is kept, so that the request can go to another upstream.
 */
export class Upload implements BodyHandler {
  private readonly body: RequestBody
  private stream: Stream
  private framing: UploadFraming
  private readonly progress: (bytes: Uint8Array) => void
  /** Bytes of the body so far. */
  byteCount = 0
  /** Set when the body is complete. */
  private trailers: Fields | undefined
  /** All that was written so far; undefined when that became too much, or is no longer needed. */
  private kept: Uint8Array[] | undefined = []
  private keptBytes = 0
  /** Between two streams. The end of a paused body may still arrive, and must be kept. */
  private isRewound = false

  /** `progress` is called with the bytes of the body as they arrive. */
  constructor(
    body: RequestBody,
    stream: Stream,
    { framing, progress }: { framing: UploadFraming; progress: (bytes: Uint8Array) => void },
  ) {
    this.body = body
    this.stream = stream
    this.framing = framing
    this.progress = progress
    body.read(this)
  }

  /** Whether all of the body is on the stream. */
  get done(): boolean {
    return this.trailers !== undefined
  }

  /**
   * The stream is lost: reads no more of the body until `redirect`. False when not all that was
   * written is kept.
   */
  rewind(): boolean {
    if (this.kept === undefined) return false
    this.isRewound = true
    this.body.pause()
    return true
  }

  /** Continues with another stream, from the body's first byte. Only its end may differ. */
  redirect(stream: Stream, framing: UploadFraming): void {
    assert(this.kept !== undefined, 'all that was written is kept')
    this.isRewound = false
    this.stream = stream
    this.framing = framing
    let writable = true
    for (const piece of this.kept) writable = stream.write(piece)
    if (this.trailers !== undefined) this.writeEnd(this.trailers)
    if (writable) this.body.resume()
  }

  /** The response has begun: the request stays with this upstream. */
  settle(): void {
    this.kept = undefined
  }

  /** The stream takes bytes again. */
  resume(): void {
    this.body.resume()
  }

  // Called by the body.

  data(bytes: Uint8Array): void {
    this.byteCount += bytes.length
    this.progress(bytes)
    const isChunked = this.framing === 'chunked'
    let writable = true
    for (const piece of isChunked ? encodeChunk(bytes) : [bytes]) writable = this.write(piece)
    if (!writable) this.body.pause()
  }

  end(trailers: Fields): void {
    this.trailers = forwardedTrailers(trailers)
    this.writeEnd(this.trailers)
  }

  private writeEnd(trailers: Fields): void {
    const { framing, stream } = this
    if (framing === 'chunked') stream.write(encodeLastChunk(trailers))
    else if (framing === 'length-and-trailers') stream.write(encodeTrailers(trailers))
    else if (framing === 'until-end') stream.end()
  }

  private write(piece: Uint8Array): boolean {
    this.keptBytes += piece.length
    if (this.keptBytes > REPEATED_BYTES_MAX && !this.isRewound) this.kept = undefined
    this.kept?.push(piece)
    return this.stream.write(piece)
  }
}
