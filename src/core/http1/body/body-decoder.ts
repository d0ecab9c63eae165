import { unreachable } from '#std/assert.ts'
import type { BodyFraming } from './body-framing.ts'
import { CHUNK_LINE_BYTES_MAX, parseChunkSize, stripSizePadding } from './chunk-size.ts'
import type { RawHeaders } from '../../http/headers.ts'
import type { DecodeLatin1 } from '../head/head-reader.ts'
import { LineReader } from './line-reader.ts'
import { coalesceSmallChunks } from './small-chunks.ts'
import { parseTrailers } from './trailers.ts'
import { HttpViolation, type HttpViolationCode } from '../head/violation.ts'

export interface BodyHandler {
  /** Called with body data. `bytes` is never empty, and is usually a view into the pushed chunk. */
  data(bytes: Uint8Array): void
  /** The body is complete. Called at most once, and never for a truncated or malformed body. */
  end(trailers: RawHeaders): void
}

export interface BodyDecoderOptions {
  readonly decodeLatin1: DecodeLatin1
  /** Maximum total size of the trailer lines, including their CRLFs. */
  readonly trailerBytesMax: number
  /** Whether to allow whitespace after a chunk size, which some legacy services send. */
  readonly allowsPaddedSizes?: boolean
}

const NO_TRAILERS: RawHeaders = []

/**
 * The first 64 chunks in each `push` are delivered individually, because some clients rely on chunk
 * boundaries. Later small chunks are coalesced.
 */
const UNCOALESCED_CHUNKS_MAX = 64

type State = 'empty' | 'bytes' | 'until-close' | ChunkedState | 'done'
type ChunkedState = 'chunk-size' | 'chunk-data' | 'chunk-end' | 'trailers'

/**
 * Decodes a message body from a byte stream, validates its framing, and emits the data without
 * copying. The only exception is a long run of small chunks, which is coalesced.
 *
 *     none, length 0   empty ───────── first push or finish ─────────▶ done
 *     length           bytes ───────── the last byte ────────────────▶ done
 *     with trailers    bytes ─ the last byte ─▶ trailers ─ empty line ▶ done
 *     until-close      until-close ─── finish ───────────────────────▶ done
 *     chunked          chunk-size ─0─▶ trailers ─── empty line ──────▶ done
 *                       │      ▲
 *                       ▼      └── CRLF ──┐
 *                      chunk-data ─▶ chunk-end
 *
 * The caller pushes the bytes that followed the head, even if there are none, and then every chunk
 * until `done` or `violation` is set. Bytes that `push` does not consume are not part of the body.
 * An empty body is `done` on construction, but `sink.end` is deferred to the first `push` or
 * `finish`, so that the callback never runs before the caller holds a reference to the decoder.
 */
export class BodyDecoder {
  private readonly sink: BodyHandler
  private readonly trailerBytesMax: number
  private readonly allowsPaddedSizes: boolean
  private readonly decodeLatin1: DecodeLatin1
  /** Whether trailers follow a Content-Length body. */
  private readonly hasTrailers: boolean
  /** Reads chunk size and trailer lines. Created on first use. */
  private lineReader: LineReader | undefined
  private state: State
  /** Bytes of the body, or of the current chunk, that have not arrived yet. */
  private remainingBytes: number
  /** The number of chunks decoded so far in the current `push`. */
  private chunkCount = 0
  private trailerText = ''
  private bodyViolation: HttpViolation | undefined

  constructor(framing: BodyFraming, sink: BodyHandler, options: BodyDecoderOptions) {
    this.sink = sink
    this.trailerBytesMax = options.trailerBytesMax
    this.allowsPaddedSizes = options.allowsPaddedSizes === true
    this.decodeLatin1 = options.decodeLatin1
    this.remainingBytes = framing.kind === 'length' ? framing.bytes : 0
    this.hasTrailers = framing.kind === 'length' && framing.hasTrailers === true
    this.state = initialState(framing)
  }

  /** Whether the whole body has been consumed. */
  get done(): boolean {
    return this.state === 'done' || this.state === 'empty'
  }

  /** Why the body was rejected. Nothing is decoded after a violation. */
  get violation(): HttpViolation | undefined {
    return this.bodyViolation
  }

  /** Decodes a chunk. Returns how many of its bytes belong to the body. */
  push(chunk: Uint8Array): number {
    if (this.state === 'empty') this.complete(NO_TRAILERS)
    let offset = 0
    this.chunkCount = 0
    while (offset < chunk.length && this.state !== 'done' && this.bodyViolation === undefined) {
      offset = this.step(chunk, offset)
    }
    return offset
  }

