import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { UPDATE_STATUS_VARIABLE } from '#core/protocol/updates.ts'
import { startPostgres } from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { reservePort } from '../../benchmarks/free-ports.ts'
import { Pebble, problem } from '../support/tls/pebble.ts'
import { relabelBundle } from '../support/piko/releases.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { FAILURE, STATUS, UPDATED } from '../support/piko/updating-agent.ts'
import {
  CLAIMED_HOST,
  MADE_UP,
  signHostToken,
  storedBy,
  StoredState,
  TAKEN_BACK_VERSION,
  WITHDRAWN_VERSION,
  type Expected,
} from './stored-state.ts'

// Lets a release write its folder of test/state-formats. The README there has the command.
const program = process.env['PIKO_PROGRAM'] ?? ''
assert(program !== '', 'PIKO_PROGRAM must name the built program of a release')

/** The certificate must not end: workers of tests have the real clock. */
const CERTIFICATE_SECONDS = 100 * 365 * 86_400
const DOWNLOAD_FLAGS = ['--downloads.enabled', '--upstream.public-url=https://piko.test']
const LISTS = [
  'tenants',
  'tokens/revocations',
  'blocks',
  'captures',
  'shares',
  'services',
  'access/rules',
  'join-keys',
  'agents',
  'ports',
  'releases',
  'rollouts',
]

const scratch = mkdtempSync(join(tmpdir(), 'piko-store-'))
const version = /\d+\.\d+\.\d+/.exec(piko('--version'))?.[0] ?? ''
const folder = storedBy(version)
const updateKey = join(scratch, 'update.pem')
const stateDir = join(folder, 'node')

let pebble: Pebble
let service: HttpService
let webhookUrl: string

test('the release stores its state', async () => {
  assert(mkdirSync(stateDir, { recursive: true, mode: 0o700 }), 'stored files are never replaced')
  pebble = await Pebble.start({ lifetimeSeconds: CERTIFICATE_SECONDS, badNoncePercent: 0 })
  service = await HttpService.start((_, response) => response.end('hello'))
  const receiver = await HttpService.start((_, response) => response.writeHead(503).end())
  onTestFinished(async () => void (await Promise.all([service.close(), receiver.close()])))
  webhookUrl = `http://127.0.0.1:${receiver.port}/piko`
  piko('key', 'generate', updateKey)
  await retractReleases()
  await writeLog(await writeSnapshot())
  await writeOtherForms((await startPostgres()).url)
  expect(new StoredState(version).expected.usage).toContainEqual(
    expect.objectContaining({ requests: 3 }),
  )
})

type Node = Awaited<ReturnType<typeof startNode>>

/** The first run ends cleanly, so its records are in the snapshot. Resolves with a join key. */
async function writeSnapshot(): Promise<string> {
  const port = await reservePort()
  const node = await startNode(
    ...orderingFlags(),
    `--proxy.tcp-port-range=${port}-${port}`,
    '--sharing.enabled',
    ...DOWNLOAD_FLAGS,
  )
  await joinAndLeave(node)
  await writeSettings(node)
  await reuseTenantId(node)
  await writeRollouts(node)
  const terms = { names: 'pump-*', uses: 10, labels: { site: 'north' }, approve: true }
  const replicas = { shared: ['pumps'], reenroll: 'approve' }
  const { key } = await node.api('POST', 'join-keys', { ...terms, ...replicas })
  const till = { names: 'till-1', listen: ['{name}', '{name}-*'], tenant: 'acme', approve: true }
  const tillKey = (await node.api('POST', 'join-keys', till)).key
  await (await enroll(node, 'till-1', tillKey)).stop('SIGKILL')
  for (const name of ['pump-2', 'pump-3', 'pump-4', 'pump-5']) {
    await (await enroll(node, name, key)).stop('SIGKILL')
  }
  await node.api('POST', 'agents/pump-3/remove')
  await node.api('POST', 'agents/pump-4/remove')
  await node.api('DELETE', 'agents/pump-4')
  await failOrders(node, key)
  const agent = await enroll(node, 'pump-1', key, join(folder, 'agent'))
  await node.api('PATCH', 'agents/pump-1', { labels: { site: 'south' } })
  await approveAndCertify(node)
  await certifyShare(node)
  const tls = { servername: 'pump-1.piko.test', ca: pebble.rootPem }
  const request = { tls, headers: { host: tls.servername, 'x-piko-endpoint': 'pump-1' } }
  for (let count = 0; count < 3; count++)
    assert.equal((await send(node.proxy, request)).status, 200)
  await node.child.stop('SIGTERM')
  await agent.stop('SIGTERM')
  return key
}

