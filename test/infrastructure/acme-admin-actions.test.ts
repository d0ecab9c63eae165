import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { expect, test } from 'vitest'
import { CERTIFICATE_RECORD, PROGRESS_RECORD } from '#server/features/acme/records.ts'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { startMember } from '../support/piko/cluster.ts'
import { eventually } from '../support/runner/eventually.ts'
import { HttpService } from '../support/http/http-service.ts'
import { Pebble, PEBBLE_SKIP_REASON, problem } from '../support/tls/pebble.ts'
import { startAgent } from '../support/piko/piko.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** What operators can ask of automatic certificates. */

skipTestsIf(PEBBLE_SKIP_REASON)

const WILDCARD = '*.piko.test'
const params = { name: WILDCARD }
const HOUR_MS = 3_600_000

const flagsOf = (pebble, folder = makeStateDir()) => [
  `--acme.directory=${pebble.directory}`,
  `--acme.root-cas=${pebble.directoryCa}`,
  `--acme.resolver=${pebble.dnsServer}`,
  `--state-dir=${folder}`,
  `--proxy.public-url=https://${WILDCARD}`,
  '--proxy.tls.acme',
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
]
const byDns = ({ hook }) => [`--acme.dns.hook=${hook}`, '--acme.dns.delay=0']
const joining = ({ addresses }) => `--cluster.join=${formatHostPort(addresses.gossip)}`
const recordsOf = (node) => node.server.components.records
const admin = async (node, ...words) => runPiko(['certificate', ...words, atNode(node)])
const refusing = (reply) => async (request, pass) =>
  request.resource === 'order-plz' ? reply : pass()
const BROKEN = problem(500, { type: 'serverInternal', detail: 'broken' })

async function shows(node, facts, name = WILDCARD) {
  await eventually(async () => {
    const { certificates } = await new ApiClient(node).get('listCertificates')
    expect(certificates.find((one) => one.name === name)).toMatchObject(facts)
  })
}

async function servedKey({ addresses }, { rootPem: ca }) {
  const socket = connect({ ...addresses.proxy, servername: 'a.piko.test', ca })
  await once(socket, 'secureConnect')
  const key = socket.getPeerX509Certificate().publicKey.export({ format: 'jwk' }).x
  socket.destroy()
  return key
}

/** The name fails once, and then waits as it would after many failures. */
async function failForLong(node) {
  await shows(node, { state: 'failing' })
  const { value, expiresAtMs } = recordsOf(node).get(PROGRESS_RECORD, WILDCARD)
  const later = { ...value, failures: 7, retryMs: Date.now() + HOUR_MS }
  await recordsOf(node).put(PROGRESS_RECORD, WILDCARD, later, expiresAtMs)
}

test('renew skips the failure backoff on any node, and renewing a valid certificate replaces its key', async () => {
  const pebble = await Pebble.start()
  pebble.intercept = refusing(BROKEN)
  const n1 = await startMember('n1', [...flagsOf(pebble), ...byDns(pebble)])
  await failForLong(n1)
  const n2 = await startMember('n2', [...flagsOf(pebble), ...byDns(pebble), joining(n1)])
  await shows(n2, { failures: 7 })
  pebble.intercept = undefined
  expect(await admin(n2, 'renew', '*.PIKO.test')).toMatchObject({ code: 0, stderr: '' })
  await shows(n1, { state: 'valid', failures: 0 })
  const first = await servedKey(n1, pebble)

  await new ApiClient(n1).get('renewCertificate', { params })
  await eventually(async () => expect(await servedKey(n2, pebble)).not.toBe(first))
  expect(pebble.orderCount()).toBe(2)
  const unknown = await admin(n1, 'renew', 'shop.piko.test')
  expect(unknown.stderr).toContain('no automatic certificate for "shop.piko.test"; *.piko.test cov')
})

test('a renew request made during a failing attempt is not lost, and starts a new order', async () => {
  const pebble = await Pebble.start()
  let fail
  pebble.intercept = async ({ resource }, pass) =>
    resource === 'finalize-order' && fail === undefined
      ? new Promise((resolve) => (fail = resolve))
      : pass()
  const node = await startMember('n1', [...flagsOf(pebble), ...byDns(pebble)])
  await eventually(() => expect(fail).toBeDefined())
  await new ApiClient(node).get('renewCertificate', { params })
  fail(problem(503, { type: 'serverInternal', detail: 'later', retryAfter: '3000' }))
  await shows(node, { state: 'valid' })
  expect(pebble.orderCount()).toBe(2)
})

