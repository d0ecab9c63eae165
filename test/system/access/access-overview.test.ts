import { once } from 'node:events'
import { createServer } from 'node:https'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { startNodeWithEndpoints } from '../../support/piko/node-with-endpoints.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import {
  startAgentOf,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { signToken } from '../../support/auth/token-keys.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

const KEY = 'a-secret-of-at-least-thirty-two-bytes'
const auth = { hmac_secret_key: KEY }
const open = (endpoint, more = {}) => ({ endpoint, allow: ['public'], ...more })
const deny = (endpoint, more = {}) => ({ endpoint, allow: [], ...more })
const tcpPort = (endpoint, more = {}) => ({ bind_addr: '127.0.0.1:0', endpoint, ...more })
const reaches = async (to, options = {}) =>
  send(to, options).then(
    ({ status }) => status === 200,
    () => false,
  )

async function start(config) {
  const node = await startServer([], JSON.stringify(config))
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  const api = new ApiClient(node)
  const overview = async (query = {}) => api.get('getAccessOverview', { query })
  return { ...node.addresses, service, api, overview }
}

const authority = new TestCa()
const certificate = authority.issue()
const RULES = [
  open('WWW'),
  open('hooks', { path: '/in' }),
  deny('wiki', { path: '/in' }),
  open('wiki'),
  deny('shadow*', { path: '/in' }),
  open('*dowed', { path: '/in/deep' }),
  open('office', { networks: ['127.0.0.0/8'] }),
  open('demo-*'),
  open('tls-path', { path: '/in' }),
  deny('*denied'),
  open('printer'),
]

test.each([
  ['no proxy.auth', {}],
  ['proxy.auth', { auth }],
  ['client certificates', { tls: { ...certificate, client_cas: authority.cert } }],
])('with %s, exactly what anonymous clients reach is listed', async (_name, settings) => {
  const { port } = await freePorts('port')
  const { proxy, upstream, service, api, overview } = await start({
    proxy: {
      ...settings,
      tls: { ...settings.tls, passthrough: 'unauthenticated' },
      access: RULES,
      // The TCP ports lead to HTTP listeners.
      forwarded: 'replace',
      tcp_port_range: `${port}-${port}`,
      tcp_ports: [
        tcpPort('plain'),
        ...['db', 'denied', 'hooks'].map((id) => tcpPort(id, { public: true })),
      ],
    },
  })
  const endpointIds = 'www hooks wiki shadowed office demo-1 denied plain db ssh'.split(' ')
  await startAgentOf(upstream, service, { endpointIds })
  const tlsService = createServer(readCertificate(certificate), (_, response) => response.end())
  await once(tlsService.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void tlsService.close())
  for (const endpointId of ['tls', 'tls-path', 'tls-denied'])
    await startTcpAgent(upstream, tlsService.address(), { endpointId, protocol: 'tls' })
  const target = `127.0.0.1:${service.port}`
  await startNetworkAgent(upstream, [target], { endpointId: 'lan-denied' })
  await api.get('createService', {
    body: { id: 'printer', via: 'lan-denied', target, protocol: 'http' },
  })
  await api.get('openPort', { params: { id: 'ssh' }, body: { networks: ['127.0.0.1'] } })
  await expect.poll(async () => (await api.get('listEndpoints')).total).toBe(15)

  const { endpoints } = await api.get('listEndpoints')
  const { ports } = await api.get('listPorts')
  const reached = new Set()
  for (const { id } of endpoints) {
    const tls = { rejectUnauthorized: false, servername: `${id}.example.com` }
    if (await reaches(proxy, { tls })) reached.add(`${id} tls`)
    for (const path of ['/', '/in', '/in/deep']) {
      const options = {
        path,
        headers: { 'x-piko-endpoint': id },
        tls: settings.tls && { rejectUnauthorized: false },
      }
      if (await reaches(proxy, options)) reached.add(`${id} proxy`)
    }
  }
  for (const each of ports)
    if (each.port !== 0 && (await reaches(each))) reached.add(`${each.endpoint_id} tcp-port`)
  const listed = (await overview()).public
    .filter(({ pattern }) => !pattern)
    .flatMap(({ endpoint_id: id, openings }) => openings.map(({ kind }) => `${id} ${kind}`))
  expect(new Set(listed)).toEqual(reached)
  expect(listed).toEqual(expect.arrayContaining(['tls tls', 'db tcp-port', 'ssh tcp-port']))
  expect((await overview()).public[0]).toMatchObject({ endpoint_id: '*', pattern: true })
  if (!settings.auth) return
  expect(Object.fromEntries(endpoints.map(({ id, access }) => [id, access.level]))).toMatchObject({
    www: 'public',
    db: 'public',
    tls: 'public',
    printer: 'public',
    hooks: 'partly-public',
    wiki: 'partly-public',
    office: 'allowlist',
    ssh: 'allowlist',
    plain: 'credentials',
    shadowed: 'credentials',
    denied: 'nobody',
    'tls-path': 'nobody',
  })
})