/** A node writes members.json only once it has had a peer. */
async function joinAndLeave(node: Node): Promise<void> {
  const peer = await startNode(
    '--cluster.node-id=n2',
    `--cluster.join=${node.gossip}`,
    `--state-dir=${join(scratch, 'n2')}`,
    '--proxy.bind-addr=127.0.0.1:0',
  )
  const members = () => readFileSync(join(stateDir, 'members.json'), 'utf8')
  await eventually(() => assert.match(members(), /"n2#/))
  await peer.child.stop('SIGTERM')
  await eventually(() => assert.match(String(JSON.parse(members()).accepted.members), /^n1#\w+$/))
}

/** The orders of pump-6 meet a deactivated account, a failed validation and a rate limit. */
async function failOrders(node: Node, joinKey: string): Promise<void> {
  // The first order, and the account look-up that follows its refusal.
  const refused = ['order-plz', 'sign-me-up']
  pebble.intercept = async ({ resource }, pass) => {
    if (resource === refused[0]) {
      refused.shift()
      return problem(403, { type: 'unauthorized', detail: 'deactivated' })
    }
    const response = await pass()
    if (resource !== 'authZ') return response
    const body = JSON.stringify({ ...JSON.parse(String(response.body)), status: 'invalid' })
    return { status: 200, body }
  }
  const agent = await enroll(node, 'pump-6', joinKey)
  await node.api('POST', 'agents/pump-6/approve')
  await logged(/"replacedMs":/)
  await logged(/"failedValidations":1/)
  const limit = problem(429, { type: 'rateLimited', detail: 'too many', retryAfter: '86400' })
  pebble.intercept = async ({ resource }, pass) => (resource === 'order-plz' ? limit : pass())
  await node.api('POST', 'certificates/pump-6.piko.test/renew')
  await logged(/"isLimited":true/)
  await agent.stop('SIGTERM')
}

/** pump-1 gets a certificate with an early renewal window. It is revoked and replaced. */
async function approveAndCertify({ api }: Node): Promise<void> {
  const [from, to] = [20, 22].map((hours) => new Date(Date.now() + hours * 3_600_000))
  const advice = {
    suggestedWindow: { start: from, end: to },
    explanationURL: 'https://ca.test/incident',
  }
  pebble.intercept = async ({ path }, pass) =>
    path.includes('renewalInfo') ? { status: 200, body: JSON.stringify(advice) } : pass()
  await api('POST', 'agents/pump-1/approve')
  await logged(/"urgentMs":/)
  await api('POST', 'certificates/pump-1.piko.test/revoke', { reason: 'superseded' })
  await logged(/^(?=.*"urgentRenewals":1).*"explanationUrl":/m)
}

/** The certificate of a share is charged to its account. */
async function certifyShare({ upstream }: Node): Promise<void> {
  const token = piko('token', 'create', `--key=${MADE_UP.upstreamKey}`, '--user=ann').trim()
  const flags = [`--connect.url=${upstream}`, `--connect.token=${token}`]
  const agent = start('agent', 'http', 'public-ann--web', `${service.port}`, ...flags)
  await logged(/"kind":"acme-certificate","key":"[^"]*public-ann--web/)
  await agent.stop('SIGTERM')
}

/** Publishes a signature of the release, and leaves one rollout retried and another paused. */
async function writeRollouts({ api, admin }: Node): Promise<void> {
  signAndPublish(admin, 'sign')
  await api('PUT', `rollouts/${STATUS.group}`, { percent: 100 })
  await api('POST', `rollouts/${STATUS.group}/retry`)
  await api('PUT', 'rollouts/default', { percent: 10 })
  await api('POST', 'rollouts/default/pause')
}

/** Takes one build back, and withdraws another. A node must run the version that is withdrawn. */
async function retractReleases(): Promise<void> {
  const [good, bad, withdrawn] = ['0.9.0', TAKEN_BACK_VERSION, WITHDRAWN_VERSION].map((label) => {
    const path = join(scratch, `${label}.cjs`)
    writeFileSync(path, relabelBundle(label, program))
    return path
  })
  const flags = [`--state-dir=${stateDir}`, '--proxy.bind-addr=127.0.0.1:0', ...DOWNLOAD_FLAGS]
  const { admin, child } = await startBuild(withdrawn, flags)
  signAndPublish(admin, 'sign-rollback', `--from=${bad}`, `--to=${good}`)
  signAndPublish(admin, 'sign', withdrawn)
  piko('release', 'withdraw', WITHDRAWN_VERSION, `--server.url=${admin}`)
  await child.stop('SIGTERM')
}

function signAndPublish(adminUrl: string, ...command: string[]): void {
  const path = join(scratch, 'piko.sig')
  writeFileSync(path, piko('release', ...command, `--key-file=${updateKey}`))
  piko('release', 'publish', path, `--server.url=${adminUrl}`)
}

/** Deletes a keyless tenant and creates it again, with an access rule from each of its lives. */
async function reuseTenantId({ api }: Node): Promise<void> {
  const rule = { tenant: 'reused', allow: ['public'] }
  await api('POST', 'tenants', { id: 'reused' })
  await api('PUT', 'access/rules/inherited', { ...rule, endpoint: 'old' })
  await api('DELETE', 'tenants/reused')
  await api('POST', 'tenants', { id: 'reused' })
  await api('PUT', 'access/rules/renewed', { ...rule, endpoint: 'new' })
}

/** Waits until the node has appended a matching record to its log. */
async function logged(pattern: RegExp): Promise<void> {
  await eventually(() => assert.match(readFileSync(join(stateDir, 'records.log'), 'utf8'), pattern))
}

/** The records that operators write. */
async function writeSettings({ api }: Node): Promise<void> {
  const auth = { hmac_secret_key: MADE_UP.tenantKey }
  const limits = {
    endpoints: 3,
    connections: 5,
    requests_in_flight: 7,
    bytes_per_second: 1_000_000,
  }
  await api('POST', 'tenants', { id: 'acme', auth, domains: ['acme.example.com'], limits })
  await api('POST', 'tenants', { id: 'gone', auth: { hmac_secret_key: `${MADE_UP.tenantKey}2` } })
  await api('DELETE', 'tenants/gone')
  await api('POST', 'tokens/revoke', { jti: 'stolen' })
  await api('POST', 'tokens/revoke', { jti: 'found', expires_at: '2200-01-01T00:00:00Z' })
  await api('POST', 'endpoints/shop/block', { reason: 'abuse' })
  await api('POST', 'endpoints/blog/block', { for: '1h' })
  await api('POST', 'endpoints/wiki/capture', { for: '5m' })
  await api('PUT', `listeners/${'a'.repeat(32)}/share`, { weight: 7, priority: 1 })
  await api('POST', 'services', { id: 'db', via: 'site', target: 'db.test:5432', protocol: 'tcp' })
  const https = { via: 'site', target: 'crm.test:443', protocol: 'https', host: 'crm.example.com' }
  const tls = { server_name: 'crm.internal', root_cas: pebble.rootPem }
  await api('POST', 'services', { id: 'crm', ...https, ...tls })
  await api('POST', 'services', { id: 'printer', ...https, insecure_skip_verify: true })
  await api('POST', 'endpoints/ssh/ports?tenant=acme', { for: '1h', networks: ['192.0.2.0/24'] })
  const rule = { endpoint: 'www', path: '/docs', networks: ['192.0.2.0/24'], rate: '10/s' }
  await api('PUT', 'access/rules/docs', { ...rule, allow: ['public'] })
  await api('PUT', 'access/rules/pumps', { endpoint: 'pump-*', allow: ['public'] })
  const forward = { forward_url: 'http://127.0.0.1:9/auth', forward_headers: ['Authorization'] }
  await api('PUT', 'access/rules/crm', { endpoint: 'crm', allow: ['forward'], ...forward })
  const claims = { 'realm_access/roles': ['ops'], email: ['*@example.com'] }
  await api('PUT', 'access/rules/ops', {
    endpoint: 'ops',
    tenant: 'acme',
    allow: ['token'],
    claims,
  })
}

/** The second run is killed during an order, so it leaves a log, a challenge and a held lease. */
async function writeLog(joinKey: string): Promise<void> {
  const node = await startNode(...orderingFlags())
  await node.api('POST', 'tokens/revoke', { sub: 'lost-device', tenant: 'acme' })
  await node.api('DELETE', 'tokens/revocations/jti:found')
  await node.api('POST', 'agents/pump-2/approve')
  // A second key pair for an enrolled name waits as a candidate.
  const reimaged = await enroll(node, 'pump-5', joinKey, join(scratch, 'reimaged'))
  await logged(/agent-candidate/)
  await reimaged.stop('SIGKILL')
  const challenged = new Promise<void>((resolve) => {
    pebble.intercept = async ({ resource }, pass) =>
      resource === 'chalZ' ? new Promise(() => resolve()) : pass()
  })
  const agent = await enroll(node, 'pump-2', joinKey)
  await eventually(() => {
    for (const file of ['online-endpoints.json', 'webhooks.json', 'routes.json']) {
      assert.match(readFileSync(join(stateDir, file), 'utf8'), /pump-2/)
    }
  })
  await challenged
  const others = await connectRoutes(node)
  await node.child.stop('SIGKILL')
  for (const one of [agent, ...others]) await one.stop('SIGKILL')
  // The socket of a killed owner is no state, and git cannot hold it.
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  for (const name of names) if (/\bowner\./.test(name)) rmSync(join(folder, name))
}

/** Connects an agent with a host claim and one with TLS passthrough, for routes.json. */
async function connectRoutes({ upstream }: Node): Promise<RunningProgram[]> {
  const flags = [`--connect.url=${upstream}`, `--connect.token=${await signHostToken()}`]
  const agents = [
    start('agent', 'http', 'store', `${service.port}`, `--hosts=${CLAIMED_HOST}`, ...flags),
    start('agent', 'tls', 'vault', `${service.port}`, ...flags),
  ]
  await eventually(() => {
    const routes = readFileSync(join(stateDir, 'routes.json'), 'utf8')
    assert(routes.includes(CLAIMED_HOST) && routes.includes('"isTlsPassthrough":true'))
  })
  return agents
}

/** The third run reads a copy of the directory, fills the database, and tells what it holds. */
async function writeOtherForms(databaseUrl: string): Promise<void> {
  const copy = join(scratch, 'copy')
  cpSync(stateDir, copy, { recursive: true })
  const flags = [`--state-dir=${copy}`, `--state-url=${databaseUrl}`]
  const { api, admin, child } = await startNode(...flags, '--proxy.bind-addr=127.0.0.1:0')
  const responses: Record<string, object> = {}
  for (const path of LISTS) responses[path] = await api('GET', path)
  const { endpoints: usage } = await api('GET', 'usage')
  save('export.json', await api('POST', 'records/export', { seal_key: MADE_UP.sealKey }))
  piko('backup', 'create', join(folder, 'piko.backup'), `--server.url=${admin}`)
  await child.stop('SIGTERM')
  const dump = ['--inserts', '--no-owner', '--no-privileges', `--file=${folder}/postgresql.sql`]
  execFileSync('pg_dump', [...dump, databaseUrl])
  const { savedAtMs, records } = JSON.parse(readFileSync(join(copy, 'records.json'), 'utf8'))
  save('expected.json', { savedAtMs, webhookUrl, records, responses, usage } satisfies Expected)
}

function orderingFlags(): string[] {
  const config = join(scratch, 'piko.yaml')
  const webhook = { url: webhookUrl, secret: `whsec_${'A'.repeat(32)}` }
  writeFileSync(config, JSON.stringify({ webhooks: [webhook] }))
  return [
    `--config.path=${config}`,
    `--state-dir=${stateDir}`,
    `--acme.directory=${pebble.directory}`,
    `--acme.root-cas=${pebble.directoryCa}`,
    `--proxy.bind-addr=127.0.0.1:${pebble.tlsPort}`,
    '--proxy.public-url=https://*.piko.test',
    '--proxy.tls.acme',
    `--proxy.auth.hmac-secret-key=${MADE_UP.proxyKey}`,
  ]
}

async function startNode(...flags: string[]) {
  return startBuild(program, flags)
}

async function startBuild(build: string, flags: readonly string[]) {
  const child = new RunningProgram([
    build,
    'server',
    '--cluster.node-id=n1',
    `--cluster.secret=${MADE_UP.clusterSecret}`,
    '--shutdown.delay=0',
    `--upstream.auth.hmac-secret-key=${MADE_UP.upstreamKey}`,
    ...['upstream', 'admin', 'cluster.gossip'].map((port) => `--${port}.bind-addr=127.0.0.1:0`),
    ...flags,
  ])
  const started = JSON.parse((await child.line(/"msg":"node started"/)).input)
  const [admin, upstream] = ['admin', 'upstream'].map(
    (port) => `http://127.0.0.1:${started[`${port}-port`]}`,
  )
  async function api(method: string, path: string, body = method === 'GET' ? undefined : {}) {
    const json = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await fetch(`${admin}/api/v1/${path}`, { method, ...json })
    const text = await response.text()
    assert(response.ok, `${method} ${path}: ${text}`)
    return JSON.parse(text)
  }
  const proxy = { host: '127.0.0.1', port: started['proxy-port'] }
  return { child, admin, upstream, api, proxy, gossip: `127.0.0.1:${started['gossip-port']}` }
}

/** Starts an agent that reports a failed update, and resolves when the node has its record. */
async function enroll(node: Node, name: string, joinKey: string, keyFolder = join(scratch, name)) {
  const build = { ...UPDATED.build, version }
  const status = { ...UPDATED, build, on_probation: true, failure: FAILURE }
  const statusFile = join(scratch, `${name}.status.json`)
  writeFileSync(statusFile, JSON.stringify(status))
  const args = [
    ...`agent http ${name} 127.0.0.1:${service.port} --connect.tunnels=1`.split(' '),
    `--connect.url=${node.upstream}`,
    `--connect.name=${name}`,
    `--connect.join-key=${joinKey}`,
    `--state-dir=${keyFolder}`,
  ]
  const agent = new RunningProgram([program, ...args], { [UPDATE_STATUS_VARIABLE]: statusFile })
  await eventually(async () => {
    const { agents } = await node.api('GET', 'agents')
    assert(agents.some((one) => one.name === name))
  })
  return agent
}

function start(...args: string[]): RunningProgram {
  return new RunningProgram([program, ...args])
}

function piko(...args: string[]): string {
  const env = { PIKO_BACKUP_PASSPHRASE: MADE_UP.passphrase }
  return execFileSync(process.execPath, [program, ...args], { env, encoding: 'utf8' })
}

function save(name: string, content: object): void {
  writeFileSync(join(folder, name), `${JSON.stringify(content, null, 2)}\n`)
}
