import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Token, parseDictionary, serializeDictionary } from './structured-dictionary.ts'
import type { BareItem, DictionaryMember } from './structured-dictionary.ts'

const key = fc.stringMatching(/^[a-z*][a-z0-9_.*-]{0,8}$/)
const bareItem: fc.Arbitrary<BareItem> = fc.oneof(
  fc.string(),
  fc.string({ unit: 'grapheme' }),
  fc.stringMatching(/^[A-Za-z*][\w!#$%&'*+.^`|~:/-]{0,8}$/).map((text) => new Token(text)),
  fc.integer({ min: -999_999_999_999_999, max: 999_999_999_999_999 }),
  fc.boolean(),
)
const member: fc.Arbitrary<DictionaryMember> = fc.record({
  value: fc.oneof(bareItem, fc.array(bareItem, { maxLength: 4 })),
  parameters: fc
    .uniqueArray(fc.tuple(key, bareItem), { selector: ([name]) => name, maxLength: 3 })
    .map((entries) => new Map(entries)),
})
const dictionary = fc
  .uniqueArray(fc.tuple(key, member), { selector: ([name]) => name, maxLength: 5 })
  .map((entries) => new Map(entries))

function valueOf(text: string): DictionaryMember['value'] | undefined {
  return parseDictionary(`k=${text}`)?.get('k')?.value
}

test('serializeDictionary: writes printable ASCII that parseDictionary reads back', () => {
  fc.assert(
    fc.property(dictionary, (members) => {
      const text = serializeDictionary(members)
      expect(text).toMatch(/^[ -~]*$/)
      expect(parseDictionary(text)).toEqual(members)
    }),
  )
})

test('parseDictionary: never throws, and a parsed dictionary survives a round trip', () => {
  const mixed = fc.string({
    unit: fc.constantFrom(...Array.from('ab=,;() "\\%?1-0.c3*:\t\u0000ü')),
  })
  fc.assert(
    fc.property(fc.oneof(fc.string(), mixed), (text) => {
      const members = parseDictionary(text)
      if (members === undefined) return
      expect(parseDictionary(serializeDictionary(members))).toEqual(members)
    }),
    { numRuns: 2_000 },
  )
})

test.each([
  ['"a \\"quoted\\" \\\\ text"', 'a "quoted" \\ text'],
  ['%"f%c3%bcr"', 'für'],
  ['?0', false],
  ['-15', -15],
  ['linux/x64', new Token('linux/x64')],
  ['()', []],
  ['( a  "b" )', [new Token('a'), 'b']],
])('parseDictionary: accepts %s', (text, value) => {
  expect(valueOf(text)).toEqual(value)
})

test.each([
  ['an unterminated string', '"a'],
  ['an invalid escape', '"\\n"'],
  ['a non-ASCII character', '"ü"'],
  ['a display string that is not UTF-8', '%"%ff"'],
  ['uppercase hexadecimal', '%"%C3%BC"'],
  ['an integer of sixteen digits', '1234567890123456'],
  ['a fraction', '1.5'],
  ['a byte sequence', ':AAAA:'],
  ['an invalid boolean', '?2'],
  ['an unterminated list', '(a'],
  ['items without a separating space', '("a""b")'],
  ['a nested list', '((a))'],
  ['text after a value', '"a" b'],
  ['a parameter without a name', '"a";'],
])('parseDictionary: rejects %s', (_what, text) => {
  expect(parseDictionary(`k=${text}`)).toBeUndefined()
})

test('parseDictionary: requires exactly one comma between members and rejects empty members', () => {
  expect([...(parseDictionary(' a=1 ,\t b ') ?? [])].map(([name]) => name)).toEqual(['a', 'b'])
  for (const text of [',', 'a,', 'a,,b', ',a', 'A=1', 'a = 1']) {
    expect(parseDictionary(text)).toBeUndefined()
  }
})

test('parseDictionary: the last of two members with the same key wins', () => {
  expect(parseDictionary('a=1, b, a=2;c=3;c=4')?.get('a')).toEqual({
    value: 2,
    parameters: new Map([['c', 4]]),
  })
})
