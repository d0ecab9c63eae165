import { expect, test } from 'vitest'
import { requestBodyFraming, responseBodyFraming } from './body-framing.ts'
import type { RawHeaders } from '../../http/headers.ts'
import { HttpViolation } from '../head/violation.ts'

const show = (framing: object) => (framing instanceof HttpViolation ? framing.code : framing)

const request = (headers: RawHeaders, method = 'POST', minorVersion: 0 | 1 = 1) =>
  show(requestBodyFraming({ method, target: '/', minorVersion, headers }))

const response = (headers: RawHeaders, status = 200, method = 'GET', minorVersion: 0 | 1 = 1) =>
  show(responseBodyFraming({ status, reason: '', minorVersion, headers }, method))

const LENGTH = ['Content-Length', '5']
const CHUNKED = ['Transfer-Encoding', 'chunked']

test('body framing: without framing fields, a request has no body and a response is close-delimited', () => {
  expect(request(['Host', 'a'])).toEqual({ kind: 'none' })
  expect(response(['Server', 'a'])).toEqual({ kind: 'until-close' })
})

test('body framing: reads Content-Length and chunked in requests and responses', () => {
  expect(request(LENGTH)).toEqual({ kind: 'length', bytes: 5 })
  expect(response(LENGTH)).toEqual({ kind: 'length', bytes: 5 })
  expect(request(CHUNKED)).toEqual({ kind: 'chunked' })
  expect(response(['transfer-encoding', 'Chunked'])).toEqual({ kind: 'chunked' })
})

test.each([
  ['0', 0],
  ['007', 7],
  [String(Number.MAX_SAFE_INTEGER), Number.MAX_SAFE_INTEGER],
])('body framing: parses Content-Length %j as %d', (value, bytes) => {
  expect(request(['Content-Length', value])).toEqual({ kind: 'length', bytes })
})

test.each(['', '+5', '-5', '5 5', '5, 5', '5,', '0x5', '5.0', '1e3', '９', '9007199254740992'])(
  'body framing: rejects Content-Length %j',
  (value) => {
    expect(request(['Content-Length', value])).toBe('bad-content-length')
    expect(response(['Content-Length', value])).toBe('bad-content-length')
  },
)

test.each([
  '',
  'identity',
  'gzip, chunked',
  'chunked, chunked',
  'chunked;q=1',
  'xchunked',
  '\xa0chunked',
])('body framing: rejects Transfer-Encoding %j', (value) => {
  expect(request(['Transfer-Encoding', value])).toBe('bad-transfer-encoding')
  expect(response(['Transfer-Encoding', value])).toBe('bad-transfer-encoding')
})

test('body framing: rejects a duplicate framing field, even with the same value', () => {
  expect(request([...LENGTH, ...LENGTH])).toBe('bad-content-length')
  expect(request([...LENGTH, 'content-length', '6'])).toBe('bad-content-length')
  expect(request([...CHUNKED, ...CHUNKED])).toBe('bad-transfer-encoding')
})

test('body framing: rejects Content-Length together with Transfer-Encoding, even if one is empty', () => {
  expect(request([...LENGTH, ...CHUNKED])).toBe('two-framings')
  expect(response([...CHUNKED, ...LENGTH])).toBe('two-framings')
  expect(request([...LENGTH, 'Transfer-Encoding', ''])).toBe('two-framings')
  expect(request([...CHUNKED, 'Content-Length', ''])).toBe('two-framings')
})

test('body framing: rejects chunked in an HTTP/1.0 request but accepts it in a response', () => {
  expect(request(CHUNKED, 'POST', 0)).toBe('bad-transfer-encoding')
  expect(response(CHUNKED, 200, 'GET', 0)).toEqual({ kind: 'chunked' })
  expect(response([...CHUNKED, ...LENGTH], 200, 'GET', 0)).toBe('two-framings')
})

test.each([
  [200, 'HEAD'],
  [404, 'HEAD'],
  [100, 'GET'],
  [101, 'GET'],
  [199, 'GET'],
  [204, 'GET'],
  [304, 'GET'],
  [200, 'CONNECT'],
  [299, 'CONNECT'],
])(
  'responseBodyFraming: a %d response to %s has no body, whatever its framing fields say',
  (status, method) => {
    expect(response(LENGTH, status, method)).toEqual({ kind: 'none' })
    expect(response(CHUNKED, status, method)).toEqual({ kind: 'none' })
    expect(response([], status, method)).toEqual({ kind: 'none' })
  },
)

test('responseBodyFraming: an error response to CONNECT has a body', () => {
  expect(response(LENGTH, 407, 'CONNECT')).toEqual({ kind: 'length', bytes: 5 })
})

test('responseBodyFraming: rejects malformed framing fields even in a response without a body', () => {
  expect(response([...LENGTH, ...CHUNKED], 304)).toBe('two-framings')
  expect(response(['Content-Length', 'x'], 200, 'HEAD')).toBe('bad-content-length')
})

test('requestBodyFraming: rejects a CONNECT request that declares a body', () => {
  expect(request([], 'CONNECT')).toEqual({ kind: 'none' })
  expect(request(LENGTH, 'CONNECT')).toBe('connect-body')
  expect(request(CHUNKED, 'CONNECT')).toBe('connect-body')
})
