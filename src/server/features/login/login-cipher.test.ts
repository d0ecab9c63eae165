import fc from 'fast-check'
import { expect, test } from 'vitest'
import { LoginCipher } from './login-cipher.ts'

const seal = new LoginCipher(['secret'], ['session', 'proxy'])

test('LoginCipher: a value decrypts only with the same site ID and purpose', () => {
  const text = seal.encrypt({ subject: 'alice' }, 'here')
  expect(new LoginCipher(['secret'], ['session', 'proxy']).decrypt(text, 'here')).toEqual({
    subject: 'alice',
  })
  expect(Buffer.from(text, 'base64url').toString()).not.toContain('alice')
  expect(seal.decrypt(text, 'there')).toBeUndefined()
  for (const purpose of [['state', 'proxy'], ['session', 'admin'], ['sessionproxy']]) {
    expect(new LoginCipher(['secret'], purpose).decrypt(text, 'here')).toBeUndefined()
  }
})

test('LoginCipher: during secret rotation, values sealed with the old or the new secret both decrypt', () => {
  const [old, learning, writing, done] = [['a'], ['a', 'b'], ['b', 'a'], ['b']].map(
    (secrets) => new LoginCipher(secrets, []),
  )
  expect(writing.decrypt(old.encrypt(1, ''), '')).toBe(1)
  expect(learning.decrypt(writing.encrypt(1, ''), '')).toBe(1)
  expect(done.decrypt(writing.encrypt(1, ''), '')).toBe(1)
  expect(done.decrypt(old.encrypt(1, ''), '')).toBeUndefined()
})

test('LoginCipher: refuses to decrypt any string that it did not encrypt', () => {
  const text = seal.encrypt('value', '')
  fc.assert(
    fc.property(fc.nat(text.length), fc.nat(text.length), fc.string(), (at, count, put) => {
      const changed = text.slice(0, at) + put + text.slice(at + count)
      expect(seal.decrypt(changed, '')).toBe(changed === text ? 'value' : undefined)
    }),
  )
})
