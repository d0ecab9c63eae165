import { expect, test } from 'vitest'
import { settingsFile } from '#test/support/piko/piko.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, hostKey, tcpKey, tlsKey } from '#core/routing-table/node.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { DAY_MS } from '#std/duration.ts'
import { serverConfig } from '../../../settings.ts'
import { toRouteKey } from '../../../base/tenants/route-key.ts'
import { TenantDirectory } from '../../../base/tenants/tenant-directory.ts'
import { CERTIFICATE_RECORD, PROGRESS_RECORD } from '../records.ts'
import { canPublishTxt } from '../settings.ts'
import { OrderPlan } from './order-plan.ts'
import { getOrderDueAtMs, computeStatus, WEEK_MS } from './schedule.ts'
import { FAILING_NAMES_MAX } from './weekly-budget.ts'

const directory = 'https://localhost/dir'
const NOW_MS = 1_000 * DAY_MS
const FLAGS = [
  `--acme.directory=${directory}`,
  '--proxy.tls.acme',
  '--state-dir=state',
  '--proxy.public-url=https://*.piko.test',
]

function load(argv, yaml = '') {
  return loadConfig(serverConfig, { argv, file: settingsFile(yaml) })
}

const keyOf = (name) => (name.includes('/') ? toRouteKey(...name.split('/')) : name)
const progress = (facts = {}) => ({
  directory,
  replacesMs: 0,
  admittedMs: NOW_MS - 1,
  tenantId: '',
  failures: 0,
  ...facts,
})
const withLifetime = (days) => ({
  directory,
  notBeforeMs: NOW_MS,
  notAfterMs: NOW_MS + days * DAY_MS,
})

function planOf({ flags = [], yaml, online = [], keys = {}, tenants = [], files = [], ...more }) {
  const { certificates = {}, progresses = {}, allowsWildcards = false, elsewhere = {} } = more
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  for (const name of online) table.upsertKey('n1', endpointKey(keyOf(name)), '1', 0)
  for (const [key, value] of Object.entries(keys)) table.upsertKey('n1', key, value, 0)
  table.addNode('n2', '', 0)
  for (const [key, value] of Object.entries(elsewhere)) table.upsertKey('n2', key, value, 0)
  const held = new Map([
    [CERTIFICATE_RECORD, certificates],
    [PROGRESS_RECORD, progresses],
  ])
  const records = {
    get: (kind, key) => held.get(kind)?.[key] && { key, value: held.get(kind)[key] },
    list: (kind) => Object.entries(held.get(kind)).map(([key, value]) => ({ key, value })),
  }
  const config = load([...FLAGS, ...flags], yaml)
  const allowsWildcard = (name) => allowsWildcards || canPublishTxt(config, name)
  const sources = {
    config,
    table,
    records,
    allowsWildcard,
    namesInCertificateFiles: () => new Set(files),
  }
  return new OrderPlan({ ...sources, tenants: new TenantDirectory(tenants) }, NOW_MS)
}

/** The state of each name. */
const plan = (scene) =>
  Object.fromEntries(
    planOf(scene)
      .toDocuments()
      .map(({ name, state }) => [name, state]),
  )

const names = (scene) => [...planOf(scene).names.keys()].toSorted()

const SCENE = {
  flags: ['--upstream.tls.acme', '--upstream.public-url=https://agents.test:8001'],
  yaml: `proxy:
  hosts:
    - {host: app.shop.test, endpoint: shop}
    - {host: '*.preview.test', endpoint: 'pr-{1}'}
    - {host: own.shop.test, endpoint: own-tls}
    - {host: 10.0.0.1, endpoint: shop}
    - {host: app.localhost, endpoint: shop}`,
  online: ['shop', 'pr-7', 'a_b', 'a.b', '-a', 'own-tls', 'acme/wiki'],
  keys: { [hostKey('www.customer.test')]: 'shop', [tlsKey('own-tls')]: '' },
  tenants: [{ id: 'acme', domains: ['acme.test'] }],
}

