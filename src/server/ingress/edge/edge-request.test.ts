import fc from 'fast-check'
import { expect, test } from 'vitest'
import { endpointFromHost, readEdgeRequest } from './edge-request.ts'

/** Parses a request with these headers. */
function read(rawHeaders: string[], { method = 'GET', url = '/', minor = 1 } = {}) {
  const protocol = minor === 0 ? 'HTTP/1.0' : 'HTTP/1.1'
  return readEdgeRequest(
    { protocol, method, target: url, headers: rawHeaders },
    { headersMax: 990 },
  )
}

const host = (value: string) => ['Host', value]

test.each([
  ['my-endpoint.piko.example.com', 'my-endpoint'],
  ['MY-Endpoint.b:8000', 'MY-Endpoint'],
  ['__proto__.b', '__proto__'],
  ['localhost', undefined],
  ['localhost:8000', undefined],
  ['.b', undefined],
  ['', undefined],
  ['10.0.0.1', undefined],
  ['10.0.0.1:80', undefined],
  ['[::1]:80', undefined],
  ['1.2.3', '1'],
])('endpointFromHost: the endpoint for host "%s" is %s', (name, endpointId) => {
  expect(endpointFromHost(name)).toBe(endpointId)
})

test('readEdgeRequest: an endpoint header takes precedence over the host', () => {
  const headers = [
    ...host('a.b'),
    'X-Pico-Endpoint',
    '',
    'x-piko-endpoint',
    'c',
    'X-Pico-Endpoint',
    'd',
  ]
  expect(read(headers)).toMatchObject({ endpointId: 'c', host: 'a.b' })
})

test('readEdgeRequest: decodes the endpoint header as UTF-8', () => {
  const field = Buffer.from('münchen').toString('latin1')
  expect(read([...host('a'), 'x-piko-endpoint', field])).toMatchObject({ endpointId: 'münchen' })
})

test.each([
  [[], 'none'],
  [['Content-Length', '0'], 'none'],
  [['content-LENGTH', '5'], 'length'],
  [['Transfer-Encoding', 'Chunked'], 'chunked'],
])('readEdgeRequest: the body framing for headers %j is %s', (headers, body) => {
  expect(read([...host('a.b'), ...headers])).toMatchObject({ body })
})

test('readEdgeRequest: Host is optional in HTTP/1.0, and duplicates are rejected in every version', () => {
  expect(read([], { minor: 0 })).toMatchObject({ host: '', endpointId: undefined })
  expect(read([])).toEqual({ status: 400, error: 'missing host' })
  expect(read([...host('a'), ...host('a')], { minor: 0 })).toHaveProperty('error')
})

test.each([
  ['/a?b', { target: '/a?b', host: 'x.y' }],
  ['http://a.b', { target: '/', host: 'a.b', endpointId: 'a' }],
  ['https://A.b:1/c?d', { target: '/c?d', host: 'A.b:1', endpointId: 'A' }],
  ['http://a.b?c', { target: '/?c', host: 'a.b' }],
])('readEdgeRequest: parses the target %s as %j', (url, expected) => {
  expect(read(host('x.y'), { url })).toMatchObject(expected)
})

test.each(['*', 'a', '', '/a b', '/\x0b', 'http://', 'http:///a', 'http://u@a/', 'ws://a/'])(
  'readEdgeRequest: rejects the target "%s"',
  (url) => {
    expect(read(host('x.y'), { url })).toEqual({ status: 400, error: 'invalid target' })
  },
)

test('readEdgeRequest: accepts 990 headers and rejects 991 with a 431', () => {
  const headers = (count: number) => [
    ...host('a.b'),
    ...Array.from({ length: count - 1 }, (_, i) => [`x${i}`, '']).flat(),
  ]
  expect(read(headers(990))).toMatchObject({ endpointId: 'a' })
  expect(read(headers(991))).toMatchObject({ status: 431 })
})

test('readEdgeRequest: every accepted header list has exactly one host and one body framing', () => {
  const name = fc.constantFrom('Host', 'host', 'Transfer-Encoding', 'Content-Length', 'X')
  const value = fc.constantFrom('', 'a.b', 'a,b', 'chunked', 'gzip', '0', '5', 'u@a', '[::1]:1')
  fc.assert(
    fc.property(fc.array(fc.tuple(name, value), { maxLength: 6 }), (headers) => {
      const count = (wanted: string) => {
        return headers.filter(([field]) => field.toLowerCase() === wanted).length
      }
      const request = read(headers.flat())
      if ('error' in request) return
      expect(count('host')).toBe(1)
      expect(count('transfer-encoding') * count('content-length')).toBe(0)
      expect(request.host).toMatch(/^(a\.b|chunked|gzip|0|5|\[::1\]:1)$/)
    }),
  )
})
