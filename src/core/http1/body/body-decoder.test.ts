import { Buffer } from 'node:buffer'
import assert from 'node:assert/strict'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BodyDecoder } from './body-decoder.ts'
import type { BodyFraming } from './body-framing.ts'
import { CHUNK_LINE_BYTES_MAX } from './chunk-size.ts'
import { CHUNK_TAIL, formatChunkSize, formatLastChunk } from './chunked-encoder.ts'
import type { RawHeaders } from '../../http/headers.ts'

const TRAILER_BYTES_MAX = 200
const CHUNKED: BodyFraming = { kind: 'chunked' }

const decodeLatin1 = (bytes: Uint8Array, start: number, end: number) =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1', start, end)

/** The result of decoding: the text of the body, where it ended, and how. */
interface Outcome {
  body: string
  trailers: RawHeaders | undefined
  consumed: number
  code: string | undefined
  ending: 'complete' | 'truncated'
}

/** Decodes a string in chunks of the given sizes, with the remainder as the last chunk. */
function decode(framing: BodyFraming, text: string, sizes: number[] = []): Outcome {
  let body = ''
  let trailers: RawHeaders | undefined
  const sink = {
    data: (bytes: Uint8Array) => {
      assert.notEqual(bytes.length, 0)
      assert.equal(trailers, undefined)
      body += Buffer.from(bytes).toString('latin1')
    },
    end: (fields: RawHeaders) => {
      assert.equal(trailers, undefined)
      trailers = fields
    },
  }
  const options = { decodeLatin1, trailerBytesMax: TRAILER_BYTES_MAX }
  const decoder = new BodyDecoder(framing, sink, options)
  const bytes = Uint8Array.from(Buffer.from(text, 'latin1'))
  let consumed = 0
  let at = 0
  for (const size of [...sizes, bytes.length]) {
    const chunk = bytes.slice(at, at + size)
    at += chunk.length
    const taken = decoder.push(chunk)
    consumed += taken
    if (decoder.done || decoder.violation !== undefined) break
    assert.equal(taken, chunk.length)
    chunk.fill(0)
  }
  const ending = decoder.finish()
  return { body, trailers, consumed, code: decoder.violation?.code, ending }
}

const sizesArb = fc.array(fc.nat({ max: 12 }), { maxLength: 60 })

test('BodyDecoder: a Content-Length body ends after exactly that many bytes', () => {
  fc.assert(
    fc.property(fc.string({ unit: 'binary-ascii' }), sizesArb, (body, sizes) => {
      const framing: BodyFraming = { kind: 'length', bytes: body.length }
      const complete = { body, trailers: [], consumed: body.length, ending: 'complete' }
      expect(decode(framing, `${body}NEXT`, sizes)).toMatchObject(complete)
      expect(decode({ kind: 'length', bytes: body.length + 1 }, body, sizes)).toMatchObject({
        trailers: undefined,
        ending: 'truncated',
      })
    }),
  )
})

test('BodyDecoder: a close-delimited body consumes all bytes and completes on EOF', () => {
  fc.assert(
    fc.property(fc.string({ unit: 'binary-ascii' }), sizesArb, (body, sizes) => {
      expect(decode({ kind: 'until-close' }, body, sizes)).toEqual({
        body,
        trailers: [],
        consumed: body.length,
        code: undefined,
        ending: 'complete',
      })
    }),
  )
})

const chunkArb = fc.string({ unit: 'binary-ascii', minLength: 1, maxLength: 40 })
const extensionArb = fc.constantFrom('', '', ';a', ';a=b', ';a="b \\" ;\xff";c')
const trailersArb = fc.constantFrom([], ['X-Sum', '1'], ['A', '', 'B', 'c d'])