test('OrderPlan: keeps ordering certificates for former hosts', () => {
  const flags = [...SCENE.flags, '--upstream.former-hosts=Old.test']
  expect(names({ flags })).toEqual(['agents.test', 'old.test'])
})

test('OrderPlan: collects names from the configuration, claimed hosts and online endpoints', () => {
  expect(names(SCENE)).toEqual([
    '7.preview.test',
    'agents.test',
    'app.shop.test',
    'pr-7.piko.test',
    'shop.piko.test',
    'wiki.acme.test',
    'www.customer.test',
  ])
})

test('OrderPlan: a wildcard certificate replaces per-endpoint certificates, and nothing is ordered for hosts with certificate files', () => {
  expect(names({ ...SCENE, allowsWildcards: true, files: ['*.shop.test', 'agents.test'] })).toEqual(
    ['*.acme.test', '*.piko.test', '*.preview.test', 'www.customer.test'],
  )
})

test('OrderPlan: a domain without DNS delegation keeps getting one certificate per hostname', () => {
  const found = names({ ...SCENE, flags: ['--acme.dns.bind-addr=:53'] })
  expect(found.filter((name) => /piko|acme/.test(name))).toEqual(['*.piko.test', 'wiki.acme.test'])
  const flags = ['--acme.dns.bind-addr=:53', '--acme.dns.domains=ACME.test.,piko.test']
  expect(names({ ...SCENE, flags })).toEqual(
    expect.arrayContaining(['*.acme.test', '7.preview.test']),
  )
})

const aged = (days) => ({ ...withLifetime(90 - days), notBeforeMs: NOW_MS - days * DAY_MS })

test.each([
  ['has failed twice', { failures: 2 }, undefined, []],
  ['has failed three times', { failures: 3 }, undefined, ['shop.piko.test']],
  ['waits for a day', { failures: 1, retryMs: NOW_MS + DAY_MS }, undefined, ['shop.piko.test']],
  ['fails with 16 days left', { failures: 9 }, aged(74), []],
  ['fails with 15 days left', { failures: 9 }, aged(75), ['shop.piko.test']],
])(
  'OrderPlan: decides whether to fall back to per-hostname certificates when the ' +
    'wildcard order %s',
  (_, facts, certificate, single) => {
    const certificates = certificate && { '*.piko.test': certificate }
    const replacesMs = certificate?.notAfterMs ?? 0
    const progresses = { '*.piko.test': progress({ ...facts, replacesMs }) }
    const scene = { online: ['shop'], allowsWildcards: true, certificates, progresses }
    expect(names(scene)).toEqual(['*.piko.test', ...single])
  },
)

test.each([
  ['neither the nodes nor the CA find records', { dnsAnswers: [] }, 3, false],
  ['only the nodes find no records', { dnsAnswers: [] }, 0, true],
  ['only the delegation is missing', { dnsAnswers: ['a'] }, 3, true],
  ['the records have just changed', { dnsChangedMs: NOW_MS - 899_999 }, 0, false],
  ['the records changed 15 minutes ago', { dnsChangedMs: NOW_MS - 900_000 }, 0, true],
])(
  'OrderPlan: decides on the wildcard fallback when %s',
  (_, dns, failedValidations, fallsBack) => {
    const progresses = {
      '*.piko.test': progress({ failures: 3, ...dns }),
      'piko.test': progress({ failedValidations }),
    }
    const scene = { online: ['shop'], allowsWildcards: true, progresses }
    expect(names(scene).includes('shop.piko.test')).toBe(fallsBack)
  },
)

test('OrderPlan: lists hostnames that cannot get a certificate, but alerts only on those that previously had a certificate', () => {
  const scene = {
    yaml: "proxy: {hosts: [{host: '*.all.test', endpoint: a}]}",
    online: ['my_app', '-a', 'no.host'],
    keys: { [hostKey('*.customer.test')]: 'my_app' },
    certificates: { '*.all.test': withLifetime(1) },
  }
  expect(plan(scene)).toEqual({
    '*.all.test': 'ineligible',
    '*.customer.test': 'ineligible',
    '-a.piko.test': 'ineligible',
    'my_app.piko.test': 'ineligible',
  })
  expect(planOf(scene).listCertificates()).toMatchObject([{ automatic: { name: '*.all.test' } }])
  expect(Object.values(plan({ ...scene, allowsWildcards: true }))).not.toContain('ineligible')
})

