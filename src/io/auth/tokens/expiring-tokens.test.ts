import { expect, test } from 'vitest'
import { DAY_MS } from '#std/duration.ts'
import { EXPIRING_TOKENS_MAX, ExpiringTokens, expiresSoon } from './expiring-tokens.ts'

const NOW = Date.now()
const day = (count) => NOW + count * DAY_MS
const token = (lifetime, left) => ({ issuedAtMs: day(left - lifetime), expiresAtMs: day(left) })

test.each([
  ['31 of 365 days left', token(365, 31), false],
  ['30 of 365 days left', token(365, 30), true],
  ['10 of 90 days left', token(90, 10), false],
  ['8 of 90 days left', token(90, 8), true],
  ['short-lived', token(1, 0.01), false],
  ['expired', token(365, 0), false],
  ['no exp', { issuedAtMs: NOW, expiresAtMs: Infinity }, false],
  ['no iat', { ...token(365, 1), issuedAtMs: 0 }, false],
  ['enrolled', { ...token(365, 1), agentPublicKey: 'key' }, false],
])('expiresSoon: %s', (_, grant, expected) => {
  expect(expiresSoon(grant, NOW)).toBe(expected)
})

test('a token is listed from its first use in the warning period until a day after its last', () => {
  const [tokens, grant] = [new ExpiringTokens(), token(365, 40)]
  const counts = [20, 20.9, 21.5, 22.6].map((days) => {
    tokens.record(grant, '')
    return tokens.list(day(days)).length
  })
  expect(counts).toEqual([0, 1, 1, 0])
})

test('the number of tracked tokens is bounded', () => {
  const tokens = new ExpiringTokens()
  for (let i = 0; i <= EXPIRING_TOKENS_MAX; i++) tokens.record(token(365, 1), '')
  expect(tokens.list(NOW)).toHaveLength(EXPIRING_TOKENS_MAX)
})
