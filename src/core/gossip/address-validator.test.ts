import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { AddressValidator } from './address-validator.ts'

const EPOCH_MS = 1_000

test('AddressValidator: an address validation token is valid only for its address, during the current and next epoch', () => {
  const proof = new AddressValidator(seededRandom(1), EPOCH_MS)
  const echo = proof.issue('10.0.0.1:1', 900)
  expect(proof.verify('10.0.0.1:1', echo, 900)).toBe(true)
  expect(proof.verify('10.0.0.1:1', echo, 1_999)).toBe(true)
  expect(proof.verify('10.0.0.1:1', echo, 2_000)).toBe(false)
  expect(proof.verify('10.0.0.2:1', echo, 900)).toBe(false)
})

test('AddressValidator: rejects a zero token and tokens issued by another node', () => {
  const proof = new AddressValidator(seededRandom(1), EPOCH_MS)
  const other = new AddressValidator(seededRandom(2), EPOCH_MS)
  expect(proof.verify('10.0.0.1:1', other.issue('10.0.0.1:1', 0), 0)).toBe(false)
  expect(proof.verify('10.0.0.1:1', 0, 0)).toBe(false)
})

test('AddressValidator: adjacent addresses get uncorrelated tokens', () => {
  const proof = new AddressValidator(seededRandom(3), EPOCH_MS)
  const issued = Array.from({ length: 1_000 }, (_, i) => proof.issue(`10.0.0.1:${i}`, 0))
  expect(new Set(issued).size).toBe(1_000)
  for (let bit = 0; bit < 32; bit++) {
    const ones = issued.filter((value) => ((value >>> bit) & 1) === 1).length
    expect(Math.abs(ones - 500)).toBeLessThan(100)
  }
})
