import { once } from 'node:events'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { get } from 'node:https'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { connect, createSecureContext } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ACCOUNT_RECORD } from '#server/features/acme/records.ts'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { adminPage, metricOf, startMember } from '../support/piko/cluster.ts'
import { eventually, WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { HttpService } from '../support/http/http-service.ts'
import { Pebble, PEBBLE_SKIP_REASON, problem } from '../support/tls/pebble.ts'
import { startAgent, startAgentOf, type RunningServer } from '../support/piko/piko.ts'
import { repetitions } from '../support/runner/repetitions.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Which certificates nodes order, and what they do when the authority fails. */

skipTestsIf(PEBBLE_SKIP_REASON)

const WILDCARD = '*.piko.test'
const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'

function flagsOf(pebble: Pebble, folder = makeStateDir()) {
  return [
    `--acme.directory=${pebble.directory}`,
    `--acme.root-cas=${pebble.directoryCa}`,
    `--acme.resolver=${pebble.dnsServer}`,
    `--state-dir=${folder}`,
    `--proxy.public-url=https://${WILDCARD}`,
    '--proxy.tls.acme',
    SECRET,
  ]
}

const byDns = ({ hook }: Pebble) => [`--acme.dns.hook=${hook}`, '--acme.dns.delay=0']
const atTlsPort = ({ tlsPort }: Pebble) => `--proxy.bind-addr=127.0.0.1:${tlsPort}`
const joining = ({ addresses }: RunningServer) =>
  `--cluster.join=${formatHostPort(addresses.gossip)}`
const startService = async () => HttpService.start((_, response) => response.end('served'))

async function certificates(node: RunningServer) {
  return (await new ApiClient(node).get('listCertificates')).certificates
}

async function shows(node: RunningServer, name: string, facts: object) {
  // An order takes seconds.
  const slowly = { timeout: WAIT_TIMEOUT_MS, interval: 250 }
  return vi.waitFor(async () => {
    const found = (await certificates(node)).find((one) => one.name === name)
    expect(found).toMatchObject(facts)
    return found
  }, slowly)
}

/** The status of a request on a new connection, with full verification of the certificate. */
async function visit({ addresses }: RunningServer, { rootPem: ca }: Pebble, host: string) {
  const to = { ...addresses.proxy, servername: host, headers: { host }, ca, agent: false }
  const [response] = await once(get(to), 'response')
  return response.resume().statusCode
}

test.each([
  ['is down', () => 'drop' as const, /./],
  [
    'rate-limits orders',
    () => problem(429, { type: 'rateLimited', detail: 'too many', retryAfter: '7200' }),
    /rateLimited: too many/,
  ],
])('while the CA %s, the previous certificate stays in use', async (how, reply, cause) => {
  const [pebble, next] = await Promise.all([Pebble.start(), Pebble.start()])
  const folder = makeStateDir()
  const first = await startMember('n1', [...flagsOf(pebble, folder), ...byDns(pebble)])
  await shows(first, WILDCARD, { state: 'valid', source: 'settings', failures: 0 })
  await first.stop()

  // Another directory makes the order due at once, with a certificate that lasts the test.
  next.intercept = reply
  const flags = [...flagsOf(next, folder), ...byDns(next)]
  const node = await startMember('n1', flags)
  await startAgent(node.addresses.upstream, await startService(), { endpointId: 'shop' })
  const shown = await shows(node, WILDCARD, { state: 'failing', expires: expect.any(String) })
  expect(shown.last_error).toMatch(cause)
  expect(await visit(node, pebble, 'shop.piko.test')).toBe(200)
  expect(await metricOf(node, 'piko_acme_certificates{state="failing"}')).toBe(1)
  expect((await adminPage(node, '/ready')).status).toBe(200)
  expect((await adminPage(node, '/api/v1/events/recent')).text).toContain('certificate.failed')

  // Neither a restart nor another node shortens the pause.
  await node.stop()
  const again = await startMember('n1', flags)
  const other = await startMember('n2', [...flagsOf(next), ...byDns(next), joining(again)])
  const [firstMs, dueMs] = [next.requests[0].timeMs, Date.parse(shown.next_attempt)]
  if (how === 'is down') {
    next.intercept = undefined
    await shows(other, WILDCARD, { state: 'valid', failures: 0 })
    expect(dueMs - firstMs).toBeGreaterThanOrEqual(5_000)
    expect(next.orders[0].timeMs).toBeGreaterThanOrEqual(dueMs)
    await eventually(async () => expect(await visit(other, next, 'a.piko.test')).toBe(502))
    expect([pebble.orderCount(), next.orderCount()]).toEqual([1, 1])
  } else {
    expect(dueMs - firstMs).toBeGreaterThanOrEqual(7_200_000)
    await shows(other, WILDCARD, shown)
    // The failure of a further name proves that a node has held the lease since.
    const hosts = 'proxy: {hosts: [{host: app.other.test, endpoint: shop}]}'
    await startMember('n3', [...flagsOf(next), ...byDns(next), joining(again)], hosts).then((n3) =>
      shows(n3, 'app.other.test', { state: 'failing' }),
    )
    expect(next.requests).toHaveLength(2)
  }
})

test('certificates are only ordered for online endpoints, within a weekly budget that survives restarts', async () => {
  const pebble = await Pebble.start()
  const folder = makeStateDir()
  const flags = [...flagsOf(pebble, folder), atTlsPort(pebble), '--acme.weekly-budget=2']
  const hosts = 'proxy: {hosts: [{host: a.blocked.test, endpoint: shop}]}'
  const node = await startMember('n1', flags, hosts)
  const secureContext = createSecureContext({ ca: pebble.rootPem })
  for (let round = 0; round < repetitions(4); round++) {
    const hellos = Array.from({ length: 50 }, async (_, i) => {
      const to = { ...node.addresses.proxy, servername: `x${round}-${i}.piko.test` }
      const socket = connect({ ...to, secureContext })
      await expect(once(socket, 'secureConnect')).rejects.toHaveProperty('code')
      socket.destroy()
    })
    await Promise.all(hellos)
  }

  const service = await startService()
  await startAgentOf(node.addresses.upstream, service, {
    endpointIds: ['shop', 'no_label', 'Wiki'],
  })
  await shows(node, 'shop.piko.test', { state: 'valid', source: 'endpoint' })
  await shows(node, 'wiki.piko.test', { state: 'valid' })
  await shows(node, 'a.blocked.test', {
    state: 'failing',
    last_error: expect.stringMatching(/rejectedIdentifier/),
  })
  expect(await visit(node, pebble, 'shop.piko.test')).toBe(200)
  await node.stop()

  const again = await startMember('n1', flags)
  await startAgentOf(again.addresses.upstream, service, { endpointIds: ['shop', 'blog'] })
  const deferred = await shows(again, 'blog.piko.test', { state: 'deferred' })
  expect(deferred.last_error).toMatch(/weekly budget of 2 .* piko\.test .*wildcard/)
  await again.log.entry('certificate deferred', ({ name }) => name === 'blog.piko.test')
  expect(await shows(again, 'wiki.piko.test', { state: 'valid' })).not.toHaveProperty(
    'next_attempt',
  )
  const ordered = pebble.orders.flatMap(({ names }) => names).toSorted()
  expect(ordered).toEqual(['shop.piko.test', 'wiki.piko.test'])
})

test('a failed challenge falls back to another challenge type', async () => {
  const pebble = await Pebble.start()
  const flags = [...flagsOf(pebble), `--proxy.redirect-addr=127.0.0.1:${pebble.httpPort}`]
  const node = await startMember('n1', [...flags, '--proxy.public-url=https://piko.test'])
  await shows(node, 'piko.test', { state: 'valid' })
  const types = node.log.fieldsOf('ordering certificate').map(({ challenge }) => challenge)
  expect(types).toEqual(['tls-alpn-01', 'http-01'])
})

test('HTTP-01 succeeds through a redirect to an HTTPS port that has no certificate yet', async () => {
  const pebble = await Pebble.start()
  const balancer = createHttpServer(({ url }, response) => {
    response.writeHead(301, { location: `https://piko.test:${pebble.tlsPort}${url}` }).end()
  })
  await once(balancer.listen(pebble.httpPort, '127.0.0.1'), 'listening')
  onTestFinished(() => balancer.close().closeAllConnections())
  const node = await startMember('n1', [
    ...flagsOf(pebble),
    atTlsPort(pebble),
    '--proxy.public-url=https://piko.test',
    '--acme.challenges=http-01',
    '--acme.profile=default',
    '--acme.preferred-chain=No Such Root',
    `--proxy.auth.hmac-secret-key=${'k'.repeat(32)}`,
  ])
  await shows(node, 'piko.test', { state: 'valid' })
  expect(await visit(node, pebble, 'piko.test')).toBe(401)
  expect(pebble.requests.map(({ payload }) => payload?.profile)).toContain('default')
  // The certificate is served at once, but the warning follows only when the write has finished.
  const warning = 'the CA does not offer the chain named in acme.preferred_chain'
  await node.log.logged(warning)
  expect(node.log.count(warning)).toBe(1)
})

test('a stored account without a URL is kept, and its URL is filled in', async () => {
  const pebble = await Pebble.start()
  const flags = [...flagsOf(pebble), ...byDns(pebble)]
  const node = await startMember('n1', flags)
  const { records } = node.server.components
  let before
  pebble.intercept = async ({ resource }, pass) => {
    if (resource !== 'certZ' || before !== undefined) return pass()
    before = records.list(ACCOUNT_RECORD)[0]
    await records.put(ACCOUNT_RECORD, before.key, { key: before.value.key })
    return pass()
  }
  await node.log.logged('certificate issued')
  await eventually(() => expect(records.list(ACCOUNT_RECORD)[0].value).toEqual(before.value))
})

test('another node completes the order of a stopped node, and later renews the certificate', async () => {
  const pebble = await Pebble.start({ lifetimeSeconds: 12 })
  pebble.intercept = async ({ resource }, pass) =>
    resource === 'finalize-order' ? new Promise(() => {}) : pass()
  const n1 = await startMember('n1', [...flagsOf(pebble), ...byDns(pebble)])
  await eventually(() => expect(pebble.requests.at(-1)?.resource).toBe('finalize-order'))
  const n2 = await startMember('n2', [...flagsOf(pebble), ...byDns(pebble), joining(n1)])
  pebble.intercept = undefined
  await n1.stop()
  await n2.log.logged('certificate issued', 2)
  expect(pebble.orders.slice(0, 2).map(({ replaces }) => replaces)).toEqual([
    undefined,
    expect.any(String),
  ])
})

test("renewal is scheduled within the CA's suggested ARI window", async () => {
  const pebble = await Pebble.start()
  const [start, end] = [10, 11].map((days) => new Date(Date.now() + days * 86_400_000))
  const body = JSON.stringify({ suggestedWindow: { start, end } })
  const advice = { status: 200, headers: { 'content-type': 'application/json' }, body }
  pebble.intercept = async ({ resource }, pass) => (resource.includes('-ari-') ? advice : pass())
  const node = await startMember('n1', [...flagsOf(pebble), ...byDns(pebble)])
  const isWithin = (time: string) => new Date(time) >= start && new Date(time) <= end
  await shows(node, WILDCARD, { state: 'valid', next_attempt: expect.toSatisfy(isWithin) })
})

test("a node that has not synced the cluster's records orders no certificate", async () => {
  const pebble = await Pebble.start()
  const silent = createServer((socket) => socket.on('error', () => {}).resume())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void silent.close())
  const node = await startMember('n1', [
    ...flagsOf(pebble),
    ...byDns(pebble),
    `--cluster.join=127.0.0.1:${silent.address().port}`,
    '--cluster.join-timeout=1s',
    '--cluster.abort-if-join-fails=false',
  ])
  await node.log.logged(
    'certificate orders are paused until the other nodes are reachable and synced',
  )
  await shows(node, WILDCARD, { state: 'pending' })
  expect(pebble.requests).toEqual([])
})

