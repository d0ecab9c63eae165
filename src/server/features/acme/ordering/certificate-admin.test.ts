import { expect, test } from 'vitest'
import { DAY_MS } from '#std/duration.ts'
import { getRateLimitWarnings } from './certificate-admin.ts'

const NOW_MS = 100 * DAY_MS

const issuedDaysAgo = (...days) => {
  const [receivedMs, ...earlierMs] = days.map((count) => NOW_MS - count * DAY_MS)
  return { isRenewal: true, certificate: { receivedMs, earlierMs } }
}

test.each([
  [issuedDaysAgo(0, 1, 2, 8), []],
  [issuedDaysAgo(0, 1, 2, 6), ['4 certificates have been issued for a.test in the last 7 days']],
  [{ ...issuedDaysAgo(0, 1, 2, 6), isRenewal: false }, []],
  [{ progress: { failedValidations: 3 } }, []],
  [{ progress: { failedValidations: 4 } }, ['4 validations of a.test have failed']],
  [{ progress: { isLimited: true, retryMs: NOW_MS - 1 } }, []],
])(
  'getRateLimitWarnings: warns about each rate limit that an order would exhaust (%#)',
  (status, texts) => {
    expect([...getRateLimitWarnings({ name: 'a.test', ...status }, NOW_MS)]).toEqual(
      texts.map((text) => expect.stringContaining(text)),
    )
  },
)
