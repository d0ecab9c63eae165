import { expect, test } from 'vitest'
import { randomHex } from './random-hex.ts'

test('randomHex: never reuses or truncates bytes when the pool is refilled', () => {
  const text = Array.from({ length: 1_000 }, () => randomHex(24)).join('')
  // The chance that two of 3,000 random 64-bit values collide is below 1 in 10^12.
  expect(new Set(text.match(/[0-9a-f]{16}/g)).size).toBe(3_000)
})
