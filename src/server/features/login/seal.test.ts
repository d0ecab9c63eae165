import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Seal } from './seal.ts'

const seal = new Seal(['secret'], ['session', 'proxy'])

test('Seal: a value decrypts only with the same site ID and purpose', () => {
  const text = seal.encrypt({ subject: 'alice' }, 'here')
  expect(new Seal(['secret'], ['session', 'proxy']).decrypt(text, 'here')).toEqual({
    subject: 'alice',
  })
  expect(Buffer.from(text, 'base64url').toString()).not.toContain('alice')
  expect(seal.decrypt(text, 'there')).toBeUndefined()
  for (const purpose of [['state', 'proxy'], ['session', 'admin'], ['sessionproxy']]) {
    expect(new Seal(['secret'], purpose).decrypt(text, 'here')).toBeUndefined()
  }
})

test('Seal: during secret rotation, values sealed with the old or the new secret both decrypt', () => {
  const [old, learning, writing, done] = [['a'], ['a', 'b'], ['b', 'a'], ['b']].map(
    (secrets) => new Seal(secrets, []),
  )
  expect(writing.decrypt(old.encrypt(1, ''), '')).toBe(1)
  expect(learning.decrypt(writing.encrypt(1, ''), '')).toBe(1)
  expect(done.decrypt(writing.encrypt(1, ''), '')).toBe(1)
  expect(done.decrypt(old.encrypt(1, ''), '')).toBeUndefined()
})

test('Seal: refuses to decrypt any string that it did not encrypt', () => {
  const text = seal.encrypt('value', '')
  fc.assert(
    fc.property(fc.nat(text.length), fc.nat(text.length), fc.string(), (at, count, put) => {
      const changed = text.slice(0, at) + put + text.slice(at + count)
      expect(seal.decrypt(changed, '')).toBe(changed === text ? 'value' : undefined)
    }),
  )
})