test('BodyDecoder: decodes a chunked body with arbitrary chunks, however the input is split', () => {
  const chunksArb = fc.array(fc.tuple(chunkArb, extensionArb), { maxLength: 10 })
  fc.assert(
    fc.property(chunksArb, trailersArb, sizesArb, (chunks, trailers, sizes) => {
      const encoded = chunks
        .map(([data, extension]) => {
          const lead = formatChunkSize(data.length).replace('\r\n', `${extension}\r\n`)
          return lead + data + CHUNK_TAIL
        })
        .join('')
      const text = encoded + formatLastChunk(trailers)
      expect(decode(CHUNKED, `${text}NEXT`, sizes)).toEqual({
        body: chunks.map(([data]) => data).join(''),
        trailers,
        consumed: text.length,
        code: undefined,
        ending: 'complete',
      })
    }),
  )
})

/** A naive implementation of RFC 9112 §7.1. */
function naiveChunked(text: string): { body: string; consumed: number } | 'cut off' | 'refused' {
  let body = ''
  let at = 0
  for (;;) {
    const lineEnd = text.indexOf('\n', at)
    if (lineEnd === -1) return 'cut off'
    const line = text.slice(at, lineEnd + 1)
    if (!/^[0-9a-f]+(;[-0-9a-z]+)*\r\n$/.test(line)) return 'refused'
    const size = Number.parseInt(line, 16)
    at = lineEnd + 1
    if (size === 0) break
    if (text.length < at + size + 2) return 'cut off'
    body += text.slice(at, at + size)
    if (text.slice(at + size, at + size + 2) !== '\r\n') return 'refused'
    at += size + 2
  }
  if (text.length < at + 2) return 'cut off'
  return text.slice(at, at + 2) === '\r\n' ? { body, consumed: at + 2 } : 'refused'
}

test('BodyDecoder: agrees with a naive reference decoder on malformed chunked bodies', () => {
  const pieceArb = fc.constantFrom(
    '0',
    '1',
    '3',
    'a',
    '\r\n',
    '\r\n',
    '\n',
    '\r',
    ';',
    'x',
    '-',
    ' ',
  )
  fc.assert(
    fc.property(fc.array(pieceArb, { maxLength: 24 }), sizesArb, (pieces, sizes) => {
      const text = pieces.join('')
      const outcome = decode(CHUNKED, text, sizes)
      const expected = naiveChunked(text)
      if (typeof expected === 'object') expect(outcome).toMatchObject({ ...expected, trailers: [] })
      else expect(outcome.ending).toBe('truncated')
      // The naive decoder reports a missing end before an error in the bytes that exist, so only
      // one direction is compared.
      if (outcome.code !== undefined) expect(typeof expected).toBe('string')
    }),
    { numRuns: 2_000 },
  )
})

test.each([
  'Content-Length: 5',
  'content-length: none',
  'transfer-encoding: chunked',
  'Host: b',
  'AUTHORIZATION: Basic b',
  'If-None-Match: "e"',
  'Set-Cookie: a=b',
])('BodyDecoder: drops the forbidden trailer %s and keeps the allowed trailers', (line) => {
  const text = `5\r\nhello\r\n0\r\nA: b\r\n${line}\r\nIf: c\r\n\r\n`
  expect(decode(CHUNKED, text)).toMatchObject({
    body: 'hello',
    trailers: ['A', 'b', 'If', 'c'],
    ending: 'complete',
  })
})

