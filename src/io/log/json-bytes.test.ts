import fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyCharacter } from '#test/support/runner/any-character.ts'
import { JsonByteWriter } from './json-bytes.ts'

const text = (json: JsonByteWriter): string => Buffer.from(json.bytes).toString()

test('any string survives a JSON round trip', () => {
  const json = new JsonByteWriter()
  fc.assert(
    fc.property(fc.string({ unit: anyCharacter, maxLength: 50 }), (value) => {
      json.clear()
      json.appendString(value)
      expect(JSON.parse(text(json))).toBe(value)
    }),
  )
})

test('an integer is written in decimal', () => {
  const json = new JsonByteWriter()
  fc.assert(
    fc.property(fc.nat(Number.MAX_SAFE_INTEGER), (value) => {
      json.clear()
      json.appendInteger(value)
      expect(text(json)).toBe(String(value))
    }),
  )
})

test('appended values are concatenated, and the buffer grows to fit long input', () => {
  const json = new JsonByteWriter()
  json.appendRaw(Buffer.from('{"a":'))
  json.appendString('x'.repeat(100_000))
  json.appendRaw(Buffer.from(',"b":'))
  json.appendString('é'.repeat(100_000))
  json.appendRaw(Buffer.from('}'))
  expect(JSON.parse(text(json))).toEqual({ a: 'x'.repeat(100_000), b: 'é'.repeat(100_000) })
})