test('during a rolling switch to another CA, nodes with the old config do not replace the new certificates', async () => {
  const [before, after] = await Promise.all([Pebble.start(), Pebble.start()])
  const n1 = await startMember('n1', [...flagsOf(before), ...byDns(before)])
  await n1.log.logged('certificate issued')
  await startMember('n2', [...flagsOf(after), ...byDns(after), joining(n1)])
  await n1.log.logged(
    'not ordering certificates, because a newer node uses a different acme.directory',
  )
  await eventually(async () => expect(await visit(n1, after, 'a.piko.test')).toBe(502))
  expect([before.orderCount(), after.orderCount()]).toEqual([1, 1])
})

test('private keys are only exported in an encrypted backup, and restoring it avoids new orders', async () => {
  const pebble = await Pebble.start()
  const [folder, own] = [makeStateDir(), makeStateDir()]
  const node = await startMember('n1', [...flagsOf(pebble, folder), ...byDns(pebble)])
  await shows(node, WILDCARD, { state: 'valid' })
  const api = new ApiClient(node)
  const pages = [
    await api.get('exportRecords', { body: {} }),
    await api.get('exportRecords', { body: { seal_key: 'ab'.repeat(32) } }),
    await adminPage(node, '/api/v1/events/recent'),
    await adminPage(node, '/api/v1/certificates'),
  ]
  expect(pages).toMatchObject([{ withheld: 3 }, { sealed: expect.any(String) }, {}, {}])
  expect(JSON.stringify([pages, node.log])).not.toContain('PRIVATE KEY')
  const files = readdirSync(folder, { recursive: true })
    .map((name) => join(folder, name))
    .filter((file) => statSync(file).isFile())
  const withKeys = files.filter((file) => readFileSync(file).includes('PRIVATE KEY'))
  expect(new Set(withKeys.map((file) => statSync(file).mode & 0o777))).toEqual(new Set([0o600]))

  writeFileSync(join(own, 'passphrase'), 'twelve characters')
  const run = async (verb: string, { addresses }: RunningServer) => {
    const url = `--server.url=http://${formatHostPort(addresses.admin)}`
    const given = [join(own, 'backup'), `--passphrase-file=${join(own, 'passphrase')}`, url]
    expect(await new RunningProgram([BUNDLE, 'backup', verb, ...given]).ended).toMatchObject({
      code: 0,
    })
  }
  await run('create', node)
  const empty = makeStateDir()
  const { account_url: account } = await api.get('listCertificates')
  expect(account).toContain('/my-account/')
  // The new node has tried to order, but has no account that would be newer than the backup's.
  pebble.intercept = () => 'drop'
  const restored = await startMember('n2', [...flagsOf(pebble, empty), ...byDns(pebble)])
  await shows(restored, WILDCARD, { state: 'failing' })
  await run('restore', restored)
  expect(await visit(restored, pebble, 'a.piko.test')).toBe(502)
  expect(await new ApiClient(restored).get('listCertificates')).toMatchObject({
    account_url: account,
  })
  await shows(restored, WILDCARD, { state: 'valid', failures: 0 })
  expect(pebble.orderCount()).toBe(1)
})
