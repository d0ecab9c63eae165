import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Seal } from './seal.ts'

const seal = new Seal(['secret'], ['session', 'proxy'])

test('Seal: a value decrypts only with the same site ID and purpose', () => {
  const text = seal.seal({ subject: 'alice' }, 'here')
  expect(new Seal(['secret'], ['session', 'proxy']).open(text, 'here')).toEqual({
    subject: 'alice',
  })
  expect(Buffer.from(text, 'base64url').toString()).not.toContain('alice')
  expect(seal.open(text, 'there')).toBeUndefined()
  for (const purpose of [['state', 'proxy'], ['session', 'admin'], ['sessionproxy']]) {
    expect(new Seal(['secret'], purpose).open(text, 'here')).toBeUndefined()
  }
})

test('Seal: during secret rotation, values sealed with the old or the new secret both decrypt', () => {
  const [old, learning, writing, done] = [['a'], ['a', 'b'], ['b', 'a'], ['b']].map(
    (secrets) => new Seal(secrets, []),
  )
  expect(writing.open(old.seal(1, ''), '')).toBe(1)
  expect(learning.open(writing.seal(1, ''), '')).toBe(1)
  expect(done.open(writing.seal(1, ''), '')).toBe(1)
  expect(done.open(old.seal(1, ''), '')).toBeUndefined()
})

test('Seal: refuses to decrypt any string that it did not encrypt', () => {
  const text = seal.seal('value', '')
  fc.assert(
    fc.property(fc.nat(text.length), fc.nat(text.length), fc.string(), (at, count, put) => {
      const changed = text.slice(0, at) + put + text.slice(at + count)
      expect(seal.open(changed, '')).toBe(changed === text ? 'value' : undefined)
    }),
  )
})
