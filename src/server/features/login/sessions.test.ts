import { randomUUID } from 'node:crypto'
import { expect, test } from 'vitest'
import { findUnmetCondition } from '../../ingress/access/rules/claim-conditions.ts'
import { CACHE_SIZE_MAX, Sessions } from './sessions.ts'
import { ClaimRequirements } from './user.ts'

const CONFIG = { issuer: 'https://id', clientId: 'piko', idleTimeoutMs: 1_000, lifetimeMs: 2_500 }
const SESSION = { subject: 'alice', groups: [], claims: {}, chosenFor: '', issuedAtMs: 0 }

const USUAL = { nameClaim: '', emailClaim: '', groupsClaim: '', trustEmail: false }

const meets = (user, pair) => findUnmetCondition([pair], user) === undefined
const sent = (setCookie: string) => ['Cookie', setCookie.split(';')[0]]

const userOf = (idToken, userinfo, ...rules: string[][]) =>
  new ClaimRequirements(
    rules.map((claims) => ({ claims })),
    USUAL,
  ).toUser({
    idToken: { sub: 'alice', ...idToken },
    userinfo,
  })

test('Sessions: activity extends the idle timeout but not the absolute lifetime', () => {
  const sessions = new Sessions('proxy', CONFIG, ['secret'])
  let fields = sent(sessions.buildSetCookie(SESSION, 'here', 0))
  expect(sessions.renewIfDue(sessions.find(fields, 'here', 99), 'here', 99)).toBeUndefined()
  expect(sessions.find(fields, 'here', 1_000)).toBeUndefined()
  for (const nowMs of [999, 1_998, 2_499]) {
    fields = sent(sessions.renewIfDue(sessions.find(fields, 'here', nowMs), 'here', nowMs))
  }
  expect(sessions.find(fields, 'here', 2_499)).toBeDefined()
  expect(sessions.find(fields, 'here', 2_500)).toBeUndefined()
})

test('Sessions: a cached cookie is valid only for its own site and only if it matches in full', () => {
  const sessions = new Sessions('proxy', CONFIG, ['secret'])
  const [name, line] = sent(sessions.buildSetCookie(SESSION, 'here', 0))
  expect(sessions.find([name, line], 'here', 0)).toBeDefined()
  expect(sessions.find([name, line], 'there', 0)).toBeUndefined()
  expect(sessions.find([name, line.replace('=', '=A')], 'here', 0)).toBeUndefined()
})

test('Sessions: rejects sessions from another port, identity provider or OIDC client ID', () => {
  const [, line] = sent(new Sessions('proxy', CONFIG, ['secret']).buildSetCookie(SESSION, '', 0))
  for (const [port, more] of [
    ['admin'],
    ['proxy', { issuer: 'x' }],
    ['proxy', { clientId: 'x' }],
  ]) {
    const sessions = new Sessions(port, { ...CONFIG, ...more }, ['secret'])
    expect(sessions.find(['Cookie', line.replace('proxy', port)], '', 0)).toBeUndefined()
  }
})

test('Sessions: the decryption cache is bounded, and evicted sessions remain valid', () => {
  const sessions = new Sessions('proxy', CONFIG, ['secret'])
  const all = Array.from({ length: CACHE_SIZE_MAX + 1 }, () =>
    sent(sessions.buildSetCookie(SESSION, '', 0)),
  )
  for (const fields of all) sessions.find(fields, '', 0)
  expect(sessions.cachedCount).toBe(CACHE_SIZE_MAX)
  expect(sessions.find(all[0], '', 0)).toBeDefined()
})

test('ClaimRequirements: the cookie stays small for a user in 200 groups, even if a rule lists them all', () => {
  const groups = Array.from({ length: 200 }, () => randomUUID())
  expect(userOf({ groups }, {}, [`groups: ${groups[199]}`]).groups).toEqual([groups[199]])
  const user = userOf(
    { groups },
    {},
    groups.map((group) => `groups: ${group}`),
    [`groups: ${groups[150]}`],
  )
  expect(meets(user, `groups: ${groups[150]}`)).toBe(true)
  const cookie = new Sessions('proxy', CONFIG, ['s']).buildSetCookie(
    { ...user, issuedAtMs: 0 },
    '',
    0,
  )
  expect(cookie.length).toBeLessThan(1_000)
})

test('ClaimRequirements: a session stores only the claims that a rule refers to', () => {
  const user = userOf({ name: 'Alice', team: ['a', 'b'] }, { level: 3 }, ['team: b', 'level: 3'])
  expect(user.claims).toEqual({ team: ['b'], level: ['3'] })
})

test.each([
  [{ email: 'a@x', email_verified: true }, {}, 'a@x'],
  [{}, { email: 'a@x', email_verified: 'true' }, 'a@x'],
  [{ email: 'a@x' }, {}, undefined],
  [{ email: 'a@x', email_verified: 'false' }, {}, undefined],
  [{ email: 'a@x' }, { email: 'b@x', email_verified: true }, 'b@x'],
])('ClaimRequirements: given the claims %j and %j, the email is %s', (idToken, userinfo, email) => {
  const user = userOf(idToken, userinfo, ['email: a@x'])
  expect(user.email).toBe(email)
  expect(meets(user, 'email: a@x')).toBe(email === 'a@x')
})

test('ClaimRequirements: a session stores the claim value that satisfies a nested-claim or domain condition', () => {
  const idToken = { realm_access: { roles: ['a', 'b'] }, upn: 'Ann@Corp.test' }
  const pairs = ['realm_access/roles: b', 'upn: *@corp.test']
  const user = userOf(idToken, {}, pairs)
  expect(user.claims).toEqual({ 'realm_access/roles': ['b'], upn: ['Ann@Corp.test'] })
  expect(findUnmetCondition(pairs, user)).toBeUndefined()
})

test.each([
  [{ preferred_username: 'ann' }, [], {}, false],
  [{ email: 'a@x', groups: ['ops'] }, ['groups: dev'], {}, false],
  [{ name: 'Ann', realm_access: { roles: ['a'] } }, ['realm_access/roles: a'], {}, false],
  [{ upn: 'a@x' }, ['email: a@x'], { emailClaim: 'upn', trustEmail: true }, false],
  [{ name: 'Ann' }, ['groups: ops'], {}, true],
  [{ email: 'a@x' }, ['email: a@x'], {}, true],
  [{ name: 'Ann' }, [], { nameClaim: 'upn' }, true],
  [{ name: 'Ann' }, [], { groupsClaim: 'groups' }, true],
  [{}, [], {}, true],
])(
  'ClaimRequirements: with %j, the rule %j and %j, userinfo is needed: %s',
  (idToken, claims, settings, isNeeded) => {
    const demands = new ClaimRequirements([{ claims }], { ...USUAL, ...settings })
    expect(demands.needsUserinfo({ sub: 'ann', ...idToken })).toBe(isNeeded)
  },
)

test("Sessions: a long-lived connection's idle timeout is extended by its own traffic and by other requests in the session", () => {
  const sessions = new Sessions('proxy', CONFIG, ['secret'])
  const session = sessions.find(sent(sessions.buildSetCookie(SESSION, '', 0)), '', 0)
  expect([0, 700, 2_000].map((ms) => sessions.getConnectionExpiryMs(session, ms))).toEqual([
    1_000, 1_700, 2_500,
  ])
  sessions.renewIfDue(session, '', 900)
  expect(sessions.getConnectionExpiryMs(session, 0)).toBe(1_900)
})
