import fc from 'fast-check'
import { expect, test } from 'vitest'
import { unroundedClaims, unverifiedClaims } from './unverified-claims.ts'

const tokenOf = (payload: string) => `e30.${Buffer.from(payload).toString('base64url')}.c2ln`

test.each(['{"sub":"jörg"}', '\uFEFF{"sub":"jörg"}'])('unverifiedClaims: parses %j', (payload) => {
  expect(unverifiedClaims(tokenOf(payload))).toEqual({ sub: 'jörg' })
})

test.each(['', 'opaque', tokenOf('{"sub'), tokenOf('null'), tokenOf('["sub"]')])(
  'unverifiedClaims: returns no claims for %j',
  (token) => expect(unverifiedClaims(token)).toEqual({}),
)

test('unroundedClaims: keeps every digit of an integer, and changes no string', () => {
  const text = fc.string({ unit: fc.constantFrom('"', '\\', ':', '9007199254740993', '\n') })
  fc.assert(
    fc.property(text, fc.bigInt(), (note, id) => {
      const payload = `{"note":${JSON.stringify(note)},"ids":[${id}],"iat":1.5e9}`
      const ids = [Number.isSafeInteger(Number(id)) ? Number(id) : String(id)]
      expect(unroundedClaims(tokenOf(payload))).toEqual({ note, ids, iat: 1.5e9 })
    }),
  )
})
