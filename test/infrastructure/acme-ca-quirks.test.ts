import { readFileSync } from 'node:fs'
import { beforeAll, expect, test, vi } from 'vitest'
import { ClientTls } from '#io/net/tls/client-tls.ts'
import { AccountManager } from '#server/features/acme/ordering/account-manager.ts'
import { AcmeAccount } from '#server/features/acme/protocol/acme-account.ts'
import {
  ACCOUNT_RECORD,
  CERTIFICATE_RECORD,
  PROGRESS_RECORD,
} from '#server/features/acme/records.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { Pebble, PEBBLE_SKIP_REASON, problem } from '../support/tls/pebble.ts'
import { startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** The habits of other authorities, which the proxy before Pebble adds, against a whole node. */

skipTestsIf(PEBBLE_SKIP_REASON)

const NAME = 'piko.test'
const { signal } = new AbortController()
const SLOWLY = { timeout: WAIT_TIMEOUT_MS, interval: 100 }

let pebble: Pebble

beforeAll(async () => {
  if (PEBBLE_SKIP_REASON !== undefined) return undefined
  return startShared(async () => void (pebble = await Pebble.start({ badNoncePercent: 0 })))
})

/** A node that wants one certificate, and what a habit may do to it. */
class Fixture {
  /** The errors that the list has shown. */
  readonly causes = []
  private readonly folder = makeStateDir()
  node

  async start() {
    this.node = await startServer([
      '--cluster.node-id=n1',
      `--acme.directory=${pebble.directory}`,
      `--acme.root-cas=${pebble.directoryCa}`,
      `--acme.resolver=${pebble.dnsServer}`,
      `--state-dir=${this.folder}`,
      `--proxy.public-url=https://${NAME}`,
      '--proxy.tls.acme',
      `--proxy.bind-addr=127.0.0.1:${pebble.tlsPort}`,
      `--proxy.redirect-addr=127.0.0.1:${pebble.httpPort}`,
    ])
  }

  get records() {
    return this.node.server.components.records
  }

  get account() {
    return this.records.list(ACCOUNT_RECORD)[0].value
  }

  get progress() {
    return this.records.get(PROGRESS_RECORD, NAME)?.value
  }

  get authority() {
    return new AccountManager(this.node.server.components, this.node.log)
  }

  async list() {
    return new ApiClient(this.node).get('listCertificates')
  }

  async deactivateAccount() {
    const { key: accountKey, url } = this.account
    const tls = new ClientTls({ rootCas: readFileSync(pebble.directoryCa) })
    const account = new AcmeAccount({ directory: pebble.directory, tls, accountKey })
    await account.post(url, { status: 'deactivated' }, signal)
  }

  /** Waits for so many failures, and skips the pause after each, except perhaps the last. */
  async fails(count, { stays = false }) {
    for (let failures = 1; failures <= count; failures++) {
      await vi.waitUntil(() => this.progress?.failures === failures, SLOWLY)
      this.causes.push((await this.list()).certificates[0].last_error)
      if (stays && failures === count) return
      await this.records.put(PROGRESS_RECORD, NAME, { ...this.progress, retryMs: Date.now() })
    }
  }
}

const count = (name) => pebble.requests.filter(({ resource }) => resource === name).length
const isFirstOrder = () => pebble.orderCount() === 1
const isAdvice = (resource) => resource.includes('-ari-')
const outage = () => problem(503, { type: 'serverInternal', detail: 'back soon' })
const inMinutes = (least, most) =>
  expect.toSatisfy((time) => {
    const minutes = (Date.parse(time) - Date.now()) / 60_000
    return minutes > least && minutes <= most
  })

function changed(response, change, retryAfter) {
  const resource = JSON.parse(response.body)
  const headers = { ...response.headers, ...(retryAfter && { 'retry-after': retryAfter }) }
  return { ...response, headers, body: JSON.stringify({ ...resource, ...change(resource) }) }
}

const processing = () => ({ status: 'processing', certificate: undefined })
const times = (length, cause) => Array.from({ length }, () => cause)

/**
 * `habit` gets the fixture, and what an interceptor gets. `causes` are the errors of the attempts
 * that fail. `shows` is the end, which is a valid certificate by default.
 */
const HABITS = {
  'is still issuing while the node restarts': {
    habit: async (_, { resource }, pass) =>
      resource === 'finalize-order' ? changed(await pass(), processing, '600') : pass(),
    meanwhile: async (fixture) => {
      await vi.waitUntil(() => count('finalize-order') === 1, SLOWLY)
      await fixture.node.stop()
      await fixture.start()
    },
    orders: 1,
  },
  'issues, drops the response, and then has a long outage': {
    habit: async ({ causes }, { resource }, pass) => {
      if (resource === 'finalize-order') return pass().then(() => 'drop')
      return count('finalize-order') > 0 && causes.length < 4 ? outage() : pass()
    },
    causes: [/no answer/, ...times(3, /503/)],
    orders: 1,
  },
  'always fails to finalize the first order': {
    habit: (_, { resource }, pass) =>
      resource === 'finalize-order' && isFirstOrder() ? outage() : pass(),
    causes: times(3, /back soon/),
    orders: 2,
  },
  'leaves a failed challenge pending': {
    habit: async (_, { resource }, pass) => {
      if (resource === 'chalZ' && isFirstOrder()) return { status: 200, body: '{}' }
      if (resource !== 'authZ' || !isFirstOrder() || count('chalZ') === 0) return pass()
      const failed = { status: 'processing', error: { detail: 'port 443 is closed' } }
      const change = ({ challenges }) => ({
        challenges: challenges.map((one) => ({
          ...one,
          ...(one.type === 'tls-alpn-01' && failed),
        })),
      })
      return changed(await pass(), change, '86400')
    },
    causes: [/could not validate piko.test: port 443 is closed/],
    orders: 2,
    check: ({ progress }) => {
      expect(progress.challenge).toBe('http-01')
      expect(pebble.requests.map(({ payload }) => payload)).toContainEqual({
        status: 'deactivated',
      })
    },
  },
  'sends a Retry-After of one day while issuing': {
    habit: async (_, { resource }, pass) =>
      resource === 'finalize-order' ? changed(await pass(), processing, '86400') : pass(),
    orders: 1,
  },
  'has lost the authorization of a pending order': {
    habit: (_, { resource }, pass) =>
      resource === 'authZ' && isFirstOrder()
        ? problem(404, { type: 'malformed', detail: 'no such authorization' })
        : pass(),
    causes: [/no such authorization/],
    orders: 2,
  },
  'deactivates the account': {
    habit: async (fixture, { resource }, pass) => {
      if (resource === 'authZ' && isFirstOrder()) await fixture.deactivateAccount()
      return pass()
    },
    orders: 2,
    accounts: 2,
  },
  'deactivates every account': {
    habit: async (fixture, { resource }, pass) => {
      if (resource === 'order-plz') await fixture.deactivateAccount().catch(() => {})
      return pass()
    },
    causes: [
      /deactivated/,
      ...times(2, /the replacement ACME account is also unusable; .*deactivated/),
    ],
    shows: { state: 'failing' },
    orders: 0,
    accounts: 2,
  },
  'denies the name to a valid account': {
    habit: (_, { resource }, pass) =>
      resource === 'order-plz'
        ? problem(403, { type: 'unauthorized', detail: 'not yours' })
        : pass(),
    causes: [/not yours/],
    shows: { state: 'failing' },
    orders: 0,
  },
  'is down while the operator replaces the account': {
    habit: async (fixture, { resource }, pass) => {
      if (resource !== 'authZ' || !isFirstOrder()) return pass()
      expect(await fixture.authority.replaceAccount(signal)).toBe(fixture.account.url)
      return outage()
    },
    causes: [/back soon/],
    orders: 2,
    accounts: 2,
    check: () => {
      const read = pebble.requests.filter(({ resource }) => resource === 'my-order')
      expect(new Set(read.map(({ path }) => path)).size).toBe(1)
    },
  },
  'revokes a new certificate': {
    habit: async (fixture, { resource }, pass) => {
      if (!isAdvice(resource) || !isFirstOrder()) return pass()
      const { chain, key } = fixture.records.get(CERTIFICATE_RECORD, NAME).value
      await (await fixture.authority.getClient()).revoke(chain, key, 0, signal)
      return pass()
    },
    issued: 2,
    orders: 2,
  },
  'always suggests immediate renewal': {
    habit: async (_, { resource }, pass) => {
      const suggestedWindow = { start: new Date(0), end: new Date(1_000) }
      const advice = () => ({ suggestedWindow, explanationURL: 'https://ca.test/incident' })
      return isAdvice(resource) ? changed(await pass(), advice) : pass()
    },
    issued: 2,
    shows: { next_attempt: inMinutes(5, 10), explanation_url: 'https://ca.test/incident' },
    orders: 2,
  },
  'rate-limits new orders': {
    habit: (_, { resource }, pass) =>
      resource === 'order-plz'
        ? problem(429, { type: 'rateLimited', detail: 'too many', retryAfter: '86400' })
        : pass(),
    causes: [/rateLimited: too many/],
    shows: { state: 'failing', next_attempt: inMinutes(1_430, 1_441) },
    orders: 0,
    check: ({ progress }) => expect([progress.isLimited, count('order-plz')]).toEqual([true, 1]),
  },
}

test.each(Object.entries(HABITS))('a node copes with a CA that %s', async (_, row) => {
  const { habit, causes = [], shows = {}, issued = 1, orders, accounts = 1 } = row
  const fixture = new Fixture()
  pebble.requests.length = 0
  pebble.orders.length = 0
  pebble.intercept = (request, pass) => habit(fixture, request, pass)
  await fixture.start()
  await row.meanwhile?.(fixture)
  const stays = shows.state === 'failing'
  await fixture.fails(causes.length, { stays })
  if (!stays) await fixture.node.log.logged('certificate issued', issued)
  await vi.waitFor(async () => {
    const certificates = [{ name: NAME, state: 'valid', ...shows }]
    expect(await fixture.list()).toMatchObject({ account_url: fixture.account.url, certificates })
  }, SLOWLY)
  expect(fixture.causes).toEqual(causes.map((cause) => expect.stringMatching(cause)))
  expect(pebble.orderCount()).toBe(orders)
  const created = pebble.requests.filter(({ payload }) => payload?.termsOfServiceAgreed)
  expect(created).toHaveLength(accounts)
  row.check?.(fixture)
})
