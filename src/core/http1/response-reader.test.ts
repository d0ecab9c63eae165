import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ResponseHead } from './head/head-parser.ts'
import { ResponseReader } from './response-reader.ts'
import type { ResponseReaderOptions } from './response-reader.ts'

const bytesOf = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0))
const decodeLatin1 = (bytes: Uint8Array, start: number, end: number) =>
  String.fromCharCode(...bytes.subarray(start, end))

/** Parses a string in chunks of the given sizes and returns the result. */
function read(text: string, options: Partial<ResponseReaderOptions> = {}, sizes: number[] = []) {
  const events: string[] = []
  let body = ''
  const reader = new ResponseReader(
    {
      onInformational: ({ status }) => events.push(`interim ${status}`),
      head: ({ status }, { kind }) => events.push(`${status} ${kind}`),
      data: (bytes) => {
        body += decodeLatin1(bytes, 0, bytes.length)
      },
      end: (trailers) => events.push(['end', ...trailers].join(' ')),
    },
    { requestMethod: 'GET', headBytesMax: 200, decodeLatin1, ...options },
  )
  const bytes = bytesOf(text)
  let rest = ''
  let at = 0
  for (const size of [...sizes, bytes.length]) {
    const piece = bytes.subarray(at, at + size)
    at += piece.length
    const behind = reader.done || reader.upgraded ? piece : reader.push(piece)
    if (reader.violation !== undefined) break
    rest += decodeLatin1(behind, 0, behind.length)
  }
  const { violation, done } = reader
  return { events, body, rest, done, code: violation?.code, ending: reader.finish() }
}

const FINAL = 'HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc'

test('ResponseReader: parses a response the same however the input is split', () => {
  const text =
    'HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\n' +
    'Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nX: y\r\n\r\nbehind'
  const expected = {
    events: ['interim 103', '200 chunked', 'end X y'],
    body: 'abc',
    rest: 'behind',
    done: true,
    code: undefined,
    ending: 'complete',
  }
  fc.assert(
    fc.property(fc.array(fc.nat({ max: 20 }), { maxLength: 40 }), (sizes) => {
      expect(read(text, {}, sizes)).toEqual(expected)
    }),
  )
})

test('ResponseReader: emits interim (1xx) responses before the final response', () => {
  const { events } = read(`HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 X\r\n\r\n${FINAL}`)
  expect(events).toEqual(['interim 100', 'interim 102', '200 length', 'end'])
})

test('ResponseReader: accepts 64 interim responses and rejects the 65th', () => {
  const interim = 'HTTP/1.1 102 X\r\n\r\n'
  expect(read(interim.repeat(64) + FINAL).ending).toBe('complete')
  expect(read(interim.repeat(65) + FINAL).code).toBe('too-many-informational')
})

test('ResponseReader: a response to a HEAD request is complete after its headers', () => {
  const { events, rest } = read(FINAL, { requestMethod: 'HEAD' })
  expect([events, rest]).toEqual([['200 none', 'end'], 'abc'])
})

test('ResponseReader: accepts a 101 only if the request asked for an upgrade', () => {
  const text = 'HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\nother'
  const asked = read(text, { mayUpgrade: true })
  expect([asked.events, asked.rest]).toEqual([['101 none'], 'other'])
  const unasked = read(text)
  expect([unasked.events, unasked.code]).toEqual([[], 'unasked-switch'])
})

test('ResponseReader: delivers an upgraded stream as the body of a 200 if the client cannot receive a 101', () => {
  const mayUpgrade = 'as-body'
  const text = 'HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\nother'
  const switched = read(text, { mayUpgrade })
  expect([switched.events, switched.body]).toEqual([['200 until-close', 'end'], 'other'])
  expect(read(FINAL, { mayUpgrade }).code).toBe('no-switch')
  expect(read('HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n', { mayUpgrade }).events).toEqual([
    '401 length',
    'end',
  ])
})

