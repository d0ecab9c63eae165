import fc from 'fast-check'
import { expect, test } from 'vitest'
import { decodeTargetHeader, encodeTargetHeader, TARGET_HEADER_BYTES_MAX } from './target-header.ts'

const bytesOf = (text) => new TextEncoder().encode(text)

test('target header: is decoded once complete, leaving the bytes that follow it', () => {
  const header = { target: { host: 'fd00::7', port: 22 }, caller: '203.0.113.9 as zoë 100%' }
  const bytes = encodeTargetHeader(header)
  for (let length = 0; length < bytes.length; length++) {
    expect(decodeTargetHeader(bytes.subarray(0, length))).toEqual({ kind: 'more' })
  }
  const read = decodeTargetHeader(Uint8Array.of(...bytes, ...bytesOf('db:1 other\n')))
  expect(read).toEqual({ kind: 'header', header, byteLength: bytes.length })
})

test('target header: the caller name cannot alter the target or inject a line break, even with the longest hostname', () => {
  const target = { host: `${'a.'.repeat(126)}a`, port: 65_535 }
  fc.assert(
    fc.property(fc.string(), fc.nat(200), (text, times) => {
      const bytes = encodeTargetHeader({ target, caller: `\n€\ud800${text}`.repeat(times) })
      const whole = { header: { target }, byteLength: bytes.length }
      expect(decodeTargetHeader(bytes)).toMatchObject(whole)
    }),
  )
})

test.each(['GET / HTTP/1.1\r\n', '10.7:22 a\n', 'db:22\n', 'a'.repeat(TARGET_HEADER_BYTES_MAX)])(
  'target header: rejects malformed input (%#)',
  (text) => {
    expect(decodeTargetHeader(bytesOf(text))).toEqual({ kind: 'violation' })
  },
)
