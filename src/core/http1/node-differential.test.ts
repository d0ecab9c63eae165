import { Buffer } from 'node:buffer'
import { createServer, request } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { Duplex } from 'node:stream'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BodyDecoder } from './body/body-decoder.ts'
import { responseBodyFraming } from './body/body-framing.ts'
import type { BodyFraming } from './body/body-framing.ts'
import type { RawHeaders } from '../http/headers.ts'
import { parseRequestHead, parseResponseHead } from './head/head-parser.ts'
import type { ResponseHead } from './head/head-parser.ts'
import { HeadReader } from './head/head-reader.ts'
import { formatRequestHead, formatResponseHead } from './head/head-writer.ts'
import { RequestReader } from './request-reader.ts'
import { ResponseReader } from './response-reader.ts'
import { isAllowedTrailer } from './body/trailers.ts'
import { HttpViolation } from './head/violation.ts'
import { repetitions } from '#test/support/runner/repetitions.ts'

/**
 * Compares with Node's parser, in memory. Valid messages are damaged at random. Node must read
 * every message that is accepted here in the same way, including its end. Node may refuse messages
 * that are accepted here (it has a list of methods, for example), and the reverse.
 */

/** One message as a parser read it. `line` is the content of the first line. */
interface Message {
  line: (string | number | undefined)[]
  fields: RawHeaders
  body: string
  trailers: RawHeaders
  complete: boolean
}

interface Read {
  message: Message
  rest: Uint8Array
}

const RUNS = repetitions(1_000)

const decodeLatin1 = (bytes: Uint8Array, start: number, end: number) =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1', start, end)

const bytesOf = (text: string) => Uint8Array.from(Buffer.from(text, 'latin1'))
const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1')

/** The next head as text and the bytes after it; undefined if there is none. */
function readHead(bytes: Uint8Array): { text: string; rest: Uint8Array } | undefined {
  const progress = new HeadReader(16_384, decodeLatin1).push(bytes)
  return progress.kind === 'head' ? progress : undefined
}

function readBody(framing: BodyFraming, bytes: Uint8Array) {
  let body = ''
  let trailers: RawHeaders = []
  const sink = {
    data: (piece: Uint8Array) => (body += textOf(piece)),
    end: (fields: RawHeaders) => (trailers = fields),
  }
  const decoder = new BodyDecoder(framing, sink, { decodeLatin1, trailerBytesMax: 4_096 })
  const rest = bytes.subarray(decoder.push(bytes))
  return { body, trailers, complete: decoder.finish() === 'complete', rest }
}

/** The first message if it is accepted completely, and the bytes after it. */
function ourRequest(bytes: Uint8Array, pieceBytes = bytes.length): Read | undefined {
  const message: Message = { line: [], fields: [], body: '', trailers: [], complete: false }
  let isSound = false
  const reader = new RequestReader(
    {
      head: ({ method, target, minorVersion, headers }) => {
        message.line = [method, target, `1.${minorVersion}`]
        message.fields = headers
        // Validating the target and Host is up to the caller.
        isSound = !(
          parseRequestHead(
            formatRequestHead({ method, target, minorVersion, headers }).slice(0, -2),
          ) instanceof HttpViolation
        )
      },
      data: (piece) => void (message.body += textOf(piece)),
      end: (trailers) => {
        message.trailers = trailers
        message.complete = true
      },
    },
    { decodeLatin1, headBytesMax: 16_384 },
  )
  let at = 0
  while (at < bytes.length && !message.complete && !reader.isStopped) {
    const piece = bytes.subarray(at, at + pieceBytes)
    at += piece.length - reader.push(piece).length
  }
  return message.complete && isSound ? { message, rest: bytes.subarray(at) } : undefined
}

/** The same for the final response after any number of 1xx responses. */
function ourResponse(bytes: Uint8Array, method: string): Read | undefined {
  const read = readHead(bytes)
  if (read === undefined) return undefined
  const head = parseResponseHead(read.text)
  if (head instanceof HttpViolation) return undefined
  const framing = responseBodyFraming(head, method)
  if (framing instanceof HttpViolation) return undefined
  if (head.status < 200 && head.status !== 101) return ourResponse(read.rest, method)
  const { rest, ...body } = readBody(framing, read.rest)
  const line = [head.status, head.reason, `1.${head.minorVersion}`]
  return body.complete ? { message: { line, fields: head.headers, ...body }, rest } : undefined
}

/** A connection whose peer has sent `bytes`, half-closed, and reads everything. */
function connectionWith(bytes: Uint8Array): Duplex {
  const duplex = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() })
  duplex.push(bytes)
  duplex.push(null)
  return duplex
}

