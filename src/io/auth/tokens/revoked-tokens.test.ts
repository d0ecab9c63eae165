import { expect, test } from 'vitest'
import type { Grant } from './grant.ts'
import { formatKeyFingerprint } from '../keys/key-fingerprint.ts'
import { revocationKey, RevokedTokens, type Revocation } from './revoked-tokens.ts'

const NOW = 1_000_000

function revoked(revocation: Revocation, scope = {}): RevokedTokens {
  const tokens = new RevokedTokens()
  const forEver = { issuedAtCutoffMs: NOW, expiresAtMs: Number.POSITIVE_INFINITY }
  tokens.set(revocationKey(revocation), { ...forEver, ...scope })
  return tokens
}

const grant = (claims: Partial<Grant>) => claims as Grant

test('RevokedTokens: revoking a token ID affects only that token, regardless of when it was issued', () => {
  const tokens = revoked({ claim: 'jti', value: 'a', tenantId: '' })
  expect(tokens.has(grant({ tokenId: 'a', issuedAtMs: NOW + 9 }), '', NOW)).toBe(true)
  expect(tokens.has(grant({ tokenId: 'b', subject: 'a' }), '', NOW)).toBe(false)
  expect(tokens.has(grant({}), '', NOW)).toBe(false)
})

test('RevokedTokens: revoking a subject affects its existing tokens, but not those issued later', () => {
  const tokens = revoked({ claim: 'sub', value: 'device', tenantId: '' })
  const token = (issuedAtMs?: number) =>
    grant({ subject: 'device', ...(issuedAtMs && { issuedAtMs }) })
  expect(tokens.has(token(NOW), '', NOW)).toBe(true)
  expect(tokens.has(token(), '', NOW)).toBe(true)
  expect(tokens.has(token(NOW + 1), '', NOW)).toBe(false)
})

test('RevokedTokens: a revocation in one tenant does not affect other tenants', () => {
  const tokens = revoked({ claim: 'sub', value: 'device', tenantId: 'acme' })
  const of = (tenantId: string) => tokens.has(grant({ subject: 'device' }), tenantId, NOW)
  expect([of('acme'), of('other'), of('')]).toEqual([true, false, false])
  const all = revoked({ claim: 'sub', value: 'device', tenantId: '' })
  expect(all.has(grant({ subject: 'device' }), 'acme', NOW)).toBe(true)
})

test('RevokedTokens: a revocation no longer applies once it expires or is deleted', () => {
  const revocation = { claim: 'jti', value: 'a', tenantId: '' } as const
  const tokens = revoked(revocation, { expiresAtMs: NOW + 10 })
  expect(tokens.has(grant({ tokenId: 'a' }), '', NOW + 9)).toBe(true)
  expect(tokens.has(grant({ tokenId: 'a' }), '', NOW + 10)).toBe(false)
  tokens.delete(revocationKey(revocation))
  expect(tokens.has(grant({ tokenId: 'a' }), '', NOW)).toBe(false)
})

test('RevokedTokens: revoking a key affects all of its tokens', () => {
  const tokens = revoked({ claim: 'key', value: formatKeyFingerprint('k'), tenantId: '' })
  expect(tokens.has({ keyFingerprint: 'k', issuedAtMs: Number.MAX_VALUE }, 'acme', 0)).toBe(true)
  expect(tokens.has({ keyFingerprint: 'other' }, '', 0)).toBe(false)
})

test('RevokedTokens: a token counts as revoked while its iat is over five minutes ahead', () => {
  const tokens = revoked({ claim: 'sub', value: 'device', tenantId: '' })
  const token = { subject: 'device', issuedAtMs: NOW + 300_001 }
  expect([tokens.has(token, '', NOW), tokens.has(token, '', NOW + 1)]).toEqual([true, false])
  expect(tokens.has({ ...token, subject: 'other' }, '', NOW)).toBe(false)
})
