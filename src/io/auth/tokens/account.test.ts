import fc from 'fast-check'
import { expect, test } from 'vitest'
import { loadValue } from '../../config/read/load-config.ts'
import { getAccountPrefixes, toAccountName } from './account.ts'
import { createMappedGrantReader } from './issuer-verifiers.ts'
import { RevokedTokens } from './revoked-tokens.ts'
import { authSection } from '../settings.ts'

const ISSUER = { issuer: 'https://id.example.com', audience: 'piko' }
const EMAIL = 'Ann.Lee@example.com'
const HASHED = 'ann-lee-popy644c25oakaoz'

function readGrant(mapping, claims) {
  const mappings = [{ claims: { sub: '*' }, ...mapping }]
  const { issuers } = loadValue(authSection, { issuers: [{ ...ISSUER, mappings }] })
  const payload = { sub: 'u1', ...claims }
  return createMappedGrantReader(issuers[0])({ claims: payload, unrounded: payload }, {})
}

test('account names are stable, and similar user names get different accounts', () => {
  expect(['ann', EMAIL, EMAIL.toLowerCase()].map(toAccountName)).toEqual(['ann', HASHED, HASHED])
  const users = [EMAIL, HASHED, 'ann-lee@example.com', 'ann.lee@example.org', 'ann', 'Ann', 'ann-']
  expect(new Set(users.map(toAccountName)).size).toBe(users.length)
})

test('every user name gets a DNS-safe account', () => {
  fc.assert(
    fc.property(fc.string({ size: 'medium' }), (user) => {
      expect(toAccountName(user)).toMatch(/^(?=.{1,32}$)[a-z\d]+(-[a-z\d]+)*$/)
    }),
  )
})

const BY_LOCAL_PART = { claims: { email: '{user}@example.com' }, listen: ['public-{user}--*'] }

test.each([
  [{ account: 'sub' }, {}, 'u1'],
  [{ account: 'email' }, { email: EMAIL, email_verified: true }, HASHED],
  [{ account: 'email' }, { email: EMAIL, email_verified: false }, undefined],
  [{ account: 'email' }, { email: 'ann' }, undefined],
  [{ account: 'nickname' }, { nickname: EMAIL }, undefined],
  [{ account: 'groups' }, { groups: ['a', 'b'] }, undefined],
  [BY_LOCAL_PART, { email: 'ann@example.com', email_verified: true }, 'ann'],
  [BY_LOCAL_PART, { email: 'ann@example.com' }, undefined],
  [{ claims: { ns: '{ns}' }, listen: ['{ns}--*'] }, { ns: 'public-ann' }, undefined],
  [{ claims: { ns: '{ns}' }, listen: ['public-{ns}'] }, { ns: 'ann--web' }, undefined],
])('mapping %j gives the claims %j the account %s', (mapping, claims, account) => {
  expect(getAccountPrefixes(readGrant(mapping, claims))[0]).toBe(account && `public-${account}--`)
})

test('a mapped token has its account name as an alias for revocation', () => {
  expect(readGrant({ account: 'nickname' }, { nickname: 'ann' }).aliases).toEqual(['ann'])
})

test.each([
  [HASHED, { subject: EMAIL, listen: ['orders', `public-${HASHED}--*`] }, '', true],
  [HASHED, { subject: EMAIL, listen: [`public-${HASHED}--*`] }, 'acme', false],
  [HASHED, { subject: EMAIL, listen: [`public-${HASHED}--*`], issuedAtMs: 2 }, '', false],
  ['ann', { subject: 'laptop', listen: ['public-ann--*', 'private-ann--*'] }, '', true],
  ['ann', { subject: 'bob', listen: ['public-ann--*', 'public-bob--*'] }, '', false],
  ['ann', { subject: 'fleet', listen: ['public-ann--*', 'orders'] }, '', false],
  ['ann', { subject: 'public-ann', listen: ['public-ann--*'], agentPublicKey: 'k' }, '', false],
  ['ann', readGrant(BY_LOCAL_PART, { email: 'ann@example.com', email_verified: true }), '', true],
])('revoking account %s, with grant %j in tenant %j: %s', (account, grant, tenantId, isRevoked) => {
  const revoked = new RevokedTokens()
  revoked.set(`sub:${account}`, { issuedAtCutoffMs: 1, expiresAtMs: Infinity })
  expect(revoked.has(grant, tenantId)).toBe(isRevoked)
})
