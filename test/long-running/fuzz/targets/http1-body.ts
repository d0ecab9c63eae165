import { Buffer } from 'node:buffer'
import { deepStrictEqual, ok } from 'node:assert/strict'
import fc from 'fast-check'
import { BodyDecoder } from '#core/http1/body/body-decoder.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import { formatResponseHead } from '#core/http1/head/head-writer.ts'
import { ResponseReader } from '#core/http1/response-reader.ts'
import { decodeLatin1 } from '#io/net/http/latin1.ts'
import { cuts, damaged, mostly, pieces } from '../damage.ts'
import { fuzzTarget } from '../fuzz-target.ts'

const TRAILER_BYTES_MAX = 200

const size = mostly(
  fc.constantFrom('%', '%', '%', '0%', '00000000000000%'),
  fc.constantFrom('-%', '+%', '0x%', '% ', '%;', '000000000000000000%'),
)
const extension = mostly(
  fc.constantFrom('', '', '', ';a', ';a=b', ';a="b \\" ;c"', ';a=""'),
  fc.constantFrom('; a', ';a=', ';"', ';;', ' ;a'),
)
const content = fc.string({ unit: 'binary-ascii', minLength: 1, maxLength: 30 })
const chunk = fc.tuple(size, extension, content).map(([form, words, text]) => {
  return `${form.replace('%', text.length.toString(16))}${words}\r\n${text}\r\n`
})
const trailers = mostly(
  fc.constantFrom('', '', 'A: b\r\n', 'A: b\r\nA: c\r\n'),
  fc.constantFrom(
    'Host: b\r\n',
    'Content-Length: 3\r\n',
    'A : b\r\n',
    'A: b\n',
    'A\r\n',
    `A: ${'x'.repeat(200)}\r\n`,
  ),
)
const chunked = fc
  .tuple(fc.array(chunk, { maxLength: 8 }), trailers)
  .map(([chunks, fields]) => `${chunks.join('')}0\r\n${fields}\r\n`)

const bodies = fc.tuple(chunked, fc.constantFrom('', 'NEXT')).map(asBytes)

/** Damaged chunked bodies in pieces give the same result as a naive decoder. */
export const http1Body = fuzzTarget(
  'http1-body',
  fc.tuple(damaged(bodies), cuts),
  ([bytes, sizes]) => {
    const cut = decode(bytes, sizes)
    deepStrictEqual(cut, decode(bytes, []))
    const expected = decodeNaively(Buffer.from(bytes).toString('latin1'))
    if (expected !== undefined) deepStrictEqual({ ...cut, code: undefined }, expected)
    else ok(cut.consumed === undefined)
  },
)

interface Body {
  readonly text: string
  /** Undefined for a refused or truncated body. */
  readonly consumed: number | undefined
  readonly code: string | undefined
}

function decode(bytes: Uint8Array, sizes: readonly number[]): Body {
  let text = ''
  const sink = { data: (piece: Uint8Array) => (text += latin1(piece)), end: () => {} }
  const options = { decodeLatin1, trailerBytesMax: TRAILER_BYTES_MAX }
  const decoder = new BodyDecoder({ kind: 'chunked' }, sink, options)
  let consumed = 0
  for (const piece of pieces(bytes, sizes)) {
    consumed += decoder.push(piece)
    if (decoder.done || decoder.violation !== undefined) break
  }
  const isWhole = decoder.finish() === 'complete'
  const code = decoder.violation?.code
  return isWhole ? { text, consumed, code } : { text: '', consumed: undefined, code }
}

const TOKEN = "[!#$%&'*+.^_`|~0-9A-Za-z-]+"
const QUOTED = '"(?:[\\t \\x21\\x23-\\x5b\\x5d-\\x7e\\x80-\\xff]|\\\\[\\t\\x20-\\x7e\\x80-\\xff])*"'
const SIZE_LINE = new RegExp(`^([0-9a-f]{1,16})(?:;${TOKEN}(?:=(?:${TOKEN}|${QUOTED}))?)*$`, 'i')
const TRAILER = new RegExp(`^(${TOKEN}):([\\t\\x20-\\x7e\\x80-\\xff]*)$`)