const closed = (duplex: Duplex) =>
  new Promise<void>((resolve) => duplex.once('close', () => resolve()))

/** Removes the fields that our parser drops from trailers. */
function trailing(fields: RawHeaders): RawHeaders {
  return fields.filter((_, i) => isAllowedTrailer((fields[i - (i % 2)] as string).toLowerCase()))
}

/** Fills in the message while its body arrives. */
function record(incoming: IncomingMessage, line: Message['line']): Message {
  const fields = incoming.rawHeaders
  const message: Message = { line, fields, body: '', trailers: [], complete: false }
  incoming.on('data', (piece: Buffer) => (message.body += piece.toString('latin1')))
  incoming.on('error', () => {})
  incoming.on('end', () => {
    message.trailers = trailing(incoming.rawTrailers)
    message.complete = incoming.complete
  })
  return message
}

/** Returns the requests that Node's server parses, and its error code if it rejected one. */
async function nodeRequests(bytes: Uint8Array, insecureHTTPParser = false) {
  const seen: Message[] = []
  let code = ''
  const server = createServer({ insecureHTTPParser })
  const see = (incoming: IncomingMessage) => {
    const message = record(incoming, [incoming.method, incoming.url, incoming.httpVersion])
    seen.push(message)
    return message
  }
  server.on('request', (incoming, response) => {
    see(incoming)
    incoming.on('end', () => response.end())
  })
  server.on('connect', (incoming, socket) => {
    see(incoming).complete = true
    socket.destroy()
  })
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    code = error.code ?? 'unknown'
    socket.destroy()
  })
  const connection = connectionWith(bytes)
  server.emit('connection', connection)
  await closed(connection)
  server.close()
  return { seen, code }
}

/** Returns the response that Node's client parses, and its error code if it rejected it. */
async function nodeResponse(bytes: Uint8Array, method: string, insecureHTTPParser = false) {
  const connection = connectionWith(bytes)
  let seen: Message | undefined
  let code = ''
  const see = (incoming: IncomingMessage) => {
    const { statusCode, statusMessage, httpVersion } = incoming
    seen = record(incoming, [statusCode, statusMessage, httpVersion])
    return seen
  }
  // Without an agent, a request takes its socket from createConnection only.
  const outgoing = request({ method, insecureHTTPParser, createConnection: () => connection })
  outgoing.on('response', see)
  outgoing.on('upgrade', (incoming) => {
    see(incoming).complete = true
    connection.destroy()
  })
  outgoing.on('error', (error: NodeJS.ErrnoException) => {
    code = error.code ?? 'unknown'
    connection.destroy()
  })
  outgoing.end()
  await closed(connection)
  return { seen, code }
}

const bodyArb = fc.constantFrom(
  [],
  ['Content-Length: 5', '', 'hello'],
  ['Content-Length: 0', '', ''],
  ['Transfer-Encoding: chunked', '', '5', 'hello', '0', '', ''],
  ['Transfer-Encoding: chunked', '', '3;a=b', 'abc', 'A;c="d;e"', '0123456789', '0', '', ''],
  ['Transfer-Encoding: chunked', 'Trailer: X-Sum', '', '1', 'x', '0', 'X-Sum: 1', '', ''],
)

const extraFieldArb = fc.constantFrom(
  'Accept: */*',
  'X-Empty:',
  'X-Text: \xe4 b\tc ',
  'A: b\r\nA: c',
)
const fieldsArb = fc.array(extraFieldArb, { maxLength: 2 })

const DAMAGES = [
  ['\r', '\n', '\r\n', '\n\n', ' ', '\t', '\0', '\x0b', '\x7f', '\x80', '\xa0', ':', ';', ','],
  ['0', '1', '5', 'a', 'F', '-', '+', '0x', '"', '\\', '=', '/', '*', '_'],
  ['\r\n ', '\r\n\t', '\r\nA : b', '\r\n: b', '\r\nHost: b', '\r\nConnection: close'],
  ['\r\nContent-Length: 5', '\r\nContent-Length: 6', '\r\ncontent-length:5, 5'],
  ['\r\nTransfer-Encoding: chunked', '\r\nTransfer-Encoding: gzip', '\r\nTransfer-Encoding:'],
  ['HTTP/1.0', 'HTTP/1.2', 'chunked', 'gzip, ', '\r\n\r\n', '5\r\nhello\r\n0\r\n\r\n'],
]
const damageArb = fc.constantFrom(...DAMAGES.flat())

const editsArb = fc.array(
  fc.record({
    at: fc.nat({ max: 400 }),
    remove: fc.constantFrom(0, 0, 1, 1, 2),
    insert: damageArb,
  }),
  { maxLength: 3 },
)

