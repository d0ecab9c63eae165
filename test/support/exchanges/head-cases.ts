import { METHODS } from 'node:http'
import { expect } from 'vitest'
import { lineNames, lineValue } from '../http/wire.ts'
import { EMPTY, OK, ok, responds, type ExchangeCase, type ExchangeCases } from './exchange-case.ts'

const HEAD_BYTES_MAX = 65_536

const numbered = (count: number) => Array.from({ length: count }, (_, i) => `x-${i}`)
const fieldsOf = (count: number) => Object.fromEntries(numbered(count).map((name) => [name, 'y']))
const responseWith = (count: number) => `${OK}${numbered(count).join(': y\r\n')}: y\r\n\r\n`

/** Builds a case in which the service sees these X-Forwarded-For, -Host and -Proto headers. */
export function forwardsAs(...values: readonly string[]): ExchangeCase {
  return async ({ open }) => {
    const claims = {
      'x-forwarded-for': '1.2.3.4',
      'x-forwarded-host': 'shop.example',
      'x-forwarded-proto': 'https',
    }
    const opened = await open('GET', claims)
    expect(Object.keys(claims).map((name) => lineValue(opened.lines, name))).toEqual(values)
    expect((await responds(opened, EMPTY)).status).toBe(200)
  }
}

/** Methods, statuses, headers and their limits. */
export const HEAD_CASES: ExchangeCases = {
  'every method reaches the service unchanged': async ({ open }) => {
    for (const method of METHODS.filter((name) => name !== 'CONNECT')) {
      const opened = await open(method)
      expect(opened.start).toBe(`${method} / HTTP/1.1`)
      expect((await responds(opened, EMPTY)).status).toBe(200)
    }
  },

  'request and response headers are forwarded': async ({ open }) => {
    const opened = await open('GET', { cookie: ['x=1', 'y=2'] }, '/a?b=c')
    expect(opened.start).toBe('GET /a?b=c HTTP/1.1')
    const names = ['host', 'cookie', 'x-forwarded-proto', 'x-forwarded-for']
    const values = names.map((name) => lineValue(opened.lines, name))
    expect(values).toEqual(['a.example', 'x=1; y=2', 'http', '127.0.0.1'])
    const fields = 'X-One: a\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\nContent-Length: 2\r\n'
    expect(await responds(opened, `HTTP/1.1 201 Created\r\n${fields}\r\nhi`)).toMatchObject({
      status: 201,
      headers: { 'x-one': 'a', 'set-cookie': ['a=1', 'b=2'] },
      body: 'hi',
    })
  },

  'every final status reaches the client': async ({ open }) => {
    for (const status of [205, 299, 308, 418, 599]) {
      const response = `HTTP/1.1 ${status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`
      expect(await responds(await open('GET'), response)).toMatchObject({ status, ending: 'whole' })
    }
  },

  'a status above 599 is forwarded with its body': async ({ open }) => {
    for (const status of [600, 999]) {
      const seen = await responds(await open('GET'), `HTTP/1.1 ${status} X\r\n\r\nhi`)
      expect(seen).toMatchObject({ ending: 'whole', body: 'hi' })
      expect(seen.status).toBe(status)
    }
  },

  'headers meant for Piko or for proxies do not reach the service': async ({ open }) => {
    const opened = await open('GET', {
      'X-Piko-Forward': 'true',
      'x-piko-authorization': 'Bearer t',
      // A request that names an unknown tenant is refused.
      'X-PIKO-TENANT-ID': '',
      'proxy-authorization': 'x',
      authorization: 'Basic own',
      te: 'trailers',
    })
    const names = lineNames(opened.lines)
    expect(names.filter((name) => /^(x-piko|proxy)/.test(name))).toEqual(['x-piko-endpoint'])
    expect(lineValue(opened.lines, 'authorization')).toBe('Basic own')
    expect(lineValue(opened.lines, 'te')).toBe('trailers')
    expect((await responds(opened, EMPTY)).status).toBe(200)
  },

  'spoofed X-Forwarded-* headers are replaced': forwardsAs('127.0.0.1', 'a.example', 'http'),

  'hop-by-hop headers are removed from a response': async ({ open }) => {
    const fields = 'Connection: x-own\r\nX-Own: 1\r\nKeep-Alive: timeout=1\r\nX-Stays: 1\r\n'
    const { headers } = await responds(await open('GET'), `${OK}${fields}\r\n`)
    expect([headers['x-own'], headers['x-stays']]).toEqual([undefined, '1'])
    expect(headers['keep-alive']).not.toBe('timeout=1')
  },

  'non-ASCII bytes in headers are forwarded in both directions': async ({ open }) => {
    const value = 'caf\xe9 \x80\xff'
    const opened = await open('GET', { 'x-text': value })
    expect(lineValue(opened.lines, 'x-text')).toBe(value)
    const { headers } = await responds(opened, `${OK}X-Text: ${value}\r\n\r\n`)
    expect(headers['x-text']).toBe(value)
  },

  'request headers up to the size limit are forwarded': async ({ open, protocol }) => {
    // HTTP/2 counts 32 more bytes for each field (RFC 9113 §6.5.2).
    const large = 'v'.repeat(HEAD_BYTES_MAX - (protocol === 'HTTP/2' ? 300 : 100))
    const opened = await open('GET', { x: large })
    expect(lineValue(opened.lines, 'x')).toBe(large)
    expect((await responds(opened, EMPTY)).status).toBe(200)
  },

  'a request with one header too many gets a 431': async ({ get, service, protocol }) => {
    // The client adds the host and the endpoint, and in HTTP/1.1 Connection.
    const { status } = await get(fieldsOf(991 - (protocol === 'HTTP/2' ? 2 : 3)))
    expect([status, service.accepted]).toEqual([431, 0])
  },

  'a request with oversized or too many headers gets a 431': async (fixture) => {
    const large = 'v'.repeat(HEAD_BYTES_MAX / 2)
    for (const headers of [{ x: large, y: large }, fieldsOf(2_000)]) {
      const client = fixture.send('GET', headers)
      expect((await client.response()).status).toBe(431)
    }
    expect(fixture.service.accepted).toBe(0)
  },

  'response headers are forwarded up to the size limit, and cause a 502 above it': async ({
    open,
  }) => {
    const large = 'v'.repeat(HEAD_BYTES_MAX - 200)
    const { status, headers } = await responds(await open('GET'), `${OK}X: ${large}\r\n\r\n`)
    expect([status, headers['x']]).toEqual([200, large])
    const tooLarge = `${OK}X: ${'v'.repeat(HEAD_BYTES_MAX + 100)}\r\n\r\n`
    expect((await responds(await open('GET'), tooLarge)).status).toBe(502)
  },

  '1xx responses are forwarded before the final response': async ({ open }) => {
    const { client, peer } = await open('GET')
    peer.send('HTTP/1.1 102 Processing\r\n\r\n')
    expect((await client.head()).status).toBe(102)
    peer.send('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\nContent-Length: 5\r\n\r\n')
    const { status, headers } = await client.head()
    expect([status, headers['link'], headers['content-length']]).toEqual([103, '</a>', undefined])
    peer.send(ok('hi'))
    expect(await client.response()).toMatchObject({ status: 200, body: 'hi' })
  },

  'hundreds of headers are forwarded in both directions': async ({ open }) => {
    const opened = await open('GET', fieldsOf(900))
    expect(opened.lines.filter((line) => /^x-\d+: y$/i.test(line))).toHaveLength(900)
    const { status, headers } = await responds(opened, responseWith(2_100))
    expect(status).toBe(200)
    expect(numbered(2_100).filter((name) => headers[name] !== 'y')).toEqual([])
  },

  'a response with too many headers causes a 502, and the agent logs why': async (fixture) => {
    const { log } = await fixture.serve(fixture.service)
    expect((await responds(await fixture.open('GET'), responseWith(10_001))).status).toBe(502)
    expect((await log.entry('service failed', () => true))['reason']).toMatch(/fields/)
  },
}
