import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { findProblems } from '../../dashboard/pages/health.ts'
import { runClusterChecks } from '#cli/doctor/cluster-checks.ts'
import { fetchEndpointStatus } from '#sdk/connect/node-queries.ts'
import { listen } from '#sdk/index.ts'
import { CERTIFICATE_RECORD, PROGRESS_RECORD } from '#server/features/acme/records.ts'
import { DAY_MS } from '#std/duration.ts'
import { formatHostPort } from '#std/host-port.ts'
import { alertRules } from '../support/monitoring/alert-rules.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { adminPage, startMember } from '../support/piko/cluster.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { HttpService } from '../support/http/http-service.ts'
import { Pebble, PEBBLE_SKIP_REASON, problem } from '../support/tls/pebble.ts'
import { startAgent, startAgentOf, startNetworkAgent, startTcpAgent } from '../support/piko/piko.ts'
import { runPiko } from '../support/piko/run-piko.ts'
import { whyNoPrometheus } from '../support/monitoring/prometheus.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Who is told when a name has no certificate, or soon will have none. */

skipTestsIf(PEBBLE_SKIP_REASON ?? whyNoPrometheus())

/** Two nodes. Pebble validates at the first. */
async function startPair(pebble, flags, yaml = '') {
  const shared = () => [
    `--acme.directory=${pebble.directory}`,
    `--acme.root-cas=${pebble.directoryCa}`,
    `--acme.resolver=${pebble.dnsServer}`,
    `--state-dir=${makeStateDir()}`,
    '--proxy.tls.acme',
    '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
    ...flags,
  ]
  const n1 = await startMember(
    'n1',
    [...shared(), `--proxy.bind-addr=127.0.0.1:${pebble.tlsPort}`],
    yaml,
  )
  const joining = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  return [n1, await startMember('n2', [...shared(), joining], yaml)]
}

/** An order takes seconds. */
const eventually = async (check) => vi.waitFor(check, { timeout: WAIT_TIMEOUT_MS, interval: 400 })

const documentOf = async (node, path) => JSON.parse((await adminPage(node, `/api/v1/${path}`)).text)

async function statesOf(node) {
  const { certificates } = await documentOf(node, 'certificates')
  return Object.fromEntries(certificates.map(({ name, state }) => [name, state]))
}

async function headlineOf(node) {
  const [cluster, limits, reportedProblems] = await Promise.all(
    ['cluster', 'limits', 'problems'].map(async (path) => documentOf(node, path)),
  )
  return findProblems({
    cluster,
    limits,
    reportedProblems,
    endpoints: [],
    pendingAgentCount: 0,
    nowMs: Date.now(),
  })
}

/** The check alone: the whole command would also ask this machine's resolver for the names. */
async function doctorOf(nodes) {
  const answers = nodes.map(async (node) => {
    const report = JSON.parse((await adminPage(node, '/status/node')).text)
    return { id: node.id, nodeStatuses: new Map(), report: { ...report, aheadMs: 0 } }
  })
  return runClusterChecks(await Promise.all(answers)).filter(
    ({ check }) => check === 'certificates',
  )
}

/** Whether the real rule fires, if the node's series stay as they are for 61 minutes. */
async function alertFires(node) {
  const rule = alertRules().find(({ alert }) => alert === 'PikoCertificateExpiring')
  const lines = (await adminPage(node, '/metrics')).text.match(/^piko_tls_certificate_.*/gm)
  const input = lines.map((line) => {
    const [series, value] = line.split(' ')
    // The time of promtool begins at 0.
    const shifted = series.includes('timestamp') ? value - Date.now() / 1_000 : value
    return { series, values: `${Math.round(shifted)}x61` }
  })
  const folder = makeStateDir()
  const expr = 'count(ALERTS{alertstate="firing"}) or vector(0)'
  const cases = [{ expr, eval_time: '61m', exp_samples: [{ labels: '{}', value: 0 }] }]
  const tests = [{ interval: '1m', input_series: input, promql_expr_test: cases }]
  writeFileSync(join(folder, 'rules'), JSON.stringify({ groups: [{ name: 'a', rules: [rule] }] }))
  writeFileSync(join(folder, 'test'), JSON.stringify({ rule_files: ['rules'], tests }))
  try {
    await promisify(execFile)('promtool', ['test', 'rules', 'test'], { cwd: folder })
    return false
  } catch (error) {
    expect(error.stdout + error.stderr).toMatch(/got: {} 1E\+00/)
    return true
  }
}

