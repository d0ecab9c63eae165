import { once } from 'node:events'
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import zlib from 'node:zlib'
import { toError } from '../std/errors.ts'
import { callProgram } from './program-call.ts'
import { describeRequest } from './request-facts.ts'
import type { RequestFacts } from './request-facts.ts'

/** The facts that a handler receives beside the request. */
export interface HandlerFacts extends RequestFacts {
  /** The request and the response of `node:http`, which helpers of frameworks read. */
  readonly incoming: IncomingMessage
  readonly outgoing: ServerResponse
}

/**
 * Responds to one request. `request.signal` is aborted when the client leaves before it has the
 * whole response. Both bodies stream with back-pressure.
 *
 * Inside a handler, `facts` are `HandlerFacts`. A program that calls a handler itself, as a test
 * does, may pass `RequestFacts`; the handler then finds no `incoming` and `outgoing`. The type
 * parameter makes this difference, and programs never name it.
 */
// A handler sees the constraint of `Side`: the first branch. A call gets `any`: both branches.
// oxlint-disable-next-line no-explicit-any, no-unnecessary-type-parameters -- see above
export type FetchHandler = <Side extends 'handler' = any>(
  request: Request,
  facts: Side extends 'handler' ? HandlerFacts : RequestFacts,
) => Response | Promise<Response>

/** Receives the error of a handler, or of the body of its response. */
export type ErrorHandler = (error: unknown, request: Request) => void

/** A request, its response, and the signal that the client left before it had the response. */
interface Exchange {
  readonly incoming: IncomingMessage
  readonly outgoing: ServerResponse
  readonly gone: AbortSignal
}

/**
 * Turns a fetch handler into a listener for `http.createServer`. A handler that fails causes a 500,
 * and a body that fails breaks the response off. A request that `fetch` cannot represent gets a 400
 * without a call of the handler.
 */
export function requestListener(handler: FetchHandler, onError: ErrorHandler): RequestListener {
  return (incoming, outgoing) => {
    const client = new AbortController()
    outgoing.once('close', () => {
      if (!outgoing.writableFinished) client.abort()
    })
    const gone = client.signal
    const request = tryRequest(incoming, gone)
    if (request === undefined) {
      incoming.resume()
      sendText(outgoing, 400, 'Bad Request\n')
      return
    }
    respond(handler, request, { incoming, outgoing, gone }).catch((error: unknown) => {
      // Errors after the client has left are its consequence, not faults of the handler.
      if (gone.aborted) return
      callProgram(() => onError(error, request))
      if (outgoing.headersSent) outgoing.destroy(toError(error))
      else sendText(outgoing, 500, 'Internal Server Error\n')
    })
  }
}

function sendText(outgoing: ServerResponse, status: number, text: string): void {
  outgoing.writeHead(status, { 'Content-Type': 'text/plain' }).end(text)
}

async function respond(handler: FetchHandler, request: Request, exchange: Exchange): Promise<void> {
  const { incoming, outgoing } = exchange
  const response = await handler(request, handlerFacts(exchange))
  if (outgoing.destroyed) {
    await response.body?.cancel()
    return
  }
  const fields = headerList(response)
  outgoing.writeHead(response.status, response.statusText, fields)
  if (response.body === null) {
    outgoing.end()
    return
  }
  outgoing.flushHeaders()
  const length = incoming.method === 'HEAD' ? undefined : contentLength(fields)
  await sendBody(response.body, length, exchange)
}

/** The objects of `node:http` are not enumerable, so that programs can send the facts as JSON. */
function handlerFacts({ incoming, outgoing }: Exchange): HandlerFacts {
  return Object.defineProperties(describeRequest(incoming) as HandlerFacts, {
    incoming: { value: incoming },
    outgoing: { value: outgoing },
  })
}

function contentLength(fields: readonly string[]): number | undefined {
  const name = fields.findIndex((field, index) => index % 2 === 0 && field === 'content-length')
  return name === -1 ? undefined : Number(fields[name + 1])
}

/**
 * Sends a body as fast as the client reads it. Rejects when its source fails, and when its length
 * is not `length`, so that the response breaks off instead of looking complete.
 */
async function sendBody(
  body: ReadableStream<Uint8Array>,
  length: number | undefined,
  { outgoing, gone }: Exchange,
): Promise<void> {
  const reader = body.getReader()
  const cancel = (): void => void reader.cancel().catch(() => {})
  gone.addEventListener('abort', cancel)
  let sent = 0
  for (;;) {
    const { done, value } = await reader.read()
    if (gone.aborted) return
    if (done) break
    sent += value.byteLength
    if (length !== undefined && sent > length) {
      cancel()
      throw new Error(`the body is longer than its Content-Length of ${length}`)
    }
    if (!outgoing.write(value)) await once(outgoing, 'drain', { signal: gone })
  }
  if (length !== undefined && sent < length) {
    throw new Error(`the body ends at ${sent} bytes, its Content-Length is ${length}`)
  }
  outgoing.end()
}

/** Undefined for requests that `fetch` cannot represent: TRACE, a Host that a URL cannot have. */
function tryRequest(incoming: IncomingMessage, signal: AbortSignal): Request | undefined {
  try {
    return requestOf(incoming, signal)
  } catch {
    return undefined
  }
}

function requestOf(incoming: IncomingMessage, signal: AbortSignal): Request {
  const { method = 'GET', url = '/', rawHeaders } = incoming
  const headers = new Headers()
  for (let i = 0; i < rawHeaders.length; i += 2) {
    headers.append(rawHeaders[i] as string, rawHeaders[i + 1] as string)
  }
  const scheme = headers.get('x-forwarded-proto') === 'https' ? 'https' : 'http'
  const origin = `${scheme}://${headers.get('host') ?? 'localhost'}`
  const init: RequestInit = { method, headers, signal }
  if (method !== 'GET' && method !== 'HEAD') {
    init.body = Readable.toWeb(incoming) as ReadableStream
    init.duplex = 'half'
  }
  // A target in absolute form contains the host (RFC 9112 §3.2.2).
  return new Request(new URL(url.startsWith('/') ? `${origin}${url}` : url, origin), init)
}

/** The content codings that `fetch` decodes; with any other coding in the list it decodes none. */
const DECODED_BY_FETCH = new Set(['gzip', 'x-gzip', 'deflate', 'br'])
// Since undici 7, where Node's zlib has it.
if (Number.parseInt(process.versions['undici'] ?? '', 10) >= 7 && 'createZstdDecompress' in zlib) {
  DECODED_BY_FETCH.add('zstd')
}

/**
 * Whether `fetch` has decoded the body. Such a response has a type other than `default`, and its
 * fields still describe the encoded body (Fetch standard, HTTP-network fetch, "content codings").
 */
function isDecoded({ type, body, headers }: Response): boolean {
  const encoding = headers.get('content-encoding')
  if (encoding === null || body === null || type === 'default') return false
  return encoding.split(',').every((coding) => DECODED_BY_FETCH.has(coding.trim().toLowerCase()))
}

/**
 * The fields in the raw form of node:http, so that each cookie keeps its own field (RFC 6265 §3).
 */
function headerList(response: Response): string[] {
  const { headers } = response
  const list: string[] = []
  const isOmitted = isDecoded(response)
    ? (name: string) => name === 'content-encoding' || name === 'content-length'
    : () => false
  for (const [name, value] of headers) {
    if (name !== 'set-cookie' && !isOmitted(name)) list.push(name, value)
  }
  for (const cookie of headers.getSetCookie()) list.push('set-cookie', cookie)
  return list
}