test.each([true, false])(
  "without proxy.auth, a tenant's endpoint and port are public (namespaces: %s)",
  async (namespaces) => {
    const { proxy, upstream, service, api, overview } = await start({
      proxy: { tcp_ports: [tcpPort('shop', { tenant: 'acme' })] },
      upstream: { tenants: [{ id: 'acme', auth }], tenant_namespaces: namespaces },
    })
    const token = await signToken({ algorithm: 'HS256', privateKey: Buffer.from(KEY) })
    const flags = ['--connect.tenant-id=acme', `--connect.token=${token}`]
    await startAgentOf(upstream, service, { endpointIds: ['shop'], flags })
    await expect.poll(async () => (await api.get('listEndpoints')).total).toBe(1)
    const [port] = (await api.get('listPorts')).ports
    const headers = { 'x-piko-endpoint': 'shop', 'x-piko-tenant-id': 'acme' }
    expect([await reaches(port), await reaches(proxy, { headers })]).toEqual([true, true])
    expect(port.cause).toBeUndefined()
    const entries = (await overview()).public
    expect(entries.map((entry) => entry.tenant_id)).toEqual(
      namespaces ? ['', '*', 'acme'] : ['', ''],
    )
    expect(entries.at(-1).openings).toMatchObject([{ kind: 'tcp-port' }, { kind: 'proxy' }])
  },
)

test('patterns, offline and blocked endpoints are listed, and follow rule changes', async () => {
  const access = [
    open('demo-*'),
    open('demo-a*'),
    { endpoint: 'cors', allow: ['token'], preflight: true },
    { endpoint: 'sso', allow: ['forward'], forward_url: 'http://127.0.0.1:1' },
  ]
  const { api, overview } = await start({ proxy: { auth, access } })
  const params = { name: 'www' }
  await api.get('putAccessRule', { params, body: open('www', { networks: ['10.0.0.0/8'] }) })
  await api.get('blockEndpoint', { params: { id: 'www' }, body: {} })
  expect(await overview()).toMatchObject({
    public: [
      { endpoint_id: 'demo-*', pattern: true },
      { endpoint_id: 'cors', openings: [{ kind: 'preflight' }] },
      { endpoint_id: 'sso', openings: [{ kind: 'forward' }] },
      {
        online: false,
        access: { level: 'blocked' },
        openings: [{ text: 'all requests: anyone from 10.0.0.0/8', why: 'rule "www"' }],
      },
    ],
    rules: [
      { source: 'file' },
      { never_applies: expect.stringContaining('rule 1') },
      {},
      {},
      { source: 'api' },
    ],
  })
  const first = await overview({ limit: 1 })
  expect(first.rules).toMatchObject([{ number: 1 }, { number: 2 }])
  expect((await overview({ cursor: first.next })).public).toHaveLength(3)
  await api.get('deleteAccessRule', { params })
  expect((await overview()).public_total).toBe(3)
})

test('with 1,000 rules and 10,000 endpoints, the response is bounded and searchable', async () => {
  const access = Array.from({ length: 1_000 }, (_, i) => open(`device-*${999 - i}`))
  const { gossip, api, overview } = await start({ proxy: { auth, access } })
  await startNodeWithEndpoints(gossip, 10_000)
  await expect
    .poll(async () => (await api.get('listEndpoints')).total, { timeout: 20_000 })
    .toBe(10_000)
  const page = await overview()
  expect(page).toMatchObject({ public_total: 11_000, rules_total: 1_000 })
  expect(JSON.stringify(page).length).toBeLessThan(100_000)
  expect(await overview({ q: 'DEVICE-4242' })).toMatchObject({
    public: [{ endpoint_id: 'device-*242' }, { endpoint_id: 'device-4242' }],
    rules: [{ endpoints_total: 10 }],
  })
})

test('the CLI shows a public TCP port of an endpoint that otherwise needs a token', async () => {
  const proxy = { auth, tcp_ports: [tcpPort('db', { public: true })] }
  const node = await startServer([], JSON.stringify({ proxy }))
  await startTcpAgent(node.addresses.upstream, node.addresses.admin, { endpointId: 'db' })
  await new ApiClient(node).get('getEndpoint', { params: { id: 'db' }, query: { wait: 'online' } })
  for (const command of ['endpoint public', 'endpoint get db']) {
    const { stdout } = await runPiko(`${command} -o table ${atNode(node)}`)
    expect(stdout).toMatch(/TCP port \d+: anyone/)
  }
})