test('a renewal that fails close to expiry is reported by an alert, an event, doctor and the dashboard', async () => {
  const pebble = await Pebble.start({ lifetimeSeconds: 6 * 86_400 })
  const [n1, n2] = await startPair(pebble, ['--proxy.public-url=https://piko.test'])
  await eventually(async () => expect(await statesOf(n2)).toEqual({ 'piko.test': 'valid' }))
  await eventually(async () => expect(await alertFires(n2)).toBe(false))
  expect(await headlineOf(n2)).toEqual([])
  expect(await doctorOf([n1, n2])).toMatchObject([{ status: 'ok' }])

  pebble.intercept = () => problem(500, { type: 'serverInternal', detail: 'out of order' })
  const { records } = n1.server.components
  const { value } = records.get(CERTIFICATE_RECORD, 'piko.test')
  const notAfterMs = Date.now() + DAY_MS / 4
  const notBeforeMs = notAfterMs - 6 * DAY_MS
  const aged = { ...value, notBeforeMs, notAfterMs, receivedMs: notBeforeMs }
  await records.put(CERTIFICATE_RECORD, 'piko.test', aged, notAfterMs)
  const told = (verb) => expect.stringMatching(`n1, n2: .*piko.test ${verb} at `)
  const cause = expect.stringMatching(/out of order/)
  await eventually(async () =>
    expect(await headlineOf(n1)).toMatchObject([
      { tone: 'warning', text: told('expires'), detail: cause },
    ]),
  )
  expect(await doctorOf([n1, n2])).toMatchObject([
    { status: 'warning', detail: told('expires'), advice: cause },
  ])
  expect(await alertFires(n2)).toBe(true)
  for (const node of [n1, n2]) {
    await eventually(async () => {
      const { events } = await documentOf(node, 'events/recent?types=certificate.expiring')
      expect(events).toMatchObject([{ subject: 'piko.test', data: { source: 'acme' } }])
    })
  }

  // Its record ends with it.
  await records.delete(CERTIFICATE_RECORD, 'piko.test')
  const progress = { ...records.get(PROGRESS_RECORD, 'piko.test').value, replacesMs: Date.now() }
  await records.put(PROGRESS_RECORD, 'piko.test', progress)
  await eventually(async () =>
    expect(await headlineOf(n1)).toMatchObject([{ tone: 'bad', text: told('expired') }]),
  )
  expect(await doctorOf([n1, n2])).toMatchObject([{ status: 'error', detail: told('expired') }])
  expect(await alertFires(n2)).toBe(true)
})

test('certificates are only ordered for HTTP endpoints, and agents are notified when a hostname gets no certificate', async () => {
  const pebble = await Pebble.start()
  const flags = ['--proxy.public-url=https://*.piko.test', '--acme.weekly-budget=3']
  const hosts = "proxy: {hosts: [{host: '*.customer.test', endpoint: my_app}]}"
  const [n1, n2] = await startPair(pebble, flags, hosts)
  const { upstream } = n2.addresses
  const service = await HttpService.start((_, response) => response.end())
  const ssh = await startTcpAgent(upstream, service, { endpointId: 'pump-7--ssh' })
  await startNetworkAgent(upstream, ['127.0.0.1:1'], { endpointId: 'site' })
  const url = `http://${formatHostPort(upstream)}`
  const program = await listen('program', { url, servesHttp: false })
  onTestFinished(async () => program.close())
  for (const [id, protocol] of [
    ['db', 'tcp'],
    ['wiki', 'http'],
  ]) {
    const body = { via: 'site', target: '127.0.0.1:1', protocol }
    await new ApiClient(n1).get('putService', { params: { id }, body })
  }
  await startTcpAgent(upstream, service, { endpointId: 'web', flags: ['--serves-http=true'] })
  const odd = await startAgent(upstream, service, {
    endpointId: 'my_app',
  })
  await odd.log.mentions('my_app.piko.test cannot get a certificate')
  await odd.log.mentions('*.customer.test cannot get a certificate')
  expect(JSON.stringify([odd, ssh].map(({ log }) => log.everything()))).not.toContain('public-url')
  const states = {
    '*.customer.test': 'ineligible',
    'my_app.piko.test': 'ineligible',
    'web.piko.test': 'valid',
    'wiki.piko.test': 'valid',
  }
  await eventually(async () => expect(await statesOf(n1)).toEqual(states))
  expect(await headlineOf(n1)).toEqual([])

  // Both connect while one place is left.
  const late = await startAgentOf(upstream, service, { endpointIds: ['a', 'b'] })
  const { notice } = await late.log.entry('notice of a node', () => true)
  expect(notice).toMatch(/^[ab].piko.test cannot get a certificate before .*weekly budget of 3/)
  await eventually(async () => {
    expect(await statesOf(n1)).toMatchObject({ [notice.split(' ')[0]]: 'deferred' })
    expect(await headlineOf(n1)).toMatchObject([{ detail: expect.stringMatching(/weekly budget/) }])
    expect(pebble.orderCount()).toBe(3)
  })
})

test('after one account asks for 100 names, production and another account get certificates', async () => {
  const pebble = await Pebble.start()
  const key = 'k'.repeat(32)
  const [n1, n2] = await startPair(pebble, [
    '--proxy.public-url=https://*.piko.test',
    '--acme.weekly-budget=4',
    '--sharing.enabled',
    '--sharing.domain=shares.piko.test',
    `--upstream.auth.hmac-secret-key=${key}`,
  ])
  const url = `http://${formatHostPort(n2.addresses.upstream)}`
  const listenAs = async (flags, ids) => {
    const token = (await runPiko(`token create --key ${key} ${flags}`)).stdout.trim()
    const listeners = await Promise.all(
      ids.map(async (id) => listen(id, { url, token, tunnels: 1 })),
    )
    for (const listener of listeners) onTestFinished(async () => listener.close())
    return { url, token, connectTimeoutMs: WAIT_TIMEOUT_MS }
  }
  const ann = await listenAs(
    '--user ann',
    Array.from({ length: 100 }, (_, i) => `public-ann--${i}`),
  )
  await eventually(async () =>
    expect(await fetchEndpointStatus(ann, 'public-ann--next')).toMatchObject({
      certificate: 'failed',
      certificate_reason: expect.stringMatching(
        / before .*account ann's weekly quota of 1 .*have a certificate: public-ann--\d+$/,
      ),
    }),
  )
  await listenAs('--user bob', ['public-bob--web'])
  await listenAs('--listen shop', ['shop'])
  const issued = { 'public-bob--web.shares.piko.test': 'valid', 'shop.piko.test': 'valid' }
  await eventually(async () => expect(await statesOf(n1)).toMatchObject(issued))
  expect(pebble.orderCount()).toBe(3)
})
