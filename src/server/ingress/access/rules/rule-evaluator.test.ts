import { expect, test } from 'vitest'
import { RevokedTokens } from '#io/auth/tokens/revoked-tokens.ts'
import { requestError, localReply } from '#io/net/http/local-reply.ts'
import { createAccessCheck } from '../access-check.ts'
import { RuleEvaluator, joinChallenges } from './rule-evaluator.ts'

/** Returns the reply to a request that authenticates as `caller` with a password. */
async function replyOf({
  rule = {},
  request = {},
  caller,
  isAddressUnverified = false,
  revoked: revokedTokens = new RevokedTokens(),
}) {
  const basic = {
    identify: () => caller && { method: 'basic', caller },
    challenge: () => requestError(401, 'password required'),
  }
  const received = { method: 'GET', body: 'none', headers: [], ...request }
  return new RuleEvaluator({ methods: new Map([['basic', basic]]), revokedTokens }).evaluate(
    createAccessCheck(received, { clientIp: '10.0.0.1', isAddressUnverified }),
    { allow: ['basic'], claims: [], networks: [], ...rule },
  )
}

const statusOf = async (asked) => (await replyOf(asked))?.status ?? 200

test.each([
  [{ groups: ['dev'], team: 'red' }, 200],
  [{ groups: ['dev'], team: 'blue' }, 403],
  [{ groups: ['dev'] }, 403],
  [{ groups: ['sales'], team: 'red' }, 403],
])(
  'RuleEvaluator: every required claim must have one of its allowed values, so the claims %j ' +
    'get status %i',
  async (claims, status) => {
    const rule = { claims: ['groups: ops', 'groups: dev', 'team: red'] }
    expect(
      await statusOf({ rule, caller: { subject: 'ann', groups: claims.groups, claims } }),
    ).toBe(status)
  },
)

test.each([
  ['groups: ops', 'the claim groups of https://id does not match any'],
  ['email: a@x', 'the claim email of https://id is missing or unverified'],
])('RuleEvaluator: the denial for %s mentions the claim', async (pair, detail) => {
  const caller = { issuer: 'https://id', subject: 'ann' }
  expect((await replyOf({ rule: { claims: [pair] }, caller })).detail).toContain(detail)
})

test('RuleEvaluator: an unverified client IP matches no CIDR range but passes rules without an IP allowlist', async () => {
  const [rule, caller] = [{ networks: ['10.0.0.0/8'] }, { subject: 'ann' }]
  expect(await statusOf({ rule, caller })).toBe(200)
  expect(await statusOf({ rule, caller, isAddressUnverified: true })).toBe(403)
  expect(await statusOf({ caller, isAddressUnverified: true })).toBe(200)
})

test('RuleEvaluator: a revoked caller is challenged for credentials again', async () => {
  const revoked = new RevokedTokens()
  revoked.set('sub:ann', { issuedAtCutoffMs: 1, expiresAtMs: Infinity })
  expect(await statusOf({ revoked, caller: { subject: 'ann' } })).toBe(401)
  expect(await statusOf({ revoked, caller: { subject: 'bob' } })).toBe(200)
})

test.each([
  ['none', [], 200],
  ['length', ['Content-Length', '0'], 200],
  ['length', ['Content-Length', '1'], 401],
  ['chunked', [], 401],
  ['none', ['Upgrade', 'websocket'], 401],
  ['none', ['X-HTTP-Method-Override', 'DELETE'], 401],
])(
  'RuleEvaluator: a CORS preflight with body %s and headers %j gets status %i',
  async (body, more, status) => {
    const headers = ['Origin', 'https://a.test', 'Access-Control-Request-Method', 'PUT', ...more]
    const request = { kind: 'http', method: 'OPTIONS', body, headers }
    expect(await statusOf({ rule: { preflight: true }, request })).toBe(status)
  },
)

const asking = (challenge?: string) => ({
  ...requestError(401, 'no'),
  ...(challenge !== undefined && { headers: { 'www-authenticate': challenge } }),
})

test('joinChallenges: a redirect takes precedence over any 401', () => {
  const redirect = localReply(302, { location: 'https://id.example.com' })
  expect(joinChallenges([asking(), redirect])).toBe(redirect)
})

test.each([
  // Docker prefers Bearer to Basic, and gives up if the challenge names no token server.
  [['Basic realm="a"', undefined], ['Basic realm="a"']],
  [[undefined, 'Basic realm="a"'], ['Basic realm="a"']],
  [[undefined, undefined], ['Bearer']],
  [
    [undefined, 'Basic realm="a"', 'Bearer scope="b"'],
    ['Bearer scope="b"', 'Basic realm="a"'],
  ],
])('joinChallenges: merges %j into %j', (challenges, joined) => {
  const { headers } = joinChallenges(challenges.map((challenge) => asking(challenge)))
  expect(headers).toEqual({ 'WWW-Authenticate': joined })
})
