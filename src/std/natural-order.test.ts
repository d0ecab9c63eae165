import fc from 'fast-check'
import { expect, test } from 'vitest'
import { compareNaturally } from './natural-order.ts'

test('compareNaturally: compares numbers by value, even above 2^53', () => {
  const long = ['pump-90071992547409929', 'pump-90071992547409930']
  const names = [
    'pump',
    'pump-2',
    'pump-2--ssh',
    'pump-7',
    'pump-007',
    'pump-10',
    ...long,
    'pump-a',
  ]
  expect(names.toReversed().toSorted(compareNaturally)).toEqual(names)
})

/** Each number padded to one width, and followed by its length. */
const padded = (text) =>
  text.replaceAll(/\d+/g, (run) => run.padStart(20, '0') + String(run.length).padStart(2, '0'))

test('compareNaturally: matches the lexicographic order of strings with zero-padded numbers', () => {
  const name = fc.string({ unit: fc.constantFrom(...'00129-a\n'.split('')), maxLength: 6 })
  fc.assert(
    fc.property(name, name, name, (common, aEnd, bEnd) => {
      const [a, b] = [common + aEnd, common + bEnd]
      const expected = a === b ? 0 : padded(a) < padded(b) ? -1 : 1
      expect(Math.sign(compareNaturally(a, b))).toBe(expected)
    }),
    { numRuns: 2_000 },
  )
})