type Edits = { at: number; remove: number; insert: string }[]

/** The text with the edits applied at any position. */
function damage(text: string, edits: Edits): string {
  return edits.reduce((damaged, { at, remove, insert }) => {
    const place = at % (damaged.length + 1)
    return damaged.slice(0, place) + insert + damaged.slice(place + remove)
  }, text)
}

/**
 * Node's errors for messages that our parser accepts. They are harmless, because no parser
 * interprets these messages differently.
 */
const NODE_REFUSES_MORE = new Set([
  'HPE_INVALID_METHOD', // Node accepts only a fixed list of methods
  'HPE_INVALID_URL', // Node rejects raw UTF-8, which Go forwards in queries
  'HPE_INVALID_CONTENT_LENGTH', // Node rejects a tab after the digits, which is OWS
  'HPE_CLOSED_CONNECTION', // Node rejects a message after HTTP/1.0 or Connection: close
])

/**
 * Node does not accept a tab after `chunked` either, although it is white space (RFC 9110 §5.6.3).
 * It refuses such a request, and reads the body of such a response until the connection closes.
 */
function isTabBehindCoding(message: string): boolean {
  return /: *chunked *\t[ \t]*\r?\n/i.test(message)
}

/** Node rejects a message with framing fields in its trailers, which our parser drops. */
function isFramingInTrailers(code: string, message: string): boolean {
  const trailer =
    /\r\n0+[ \t]*(?:;[^\r]*)?\r\n(?:[^\r]+\r\n)*(?:content-length|transfer-encoding):/i
  return code !== '' && trailer.test(message)
}

/** Follows every request. Node reads it only if both parsers agree on the end of the first one. */
const NEXT_REQUEST = 'GET /next HTTP/1.1\r\nHost: next\r\n\r\n'

const requestTextArb = fc
  .tuple(fc.constantFrom('GET / HTTP/1.1', 'POST /a?b=c HTTP/1.1'), fieldsArb, bodyArb)
  .map(([line, fields, body]) => {
    const lines = [line, 'Host: a', ...fields, ...(body.length > 0 ? body : ['', ''])]
    return lines.join('\r\n')
  })

test(
  "parseRequestHead: Node's parser agrees on every accepted request",
  { tags: 'slow' },
  async () => {
    let compared = 0
    await fc.assert(
      fc.asyncProperty(requestTextArb, editsArb, fc.nat(40), async (text, edits, size) => {
        const bytes = bytesOf(damage(text, edits))
        const ours = ourRequest(bytes)
        expect(ourRequest(bytes, size + 1)).toEqual(ours)
        if (ours === undefined) return
        const whole = textOf(bytes.subarray(0, bytes.length - ours.rest.length))
        const { seen, code } = await nodeRequests(bytesOf(whole + NEXT_REQUEST))
        const isTab = code === 'HPE_INVALID_TRANSFER_ENCODING' && isTabBehindCoding(whole)
        if (NODE_REFUSES_MORE.has(code) || isTab || isFramingInTrailers(code, whole)) return
        compared += 1
        expect({ code, count: seen.length }).toEqual({ code: '', count: 2 })
        expect(seen[0]).toEqual(ours.message)
        expect(seen[1]?.line).toEqual(['GET', '/next', '1.1'])
        expect(await nodeRequests(bytesOf(whole + NEXT_REQUEST), true)).toEqual({ seen, code })
      }),
      { numRuns: RUNS },
    )
    expect(compared).toBeGreaterThan(RUNS / 10)
  },
)

const responseTextArb = fc
  .tuple(
    fc.constantFrom(
      '',
      '',
      'HTTP/1.1 100 Continue\r\n\r\n',
      'HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n',
    ),
    fc.constantFrom('200 OK', '200', '204 No Content', '304 Not Modified', '404 ', '500 \xe4'),
    fieldsArb,
    bodyArb,
  )
  .map(([informational, status, fields, body]) => {
    const rest = body.length > 0 ? body : ['', 'until the end']
    return informational + [`HTTP/1.1 ${status}`, ...fields, ...rest].join('\r\n')
  })

test("parseResponseHead: Node's parser yields the same headers and body for every accepted response", async () => {
  let compared = 0
  const methodArb = fc.constantFrom('GET', 'GET', 'HEAD')
  await fc.assert(
    fc.asyncProperty(responseTextArb, editsArb, methodArb, async (text, edits, method) => {
      const bytes = bytesOf(damage(text, edits))
      const ours = ourResponse(bytes, method)
      if (ours === undefined) return
      const whole = bytes.subarray(0, bytes.length - ours.rest.length)
      const { seen, code } = await nodeResponse(whole, method)
      if (NODE_REFUSES_MORE.has(code) || isFramingInTrailers(code, textOf(whole))) return
      if (isTabBehindCoding(textOf(whole))) return
      compared += 1
      expect({ code, seen }).toEqual({ code: '', seen: ours.message })
    }),
    { numRuns: RUNS },
  )
  expect(compared).toBeGreaterThan(RUNS / 10)
})