test('ResponseReader: reports truncation on EOF before the end of the body', () => {
  expect(read('').ending).toBe('truncated')
  expect(read('HTTP/1.1 200 OK\r\nContent-Le').ending).toBe('truncated')
  expect(read(FINAL.slice(0, -1)).ending).toBe('truncated')
  expect(read('HTTP/1.1 200 OK\r\n\r\nabc').ending).toBe('complete')
})

test('ResponseReader: accepts a head exactly at the size limit and rejects one byte more', () => {
  const head = (length: number) => `HTTP/1.1 204 X\r\nA: ${'v'.repeat(length - 23)}\r\n\r\n`
  expect(head(200)).toHaveLength(200)
  expect(read(head(200)).ending).toBe('complete')
  expect(read(head(201)).code).toBe('head-too-large')
})

test('ResponseReader: stops parsing after a protocol violation', () => {
  const { events, code } = read(`SSH-2.0\r\n\r\n${FINAL}`)
  expect([events, code]).toEqual([[], 'bad-version'])
})

test.each([
  ['HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n', false],
  ['HTTP/1.1 204 No Content\r\nA: b\r\n\r\n', false],
  ['HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n', true],
  ['HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\n', true],
  [`HTTP/1.1 103 Early Hints\r\nContent-Length: 5\r\n\r\n${FINAL}`, true],
  [FINAL, false],
])(
  'ResponseReader: drops Content-Length from a response that cannot have a body, and sets ' +
    'bodyMayFollow: %j',
  (text, mayFollow) => {
    const fields: string[][] = []
    const note = (head: { headers: string[] }): void => void fields.push(head.headers)
    const reader = new ResponseReader(
      { onInformational: note, head: note, data() {}, end() {} },
      { requestMethod: 'GET', headBytesMax: 200, decodeLatin1 },
    )
    reader.push(bytesOf(text))
    expect(reader.bodyMayFollow).toBe(mayFollow)
    const lengths = fields.flat().filter((name) => name === 'Content-Length')
    expect(lengths).toHaveLength(text.endsWith(FINAL) ? 1 : 0)
  },
)