test('OrderPlan: orders no new certificate for a TCP endpoint unless some node may serve it over HTTP', () => {
  const online = ['ssh', 'mixed', 'issued', 'lapsed', 'tried']
  const marks = Object.fromEntries(online.map((id) => [tcpKey(id), 'true']))
  const scene = {
    online,
    keys: { ...marks, [hostKey('claimed.test')]: 'ssh' },
    elsewhere: { [endpointKey('mixed')]: '1' },
    certificates: { 'issued.piko.test': withLifetime(1) },
    progresses: {
      'lapsed.piko.test': progress({ replacesMs: NOW_MS - 1, failures: 9 }),
      'tried.piko.test': progress({ failures: 1 }),
    },
  }
  expect(names(scene)).toEqual([
    'claimed.test',
    'issued.piko.test',
    'lapsed.piko.test',
    'mixed.piko.test',
  ])
})

test('OrderPlan: lists exactly the certificates that clients need, including expired ones', () => {
  const listed = planOf({
    online: ['fine', 'lapsed', 'new', 'stuck'],
    certificates: { 'fine.piko.test': withLifetime(90), 'gone.piko.test': withLifetime(1) },
    progresses: {
      'lapsed.piko.test': progress({ replacesMs: NOW_MS - 1, failures: 1, error: 'down' }),
      'new.piko.test': progress({ failures: 2 }),
      'stuck.piko.test': progress({ failures: 3 }),
    },
  }).listCertificates()
  expect(listed).toMatchObject([
    { automatic: { name: 'fine.piko.test', isOrderPending: true } },
    { automatic: { isOrderPending: false, error: 'down' }, validity: { expiresMs: NOW_MS - 1 } },
    { automatic: { isOrderPending: true }, validity: undefined },
    { automatic: { isOrderPending: false }, validity: undefined },
  ])
})

test('OrderPlan: includes the login host even though it has no endpoint', () => {
  const login = ['--proxy.login.issuer=https://localhost', '--proxy.login.client-id=piko']
  const flags = [...login, `--cluster.secret=${'s'.repeat(32)}`]
  expect(names({ flags })).toEqual(['piko-login.piko.test'])
  expect(names({ flags, allowsWildcards: true })).toEqual(['*.piko.test'])
})

test('OrderPlan: configured hostnames use the weekly certificate budget first, and the budget never defers configured hostnames or renewals', () => {
  const scene = {
    yaml: 'proxy: {hosts: [{host: www.piko.test, endpoint: a}]}',
    online: ['a', 'b', 'old'],
    certificates: { 'old.piko.test': withLifetime(1) },
    progresses: {
      'gone.piko.test': progress(),
      'earlier.piko.test': progress({ admittedMs: NOW_MS - WEEK_MS }),
      'staged.piko.test': progress({ directory: 'https://localhost/staging' }),
    },
  }
  const sure = { 'old.piko.test': 'valid', 'www.piko.test': 'pending', 'b.piko.test': 'deferred' }
  const within = (budget) => plan({ ...scene, flags: [`--acme.weekly-budget=${budget}`] })
  expect(within(3)).toEqual({ ...sure, 'a.piko.test': 'pending' })
  expect(within(0)).toEqual({ ...sure, 'a.piko.test': 'deferred' })
})

test("OrderPlan: a tenant may use half of a shared domain's certificate rate limit", () => {
  const tenants = ['x', 'y'].map((id) => ({ id, domains: [`${id}.piko.test`] }))
  const online = ['x/a', 'x/b', 'x/c', 'y/a']
  expect(plan({ flags: ['--acme.weekly-budget=4'], tenants, online })).toMatchObject({
    'b.x.piko.test': 'pending',
    'c.x.piko.test': 'deferred',
    'a.y.piko.test': 'pending',
  })
})

