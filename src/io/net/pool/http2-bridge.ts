import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type OutgoingHttpHeaders,
} from 'node:http2'
import { Duplex } from 'node:stream'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import { type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import { HttpViolation } from '#core/http1/head/violation.ts'
import { errorCode } from '#std/errors.ts'
import { frameResponse, toHttp2RequestHead, toHttp1ResponseHead } from './http2-heads.ts'
import { Http2ResponseBody } from './http2-response-body.ts'

const { NGHTTP2_FLAG_END_STREAM } = constants

/**
 * Creates an HTTP/1.1 server that forwards its requests to an HTTP/2 server in the same process,
 * over one in-memory connection:
 *
 *     HTTP/1.1 connections ──▶ node:http ──▶ HTTP/2 session ──accept──▶ server
 *
 * It uses node:http2, which the host application has already loaded, so the SDK does not have to
 * bundle a second implementation.
 */
export function createHttp2Bridge(accept: (connection: Duplex) => void): Server {
  let session: ClientHttp2Session | undefined
  const openSession = (): ClientHttp2Session => {
    const connection = new MemoryConnection()
    accept(connection.peer)
    const newSession = connect('http://localhost', { createConnection: () => connection })
    // Node 20.19 does not destroy a disconnected session while it still has streams.
    connection.once('close', () => newSession.destroy())
    return newSession.on('error', () => {})
  }
  return createServer({ requestTimeout: 0 }, (request, response) => {
    if (session === undefined || session.closed || session.destroyed) session = openSession()
    try {
      forward(session, request, response)
    } catch {
      // The session has just closed, or it rejected the request.
      response.writeHead(502).end()
    }
  })
}

/**
 * One end of an in-memory connection. Writes complete immediately, since HTTP/2 flow control
 * already bounds the data in flight. `duplexPair` would deadlock, because sessions do not read
 * while a write is pending.
 */
class MemoryConnection extends Duplex {
  readonly peer: MemoryConnection

  constructor(peer?: MemoryConnection) {
    super()
    this.peer = peer ?? new MemoryConnection(this)
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    process.nextTick(() => this.peer.push(chunk))
    done()
  }

  override _final(done: () => void): void {
    process.nextTick(() => this.peer.push(null))
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.peer.destroyed) this.peer.destroy()
    done(error)
  }
}

function forward(
  session: ClientHttp2Session,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  const { method = 'GET', url: target = '/', rawHeaders } = request
  const { authority, headers: requestHeaders } = toHttp2RequestHead(
    method,
    target,
    withoutHopByHop(rawHeaders),
  )
  const pseudoHeaders = { ':method': method, ':path': target, ':authority': authority }
  const stream = sendHeaders(requestHeaders, (headers) =>
    session.request({ ...pseudoHeaders, ...headers }, { endStream: false, waitForTrailers: true }),
  )
  stream.on('wantTrailers', () => {
    sendHeaders(withoutHopByHop(request.rawTrailers), (trailers) => stream.sendTrailers(trailers))
  })
  request.pipe(stream)
  forwardResponse(stream, method, response)
}

function forwardResponse(
  stream: ClientHttp2Stream,
  method: string,
  response: ServerResponse,
): void {
  const body = new Http2ResponseBody(stream)
  stream.on('response', (_headers: unknown, flags: number, rawHeaders: RawHeaders) => {
    if (response.destroyed) return
    const isEmpty = (flags & NGHTTP2_FLAG_END_STREAM) !== 0
    const head = toHttp1ResponseHead({
      status: Number(rawHeaders[1]),
      headers: rawHeaders.slice(2),
    })
    const framedResponse = frameResponse(head, method, isEmpty)
    // Validate the status here, because nghttp2 accepts any three digits.
    if (head.status < 200 || framedResponse instanceof HttpViolation) {
      response.destroy()
      return
    }
    const { status, headers } = framedResponse.head
    // node:http throws if a non-chunked response has a Trailer header.
    const isChunked = framedResponse.framing.kind === 'chunked'
    response.writeHead(status, isChunked ? headers : withoutHeader(headers, 'trailer'))
    if (!isEmpty) response.flushHeaders()
    body.read(framedResponse.framing, {
      data: (bytes) => response.write(bytes),
      end: () => response.end(),
    })
  })
  stream.on('trailers', (_trailers: unknown, _flags: unknown, rawHeaders: RawHeaders) => {
    response.addTrailers(toPairs(rawHeaders))
  })
  stream.on('error', () => {})
  // A missing or truncated response must not end cleanly.
  stream.on('close', () => {
    if (!response.writableEnded) response.destroy()
  })
  response.on('drain', () => body.resume())
  response.on('close', () => body.cancel())
}

/** Converts raw headers or trailers to the format that node:http2 expects, and calls `send`. */
function sendHeaders<Result>(
  rawHeaders: Readonly<RawHeaders>,
  send: (headers: OutgoingHttpHeaders) => Result,
): Result {
  const values = groupByName(rawHeaders)
  try {
    return send(Object.fromEntries(values))
  } catch (error) {
    // Node rejects duplicates of headers such as User-Agent. Joining them is equivalent (RFC 9110
    // §5.2).
    if (errorCode(error) !== 'ERR_HTTP2_HEADER_SINGLE_VALUE') throw error
    return send(Object.fromEntries([...values].map(joinValues)))
  }
}

function joinValues([name, lines]: readonly [string, string[]]): [string, string] {
  return [name, lines.join(name === 'cookie' ? '; ' : ', ')]
}

/** Groups header values by lowercase name (RFC 9113 §8.2). */
function groupByName(headers: Readonly<RawHeaders>): Map<string, string[]> {
  const values = new Map<string, string[]>()
  for (let i = 0; i < headers.length; i += 2) {
    const name = (headers[i] as string).toLowerCase()
    const value = headers[i + 1] as string
    const lines = values.get(name)
    if (lines === undefined) values.set(name, [value])
    else lines.push(value)
  }
  return values
}

function toPairs(rawHeaders: RawHeaders): [string, string][] {
  const pairs: [string, string][] = []
  for (let i = 0; i < rawHeaders.length; i += 2) {
    pairs.push([rawHeaders[i] as string, rawHeaders[i + 1] as string])
  }
  return pairs
}
