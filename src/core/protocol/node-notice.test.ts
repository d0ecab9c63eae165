import fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyCharacter } from '#test/support/runner/any-character.ts'
import { parseNotice, serializeNotice } from './node-notice.ts'

test.each([
  ['plain', 'plain'],
  ['100 % of "ä"', '100 %25 of "%C3%A4"'],
  ['two\nlines', 'two%0Alines'],
])('serializeNotice: %j becomes one line of ASCII', (text, field) => {
  expect(serializeNotice(text)).toBe(field)
})

test('parseNotice: round-trips a notice, minus control characters and up to the length limit', () => {
  fc.assert(
    fc.property(fc.string({ unit: anyCharacter, maxLength: 2_000 }), (text) => {
      const field = serializeNotice(text)
      expect(field).toMatch(/^[ -~]{0,1024}$/)
      const told = text
        .replaceAll(/\p{Cs}/gu, '\ufffd')
        .replaceAll(/\p{Cc}/gu, '')
        .trim()
      expect(told.startsWith(parseNotice(field) ?? '')).toBe(true)
    }),
  )
  expect(parseNotice(serializeNotice('ä'.repeat(500)))).toBe('ä'.repeat(170))
})

test.each([undefined, ['a'], '', ' ', '%', '%E4', '%00', 'x'.repeat(1025)])(
  'parseNotice: rejects %j',
  (field) => {
    expect(parseNotice(field)).toBeUndefined()
  },
)
