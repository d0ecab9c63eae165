import { assert } from '#std/assert.ts'
import { BodyDecoder } from './body/body-decoder.ts'
import type { BodyHandler } from './body/body-decoder.ts'
import { requestBodyFraming } from './body/body-framing.ts'
import type { BodyFraming } from './body/body-framing.ts'
import { CR, isAllInClass, LF, TOKEN_CLASS } from '../http/characters.ts'
import type { RawHeaders } from '../http/headers.ts'
import { parseRequestLines } from './head/head-parser.ts'
import type { RequestHead } from './head/head-parser.ts'
import { HeadReader } from './head/head-reader.ts'
import type { CompleteHead, DecodeLatin1 } from './head/head-reader.ts'
import { HttpViolation } from './head/violation.ts'

/** Receives the parts of a request in order. */
export interface RequestHandler extends BodyHandler {
  /** Called with the request head. The handler must validate the request target and Host header. */
  head(head: RequestHead, framing: BodyFraming): void
}

export interface RequestReaderOptions {
  readonly decodeLatin1: DecodeLatin1
  readonly headBytesMax: number
}

const EMPTY = new Uint8Array(0)
const NO_TRAILERS: RawHeaders = []

/**
 * Parses the requests on a connection, one at a time:
 *
 *     push ──▶ head ──▶ body ──▶ done ──readNextRequest()──▶ head …
 *                └────────┴─ violation, stop() ─▶ stopped
 *
 * The reader stops permanently at the first violation. Bytes after a request are returned unparsed,
 * so nothing that follows a rejected request is ever interpreted.
 */
export class RequestReader {
  private readonly handler: RequestHandler
  private readonly options: RequestReaderOptions
  private readonly headReader: HeadReader
  private state: 'head' | 'body' | 'done' | 'stopped' = 'head'
  private body: BodyDecoder | undefined
  /** True while a head has been partially received. */
  hasPartialHead = false
  /** The head of the request that is being read or was rejected. */
  lastHead: RequestHead | undefined
  /**
   * The protocol violation that stopped the reader. Undefined if it was stopped by calling `stop`.
   */
  violation: HttpViolation | undefined
  /** During `push`, the number of bytes in the chunk after the head (body or pipelined data). */
  unreadBytes = 0

  constructor(handler: RequestHandler, options: RequestReaderOptions) {
    this.handler = handler
    this.options = options
    this.headReader = new HeadReader(options.headBytesMax, options.decodeLatin1)
  }

  /** Parses a chunk. Returns any bytes after the end of the request. */
  push(chunk: Uint8Array): Uint8Array {
    assert(this.state !== 'done', 'next() must be called before reading another request')
    const rest = this.read(chunk)
    this.unreadBytes = 0
    return rest
  }

  /** Resets the reader for the next request. */
  readNextRequest(): void {
    assert(this.state === 'done', 'the previous request must have been read completely')
    this.state = 'head'
    this.body = undefined
    this.lastHead = undefined
    this.headReader.reset()
  }

  /** Stops parsing permanently, because the connection is closing. */
  stop(): void {
    this.state = 'stopped'
  }

  /** True after a complete request, until `readNextRequest` is called. */
  get isDone(): boolean {
    return this.state === 'done'
  }

  get isStopped(): boolean {
    return this.state === 'stopped'
  }

  private read(chunk: Uint8Array): Uint8Array {
    const rest = this.state === 'head' ? this.readHead(chunk) : chunk
    const { body } = this
    if (body === undefined || this.isStopped) return this.isDone ? rest : EMPTY
    const end = body.push(rest)
    if (body.violation !== undefined) this.reject(body.violation)
    return this.isDone ? rest.subarray(end) : EMPTY
  }

  private readHead(chunk: Uint8Array): Uint8Array {
    const start = this.hasPartialHead ? 0 : skipLineEnds(chunk)
    if (start === chunk.length) return EMPTY
    const progress = this.headReader.push(start === 0 ? chunk : chunk.subarray(start))
    if (progress.kind === 'head') {
      this.hasPartialHead = false
      this.unreadBytes = progress.rest.length
      this.handleHead(progress)
      return progress.rest
    }
    if (progress.kind === 'violation') this.reject(progress.violation)
    // Fail fast on non-HTTP traffic such as TLS, which may never send the empty line that ends a
    // head.
    else if (!this.hasPartialHead && !isTokenByte(chunk[start])) {
      this.reject(new HttpViolation('bad-request-line'))
    }
    this.hasPartialHead = true
    return EMPTY
  }

  private handleHead({ text, bytes }: CompleteHead): void {
    const head = parseRequestLines(text, bytes)
    if (head instanceof HttpViolation) return this.reject(head)
    this.lastHead = head
    const framing = requestBodyFraming(head)
    if (framing instanceof HttpViolation) return this.reject(framing)
    const hasBody = framing.kind !== 'none'
    if (hasBody) this.body = this.createBodyDecoder(framing)
    this.state = 'body'
    this.handler.head(head, framing)
    // The handler may have rejected the request.
    if (hasBody || this.state !== 'body') return
    this.state = 'done'
    this.handler.end(NO_TRAILERS)
  }

  private createBodyDecoder(framing: BodyFraming): BodyDecoder {
    const { decodeLatin1, headBytesMax } = this.options
    const handler: BodyHandler = {
      data: (bytes) => {
        if (this.state === 'body') this.handler.data(bytes)
      },
      end: (trailers) => {
        if (this.state !== 'body') return
        this.state = 'done'
        this.handler.end(trailers)
      },
    }
    return new BodyDecoder(framing, handler, { decodeLatin1, trailerBytesMax: headBytesMax })
  }

  private reject(violation: HttpViolation): void {
    this.violation = violation
    this.state = 'stopped'
  }
}

/** Skips leading CRs and LFs. Legacy clients send an empty line after a body (RFC 9112 §2.2). */
function skipLineEnds(chunk: Uint8Array): number {
  let offset = 0
  while (chunk[offset] === CR || chunk[offset] === LF) offset += 1
  return offset
}

function isTokenByte(byte: number | undefined): boolean {
  return byte !== undefined && isAllInClass(String.fromCharCode(byte), TOKEN_CLASS)
}
