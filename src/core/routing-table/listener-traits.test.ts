import fc from 'fast-check'
import { expect, test } from 'vitest'
import { formatTraits, parseTraits, DEFAULT_TRAITS } from './listener-traits.ts'

const words = fc.string({ unit: 'grapheme', maxLength: 20 })
const traits = fc.record({
  weight: fc.integer({ min: 0, max: 100 }),
  priority: fc.integer({ min: 1, max: 100 }),
  affinity: words,
  labels: fc
    .dictionary(fc.stringMatching(/^[a-z][a-z0-9_.-]{0,9}$/), words, { maxKeys: 2 })
    .map((labels) => new Map(Object.entries(labels))),
})

test('parseTraits: round-trips the output of formatTraits, except labels that do not fit', () => {
  fc.assert(
    fc.property(traits, (written) => {
      const text = formatTraits(written)
      const read = parseTraits(text)
      expect(text.length).toBeLessThanOrEqual(256 + written.affinity.length * 9)
      expect(read).toMatchObject({ ...written, labels: expect.any(Map) as unknown })
      for (const [name, value] of read.labels) expect(written.labels.get(name)).toBe(value)
    }),
  )
  expect(parseTraits(formatTraits(DEFAULT_TRAITS))).toEqual(DEFAULT_TRAITS)
})

test('parseTraits: ignores malformed and unknown fields', () => {
  expect(parseTraits('')).toEqual(DEFAULT_TRAITS)
  expect(parseTraits('weight=101&priority=x&affinity=%&later=1')).toEqual(DEFAULT_TRAITS)
})
