import { expect, onTestFinished, test, vi } from 'vitest'
import { findExpiryWarning, watchLoginExpiry } from './login-expiry.ts'

function createLogin(ageHours, remainingHours, oidc) {
  const [iat, exp] = [-ageHours, remainingHours].map((hours) => Date.now() / 1_000 + hours * 3_600)
  const payload = Buffer.from(JSON.stringify({ iat, exp })).toString('base64url')
  return { url: 'https://piko.test', token: `a.${payload}.b`, oidc }
}

test.each([
  [21, 3, undefined, false],
  [22, 2, undefined, true],
  [22, 2, { refreshToken: 'r' }, false],
  [22, 2, { refreshToken: '' }, true],
  [8_000, 169, undefined, false],
  [8_000, 167, undefined, true],
  [25, -1, undefined, false],
  [1, 1e20, undefined, false],
])('a login of %d h with %d h left and session %j warns: %s', (age, remaining, oidc, warns) => {
  expect(findExpiryWarning(createLogin(age, remaining, oidc)) !== undefined).toBe(warns)
})

test('a running command warns once when its login nears expiry', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const [login, warnings] = [createLogin(0, 1), []]
  watchLoginExpiry(() => login, { warn: (text) => warnings.push(text) })
  vi.advanceTimersByTime(3_600_000)
  expect(warnings).toEqual([expect.stringContaining('expires in 6m')])
})
