import { expect, test } from 'vitest'
import { DAY_MS } from '#std/duration.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import { resetProgressAfterIssuance, getRetryDelayMs } from './schedule.ts'
import { toDnsUpdate } from './dns-retry.ts'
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

/** The times of all validations, which fail, while three nodes take turns to look up `resolve`. */
function validationTimes(resolve, untilMs, stepMs = 5_000) {
  const timesMs = []
  const status = { isRenewal: false, progress: { ...FRESH, retryMs: 0 } }
  const error = failure('validation')
  for (let nowMs = 0, step = 0; nowMs < untilMs; nowMs += stepMs) {
    const answers = resolve(nowMs, step++ % 3)
    const missingRecord = answers.length === 0 ? 'A record' : undefined
    Object.assign(status.progress, toDnsUpdate(status, { answers, missingRecord }, nowMs))
    if (nowMs < status.progress.retryMs) continue
    timesMs.push(nowMs)
    Object.assign(status.progress, toFailureUpdate(status, { error, nowMs }))
  }
  return timesMs
}

test.each([
  ['is missing', () => []],
  ['points elsewhere', () => ['old']],
  ['differs between nodes', (node) => [[], ['old'], ['old']][node]],
])(
  'toDnsUpdate: retries within 3 minutes of the fix if the record %s and the CA lags by a minute',
  (_, before) => {
    for (const minutes of [0.5, 1, 2, 3, 5, 11, 12, 13, 17, 18, 27, 62, 600, 3_000]) {
      const fixedMs = minutes * MINUTE_MS
      const resolve = (nowMs, node) => (nowMs < fixedMs ? before(node) : ['new'])
      const timesMs = validationTimes(resolve, fixedMs + HOUR_MS)
      const successMs = timesMs.find((atMs) => atMs >= fixedMs + MINUTE_MS)
      expect(successMs - fixedMs, `after ${minutes} minutes`).toBeLessThanOrEqual(3 * MINUTE_MS)
      expect(leastTokens(timesMs, 5, 12 * MINUTE_MS)).toBeGreaterThan(-1e-9)
    }
  },
)

test.each([1, 7, 130, 2_000])(
  "toDnsUpdate: a new address every %i minutes stays within Let's Encrypt's rate limits",
  (minutes) => {
    const resolve = (nowMs) => [String(Math.floor(nowMs / minutes / MINUTE_MS))]
    expect(leastTokens(validationTimes(resolve, DAY_MS / 2), 5, 12 * MINUTE_MS)).toBeGreaterThan(
      -1e-9,
    )
    const year = validationTimes(resolve, 365 * DAY_MS, 5 * MINUTE_MS)
    expect(leastTokens(year, 1_152, DAY_MS)).toBeGreaterThan(600)
  },
)

test('toDnsUpdate: keeps ordering if the nodes never see the record', () => {
  const timesMs = validationTimes(() => [], 2 * HOUR_MS)
  expect(timesMs.map((atMs) => atMs / 1_000)).toEqual([0, 5, 20, 720, 1_620, 4_320])
})

test("toDnsUpdate: a DNS change does not override the CA's rate limit", () => {
  const progress = { ...FRESH, failures: 5, failedValidations: 4, dnsAnswers: [], isLimited: true }
  expect(toDnsUpdate({ progress }, { answers: ['new'] }, 0)).toBeUndefined()
})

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
