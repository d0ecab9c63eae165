import { expect, test } from 'vitest'
import { formatChunkSize, formatLastChunk } from '../body/chunked-encoder.ts'
import { formatRequestHead, formatResponseHead } from './head-writer.ts'

const REQUEST = { method: 'GET', target: '/', minorVersion: 1, headers: ['Host', 'a'] } as const
const RESPONSE = { status: 200, reason: '', minorVersion: 1, headers: ['A', ''] } as const

const request = (part: object) => formatRequestHead({ ...REQUEST, headers: ['Host', 'a'], ...part })
const response = (part: object) => formatResponseHead({ ...RESPONSE, headers: ['A', ''], ...part })

test('head writers: serialize a head, including the terminating empty line', () => {
  expect(request({})).toBe('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
  expect(response({})).toBe('HTTP/1.1 200 \r\nA: \r\n\r\n')
  expect(response({ minorVersion: 0, reason: 'OK', headers: [] })).toBe('HTTP/1.0 200 OK\r\n\r\n')
})

// A character beyond latin1 would lose its upper byte: U+010A would become a line feed.
test.each(['a\r\nb', 'a\nb', 'a\rb', 'a\0b', '\x7f', '\u010a', '\u{1f600}'])(
  'head writers: throw on %j in any part of a head',
  (bad) => {
    expect(() => request({ method: bad })).toThrow('token')
    expect(() => request({ target: bad })).toThrow('target')
    expect(() => request({ headers: [bad, 'a'] })).toThrow('name')
    expect(() => request({ headers: ['a', bad] })).toThrow('value')
    expect(() => response({ reason: bad })).toThrow('reason')
    expect(() => formatLastChunk(['a', bad])).toThrow('value')
  },
)

test('formatRequestHead: throws on an empty or malformed method, target or header name', () => {
  expect(() => request({ method: '' })).toThrow('method')
  expect(() => request({ target: '' })).toThrow('target')
  expect(() => request({ headers: ['', 'a'] })).toThrow('name')
  expect(() => request({ headers: ['a:', 'a'] })).toThrow('name')
  expect(() => request({ target: '/ b' })).toThrow('target')
})

test.each([99, 1_000, 200.5, Number.NaN])('formatResponseHead: throws on status %d', (status) => {
  expect(() => response({ status })).toThrow('status')
})

test('chunked encoder: writes the size before each chunk and the trailers after the last chunk', () => {
  expect(formatChunkSize(31)).toBe('1f\r\n')
  expect(formatLastChunk([])).toBe('0\r\n\r\n')
  expect(formatLastChunk(['X-Sum', '1'])).toBe('0\r\nX-Sum: 1\r\n\r\n')
})

test('formatChunkSize: throws on an empty chunk, which would terminate the body', () => {
  expect(() => formatChunkSize(0)).toThrow('a chunk must not be empty')
  expect(() => formatChunkSize(1.5)).toThrow('a chunk must not be empty')
})
