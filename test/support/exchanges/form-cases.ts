import { expect } from 'vitest'
import {
  chunk,
  CHUNKED,
  EMPTY,
  ok,
  responds,
  UNREACHABLE,
  type ExchangeCases,
} from './exchange-case.ts'
import { WEBSOCKET } from './exchange-client.ts'
import { SWITCH, SWITCHED } from './websocket-cases.ts'

/** Any token is a method (RFC 9110 §9.1), and bytes from 0x80 on pass in a target as they are. */
const LINES = [
  'QUERY /a',
  'M-SEARCH /a',
  'GET /?q=%C3%A4',
  'FOO /a',
  'VERSION-CONTROL /a',
  'patch /a',
  "x!#$%&'*+-.^_`|~9 /a",
  'GET /?q=\xc3\xa4',
  'GET /\xc3\xa4/b',
  'GET /?q=\xe4',
  'OPTIONS *',
  'OPTIONS //a/../b%2F?c=%zz&&',
]

/** Obsolete but unambiguous response forms. Each body is `hi`. */
const MENDED: readonly (readonly [string, string])[] = [
  ['bare LF line endings', 'HTTP/1.1 200 OK\nX-Old: a b\nContent-Length: 2\n\nhi'],
  ['mixed LF and CRLF line endings', 'HTTP/1.1 200 OK\r\nX-Old: a b\nContent-Length: 2\r\n\nhi'],
  [
    'identical Content-Length headers',
    `HTTP/1.1 200 OK\r\nX-Old: a b\r\n${'Content-Length: 2\r\n'.repeat(3)}\r\nhi`,
  ],
  ['a folded header', 'HTTP/1.1 200 OK\r\nX-Old: a\r\n\t b\r\nContent-Length: 2\r\n\r\nhi'],
  ['whitespace before a colon', 'HTTP/1.1 200 OK\r\nX-Old \t: a b\r\nContent-Length: 2\r\n\r\nhi'],
  [
    'padded chunk sizes',
    'HTTP/1.1 200 OK\r\nX-Old: a b\r\nTransfer-Encoding: chunked\r\n\r\n2   \r\nhi\r\n0\t\r\n\r\n',
  ],
  [
    'chunked encoding in HTTP/1.0',
    'HTTP/1.0 200 OK\r\nX-Old: a b\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n',
  ],
  [
    'a 1xx response with bare LF line endings',
    'HTTP/1.1 100 Continue\n\nHTTP/1.1 200 OK\nX-Old: a b\nContent-Length: 2\n\nhi',
  ],
  ['a close-delimited body after bare LF line endings', 'HTTP/1.0 200 OK\nX-Old: a b\n\nhi'],
]

const REFUSED: readonly (readonly [string, string])[] = [
  [
    'conflicting Content-Length headers with bare LF',
    'HTTP/1.1 200 OK\nContent-Length: 2\nContent-Length: 3\n\nhi',
  ],
  ['a list in Content-Length', 'HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nhi'],
  ['a folded Content-Length', 'HTTP/1.1 200 OK\r\nContent-Length:\r\n 2\r\n\r\nhi'],
  ['a space after Content-Length', 'HTTP/1.1 200 OK\r\nContent-Length : 2\r\n\r\nhi'],
  ['a folded Transfer-Encoding', 'HTTP/1.1 200 OK\nTransfer-Encoding:\n chunked\n\n0\r\n\r\n'],
  ['a space after Transfer-Encoding', 'HTTP/1.1 200 OK\nTransfer-Encoding : chunked\n\n'],
  [
    'Content-Length with Transfer-Encoding in HTTP/1.0',
    'HTTP/1.0 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\nhi',
  ],
  ['a bare CR', 'HTTP/1.1 200 OK\rContent-Length: 2\r\n\r\nhi'],
  ['a NUL', 'HTTP/1.1 200 OK\nA: \0\nContent-Length: 2\n\nhi'],
  ['a non-HTTP response', 'SSH-2.0-OpenSSH\r\n\r\n'],
  [
    'Content-Length with Transfer-Encoding',
    'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n',
  ],
  [
    'conflicting Content-Length headers',
    'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n',
  ],
  ['a 101 without a requested upgrade', 'HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\n'],
]

/** Headers that are not allowed as trailers. They make an HTTP/2 request malformed. */
const FRAMING_FIELDS = {
  'Content-Length': '3',
  'Transfer-Encoding': 'chunked',
  Connection: 'close',
}

/** Other headers that are not allowed as trailers. */
const HEAD_FIELDS = {
  Host: 'b',
  Trailer: 'X-Sum',
  Authorization: 'Basic b',
  'Set-Cookie': 'a=b',
  'Content-Type': 'text/html',
  'Content-Encoding': 'gzip',
  'Cache-Control': 'public',
  'WWW-Authenticate': 'Basic',
}

/**
 * Unusual message forms. An unambiguous form is normalized to RFC 9112 and forwarded. A form that a
 * parser behind Piko could read as a different message is rejected.
 */