test('a config change resets the failure backoff but not a CA rate limit, which renew overrides with a warning', async () => {
  const pebble = await Pebble.start()
  const flags = [...flagsOf(pebble), ...byDns(pebble)]
  pebble.intercept = refusing(BROKEN)
  const first = await startMember('n1', flags)
  await failForLong(first)
  await first.stop()

  const limit = problem(429, { type: 'rateLimited', detail: 'too many', retryAfter: '7200' })
  pebble.intercept = refusing(limit)
  const second = await startMember('n1', [...flags, '--acme.email=one@piko.test'])
  await shows(second, { failures: 8, last_error: expect.stringContaining('too many') })
  await second.stop()

  pebble.intercept = undefined
  const hosts = 'proxy: {hosts: [{host: app.other.test, endpoint: shop}]}'
  const third = await startMember('n1', [...flags, '--acme.email=two@piko.test'], hosts)
  await shows(third, { state: 'valid' }, 'app.other.test')
  await shows(third, { failures: 8 })
  const { stderr } = await admin(third, 'renew', WILDCARD)
  expect(stderr).toMatch(/warning: the CA is rate-limiting orders until .* too many/)
  await shows(third, { state: 'valid' })
})

test('the revoke action revokes and replaces a certificate, even after the ACME account was replaced', async () => {
  const pebble = await Pebble.start()
  const node = await startMember('n1', [...flagsOf(pebble), ...byDns(pebble)])
  await shows(node, { state: 'valid' })
  const api = new ApiClient(node)
  const [first, before] = [await servedKey(node, pebble), await api.get('listCertificates')]
  const stored = [CERTIFICATE_RECORD, PROGRESS_RECORD].map((kind) => [
    kind,
    recordsOf(node).get(kind, WILDCARD),
  ])
  const { raw } = new X509Certificate(stored[0][1].value.chain)

  const { account_url: url } = await api.get('replaceAcmeAccount')
  expect(url).not.toBe(before.account_url)
  expect(await api.get('listCertificates')).toMatchObject({ account_url: url })

  pebble.intercept = async ({ resource }, pass) => (resource === 'revoke-cert' ? BROKEN : pass())
  expect((await admin(node, 'revoke', WILDCARD)).stderr).toContain('serverInternal: broken')
  pebble.intercept = undefined
  expect(await admin(node, 'revoke', WILDCARD, '--reason=superseded')).toMatchObject({ code: 0 })
  const { payload } = pebble.requests.findLast(({ resource }) => resource === 'revoke-cert')
  expect(payload).toEqual({ certificate: raw.toString('base64url'), reason: 4 })
  await eventually(async () => expect(await servedKey(node, pebble)).not.toBe(first))
  expect(pebble.orderCount()).toBe(2)

  // A backup brings the revoked certificate back, and its renewal fails.
  await shows(node, { state: 'valid' })
  pebble.intercept = refusing(BROKEN)
  for (const [kind, { value, expiresAtMs }] of stored.toReversed()) {
    await recordsOf(node).put(kind, WILDCARD, value, expiresAtMs)
  }
  await shows(node, { state: 'failing', revoked: expect.any(String) })
  await eventually(async () => {
    expect(JSON.stringify(await api.get('listProblems'))).toContain('*.piko.test was revoked at')
  })
})

test('renew orders a certificate that the weekly budget had deferred, and revoke deletes an unused certificate', async () => {
  const pebble = await Pebble.start()
  const own = [`--proxy.bind-addr=127.0.0.1:${pebble.tlsPort}`, '--acme.weekly-budget=0']
  const node = await startMember('n1', [...flagsOf(pebble), ...own])
  const service = await HttpService.start((_, response) => response.end())
  const agent = await startAgent(node.addresses.upstream, service, { endpointId: 'shop' })
  const [api, name] = [new ApiClient(node), 'shop.piko.test']
  await shows(node, { state: 'deferred' }, name)
  const { warnings } = await api.get('renewCertificate', { params: { name } })
  expect(warnings).toEqual([expect.stringContaining('weekly budget of 0')])
  await shows(node, { state: 'valid' }, name)

  await agent.stop()
  await eventually(async () => {
    const { certificates } = await api.get('listCertificates')
    expect(certificates[0].next_attempt).toBeUndefined()
  })
  expect((await admin(node, 'renew', name)).stderr).toContain('shop.piko.test is not in use')
  const revoked = await api.get('revokeCertificate', { params: { name }, body: {} })
  expect(revoked).toMatchObject({ next: 'removal' })
  expect((await api.get('listCertificates')).certificates).toEqual([])
})