/** The body if it is complete and valid, else undefined. */
function decodeNaively(message: string): Body | undefined {
  let text = ''
  let at = 0
  for (;;) {
    const end = message.indexOf('\r\n', at)
    const match = end === -1 ? null : SIZE_LINE.exec(message.slice(at, end))
    if (match === null) return undefined
    const bytes = Number.parseInt(match[1] as string, 16)
    at = end + 2
    if (bytes === 0) break
    if (message.slice(at + bytes, at + bytes + 2) !== '\r\n') return undefined
    text += message.slice(at, at + bytes)
    at += bytes + 2
  }
  const first = at
  for (;;) {
    const end = message.indexOf('\r\n', at)
    if (end === -1) return undefined
    const line = message.slice(at, end)
    at = end + 2
    if (line === '') break
    if (!TRAILER.test(line)) return undefined
  }
  // The empty line at the end always fits.
  if (at - '\r\n'.length - first > TRAILER_BYTES_MAX) return undefined
  return { text, consumed: at, code: undefined }
}

const status = fc.constantFrom(
  '100 Continue',
  '103',
  '200 OK',
  '204 None',
  '304',
  '101 Switch',
  '999',
)
const framing = mostly(
  fc.constantFrom('', 'Content-Length: 5\r\n', 'Transfer-Encoding: chunked\r\n'),
  fc.constantFrom(
    'Content-Length: 5\r\nContent-Length: 5\r\n',
    'Content-Length: 5\r\nContent-Length: 6\r\n',
    'Transfer-Encoding: chunked\r\nContent-Length: 5\r\n',
  ),
)
const field = mostly(
  fc.constant('A: b\r\n'),
  fc.constantFrom('A : b\r\n', 'A: b\r\n c\r\n', 'A:b\n'),
)
const head = fc
  .tuple(fc.constantFrom('HTTP/1.1', 'HTTP/1.0'), status, field, framing)
  .map(([version, words, other, fields]) => `${version} ${words}\r\n${other}${fields}\r\n`)
const lineEnd = mostly(fc.constant('\r\n'), fc.constant('\n'))
const answers = fc
  .tuple(
    fc.array(fc.tuple(head, lineEnd), { maxLength: 4 }).map((heads) => {
      return heads.map(([text, end]) => text.replaceAll('\r\n', end)).join('')
    }),
    chunked,
  )
  .map(asBytes)

/** Complete responses of services, also of old ones, give the same result in any pieces. */
export const http1Response = fuzzTarget(
  'http1-response',
  fc.tuple(damaged(answers), cuts, fc.constantFrom('GET', 'HEAD', 'CONNECT'), fc.boolean()),
  ([bytes, sizes, requestMethod, mayUpgrade]) => {
    const request = { requestMethod, mayUpgrade }
    deepStrictEqual(respond(bytes, sizes, request), respond(bytes, [], request))
  },
)

function respond(
  bytes: Uint8Array,
  sizes: readonly number[],
  request: { requestMethod: string; mayUpgrade: boolean },
): readonly string[] {
  const seen: string[] = []
  let text = ''
  const options = { ...request, decodeLatin1, headBytesMax: 2_048 }
  const reader = new ResponseReader(
    {
      onInformational: (one) => seen.push(`1xx ${shown(one)}`),
      head: (one, kind) => seen.push(`head ${shown(one)} ${JSON.stringify(kind)}`),
      data: (piece) => (text += latin1(piece)),
      end: (fields) => seen.push(`end ${JSON.stringify(fields)}`),
    },
    options,
  )
  for (const piece of pieces(bytes, sizes)) {
    reader.push(piece)
    if (reader.done || reader.upgraded || reader.violation !== undefined) break
  }
  const isRefused = reader.violation !== undefined
  // Before a refusal, the number of delivered parts depends on the pieces.
  if (isRefused) return [...seen.filter((word) => !word.startsWith('end')), 'refused']
  const mayFollow = String(reader.bodyMayFollow)
  return [...seen, text, mayFollow, reader.upgraded ? 'upgraded' : reader.finish()]
}

/** A head may be repaired in one split only, and then keeps its lines. Only their effect counts. */
function shown(one: ResponseHead): string {
  return JSON.stringify({ ...one, lines: formatResponseHead(one) })
}

function asBytes([first, second]: readonly [string, string]): Uint8Array {
  return Buffer.from(first + second, 'latin1')
}

function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1')
}
