import type { JsonWebKey } from 'node:crypto'
import { expect, test } from 'vitest'
import { makeSigningKey, publicJwk } from '#test/support/auth/token-keys.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { type KeySharer, KeySharing } from './key-sharing.ts'
import { StaticKeys } from './key-sources.ts'
import {
  parseEcdsaKey,
  createHmacKey,
  parseJwk,
  parseRsaKey,
  type VerificationKey,
} from './verification-key.ts'

const SECRET = 'a secret of more than thirty-two bytes'
const ec = makeSigningKey('ES256')
const rsa = makeSigningKey('RS256')

function sharer(source: StaticKeys, { name = 'upstream', isSameKeySet = false } = {}): KeySharer {
  return { name, source, isSameKeySet }
}

function sharingOf(admin: StaticKeys, ...sharers: readonly KeySharer[]) {
  const logger = new RecordingLogger()
  const sharing = new KeySharing(admin, sharers, logger)
  sharing.update()
  const warnings = () => logger.entries.map(({ fields }) => fields['shared-with'])
  return { sharing, warnings }
}

const jwkOf = (jwk: JsonWebKey): VerificationKey => parseJwk(jwk) as VerificationKey

test.each([
  ['a secret', createHmacKey(SECRET), createHmacKey(SECRET)],
  [
    'a secret as oct',
    createHmacKey(SECRET),
    jwkOf({ kty: 'oct', k: Buffer.from(SECRET).toString('base64url') }),
  ],
  ['RSA', parseRsaKey(rsa.verifier), jwkOf(publicJwk(rsa, { kid: 'a', alg: 'RS256' }))],
  ['EC', parseEcdsaKey(ec.verifier), jwkOf(publicJwk(ec, { kid: 'b' }))],
])('%s is recognized as the same key in every encoding', (_, own, other) => {
  const { sharing, warnings } = sharingOf(new StaticKeys([own]), sharer(new StaticKeys([other])))
  expect(sharing.isShared(own.fingerprint)).toBe(true)
  expect(warnings()).toEqual(['upstream'])
})

test('of two admin keys, only the one that another port also uses is marked as shared', () => {
  const admin = new StaticKeys([createHmacKey(SECRET), parseEcdsaKey(ec.verifier)])
  const { sharing } = sharingOf(admin, sharer(new StaticKeys([createHmacKey(SECRET)])))
  expect(admin.keys.map(({ fingerprint }) => sharing.isShared(fingerprint))).toEqual([true, false])
})

test('an admin key counts as shared once another port uses it, and stays marked as shared after key rotation', () => {
  const own = createHmacKey(SECRET)
  const source = new StaticKeys([parseEcdsaKey(ec.verifier)])
  const { sharing, warnings } = sharingOf(
    new StaticKeys([own]),
    sharer(source, { name: 'tenant acme' }),
  )
  expect(sharing.isShared(own.fingerprint)).toBe(false)
  source.replace([own])
  expect(sharing.isShared(own.fingerprint)).toBe(true)
  source.replace([parseEcdsaKey(ec.verifier)])
  expect(sharing.isShared(own.fingerprint)).toBe(true)
  expect(warnings()).toEqual(['tenant acme'])
})

test('all keys count as shared between two ports that load the same key set', () => {
  const own = createHmacKey(SECRET)
  const { sharing, warnings } = sharingOf(
    new StaticKeys([own]),
    sharer(new StaticKeys([]), { name: 'proxy', isSameKeySet: true }),
    sharer(new StaticKeys([])),
  )
  expect(sharing.isShared(own.fingerprint)).toBe(true)
  expect(warnings()).toEqual(['proxy'])
})
