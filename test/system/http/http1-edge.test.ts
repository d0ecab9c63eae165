import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ENDPOINT, pikoWithRawService } from '../../support/piko/piko.ts'
import type { Piko } from '../../support/piko/piko.ts'
import type { RawService } from '../../support/http/raw-service.ts'
import { lineNames, lineValue } from '../../support/http/wire.ts'
import type { Wire } from '../../support/http/wire.ts'

/**
 * Only in HTTP/1: the syntax of requests, and the bytes that the edge refuses. The spellings of an
 * ambiguous framing are in src/core/http1/smuggling.test.ts, and one of each kind is sent to a node
 * by http-refusals.test.ts.
 */

const HOST = 'Host: a.example\r\n'
const TO = `${HOST}x-piko-endpoint: ${ENDPOINT}\r\n`
const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi'

/** Sends raw bytes and reads the answer that the edge gives by itself. */
async function refusal(piko: Piko, service: RawService, bytes: string) {
  const client = await piko.dial()
  client.send(bytes)
  const { status, body } = await client.message()
  const end = await client.ending()
  expect(service.accepted).toBe(0)
  expect(client.pending).toBe('')
  return { status, error: (JSON.parse(body.toString()) as { error: string }).error, end }
}

/** Sends raw bytes, lets the service answer, and gives what each side saw. */
async function passage(piko: Piko, service: RawService, bytes: string) {
  const client = await piko.dial()
  client.send(bytes)
  const peer = await service.connection()
  const seen = await peer.message()
  peer.send(OK)
  const answer = await client.message()
  expect(answer.status).toBe(200)
  return { seen, answer, client, peer }
}

const WRONG_HOSTS_AND_TARGETS = [
  ['no Host', `GET / HTTP/1.1\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`, 'missing host'],
  ['two Hosts', `GET / HTTP/1.1\r\n${TO}Host: b.example\r\n\r\n`, 'more than one host'],
  ['the same Host twice', `GET / HTTP/1.1\r\n${TO}${HOST}\r\n`, 'more than one host'],
  ['an empty Host', `GET / HTTP/1.1\r\nHost:\r\nx-piko-endpoint: e\r\n\r\n`, 'invalid host'],
  ['userinfo in Host', 'GET / HTTP/1.1\r\nHost: u@my-endpoint.b\r\n\r\n', 'invalid host'],
  ['a path in Host', 'GET / HTTP/1.1\r\nHost: my-endpoint.b/c\r\n\r\n', 'invalid host'],
  ['a comma in Host', 'GET / HTTP/1.1\r\nHost: my-endpoint.b,c.d\r\n\r\n', 'invalid host'],
  ['a blank in Host', 'GET / HTTP/1.1\r\nHost: my-endpoint.b c\r\n\r\n', 'invalid host'],
  ['GET *', `GET * HTTP/1.1\r\n${TO}\r\n`, 'invalid target'],
  ['userinfo in the target', `GET http://u@a.b/ HTTP/1.1\r\n${TO}\r\n`, 'invalid target'],
  ['another scheme', `GET ftp://a.b/ HTTP/1.1\r\n${TO}\r\n`, 'invalid target'],
] as const

test('an invalid Host or request target gets a 400 with the reason, and the connection closes', async () => {
  const { piko, service } = await pikoWithRawService()
  for (const [name, bytes, error] of WRONG_HOSTS_AND_TARGETS) {
    const seen = await refusal(piko, service, bytes)
    expect({ name, ...seen }).toEqual({ name, status: 400, error, end: 'end' })
  }
})

test('a malformed chunk gets a 400, and the service sees a truncated body', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(`POST / HTTP/1.1\r\n${TO}Transfer-Encoding: chunked\r\n\r\n`)
  const peer = await service.connection()
  await peer.head()
  client.send('1\r\nab\r\n')
  expect((await client.message()).status).toBe(400)
  client.finish()
  expect(await peer.rest()).not.toContain('0\r\n\r\n')
})

test('a CONNECT request is rejected with 400', async () => {
  const { piko, service } = await pikoWithRawService()
  const bytes = 'CONNECT a.example:443 HTTP/1.1\r\nHost: a.example:443\r\n\r\n'
  const { status, error } = await refusal(piko, service, bytes)
  expect([status, error]).toEqual([400, 'CONNECT is not supported'])
})

test.each([
  ['CONNECT', 'CONNECT a.example:443 HTTP/1.1\r\nHost: a.example:443\r\n\r\n'],
  ['a bad upgrade', 'GET / HTTP/1.1\r\nHost: a,b\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n'],
])(
  'the node keeps serving when a client resets its connection after %s was rejected',
  async (_name, bytes) => {
    const { piko, service } = await pikoWithRawService()
    const client = await piko.dial()
    client.send(bytes)
    expect((await client.message()).status).toBe(400)
    client.reset()
    const { answer } = await passage(piko, service, `GET / HTTP/1.1\r\n${TO}\r\n`)
    expect(answer.body.toString()).toBe('hi')
  },
)