/** Parses the final response with a ResponseReader, in chunks of `size` bytes. */
function ourTolerantResponse(bytes: Uint8Array, method: string, size: number) {
  let head: ResponseHead | undefined
  let body = ''
  let trailers: RawHeaders = []
  const sink = {
    onInformational: () => {},
    head: (final: ResponseHead) => (head = final),
    data: (piece: Uint8Array) => (body += textOf(piece)),
    end: (fields: RawHeaders) => (trailers = fields),
  }
  const options = { requestMethod: method, headBytesMax: 16_384, decodeLatin1 }
  const reader = new ResponseReader(sink, options)
  for (let at = 0; at < bytes.length && !reader.done; at += size) {
    if (reader.violation === undefined) reader.push(bytes.subarray(at, at + size))
  }
  const { violation } = reader
  if (violation !== undefined) return violation.code
  if (reader.finish() !== 'complete') return 'truncated'
  // A head may be repaired in one split only, and then keeps its lines. Only their effect counts.
  const written = head && formatResponseHead(head)
  return { head: head && { ...head, lines: undefined }, written, body, trailers }
}

const irregularityArb = fc.constantFrom(
  (text: string) => text.replaceAll('\r\n', '\n'),
  (text: string) => text.replace(/^[^]*?\r\n\r\n/, (head) => head.replaceAll('\r\n', '\n')),
  (text: string) => text.replace('\r\n', '\nX-Fold: a\r\n\t b\r\n'),
  (text: string) => text.replace('\r\n', '\r\nX-Blank \t: a\r\n'),
  (text: string) => text.replace(/Content-Length: \d/, '$&\r\n$&'),
  (text: string) => text.replace(/\r\n[0-9A]\r\n/g, (size) => `${size.slice(0, 3)} \t \r\n`),
)

test(
  "ResponseReader: agrees with Node's parser on every malformed response that it normalizes",
  { tags: 'slow' },
  async () => {
    let compared = 0
    let alike = 0
    const methodArb = fc.constantFrom('GET', 'GET', 'HEAD')
    const oddTextArb = fc
      .tuple(responseTextArb, irregularityArb, irregularityArb)
      .map(([text, first, second]) => second(first(text)))
    await fc.assert(
      fc.asyncProperty(oddTextArb, editsArb, methodArb, async (text, edits, method) => {
        const bytes = bytesOf(damage(text, edits))
        const ours = ourTolerantResponse(bytes, method, bytes.length)
        for (const size of [1, 7]) expect(ourTolerantResponse(bytes, method, size)).toEqual(ours)
        if (typeof ours === 'string' || ours.head === undefined) return
        const { head, body } = ours
        const framing = responseBodyFraming(head, method)
        if (framing instanceof HttpViolation) throw new Error(framing.message)
        const isChunked = framing.kind === 'chunked'
        const chunks = body === '' ? '' : `${body.length.toString(16)}\r\n${body}\r\n`
        // The agent always writes HTTP/1.1.
        const written = (ours.written as string).replace(/^HTTP\/1\.0/, 'HTTP/1.1')
        const { status, reason, headers } = head
        const read = parseResponseHead(written.slice(0, -2))
        expect(read).toMatchObject({ status, reason, minorVersion: 1, headers })
        const whole = written + (isChunked ? `${chunks}0\r\n\r\n` : body)
        const { seen, code } = await nodeResponse(bytesOf(whole), method)
        if (NODE_REFUSES_MORE.has(code) || isTabBehindCoding(whole)) return
        compared += 1
        const line = [head.status, head.reason, '1.1']
        const message = { line, fields: head.headers, body, trailers: [], complete: true }
        expect({ code, seen }).toEqual({ code: '', seen: message })
        // In lenient mode Node may still reject the response, but must not parse it differently.
        const lenient = await nodeResponse(bytes, method, true)
        if (lenient.code !== '' || lenient.seen === undefined) return
        if (isTabBehindCoding(textOf(bytes))) return
        alike += 1
        expect({
          text: textOf(bytes),
          line: lenient.seen.line[0],
          body: lenient.seen.body,
        }).toEqual({
          text: textOf(bytes),
          line: head.status,
          body,
        })
      }),
      { numRuns: RUNS },
    )
    expect(compared).toBeGreaterThan(RUNS / 10)
    expect(alike).toBeGreaterThan(RUNS / 30)
  },
)