test.each([
  ['', undefined],
  ['5\r\nhello', undefined],
  ['5\r\nhello\r\n0\r\n', undefined],
  ['x\r\n', 'bad-chunk'],
  ['\r\n', 'bad-chunk'],
  [' 5\r\nhello\r\n', 'bad-chunk'],
  ['5 \r\nhello\r\n', 'bad-chunk'],
  ['-5\r\n', 'bad-chunk'],
  ['+5\r\n', 'bad-chunk'],
  ['0x5\r\nhello\r\n', 'bad-chunk'],
  ['5_0\r\n', 'bad-chunk'],
  ['5;a b\r\nhello\r\n', 'bad-chunk'],
  ['5;a="b\r\nhello\r\n', 'bad-chunk'],
  ['5;a=\rb\r\nhello\r\n', 'bad-chunk'],
  ['5\nhello\r\n', 'bare-line-feed'],
  ['5;\nhello\r\n', 'bare-line-feed'],
  ['5\r\nhello\n0\r\n\r\n', 'bare-line-feed'],
  ['5\r\nhelloX\r\n', 'bad-chunk'],
  ['5\r\nhello0\r\n\r\n', 'bad-chunk'],
  ['5\r\nhello\r0\r\n\r\n', 'bad-chunk'],
  ['0\r\n\n', 'bare-line-feed'],
  ['0\r\nA: b\n\r\n', 'bare-line-feed'],
  ['0\r\nA : b\r\n\r\n', 'bad-field-name'],
  ['0\r\nA: b\r\n c\r\n\r\n', 'folded-line'],
  ['0\r\nA: b\rc\r\n\r\n', 'control-character'],
])('BodyDecoder: the chunked body %j is truncated or rejected: %s', (text, code) => {
  const bytewise = Array.from({ length: text.length }, () => 1)
  for (const sizes of [[], bytewise]) {
    expect(decode(CHUNKED, text, sizes)).toMatchObject({
      code,
      trailers: undefined,
      ending: 'truncated',
    })
  }
})

test('BodyDecoder: accepts a chunk size of Number.MAX_SAFE_INTEGER and rejects a larger size', () => {
  const begin = (size: string) => decode(CHUNKED, `${size}\r\nx`)
  expect(begin('1fffffffffffff')).toMatchObject({ code: undefined, body: 'x' })
  expect(begin('20000000000000').code).toBe('bad-chunk')
  expect(begin('0000000000000001')).toMatchObject({ code: undefined, body: 'x' })
  expect(begin('00000000000000001').code).toBe('bad-chunk')
})

test('BodyDecoder: enforces the chunk line limit however the input is split', () => {
  const line = (bytes: number) => `1;${'a'.repeat(bytes - 2)}\r\nx\r\n0\r\n\r\n`
  fc.assert(
    fc.property(sizesArb, (sizes) => {
      expect(decode(CHUNKED, line(CHUNK_LINE_BYTES_MAX), sizes).ending).toBe('complete')
      const over = decode(CHUNKED, line(CHUNK_LINE_BYTES_MAX + 1), sizes)
      expect(over.code).toBe('chunk-line-too-long')
    }),
    { numRuns: 20 },
  )
  expect(decode(CHUNKED, '0'.repeat(CHUNK_LINE_BYTES_MAX + 2)).code).toBe('chunk-line-too-long')
})

test('BodyDecoder: enforces the total trailer size limit, including CRLFs, however the input is split', () => {
  const trailers = (bytes: number) => `0\r\nA: b\r\nC: ${'d'.repeat(bytes - 11)}\r\n\r\n`
  fc.assert(
    fc.property(sizesArb, (sizes) => {
      expect(decode(CHUNKED, trailers(TRAILER_BYTES_MAX), sizes).ending).toBe('complete')
      const over = decode(CHUNKED, trailers(TRAILER_BYTES_MAX + 1), sizes)
      expect(over.code).toBe('trailers-too-large')
    }),
    { numRuns: 20 },
  )
})

test.each<BodyFraming>([{ kind: 'none' }, { kind: 'length', bytes: 0 }])(
  'BodyDecoder: an empty body is done immediately, and the first push or finish calls ' +
    'sink.end: %j',
  (framing) => {
    let ends = 0
    const sink = { data: () => expect.unreachable(), end: () => (ends += 1) }
    const make = () => new BodyDecoder(framing, sink, { decodeLatin1, trailerBytesMax: 0 })
    const pushed = make()
    expect([pushed.done, ends]).toEqual([true, 0])
    expect(pushed.push(new Uint8Array(0))).toBe(0)
    expect(pushed.push(Uint8Array.of(1))).toBe(0)
    expect([pushed.finish(), ends]).toEqual(['complete', 1])
    expect([make().finish(), ends]).toEqual(['complete', 2])
  },
)

