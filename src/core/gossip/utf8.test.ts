import { expect, test } from 'vitest'
import { decodeUtf8, encodeUtf8 } from './utf8.ts'

test.each(['', 'a\0é€😀', '\uFEFFkey'])('decodeUtf8: restores %j', (text) => {
  expect(decodeUtf8(encodeUtf8(text))).toBe(text)
})

test('encodeUtf8: replaces a lone surrogate', () => {
  expect([...encodeUtf8('\uD800')]).toEqual([0xef, 0xbf, 0xbd])
})

test.each([
  ['an overlong form', [0xc0, 0x80]],
  ['a surrogate', [0xed, 0xa0, 0x80]],
  ['a code point above U+10FFFF', [0xf4, 0x90, 0x80, 0x80]],
  ['a truncated sequence', [0xe2, 0x82]],
])('decodeUtf8: rejects %s, and still decodes the next string', (_, bytes) => {
  expect(decodeUtf8(Uint8Array.from(bytes))).toBeUndefined()
  expect(decodeUtf8(encodeUtf8('next'))).toBe('next')
})
