import { expect, test } from 'vitest'
import { unverifiedClaims } from './token-claims.ts'

const tokenOf = (payload: string) => `e30.${Buffer.from(payload).toString('base64url')}.c2ln`

test.each(['{"sub":"jörg"}', '\uFEFF{"sub":"jörg"}'])('unverifiedClaims: parses %j', (payload) => {
  expect(unverifiedClaims(tokenOf(payload))).toEqual({ sub: 'jörg' })
})

test.each(['', 'opaque', tokenOf('{"sub'), tokenOf('null'), tokenOf('["sub"]')])(
  'unverifiedClaims: returns no claims for %j',
  (token) => expect(unverifiedClaims(token)).toEqual({}),
)
