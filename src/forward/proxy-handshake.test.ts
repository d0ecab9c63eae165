import fc from 'fast-check'
import { expect, test } from 'vitest'
import { CONNECT_HEAD_BYTES_MAX, readProxyHandshake } from './proxy-handshake.ts'

const socks = (...request) => Buffer.of(5, 2, 2, 0, 5, ...request)
const named = (name) => socks(1, 0, 3, name.length, ...Buffer.from(name), 1, 187)
const zeros = (count) => Array(count).fill(0)

test.each([
  ['10.0.0.7', socks(1, 0, 1, 10, 0, 0, 7, 1, 187)],
  ['fd00::7', socks(1, 0, 4, 0xfd, ...zeros(14), 7, 1, 187)],
  ['db.corp', named('DB.corp')],
  ['fd00::7', named('fd00::7')],
  ['db.corp', Buffer.from('CONNECT db.corp:443 HTTP/1.1\r\nHost: other:1\r\n\r\n')],
  ['fd00::7', Buffer.from('CONNECT [fd00::7]:443 HTTP/1.0\r\n\r\n')],
])('readProxyHandshake: parses %s once the request is complete (%#)', (host, bytes) => {
  for (let length = 0; length < bytes.length; length++) {
    expect(readProxyHandshake(bytes.subarray(0, length)).kind).toBe('more')
  }
  expect(readProxyHandshake(Buffer.concat([bytes, Buffer.from('early\r\n\r\n')]))).toMatchObject({
    target: { host, port: 443 },
    byteLength: bytes.length,
  })
})

test.each([
  ['password-only authentication', Buffer.of(5, 1, 2), [5, 255]],
  ['BIND', socks(2, 0, 1, 10), [5, 7]],
  ['UDP', socks(3, 0, 1, 10), [5, 7]],
  ['an unknown address type', socks(1, 0, 2, 10), [5, 8]],
  ['a name with a line break', named('db\r\nx: y'), [5, 2]],
  ['an empty name', named(''), [5, 2]],
  ['SOCKS4', Buffer.of(4), [0, 91]],
])('readProxyHandshake: rejects %s', (_, bytes, reply) => {
  expect([...readProxyHandshake(bytes).bytes.subarray(0, 2)]).toEqual(reply)
})

test.each([
  [405, 'GET http://db/ HTTP/1.1\r\n'],
  [400, 'CONNECT db HTTP/1.1\r\n\r\n'],
  [400, 'CONNECT 0x7f.1:22 HTTP/1.1\r\n\r\n'],
  [431, 'CONNECT db:1 HTTP/1.1\r\nx: '.padEnd(CONNECT_HEAD_BYTES_MAX, 'y')],
])('readProxyHandshake: responds to a bad HTTP request with %d (%#)', (status, text) => {
  expect(String(readProxyHandshake(Buffer.from(text)).bytes)).toMatch(`HTTP/1.1 ${status} `)
})

test('readProxyHandshake: reaches an accept or reject decision within the size limit for any input', () => {
  fc.assert(
    fc.property(fc.constantFrom(socks(), socks(1, 0, 3)), fc.uint8Array(), (start, rest) => {
      const bytes = Buffer.concat([start, rest], CONNECT_HEAD_BYTES_MAX)
      expect(readProxyHandshake(bytes).kind).not.toBe('more')
    }),
  )
})
