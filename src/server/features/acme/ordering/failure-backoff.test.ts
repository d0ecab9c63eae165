import { expect, test } from 'vitest'
import { DAY_MS } from '../../../../std/duration.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import { resetProgressAfterIssuance, getRetryDelayMs } from './schedule.ts'
import { toAriFailureUpdate, toFailureUpdate } from './failure-backoff.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
const FRESH = { directory: 'd', replacesMs: 0, admittedMs: 0, tenantId: '', failures: 0 }
const withLifetime = (notAfterMs) => ({ directory: 'd', notBeforeMs: 0, notAfterMs })
const failure = (code, facts) => new AcmeError(code, code, facts)

/** The progress after each attempt, with its time, while all fail with `errors` in turn. */
function attempts(errors, { untilMs, fromMs = 0, certificate, begun = {} }) {
  const all = []
  const progress = { ...FRESH, ...begun }
  for (let nowMs = fromMs; nowMs < untilMs; nowMs = progress.retryMs) {
    const error = errors[all.length % errors.length]
    const status = { certificate, isRenewal: certificate !== undefined, progress }
    Object.assign(progress, toFailureUpdate(status, { error, nextChallengeType: 'next', nowMs }))
    all.push({ ...progress, nowMs, code: error.code })
  }
  return all
}

/** The fewest tokens that a bucket has left after one is taken at each time. */
function leastTokens(timesMs, size, refillMs) {
  let tokens = size
  const left = timesMs.map((atMs, i) => {
    tokens = Math.min(size, tokens + (atMs - (timesMs[i - 1] ?? atMs)) / refillMs) - 1
    return tokens
  })
  return Math.min(...left)
}

test.each([
  [['validation'], undefined],
  [['undecided'], undefined],
  [['validation', 'network', 'solver'], undefined],
  [['validation'], withLifetime(160 * HOUR_MS)],
])(
  "toFailureUpdate: years of %j failures stay within Let's Encrypt's rate limits (%#)",
  (codes, certificate) => {
    const untilMs = certificate?.notAfterMs ?? 4 * 365 * DAY_MS
    const timesMs = attempts(
      codes.map((code) => failure(code)),
      { untilMs, certificate },
    )
      .filter(({ code }) => code === codes[0])
      .map(({ nowMs }) => nowMs)
    expect(timesMs.slice(5).filter((atMs, i) => atMs - timesMs[i] < HOUR_MS)).toEqual([])
    expect(leastTokens(timesMs, 5, 12 * MINUTE_MS)).toBeGreaterThanOrEqual(1)
    expect(leastTokens(timesMs, 1_152, DAY_MS)).toBeGreaterThan(1_100)
  },
)

test('toFailureUpdate: makes 30 attempts on the first day of a CA outage', () => {
  expect(attempts([failure('network')], { untilMs: DAY_MS })).toHaveLength(30)
})

test('toFailureUpdate: retries a renewal more often near expiry and for short-lived certificates', () => {
  const certificate = withLifetime(90 * DAY_MS)
  const all = attempts([failure('validation')], {
    fromMs: 60 * DAY_MS,
    untilMs: 90 * DAY_MS,
    certificate,
  })
  expect(all.filter(({ nowMs }) => nowMs > 89 * DAY_MS).length).toBeGreaterThan(8)
  const short = { untilMs: 1, certificate: withLifetime(MINUTE_MS), begun: { failures: 9 } }
  expect(attempts([failure('network')], short)[0].retryMs).toBe(3_000)
})

test.each([
  [{ status: 429, retryAfterMs: DAY_MS }, DAY_MS, true],
  [{ status: 403, type: 'rateLimited', retryAfterMs: 99 * DAY_MS }, 7 * DAY_MS, true],
  [{ status: 429 }, 5_000, undefined],
  [{ status: 503, retryAfterMs: DAY_MS }, HOUR_MS, undefined],
])('toFailureUpdate: the CA error %j causes a backoff of %i ms', (facts, retryMs, isLimited) => {
  const [after] = attempts([failure('refused', facts)], { untilMs: 1, begun: { isLimited: true } })
  expect([after.retryMs, after.isLimited]).toEqual([retryMs, isLimited])
})

test.each([
  ['a day', undefined, DAY_MS],
  ['half of the time that the certificate has left', withLifetime(20 * HOUR_MS), 10 * HOUR_MS],
])(
  'toFailureUpdate: an ACME order stuck in "processing" is kept for %s',
  (_, certificate, keptMs) => {
    const begun = { orderUrl: 'u', orderKey: 'k', orderedMs: 0 }
    const all = attempts([failure('timeout')], { untilMs: 2 * DAY_MS, certificate, begun })
    const dropped = all.find(({ orderKey }) => orderKey === undefined)
    expect(dropped).toBe(all.find(({ nowMs }) => nowMs >= keptMs))
  },
)

test('toFailureUpdate: a single failure after a long downtime does not discard the ACME order', () => {
  const begun = { orderUrl: 'u', orderKey: 'k', orderedMs: 0 }
  const late = { fromMs: 3 * DAY_MS, untilMs: 3 * DAY_MS + 1, begun }
  expect(attempts([failure('network')], late)).toMatchObject([{ orderKey: 'k' }])
})

test('toAriFailureUpdate: retries transient errors four times with backoff, and other errors after 6 hours', () => {
  let progress = FRESH
  const minutes = Array.from({ length: 6 }, () => {
    progress = {
      ...progress,
      ...toAriFailureUpdate(progress, failure('refused', { status: 503 }), 0),
    }
    return progress.askMs / MINUTE_MS
  })
  expect(minutes).toEqual([1, 3, 9, 27, 360, 360])
  expect(toAriFailureUpdate(FRESH, failure('refused', { status: 404 }), 0).askMs).toBe(6 * HOUR_MS)
})

test('resetProgressAfterIssuance: counts consecutive urgent renewals and resets the count after a normal renewal', () => {
  const after = (facts) =>
    resetProgressAfterIssuance({ ...FRESH, ...facts }, withLifetime(1)).urgentRenewals
  expect([after({ urgentRenewals: 2, urgentMs: 1 }), after({ urgentRenewals: 2 })]).toEqual([
    3,
    undefined,
  ])
})

test('getRetryDelayMs: keeps retrying frequently just after the certificate has expired', () => {
  const progress = { replacesMs: 1_000, failures: 40, failedValidations: 40 }
  const hoursAfter = (hours) =>
    getRetryDelayMs({ progress }, { isValidationFailure: true, nowMs: 1_000 + hours * 3_600_000 }) /
    3_600_000
  expect([0, 8, 1_000].map(hoursAfter)).toEqual([1, 2, 24])
})