const SHARING = ['--sharing.enabled']
const numbered = (count, toName) => Array.from({ length: count }, (_, i) => toName(i))

test.each([
  ['one account', 5, SHARING, (i) => `${i % 2 ? 'public' : 'private'}-ann--${i}--pw`],
  ['many accounts', 20, SHARING, (i) => `public-user${i}--web`],
  ['ordinary endpoints, without sharing', 40, [], (i) => `public-ann--${i}`],
])('OrderPlan: of 100 new names of %s, %i are ordered', (_, count, flags, toName) => {
  const states = Object.values(plan({ flags, online: numbered(100, toName) }))
  expect(states.filter((state) => state === 'pending')).toHaveLength(count)
})

test("OrderPlan: an account's stopped shares count against its quota, also under a host rule", () => {
  const yaml = "proxy: {hosts: [{host: '*.ann.piko.test', endpoint: 'public-ann--{1}'}]}"
  const progresses = Object.fromEntries(numbered(5, (i) => [`pr${i}.ann.piko.test`, progress()]))
  const online = ['public-ann--web', 'public-bob--web']
  expect(plan({ flags: SHARING, yaml, progresses, online })).toMatchObject({
    'public-ann--web.piko.test': 'deferred',
    'public-bob--web.piko.test': 'pending',
  })
  const monitored = planOf({ flags: SHARING, yaml, progresses, online }).listCertificates()
  expect(monitored.map(({ automatic }) => automatic.name)).not.toContain(
    'public-ann--web.piko.test',
  )
})

test("OrderPlan: hosts that a share claims count against its account's quota", () => {
  const progresses = { 'stopped.piko.test': progress({ account: 'ann' }) }
  const keys = Object.fromEntries(
    numbered(9, (i) => [hostKey(`h${i}.piko.test`), 'public-ann--web']),
  )
  const states = Object.values(plan({ flags: SHARING, progresses, keys }))
  expect(states.filter((state) => state === 'pending')).toHaveLength(4)
})

test.each([
  [[], ['public-ann--web.shares.test', 'shop.piko.test']],
  [['--acme.dns.bind-addr=:53'], ['*.piko.test', '*.shares.test']],
  [
    ['--acme.dns.bind-addr=:53', '--acme.dns.domains=piko.test'],
    ['*.piko.test', 'public-ann--web.shares.test'],
  ],
])('OrderPlan: only shares get names on the share domain, with %j', (dnsFlags, expected) => {
  const flags = [...SHARING, '--sharing.domain=shares.test', ...dnsFlags]
  const keys = { [hostKey('ann.test')]: 'public-ann--web', [hostKey('a.shares.test')]: 'shop' }
  expect(names({ flags, keys, online: ['shop', 'public-ann--web'] })).toEqual(expected)
})

test("OrderPlan: reserved labels are not ordered from Let's Encrypt", () => {
  const flags = ['--acme.directory=https://acme-v02.api.letsencrypt.org/directory']
  const online = ['qa--app', 'h---a', 'xn--0', 'dev--app', 'xn--bcher-kva']
  expect(names({ flags, online })).toEqual(['dev--app.piko.test', 'xn--bcher-kva.piko.test'])
  expect(planOf({ flags, online: ['qa--app'] }).toDocuments()).toMatchObject([
    { state: 'ineligible', last_error: expect.stringContaining('third and fourth') },
  ])
  expect(plan({ flags, online, allowsWildcards: true })).toEqual({ '*.piko.test': 'pending' })
  expect(names({ online })).toHaveLength(online.length)
})

test('OrderPlan: failing orders for shares do not defer other endpoints', () => {
  const shares = numbered(FAILING_NAMES_MAX, (i) => `public-user${i}--web`)
  const progresses = Object.fromEntries(
    shares.map((id) => [`${id}.piko.test`, progress({ failures: 1 })]),
  )
  const states = plan({ flags: SHARING, progresses, online: [...shares, 'shop'] })
  expect(states['shop.piko.test']).toBe('pending')
})

