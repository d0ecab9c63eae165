import fc from 'fast-check'

const FIRST_SURROGATE = 0xd800
const SURROGATE_COUNT = 0x800

/**
 * Generates any Unicode scalar value, for `fc.string({ unit: anyCharacter })`. It replaces
 * `unit: 'binary'`, which spends seconds in each worker on a table of all 1.1 million values.
 */
export const anyCharacter = fc.nat(0x10ffff - SURROGATE_COUNT).map(
  (index) => String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATE_COUNT),
  // The reverse mapping lets fast-check mix in its troublesome strings, such as "__proto__".
  (character: string) => {
    if (Array.from(character).length !== 1) throw new Error('not a single character')
    const codePoint = character.codePointAt(0)
    return codePoint < FIRST_SURROGATE ? codePoint : codePoint - SURROGATE_COUNT
  },
)