describe('ResponseReader: malformed responses from legacy services', () => {
  /**
   * Parses the text both at once and byte by byte, checks that the results match, and returns them.
   */
  const seen = (text: string): unknown => {
    const results = [text.length, 1].map((size) => {
      const told: unknown[] = []
      const sink = {
        onInformational: () => {},
        head: ({ status, headers }: ResponseHead) => told.push(status, headers),
        data: (bytes: Uint8Array) => told.push(decodeLatin1(bytes, 0, bytes.length)),
        end: () => told.push('end'),
      }
      const reader = new ResponseReader(sink, {
        requestMethod: 'GET',
        decodeLatin1: (bytes, start, end) => decodeLatin1(bytes, start, end),
        headBytesMax: 1_000,
      })
      const bytes = bytesOf(text)
      for (let at = 0; at < bytes.length && reader.violation === undefined; at += size) {
        reader.push(bytes.subarray(at, at + size))
      }
      if (reader.violation !== undefined) return reader.violation.code
      const [status, fields, ...body] = told
      return [status, fields, body.join('').replace('end', '|')]
    })
    expect(results[1]).toEqual(results[0])
    return results[0]
  }
  const OK = 'HTTP/1.1 200 OK\r\n'
  const LENGTH = ['Content-Length', '2']

  test.each([
    ['a bare LF', 'HTTP/1.1 200 OK\nContent-Length: 2\nA: b\n\nhi', [...LENGTH, 'A', 'b']],
    ['LF and CRLF', `${OK}A: b\nContent-Length: 2\r\n\nhi`, ['A', 'b', ...LENGTH]],
    [
      'a repeated identical Content-Length',
      `${OK}Content-Length: 2\r\ncontent-length: 2\r\n\r\nhi`,
      LENGTH,
    ],
    ['a folded field', `${OK}A: b\r\n\t c\r\nContent-Length: 2\r\n\r\nhi`, ['A', 'b c', ...LENGTH]],
    ['a space before a colon', `${OK}A : b\r\nContent-Length: 2\r\n\r\nhi`, ['A', 'b', ...LENGTH]],
    ['a space in a name', `${OK}Cache Control: no\r\nContent-Length: 2\r\n\r\nhi`, LENGTH],
    ['a padded status', 'HTTP/1.1  200  OK\r\nContent-Length: 2\r\n\r\nhi', LENGTH],
  ])('a response with %s is accepted and normalized', (_name, text, fields) => {
    expect(seen(text)).toEqual([200, fields, 'hi|'])
  })

  test('accepts chunked encoding in HTTP/1.0, and whitespace after chunk sizes', () => {
    for (const version of ['1.0', '1.1']) {
      const chunks = '1  \r\nh\r\n1; a=b\r\ni\r\n0 \r\n\r\n'
      const text = `HTTP/${version} 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`
      expect(seen(text)).toEqual([200, ['Transfer-Encoding', 'chunked'], 'hi|'])
    }
  })

  test('the response head ends at the first empty line, even if the body contains empty lines', () => {
    const body = 'x\r\n\r\nmore'
    const text = `HTTP/1.1 200 OK\nContent-Length: ${body.length}\n\n${body}`
    expect(seen(text)).toEqual([200, ['Content-Length', String(body.length)], `${body}|`])
  })

  test.each([
    ['an LF head before a CRLF body', 'HTTP/1.0 200 OK\n\n\r\n\r\nx', '\r\n\r\nx'],
    ['an empty CRLF line before one in the body', 'HTTP/1.0 200 OK\n\r\n\r\nx', '\r\nx'],
    ['an empty LF line before one in the body', `${OK}\n\r\n\r\nx`, '\r\n\r\nx'],
  ])('%s: the first empty line ends the head', (_name, text, body) => {
    expect(seen(text)).toEqual([200, [], body])
  })

  test('malformed interim (1xx) responses are normalized', () => {
    const hints = 'HTTP/1.1 103 Early Hints\nLink : a\n\n'
    expect(seen(`${hints}${OK}Content-Length: 2\r\n\r\nhi`)).toEqual([200, LENGTH, 'hi|'])
    expect(seen(`${hints}${hints}HTTP/1.1 200 OK\nContent-Length: 2\n\nhi`)).toEqual([
      200,
      LENGTH,
      'hi|',
    ])
  })

  test.each([
    ['HTTP/1.1 200 OK\nContent-Length: 0\n\n', true],
    [`${OK}Content-Length: 0\r\n\n`, true],
    [`${OK}A: b\nContent-Length: 0\r\n\r\n`, true],
    ['HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n', true],
    ['HTTP/1.0 304 OK\r\nTransfer-Encoding: chunked\r\n\r\n', true],
    [`${OK}Transfer-Encoding: chunked\r\n\r\n0 \r\n\r\n`, false],
    [`${OK}A : b\r\n c\r\nContent-Length: 0\r\nContent-Length: 0\r\n\r\n`, false],
  ])(
    'reports that more bytes may follow if the end of the response is ambiguous: %j',
    (text, mayFollow) => {
      for (const size of [text.length, 1]) {
        const reader = new ResponseReader(
          { onInformational() {}, head() {}, data() {}, end() {} },
          { requestMethod: 'GET', headBytesMax: 200, decodeLatin1 },
        )
        const bytes = bytesOf(text)
        for (let at = 0; at < bytes.length; at += size) reader.push(bytes.subarray(at, at + size))
        expect([reader.done, reader.bodyMayFollow]).toEqual([true, mayFollow])
      }
    },
  )

  test.each([
    ['folded lines', `${OK}A: b\r\n${' c\r\n'.repeat(250_000)}\r\n`, 200],
    ['short lines', `${OK}${'A:\n'.repeat(9_000)}\n`, 200],
    ['an unterminated head', `${OK}${'A:\n'.repeat(400_000)}`, 'head-too-large'],
  ])('a megabyte of %s is parsed in linear time', { tags: 'slow' }, (_name, text, expected) => {
    let status: unknown
    const decode = (bytes: Uint8Array, start: number, end: number): string =>
      new TextDecoder('latin1').decode(bytes.subarray(start, end))
    const reader = new ResponseReader(
      { onInformational() {}, head: (head) => (status = head.status), data() {}, end() {} },
      { requestMethod: 'GET', headBytesMax: 1_048_576, decodeLatin1: decode },
    )
    const bytes = bytesOf(text)
    for (let at = 0; at < bytes.length && reader.violation === undefined; at += 64) {
      reader.push(bytes.subarray(at, at + 64))
    }
    expect(status ?? reader.violation?.code).toBe(expected)
  })

  test.each([
    [
      'conflicting Content-Length headers',
      `${OK}Content-Length: 2\r\nContent-Length: 3\r\n\r\n`,
      'bad-content-length',
    ],
    ['a list of lengths', `${OK}Content-Length: 2, 2\r\n\r\n`, 'bad-content-length'],
    ['a folded length', `${OK}Content-Length: 2\r\n 3\r\n\r\n`, 'folded-line'],
    ['a folded coding', `${OK}Transfer-Encoding:\r\n chunked\r\n\r\n`, 'folded-line'],
    ['a fold after the status line', `${OK} A: b\r\n\r\n`, 'folded-line'],
    ['a space after Content-Length', `${OK}Content-Length : 2\r\n\r\n`, 'bad-field-name'],
    [
      'a space after Transfer-Encoding',
      `${OK}Transfer-Encoding : chunked\r\n\r\n`,
      'bad-field-name',
    ],
    ['a space in Content-Length', `${OK}Content Length: 2\r\n\r\n`, 'bad-field-name'],
    ['a word before Content-Length', `${OK}A Content-Length: 2\r\n\r\n`, 'bad-field-name'],
    ['a fold after a dropped field', `${OK}A: b\r\nC D: e\r\n f\r\n\r\n`, 'bad-field-name'],
    ['a bare CR in a dropped field', `${OK}A B: c\rContent-Length: 2\r\n\r\n`, 'bad-field-name'],
    ['a folded Connection', `${OK}Connection:\r\n close\r\n\r\n`, 'folded-line'],
    ['a space after Upgrade', `${OK}Upgrade\t: a\r\n\r\n`, 'bad-field-name'],
    ['a fold before the colon', `${OK}A\r\n : b\r\n\r\n`, 'bad-field-name'],
    [
      'a Content-Length after a fold before a colon',
      `${OK}A\n Content-Length: 2\n\nhi`,
      'bad-field-name',
    ],
    [
      'two equal codings',
      `${OK}${'Transfer-Encoding: chunked\r\n'.repeat(2)}\r\n`,
      'bad-transfer-encoding',
    ],
    [
      'equal but malformed lengths',
      `${OK}${'Content-Length: +2\r\n'.repeat(2)}\r\n`,
      'bad-content-length',
    ],
    ['a bare CR', `${OK}A: b\rc\r\n\r\n`, 'control-character'],
    ['a bare CR between LF-terminated lines', 'HTTP/1.1 200 OK\nA: b\rC: d\n\n', 'bare-line-feed'],
    ['an extra CR', `${OK}A: b\r\r\n\r\n`, 'control-character'],
    ['a NUL in a folded value', `${OK}A: b\r\n \0\r\n\r\n`, 'folded-line'],
    ['a NUL before a colon', `${OK}A\0: b\n\n`, 'bad-field-name'],
    ['a space before a chunk size', `${OK}Transfer-Encoding: chunked\r\n\r\n 2\r\nhi`, 'bad-chunk'],
    ['a space in a chunk size', `${OK}Transfer-Encoding: chunked\r\n\r\n1 2\r\nhi`, 'bad-chunk'],
    ['a chunk that ends with LF', `${OK}Transfer-Encoding: chunked\r\n\r\n2\nhi`, 'bare-line-feed'],
    [
      'a folded trailer',
      `${OK}Transfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n c\r\n\r\n`,
      'folded-line',
    ],
    [
      'both Content-Length and Transfer-Encoding',
      `HTTP/1.0 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n`,
      'two-framings',
    ],
  ])('%s is rejected', (_name, text, code) => {
    expect(seen(text)).toBe(code)
  })
})
