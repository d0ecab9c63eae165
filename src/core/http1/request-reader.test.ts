import { Buffer } from 'node:buffer'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { RequestReader } from './request-reader.ts'

const decodeLatin1 = (bytes: Uint8Array, start: number, end: number) =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1', start, end)

const GET = 'GET /a HTTP/1.1\r\nHost: e\r\n\r\n'
const POST = 'POST /b HTTP/1.1\r\nHost: e\r\nContent-Length: 3\r\n\r\nabc'
const CHUNKED =
  'POST /c HTTP/1.1\r\nHost: e\r\nTransfer-Encoding: chunked\r\n\r\n' +
  '2\r\nde\r\n0\r\nX-Sum: 1\r\n\r\n'

/** A reader, and the events that it reported. */
function reader({ refusesAt = '' } = {}) {
  const events: string[] = []
  const requests: RequestReader = new RequestReader(
    {
      head: ({ method, target }, { kind }) => {
        events.push(`${method} ${target} ${kind}`)
        if (target === refusesAt) requests.stop()
      },
      data: (bytes) => void events.push(Buffer.from(bytes).toString()),
      end: (trailers) => void events.push(`end ${trailers.join('=')}`),
    },
    { decodeLatin1, headBytesMax: 1_024 },
  )
  return { requests, events }
}

/** Parses all requests in the given chunks in sequence, as a connection does. */
function readAll(pieces: readonly string[], refusesAt?: string) {
  const { requests, events } = reader(refusesAt === undefined ? {} : { refusesAt })
  for (const piece of pieces) {
    let rest: Uint8Array = Buffer.from(piece, 'latin1')
    while (rest.length > 0) {
      if (requests.isDone) requests.readNextRequest()
      rest = requests.push(rest)
    }
  }
  return { events, code: requests.violation?.code }
}

test('RequestReader: parses consecutive requests with each kind of body framing', () => {
  expect(readAll([GET + POST + CHUNKED]).events).toEqual([
    'GET /a none',
    'end ',
    'POST /b length',
    'abc',
    'end ',
    'POST /c chunked',
    'de',
    'end X-Sum=1',
  ])
})

test('RequestReader: skips empty lines before a request', () => {
  expect(readAll([`${POST}\r\n`, `\r\n${GET}`]).events).toContain('GET /a none')
})

test('RequestReader: leaves the bytes after a request unparsed', () => {
  const { requests, events } = reader()
  const rest = requests.push(Buffer.from(GET + POST))
  expect(Buffer.from(rest).toString()).toBe(POST)
  expect(events).toEqual(['GET /a none', 'end '])
})

test.each([
  ['bad-request-line', '\x16\x03\x01'],
  ['bad-request-line', 'GET  /a HTTP/1.1\r\n\r\n'],
  ['bad-version', 'GET / HTTP/2.0\r\n\r\n'],
  ['two-framings', POST.replace('\r\n\r\n', '\r\nTransfer-Encoding: chunked\r\n\r\n')],
  ['bad-chunk', CHUNKED.replace('2\r\n', 'x\r\n')],
  ['head-too-large', `GET / HTTP/1.1\r\nX: ${'x'.repeat(2_000)}`],
])('RequestReader: stops parsing permanently on %s', (code, bytes) => {
  const { requests, events } = reader()
  requests.push(Buffer.from(bytes, 'latin1'))
  const before = [...events]
  expect(requests.violation?.code).toBe(code)
  expect(requests.push(Buffer.from(GET)).length).toBe(0)
  expect(events).toEqual(before)
})

test('RequestReader: parses neither the body nor later requests after stop()', () => {
  expect(readAll([POST + GET], '/b')).toEqual({ events: ['POST /b length'], code: undefined })
})

test('RequestReader: emits the same events however the input is split', () => {
  const joined = (events: readonly string[]) =>
    events.join('|').replaceAll(/(?<=[a-e])\|(?=[a-e])/g, '')
  const message = fc.constantFrom(GET, POST, CHUNKED, 'GET / HTTP/1.1\r\nX\r\n\r\n', 'GET\n\n')
  fc.assert(
    fc.property(
      fc.array(message, { maxLength: 4 }),
      fc.array(fc.integer({ min: 1, max: 40 }), { maxLength: 20 }),
      (messages, sizes) => {
        const text = messages.join('')
        const pieces: string[] = []
        let at = 0
        for (const size of sizes) pieces.push(text.slice(at, (at += size)))
        pieces.push(text.slice(at))
        const whole = readAll([text])
        const cut = readAll(pieces.filter((piece) => piece !== ''))
        expect(joined(cut.events)).toBe(joined(whole.events))
        expect(cut.code === undefined).toBe(whole.code === undefined)
      },
    ),
  )
})