export const FORM_CASES: ExchangeCases = {
  'any method and request target reach the service unchanged': async ({ open, service }) => {
    for (const line of LINES) {
      const [method, target] = line.split(' ') as [string, string]
      const opened = await open(method, {}, target)
      expect(opened.start).toBe(`${line} HTTP/1.1`)
      expect((await responds(opened, EMPTY)).status).toBe(200)
    }
    expect(service.accepted).toBe(LINES.length)
  },

  'a malformed but unambiguous response is normalized': async ({ open, sockets }) => {
    for (const [name, response] of MENDED) {
      const opened = await open('GET')
      const seen = await responds(opened, response)
      const { status, headers } = seen.status === 100 ? await opened.client.head() : seen
      expect([name, status, headers['x-old'], seen.body]).toEqual([name, 200, 'a b', 'hi'])
      const length = response.includes('Length') ? '2' : undefined
      expect([name, seen.ending, headers['content-length']]).toEqual([name, 'whole', length])
    }
    expect(sockets).toHaveLength(1)
  },

  'an ambiguous or unparsable response causes a 502': async ({ open, sockets }) => {
    for (const [name, response] of REFUSED) {
      const { client, peer } = await open('GET')
      peer.send(response)
      expect([name, await client.response()]).toMatchObject([name, UNREACHABLE])
      await peer.ending()
    }
    expect(sockets).toHaveLength(1)
  },

  '304 and 101 responses may use bare LF line endings': async ({ open, protocol }) => {
    const cached = await open('GET')
    cached.peer.send('HTTP/1.1 304 Not Modified\nContent-Length: 2\nContent-Length: 2\n\n')
    const { status, headers } = await cached.client.response()
    expect([status, headers['content-length']]).toEqual([304, '2'])
    const { client, peer } = await open(WEBSOCKET)
    peer.send('HTTP/1.1 101 Yes\nConnection: Upgrade\nUpgrade: websocket\n\n\r\n\r\nhi')
    expect((await client.head()).status).toBe(SWITCHED[protocol])
    expect(await client.take(6)).toBe('\r\n\r\nhi')
  },

  'header-only fields are dropped from response trailers': async ({ open, sockets }) => {
    const start = `${CHUNKED}${chunk('a')}0\r\n`
    const dropped = Object.entries({ ...FRAMING_FIELDS, ...HEAD_FIELDS })
      .map(([name, value]) => `${name}: ${value}\r\n`)
      .join('')
    const seen = await responds(
      await open('GET'),
      `${start}X-Sum: 1\r\n${dropped}ETag: "e"\r\n\r\n`,
    )
    expect([seen.body, ...Object.entries(seen.trailers)]).toEqual([
      'a',
      ['x-sum', '1'],
      ['etag', '"e"'],
    ])
    const next = await responds(await open('GET'), `${start}content-length: none\r\n\r\n`)
    expect([next.ending, next.body, Object.keys(next.trailers)]).toEqual(['whole', 'a', []])
    expect(sockets).toHaveLength(1)
  },

  'header-only and x-piko fields are dropped from request trailers': async (fixture) => {
    const client = fixture.send('POST')
    client.sender.write('a')
    client.sender.end({
      ...(fixture.protocol === 'HTTP/1.1' && FRAMING_FIELDS),
      ...HEAD_FIELDS,
      Cookie: 'a=b',
      Range: 'bytes=0-1',
      'If-Match': '"e"',
      'X-Piko-Authorization': 't',
      'X-Piko-Forward': 'true',
      'x-sum': '1',
    })
    const peer = await fixture.service.connection()
    const { body, trailers } = await peer.message()
    expect([body.toString(), trailers]).toEqual(['a', ['x-sum: 1']])
    expect((await responds({ client, peer }, EMPTY)).status).toBe(200)
  },

  'Content-Length is removed from a 204': async ({ open, sockets }) => {
    for (const length of [0, 5]) {
      const response = `HTTP/1.1 204 No Content\r\nContent-Length: ${length}\r\nX: y\r\n\r\n`
      const { status, headers } = await responds(await open('GET'), response)
      expect([status, headers['x'], headers['content-length']]).toEqual([204, 'y', undefined])
    }
    expect((await responds(await open('GET'), ok('next'))).body).toBe('next')
    expect(sockets).toHaveLength(1)
  },

  'Content-Length is removed from a 1xx response but kept on a 304': async ({ open }) => {
    const { client, peer } = await open('GET')
    const hints = 'HTTP/1.1 103 Early Hints\r\nContent-Length: 5\r\nLink: x\r\n\r\n'
    peer.send(`${hints}HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n`)
    const fields = Object.entries((await client.head()).headers)
    expect(fields.filter(([name]) => name !== ':status')).toEqual([['link', 'x']])
    expect((await client.response()).headers['content-length']).toBe('5')
  },

  'Content-Length is removed from a 101': async ({ open, protocol }) => {
    const { client, peer } = await open(WEBSOCKET)
    peer.send(`${SWITCH}Content-Length: 5\r\n\r\nhi`)
    const { status, headers } = await client.head()
    expect([status, headers['content-length']]).toEqual([SWITCHED[protocol], undefined])
    expect(await client.take(2)).toBe('hi')
  },
}