  /** Signals EOF. This completes a close-delimited body; any other unfinished body is truncated. */
  finish(): 'complete' | 'truncated' {
    if (this.state === 'empty' || this.state === 'until-close') this.complete(NO_TRAILERS)
    return this.state === 'done' ? 'complete' : 'truncated'
  }

  /**
   * Decodes the next piece of the body (data or a framing line) at index `offset`. Returns the
   * index after it.
   */
  private step(chunk: Uint8Array, offset: number): number {
    switch (this.state) {
      case 'bytes':
      case 'chunk-data':
        return this.readData(chunk, offset)
      case 'until-close':
        this.sink.data(offset === 0 ? chunk : chunk.subarray(offset))
        return chunk.length
      case 'chunk-size':
        return this.readChunks(chunk, offset)
      case 'chunk-end':
        return this.readLine(chunk, offset, 0)
      case 'trailers':
        return this.readLine(chunk, offset, this.remainingTrailerBytes())
      case 'empty':
      case 'done':
        return offset
      default:
        return unreachable(this.state)
    }
  }

  private readData(chunk: Uint8Array, offset: number): number {
    const end = Math.min(chunk.length, offset + this.remainingBytes)
    this.remainingBytes -= end - offset
    this.sink.data(offset === 0 && end === chunk.length ? chunk : chunk.subarray(offset, end))
    if (this.remainingBytes > 0) return end
    if (this.state !== 'bytes') this.state = 'chunk-end'
    else if (this.hasTrailers) this.state = 'trailers'
    else this.complete(NO_TRAILERS)
    return end
  }

  private readChunks(chunk: Uint8Array, offset: number): number {
    const coalescedChunks =
      ++this.chunkCount > UNCOALESCED_CHUNKS_MAX ? coalesceSmallChunks(chunk, offset) : undefined
    if (coalescedChunks === undefined) return this.readLine(chunk, offset, CHUNK_LINE_BYTES_MAX)
    this.sink.data(coalescedChunks.data)
    return coalescedChunks.end
  }

  private readLine(chunk: Uint8Array, offset: number, bytesMax: number): number {
    this.lineReader ??= new LineReader(this.decodeLatin1)
    const progress = this.lineReader.read(chunk, offset, bytesMax)
    switch (progress.kind) {
      case 'more':
        return chunk.length
      case 'line':
        this.acceptLine(progress.text)
        return progress.end
      case 'too-long':
        this.bodyViolation = new HttpViolation(this.tooLongCode())
        return offset
      case 'bare-line-feed':
        this.bodyViolation = new HttpViolation('bare-line-feed')
        return offset
      default:
        return unreachable(progress)
    }
  }

  private acceptLine(line: string): void {
    if (this.state === 'chunk-end') this.state = 'chunk-size'
    else if (this.state === 'chunk-size') this.acceptChunkSize(this.parseSizeLine(line))
    else if (line === '') this.acceptTrailers(parseTrailers(this.trailerText))
    else this.trailerText += `${line}\r\n`
  }

  private parseSizeLine(line: string): number | HttpViolation {
    return parseChunkSize(this.allowsPaddedSizes ? stripSizePadding(line) : line)
  }

  private acceptChunkSize(size: number | HttpViolation): void {
    if (size instanceof HttpViolation) {
      this.bodyViolation = size
      return
    }
    this.remainingBytes = size
    this.state = size === 0 ? 'trailers' : 'chunk-data'
  }

  private acceptTrailers(trailers: RawHeaders | HttpViolation): void {
    if (trailers instanceof HttpViolation) this.bodyViolation = trailers
    else this.complete(trailers)
  }

  private complete(trailers: RawHeaders): void {
    this.state = 'done'
    this.sink.end(trailers)
  }

  /**
   * The maximum length of the next trailer line. The empty line that ends the trailers always fits.
   */
  private remainingTrailerBytes(): number {
    return Math.max(0, this.trailerBytesMax - this.trailerText.length - 2)
  }

  private tooLongCode(): HttpViolationCode {
    if (this.state === 'trailers') return 'trailers-too-large'
    return this.state === 'chunk-end' ? 'bad-chunk' : 'chunk-line-too-long'
  }
}

function initialState(framing: BodyFraming): State {
  switch (framing.kind) {
    case 'none':
      return 'empty'
    case 'length':
      if (framing.bytes > 0) return 'bytes'
      return framing.hasTrailers === true ? 'trailers' : 'empty'
    case 'chunked':
      return 'chunk-size'
    case 'until-close':
      return 'until-close'
    default:
      return unreachable(framing)
  }
}
