import { expect, test } from 'vitest'
import { RevokedTokens } from '#io/auth/tokens/revoked-tokens.ts'
import { readTokenIdentity } from '#io/jwt/token-identity.ts'
import { callerFromToken } from './caller.ts'
import { findUnmetCondition } from './rules/claim-conditions.ts'

const USUAL = { nameClaim: '', emailClaim: '', groupsClaim: '', trustEmail: false }

const caller = (claims, settings = {}) =>
  callerFromToken(
    readTokenIdentity({ claims, unrounded: claims }),
    { sub: 'x1', ...claims },
    { ...USUAL, ...settings },
  )

test.each([
  [{ email: 'a@x', email_verified: true }, {}, 'a@x'],
  [{ email: 'a@x', email_verified: 'true' }, {}, 'a@x'],
  [{ email: 'a@x' }, {}, undefined],
  [{ email: 'a@x' }, { trustEmail: true }, 'a@x'],
  [{ email: 'a@x', email_verified: false }, { trustEmail: true }, undefined],
  [{ upn: 'u@x', email_verified: false }, { emailClaim: 'upn', trustEmail: true }, 'u@x'],
  [{ upn: 'u@x', email_verified: true }, { emailClaim: 'upn' }, undefined],
])('callerFromToken: the email for claims %j and settings %j is %s', (claims, settings, email) => {
  expect(caller(claims, settings).email).toBe(email)
})

test('callerFromToken: reads the name and groups from the configured claims', () => {
  const settings = { nameClaim: 'upn', groupsClaim: 'realm_access/roles' }
  const claims = { iss: 'https://id', upn: 'ann', groups: ['a'], realm_access: { roles: 'b' } }
  const named = { issuer: 'https://id', subject: 'x1', name: 'ann', groups: ['b'] }
  expect(caller(claims, settings)).toMatchObject(named)
  expect(caller({}, settings)).toMatchObject({ subject: 'x1', name: undefined, groups: [] })
})

const verified = (email) => ({ email, email_verified: true })

test.each([
  ['realm_access/roles: a', { realm_access: { roles: ['a'] } }, true],
  ['realm_access.roles: a', { realm_access: { roles: ['a'] } }, true],
  ['realm_access/roles: b', { realm_access: { roles: ['a'] } }, false],
  ['resource_access/my.app/roles: a', { resource_access: { 'my.app': { roles: ['a'] } } }, true],
  ['https://a.test/claims/team: a', { 'https://a.test/claims': { team: 'a' } }, true],
  ['a/b: inner', { 'a/b': 'own', a: { b: 'inner' } }, false],
  ['constructor/name: Object', {}, false],
  ['level: 3', { level: 3 }, true],
  ['id: 9007199254740992', JSON.parse('{"id": 9007199254740993}'), false],
  [String.raw`scope: read:\*`, { scope: 'read:*' }, true],
  [String.raw`scope: read:\*`, { scope: 'read:all' }, false],
  ['email: ann@corp.test', verified('Ann@Corp.test'), true],
  ['email: kim@corp.test', verified('\u212Aim@corp.test'), false],
  ['email: ann@corp.test', { email: 'ann@corp.test' }, false],
  ['email: *@Corp.test', verified('ann@corp.TEST'), true],
  ['email: *@corp.test', verified('ann@evilcorp.test'), false],
  ['email: *@corp.test', verified('ann@eu.corp.test'), false],
  ['email: *@corp.test', verified('ann@corp.test.evil.test'), false],
  ['email: *@corp.test', verified('ann@evil.test@corp.test'), false],
  ['email: *@corp.test', { email: 'ann@corp.test' }, false],
])('a rule requiring %s matches the claims %j: %s', (pair, claims, isMet) => {
  expect(findUnmetCondition([pair], caller(claims)) === undefined).toBe(isMet)
})

test.each([
  [{ email: 'Ann@corp.test' }, {}, 'sub:ann@Corp.test', true],
  [{ preferred_username: 'ann@corp.test' }, {}, 'sub:ann@corp.test', true],
  [{ preferred_username: 'ann' }, { nameClaim: 'preferred_username' }, 'sub:ann', true],
  [{ preferred_username: 'ann' }, {}, 'sub:ann', false],
  [{ email: 'ann@corp.test', iat: 2 }, {}, 'sub:ann@corp.test', false],
  [{ jti: 'A@b' }, {}, 'jti:a@b', false],
])(
  'a caller with claims %j and settings %j is revoked by %s: %s',
  (claims, settings, key, isRevoked) => {
    const revoked = new RevokedTokens()
    revoked.set(key, { issuedAtCutoffMs: 1_000, expiresAtMs: Infinity })
    expect(revoked.findRevocationKey(caller(claims, settings), '')).toBe(
      isRevoked ? key : undefined,
    )
    revoked.delete(key)
    expect(revoked.has(caller(claims, settings), '')).toBe(false)
  },
)