test('BodyDecoder: emits zero-copy views of the input buffer', () => {
  const chunk = Uint8Array.from(Buffer.from('5\r\nhello\r\n'))
  const buffers: unknown[] = []
  const sink = { data: (bytes: Uint8Array) => buffers.push(bytes.buffer), end: () => {} }
  new BodyDecoder(CHUNKED, sink, { decodeLatin1, trailerBytesMax: 0 }).push(chunk)
  expect(buffers).toEqual([chunk.buffer])
  expect(buffers[0]).toBe(chunk.buffer)
})

test('BodyDecoder: stops decoding after a protocol violation', () => {
  const sink = { data: () => expect.unreachable(), end: () => expect.unreachable() }
  const decoder = new BodyDecoder(CHUNKED, sink, { decodeLatin1, trailerBytesMax: 0 })
  decoder.push(Uint8Array.from(Buffer.from('x\r\n')))
  expect(decoder.push(Uint8Array.from(Buffer.from('5\r\nhello\r\n')))).toBe(0)
  expect(decoder.finish()).toBe('truncated')
})

test.each([
  ['hi', 'a: b\r\n', ['a', 'b']],
  ['hi', '', []],
  ['', 'a: b\r\ncontent-length: 9\r\n', ['a', 'b']],
])('the Content-Length body %j can be followed by the trailers %j', (body, lines, trailers) => {
  const framing = { kind: 'length', bytes: body.length, hasTrailers: true } as const
  const text = `${body}${lines}\r\n`
  const whole = { body, trailers, consumed: text.length, ending: 'complete' }
  expect(decode(framing, `${text}more`)).toMatchObject(whole)
  expect(decode(framing, text, [1, 1, 1])).toMatchObject(whole)
  expect(decode(framing, text.slice(0, -1))).toMatchObject({ body, ending: 'truncated' })
})

test('BodyDecoder: coalesces a long run of small chunks, preserving their order', () => {
  const texts = Array.from({ length: 5_000 }, (_, i) => `${i % 10}`.repeat(i === 999 ? 300 : 1))
  const chunks = texts.map((text) => formatChunkSize(text.length) + text + CHUNK_TAIL).join('')
  const pieces = []
  const sink = { data: (bytes) => pieces.push(Buffer.from(bytes)), end: () => pieces.push('end') }
  const decoder = new BodyDecoder(CHUNKED, sink, { decodeLatin1, trailerBytesMax: 0 })
  decoder.push(Buffer.from(chunks))
  expect(pieces.join('')).toBe(texts.join(''))
  decoder.push(Buffer.from(chunks + formatLastChunk([])))
  expect(pieces.join('')).toBe(`${texts.join('').repeat(2)}end`)
  expect(pieces.length).toBeLessThan(200)
})

test('BodyDecoder: chunks that follow many small chunks decode the same as when pushed byte by byte', () => {
  const run = '1\r\nx\r\n'.repeat(70)
  const whole = fc
    .tuple(fc.string({ minLength: 1, maxLength: 300, size: 'max' }), fc.constantFrom('', '0'))
    .map(([text, zero]) => zero + formatChunkSize(text.length).toUpperCase() + text + CHUNK_TAIL)
  const scrap = fc.constantFrom('1', 'a', 'g', '0', ' ', ';x', '\r', '\n', '\r\n', '\x11', '1\r\nx')
  fc.assert(
    fc.property(fc.array(fc.oneof(whole, scrap)), (parts) => {
      const text = run + parts.join('') + formatLastChunk([])
      const { body, ending, code } = decode(CHUNKED, text, Array(text.length).fill(1))
      expect(decode(CHUNKED, text)).toMatchObject({ body, ending, code })
    }),
  )
})
