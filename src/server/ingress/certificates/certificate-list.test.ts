import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Metrics } from '#io/metrics/metrics.ts'
import { DAY_MS } from '#std/duration.ts'
import { CertificateList } from './certificate-list.ts'

beforeEach(() => void vi.useFakeTimers({ now: 1_000 * DAY_MS }))
afterEach(() => void vi.useRealTimers())

const withLifetime = (lifetimeMs, leftMs) => ({
  startsMs: Date.now() + leftMs - lifetimeMs,
  expiresMs: Date.now() + leftMs,
})
const automatic = (name, validity, facts = {}) => ({
  port: 'proxy',
  validity,
  automatic: {
    source: 'acme',
    name,
    tenantId: '',
    isConfigured: false,
    isOrderPending: false,
    ...facts,
  },
})
const codesOf = (list) => list.problems().map(({ code }) => code)

test.each([
  ['a year', 365 * DAY_MS, 14 * DAY_MS],
  ['90 days', 90 * DAY_MS, 14 * DAY_MS],
  ['6 days', 6 * DAY_MS, 80_640_000],
  ['a minute', 60_000, 9_333],
])(
  'CertificateList: a certificate valid for %s is reported as a problem only shortly before ' +
    'it expires',
  (_, lifetimeMs, ms) => {
    const at = (leftMs) =>
      codesOf(
        new CertificateList(() => [{ port: 'admin', validity: withLifetime(lifetimeMs, leftMs) }]),
      )
    expect([ms + 1, ms - 1, 0].map(at)).toEqual([
      [],
      ['certificate-expiring'],
      ['certificate-expired'],
    ])
  },
)

test('CertificateList: a pending ACME order suppresses the certificate problem only for a grace period', () => {
  const certificates = [
    automatic('returned.test', withLifetime(90 * DAY_MS, DAY_MS), { isOrderPending: true }),
    automatic('new.test', undefined, { isOrderPending: true }),
  ]
  const list = new CertificateList(() => certificates)
  const after = (ms) => {
    vi.advanceTimersByTime(ms)
    return codesOf(list)
  }
  expect([0, 299_999, 1].map(after)).toEqual([
    [],
    [],
    ['certificate-missing', 'certificate-expiring'],
  ])
})

test('CertificateList: 10,000 expiring certificates are aggregated into one reported problem and one time series', async () => {
  const late = withLifetime(90 * DAY_MS, 5 * DAY_MS)
  const certificates = [
    { port: 'proxy', file: 'a.pem', validity: withLifetime(90 * DAY_MS, 50 * DAY_MS) },
    // This certificate expires first but is healthy.
    automatic('short.test', withLifetime(6 * DAY_MS, 3 * DAY_MS)),
    ...Array.from({ length: 10_000 }, (_, i) =>
      automatic(`${i}.test`, withLifetime(90 * DAY_MS, 6 * DAY_MS)),
    ),
    automatic('late.test', late, { error: 'refused' }),
  ]
  const [list, metrics] = [new CertificateList(() => certificates), new Metrics()]
  list.registerMetrics(metrics)
  expect(list.problems()).toMatchObject([
    {
      subject: 'proxy acme',
      text: expect.stringMatching(/late\.test .*10000 more/),
      remedy: expect.stringMatching(/refused/),
    },
  ])
  expect((await metrics.text()).match(/^piko_.*/gm)).toEqual([
    `piko_tls_certificate_expiry_timestamp_seconds{port="proxy",file="a.pem"} ${1_050 * 86_400}`,
    `piko_tls_certificate_expiry_timestamp_seconds{port="proxy",source="acme"} ${1_005 * 86_400}`,
    `piko_tls_certificate_lifetime_seconds{port="proxy",file="a.pem"} ${90 * 86_400}`,
    `piko_tls_certificate_lifetime_seconds{port="proxy",source="acme"} ${90 * 86_400}`,
  ])
})
