import type { JsonWebKey } from 'node:crypto'
import { expect, test } from 'vitest'
import { makeSigningKey, publicJwk } from '#test/support/auth/token-keys.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { loadValue } from '../../config/read/load-config.ts'
import { tenantSection } from '../settings.ts'
import { KeySharing } from './key-sharing.ts'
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

const KEY_SET = 'https://idp.example.com/keys'

function holder(owner: string, source, { audience = '', issuer = '', endpoint = '' } = {}) {
  const keys = endpoint === '' ? { hmac_secret_key: SECRET } : { jwks: { endpoint } }
  const { auth } = loadValue(tenantSection, { id: 'any', auth: keys })
  const tenantId = /^tenant (.*)/.exec(owner)?.[1]
  return { owner, tenantId, source, config: { ...auth, audience, issuer } }
}

function sharingOf(...holders) {
  const logger = new RecordingLogger()
  const sharing = new KeySharing(logger)
  sharing.set(holders.map((each) => [each.owner, [each]]))
  const warnings = () => logger.entries.map(({ fields }) => fields['shared-with'])
  const list = () => sharing.listSharedKeys().map((all) => all.map(({ owner }) => owner).join())
  return { sharing, warnings, list }
}

const keysOf = (...keys) => new StaticKeys(keys)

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
  const { sharing, warnings } = sharingOf(
    holder('admin', keysOf(own)),
    holder('upstream', keysOf(other)),
  )
  expect(sharing.isAdminKeyShared(own.fingerprint)).toBe(true)
  expect(warnings()).toEqual(['upstream'])
})

test('of two admin keys, only the one that another port also uses is marked as shared', () => {
  const admin = keysOf(createHmacKey(SECRET), parseEcdsaKey(ec.verifier))
  const { sharing } = sharingOf(
    holder('admin', admin),
    holder('proxy', keysOf(createHmacKey(SECRET))),
  )
  expect(admin.keys.map(({ fingerprint }) => sharing.isAdminKeyShared(fingerprint))).toEqual([
    true,
    false,
  ])
})

test('an admin key counts as shared once a tenant uses it, even after a rotation and a deletion', () => {
  const own = createHmacKey(SECRET)
  const source = keysOf(parseEcdsaKey(ec.verifier))
  const { sharing, warnings } = sharingOf(
    holder('admin', keysOf(own)),
    holder('tenant acme', source, { endpoint: KEY_SET }),
  )
  expect(sharing.isAdminKeyShared(own.fingerprint)).toBe(false)
  source.replace([own])
  expect(sharing.isAdminKeyShared(own.fingerprint)).toBe(true)
  source.replace([parseEcdsaKey(ec.verifier)])
  sharing.update()
  sharing.set([['tenant acme', []]])
  expect(sharing.isAdminKeyShared(own.fingerprint)).toBe(true)
  expect(warnings()).toEqual(['tenant acme'])
})

test('all keys count as shared between two ports that load the same key set', () => {
  const own = createHmacKey(SECRET)
  const { sharing, warnings } = sharingOf(
    holder('admin', keysOf(own), { endpoint: KEY_SET }),
    holder('proxy', keysOf(), { endpoint: KEY_SET }),
    holder('upstream', keysOf()),
  )
  expect(sharing.isAdminKeyShared(own.fingerprint)).toBe(true)
  expect(warnings()).toEqual(['proxy'])
})

test('tenants are compared by key set URL before their keys load, and by key afterwards', () => {
  const [keySet, key] = [keysOf(), createHmacKey(SECRET)]
  const { sharing, list } = sharingOf(
    holder('tenant a', keySet, { endpoint: KEY_SET }),
    holder('tenant b', keySet, { endpoint: KEY_SET }),
    holder('tenant c', keysOf(key)),
  )
  expect(list()).toEqual(['tenant a,tenant b'])
  sharing.set([['tenant a', []]])
  keySet.replace([key])
  sharing.update()
  expect(list()).toEqual(['tenant c,tenant b'])
  keySet.replace([parseEcdsaKey(ec.verifier)])
  sharing.update()
  expect(list()).toEqual([])
})

test('the shared keys agree with a pairwise comparison after every change', () => {
  const pick = (...values) => values[Math.floor(Math.random() * values.length)]
  const keys = [createHmacKey(SECRET), parseEcdsaKey(ec.verifier)]
  const overlap = (a: string, b: string) => a === '' || b === '' || a === b
  const conflict = (a, b) =>
    a !== b &&
    a.source.keys[0] === b.source.keys[0] &&
    overlap(a.config.audience, b.config.audience) &&
    overlap(a.config.issuer, b.config.issuer)
  const [{ sharing, list }, model] = [sharingOf(), new Map()]
  for (let step = 0; step < 500; step++) {
    const owner = pick('tenant a', 'tenant b', 'tenant c', 'tenant d', 'proxy', 'upstream')
    const claims = { audience: pick('', 'x', 'y'), issuer: pick('', 'x', 'y') }
    const holders = pick(true, false, false) ? [] : [holder(owner, keysOf(pick(...keys)), claims)]
    sharing.set([[owner, holders]])
    const all = [...model.set(owner, holders).values()].flat()
    const tenants = all.filter(({ tenantId }) => tenantId !== undefined)
    const expected = tenants.filter((tenant) => all.some((other) => conflict(tenant, other)))
    expect(tenants.filter((tenant) => sharing.findSharers(tenant.owner).length > 0)).toEqual(
      expected,
    )
    expect(list()).toHaveLength(new Set(expected.map(({ source }) => source.keys[0])).size)
  }
})