test('an absolute-form target is converted to origin-form, and its host overrides the Host header', async () => {
  const { piko, service } = await pikoWithRawService()
  const targets = [
    ['http://My-Endpoint.example/a?b=c', '/a?b=c', 'My-Endpoint.example'],
    ['HTTP://my-endpoint.example:80?q', '/?q', 'my-endpoint.example:80'],
  ] as const
  for (const [target, origin, host] of targets) {
    const bytes = `GET ${target} HTTP/1.1\r\nHost: other.example\r\n\r\n`
    const { seen, peer } = await passage(piko, service, bytes)
    expect([seen.start, lineValue(seen.lines, 'host')]).toEqual([`GET ${origin} HTTP/1.1`, host])
    peer.finish()
  }
})

test('hop-by-hop headers are stripped, but headers that Piko needs are kept even if the Connection header lists them', async () => {
  const { piko, service } = await pikoWithRawService()
  const named = ['X-Piko-Endpoint', 'X-Forwarded-For', 'Host', 'Content-Length', 'X-Own', 'close']
  const { seen } = await passage(
    piko,
    service,
    `POST / HTTP/1.1\r\n${TO}Connection: ${named.join(', ')}\r\nContent-Length: 1\r\n` +
      'X-Own: 1\r\nKeep-Alive: timeout=5\r\nProxy-Connection: x\r\nProxy-Authorization: x\r\n' +
      'TE: trailers, gzip\r\nUpgrade: h2c\r\nX-Forwarded-For: 1.2.3.4\r\nX-Stays: 2\r\n\r\nb',
  )
  const names = lineNames(seen.lines)
  for (const gone of [
    'x-own',
    'keep-alive',
    'proxy-connection',
    'proxy-authorization',
    'upgrade',
  ]) {
    expect(names).not.toContain(gone)
  }
  expect(lineValue(seen.lines, 'host')).toBe('a.example')
  expect(lineValue(seen.lines, 'x-piko-endpoint')).toBe(ENDPOINT)
  expect(lineValue(seen.lines, 'te')).toBe('trailers')
  expect(lineValue(seen.lines, 'x-stays')).toBe('2')
  expect(lineValue(seen.lines, 'x-forwarded-for')).toBe('127.0.0.1')
  expect(seen.body.toString()).toBe('b')
})

test.each([
  ['an oversized header', `X: ${'v'.repeat(165_536)}\r\n`],
  ['too many headers', 'X: y\r\n'.repeat(2_000)],
])('the connection closes cleanly after the 431 for %s', async (_name, fields) => {
  const { piko, service } = await pikoWithRawService()
  const bytes = `GET / HTTP/1.1\r\n${TO}${fields}\r\n`
  expect(await refusal(piko, service, bytes)).toMatchObject({ status: 431, end: 'end' })
})

/** Pieces that bring a parser into all its states, and a few that lead nowhere. */
const pieceArb = fc.oneof(
  fc.constantFrom(
    'GET / HTTP/1.1\r\n',
    'POST / HTTP/1.0\r\n',
    'CONNECT a:1 HTTP/1.1\r\n',
    'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
    TO,
    'Transfer-Encoding: chunked\r\n',
    'Content-Length: 3\r\n',
    'Expect: 100-continue\r\n',
    'Connection: Upgrade\r\nUpgrade: websocket\r\n',
    '\r\n',
    '3\r\nabc\r\n',
    '0\r\n\r\n',
    '\x16\x03\x01\x02\x00',
  ),
  fc.string({ unit: 'binary-ascii', maxLength: 20 }),
)

/** A client that sends some of it, and goes. */
async function pester(client: Wire, pieces: readonly string[], leaves: 'end' | 'reset') {
  for (const piece of pieces) client.send(piece)
  if (leaves === 'end') client.finish()
  else client.reset()
  await client.ending()
}

test('the proxy port keeps serving after clients send it random garbage', async () => {
  const { piko, service } = await pikoWithRawService({ agentFlags: ['--timeout', '50ms'] })
  await fc.assert(
    fc.asyncProperty(
      fc.array(pieceArb, { maxLength: 8 }),
      fc.constantFrom('end' as const, 'reset' as const),
      async (pieces, leaves) => pester(await piko.dial(), pieces, leaves),
    ),
    { numRuns: 300 },
  )
  await service.close()
  const client = await piko.dial()
  client.send(`GET / HTTP/1.1\r\n${TO}\r\n`)
  expect((await client.message()).status).toBe(502)
})