test.each([
  [FAILING_NAMES_MAX - 1, 'pending'],
  [FAILING_NAMES_MAX, 'deferred'],
])(
  "OrderPlan: when orders fail for %i of a tenant's claimed hosts, the order for " +
    'its next hostname is %s',
  (count, state) => {
    const failing = Array.from({ length: count }, (_, i) => `made-up-${i}.test`)
    const claims = [...failing, 'next.test'].map((host) => [hostKey(host), keyOf('x/a')])
    const keys = { ...Object.fromEntries(claims), [hostKey('other.test')]: keyOf('y/a') }
    const progresses = Object.fromEntries(failing.map((name) => [name, progress({ failures: 1 })]))
    expect(plan({ keys, progresses })).toMatchObject({
      'next.test': state,
      'other.test': 'pending',
    })
  },
)

test.each([
  ['in the last third of its lifetime without ARI', {}, 60],
  ['when ARI suggests', { renewMs: NOW_MS + 10 * DAY_MS }, 10],
  [
    'after a delay, if the renewal window is still open',
    { renewMs: 0, urgentMs: NOW_MS + DAY_MS / 2 },
    0.25,
  ],
  ['immediately, if the renewal window has passed', { renewMs: 0, urgentMs: 1 }, 0],
  [
    'after an hour, on the third urgent renewal in a row',
    { renewMs: 0, urgentMs: 1, urgentRenewals: 2 },
    1 / 24,
  ],
  [
    'at most four times a day after repeated urgent renewals',
    { renewMs: 0, urgentMs: 1, urgentRenewals: 3 },
    0.25,
  ],
  ['before it expires, whatever ARI suggests', { renewMs: NOW_MS + 100 * DAY_MS }, 75],
  ['after the delay that follows a failure', { retryMs: NOW_MS + 70 * DAY_MS }, 70],
  [
    'on time, although its finished order is still saved',
    { replacesMs: 0, orderUrl: 'https://localhost/1' },
    60,
  ],
])('getOrderDueAtMs: a certificate is renewed %s', (_, facts, days) => {
  const certificate = withLifetime(90)
  const saved = progress({ replacesMs: certificate.notAfterMs, ...facts })
  expect(getOrderDueAtMs(computeStatus(directory, certificate, saved))).toBe(NOW_MS + days * DAY_MS)
})

test('getOrderDueAtMs: a certificate valid for less than 10 days is renewed at half its lifetime', () => {
  expect(getOrderDueAtMs(computeStatus(directory, withLifetime(6), undefined))).toBe(
    NOW_MS + 3 * DAY_MS,
  )
})

test.each([
  [['--proxy.tls.acme'], 'requires state_dir or state_url'],
  [[...FLAGS, '--cluster.join=127.0.0.1:1'], 'requires cluster.secret'],
  [[...FLAGS, '--acme.challenges=dns-01'], 'dns-01 challenge requires dns.bind_addr'],
  [[...FLAGS, '--acme.dns.bind-addr=:53', '--acme.dns.hook=/bin/true'], '"bind_addr" cannot be'],
  [[...FLAGS, '--acme.dns.bind-addr=:8000'], 'cannot both listen on port 8000'],
  [[...FLAGS, '--acme.dns.bind-addr=:53', '--acme.dns.domains=*.a.test'], 'must be a DNS name'],
  [[...FLAGS, '--acme.dns.bind-addr=:53', '--acme.dns.name-server=10.0.0.1'], 'must be a DNS name'],
  [[...FLAGS, '--acme.dns.domains=a.test'], 'require "bind_addr"'],
  [['--acme.dns.bind-addr=:53'], 'requires acme.dns.domains'],
  [[...FLAGS, '--acme.external-account.key-id=a'], '"hmac_key" is required'],
  [[...FLAGS, '--acme.email=a@b.test,c@d.test'], 'must be a single email address'],
])('acme: rejects the settings %j', (argv, text) => {
  expect(() => load(argv)).toThrow(text)
})
