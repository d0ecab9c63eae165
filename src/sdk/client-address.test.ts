import { expect, test } from 'vitest'
import { ClientAddressReader } from './client-address.ts'

const HEAD = 'GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.7, 203.0.113.9\r\n\r\n'

function read(...pieces: string[]): ClientAddressReader {
  const reader = new ClientAddressReader()
  for (const piece of pieces) reader.push(Buffer.from(piece, 'latin1'))
  return reader
}

test('ClientAddressReader: finds the last client address in the request head, however it is split into chunks', () => {
  for (let cut = 0; cut <= HEAD.length; cut += 1) {
    expect(read(HEAD.slice(0, cut), HEAD.slice(cut)).address).toBe('203.0.113.9')
  }
})

test('ClientAddressReader: ignores the body and later bytes', () => {
  const body = 'a\r\nX-Forwarded-For: 198.51.100.1\r\n\r\n'
  expect(read(`${HEAD}${body}`, body).address).toBe('203.0.113.9')
  expect(read('GET / HTTP/1.1\r\nHost: a\r\n\r\n', body).address).toBeUndefined()
})

test('ClientAddressReader: stops reading a request head that never ends', () => {
  const reader = read('x'.repeat(64 * 1024))
  expect([reader.isDone, reader.address]).toEqual([true, undefined])
})
