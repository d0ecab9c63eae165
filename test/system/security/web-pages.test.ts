import { hostname } from 'node:os'
import { expect, test } from 'vitest'
import { adminPage, metricOf, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { dialPort, ENDPOINT, startServer, startTcpAgent } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { PLACEMENTS, startTcpEdge } from '../../support/piko/tcp.ts'
import { RawService } from '../../support/http/raw-service.ts'

/** What a page in a browser can send to a node: handshakes with an Origin, requests by any Host. */

const ROUTES = {
  tcp: { port: 'proxy', path: `/_piko/v1/tcp/${ENDPOINT}` },
  listener: { port: 'upstream', path: `/piko/v1/upstream/${ENDPOINT}` },
  'first listener': { port: 'upstream', path: `/pico/v1/listener/${ENDPOINT}` },
} as const
type Route = keyof typeof ROUTES
const EVERY_ROUTE = Object.keys(ROUTES) as Route[]

const FOREIGN = [
  'https://evil.example',
  'http://localhost',
  'http://localhost:8001',
  'http://localhost:8000.evil.example',
  'https://evil.example/localhost:8000',
  'http://evil.example@localhost:8000',
  'localhost:8000',
  'null',
  'file://',
  '',
]

/** The status and the JSON error of the answer to a head. */
async function answerTo(
  node: RunningServer,
  port: 'proxy' | 'upstream' | 'admin',
  lines: readonly string[],
): Promise<string> {
  const wire = await dialPort(node.addresses[port])
  wire.send(`${lines.join('\r\n')}\r\n\r\n`)
  const { status, body } = await wire.message()
  const isError = status >= 400 && body.length > 0
  const { error = '' } = isError ? (JSON.parse(body.toString()) as { error?: string }) : {}
  return `${status} ${error}`.trim()
}

async function handshake(
  node: RunningServer,
  route: Route,
  fields: readonly string[],
): Promise<string> {
  const { port, path } = ROUTES[route]
  return answerTo(node, port, [
    `GET ${path} HTTP/1.1`,
    'Connection: Upgrade',
    'Upgrade: websocket',
    'Sec-WebSocket-Version: 13',
    'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==',
    ...fields,
  ])
}

/** The status of a handshake by a page of `origin` that was loaded from a node called `host`. */
async function statusFor(
  node: RunningServer,
  route: Route,
  page: { host: string; origin?: string; more?: readonly string[] },
): Promise<number> {
  const { host, origin, more = [] } = page
  const fields = [`Host: ${host}`, ...(origin === undefined ? [] : [`Origin: ${origin}`]), ...more]
  return Number.parseInt(await handshake(node, route, fields), 10)
}

test.each(PLACEMENTS)(
  'every WebSocket route rejects a foreign Origin with 403 (%s)',
  async (placement) => {
    const { edge } = await startTcpEdge(placement, await RawService.start())
    for (const route of EVERY_ROUTE) {
      const answers = await Promise.all(
        FOREIGN.map(async (origin) => statusFor(edge, route, { host: 'localhost:8000', origin })),
      )
      expect([route, answers]).toEqual([route, FOREIGN.map(() => 403)])
    }
  },
)

test.each(EVERY_ROUTE)(
  'the %s route accepts non-browser clients and same-origin pages',
  async (route) => {
    const { edge } = await startTcpEdge('one node', await RawService.start())
    for (const page of [
      { host: 'localhost:8000' },
      { host: 'any.example' },
      { host: 'localhost:8000', origin: 'http://localhost:8000' },
      { host: 'LOCALHOST:8000', origin: 'https://LocalHost:8000' },
      { host: '127.0.0.1:8000', origin: 'http://127.0.0.1:8000' },
      { host: '[::1]:8000', origin: 'http://[::1]:8000' },
      { host: 'node-1:80', origin: 'http://node-1' },
      { host: 'node-1:443', origin: 'https://node-1' },
      { host: 'piko.internal', origin: 'https://piko.internal' },
    ]) {
      expect([page, await statusFor(edge, route, page)]).toEqual([page, 101])
    }
  },
)

test.each(EVERY_ROUTE)('the %s route rejects more than one Origin header', async (route) => {
  const node = await startServer()
  const host = 'Host: localhost:8000'
  const own = 'Origin: http://localhost:8000'
  expect(await handshake(node, route, [host, own, own])).toBe('403 more than one origin')
})

test.each(EVERY_ROUTE)(
  'the %s route accepts origins in allowed_origins, and its 403 names that setting',
  async (route) => {
    const { port } = ROUTES[route]
    const flag = `--${port}.allowed-origins`
    const node = await startServer([flag, 'https://App.example.com:443,chrome-extension://abcd'])
    await register(node)
    const host = 'localhost:8000'
    for (const origin of ['https://app.example.com', 'chrome-extension://abcd']) {
      expect(await statusFor(node, route, { host, origin })).toBe(101)
    }
    for (const origin of ['http://app.example.com', 'https://app.example.com:444']) {
      expect(await statusFor(node, route, { host, origin })).toBe(403)
    }
    const answer = await handshake(node, route, [`Host: ${host}`, 'Origin: https://evil.example'])
    expect(answer).toBe(
      '403 origin "https://evil.example" is not allowed: ' +
        `list it in ${port}.allowed_origins to let its pages in`,
    )
    const refused = `piko_auth_refusals_total{port="${port}",reason="foreign-origin"}`
    expect(await metricOf(node, refused)).toBe(3)
  },
)

test.each(EVERY_ROUTE)(
  'the %s route accepts any origin when allowed_origins is *',
  async (route) => {
    const node = await startServer([`--${ROUTES[route].port}.allowed-origins`, '*'])
    await register(node)
    for (const origin of FOREIGN) {
      expect(await statusFor(node, route, { host: 'localhost:8000', origin })).toBe(101)
    }
  },
)

test.each(EVERY_ROUTE)(
  'the %s route rejects a DNS rebinding page on a loopback port',
  async (route) => {
    const { edge } = await startTcpEdge('one node', await RawService.start())
    const page = { host: 'evil.example:8000', origin: 'http://evil.example:8000' }
    expect(await statusFor(edge, route, page)).toBe(403)
    // A balancer on this machine says whom it forwards for, and no page can.
    const more = ['X-Forwarded-For: 192.0.2.1']
    expect(await statusFor(edge, route, { ...page, more })).toBe(101)
  },
)

test('a WebSocket upgrade to a service is forwarded regardless of its Origin', async () => {
  const service = await RawService.start()
  const { edge } = await startTcpEdge('one node', service)
  const client = await dialPort(edge.addresses.proxy)
  client.send(
    `GET / HTTP/1.1\r\nHost: localhost\r\nx-piko-endpoint: ${ENDPOINT}\r\n` +
      'Origin: https://evil.example\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n',
  )
  expect((await (await service.connection()).head()).lines).toContain(
    'Origin: https://evil.example',
  )
})

const STATUS = ['/status/cluster/nodes', '/status/upstream/endpoints', '/metrics', '/nothing']

async function adminStatuses(
  node: RunningServer,
  host: string,
  paths: readonly string[] = STATUS,
): Promise<number[]> {
  const answers = paths.map(async (path) =>
    answerTo(node, 'admin', [`GET ${path} HTTP/1.1`, `Host: ${host}`]),
  )
  return (await Promise.all(answers)).map((answer) => Number.parseInt(answer, 10))
}

test('without auth, the admin port rejects unknown Host headers, except for health checks', async () => {
  const node = await startServer()
  for (const host of ['evil.example', 'evil.example:8002', 'localhost.evil.example', 'svc.evil']) {
    expect([host, await adminStatuses(node, host)]).toEqual([host, [403, 403, 403, 403]])
    expect(await adminStatuses(node, host, ['/health', '/ready'])).toEqual([200, 200])
    expect(await adminStatuses(node, host, ['/health?forward=local'])).toEqual([403])
  }
  const head = ['GET /status/cluster/nodes HTTP/1.1', 'Host: evil.example:8002']
  expect(await answerTo(node, 'admin', head)).toBe(
    '403 the admin port does not accept the Host header "evil.example:8002"; ' +
      'list it in admin.hosts, or set admin.auth',
  )
  expect(await metricOf(node, 'piko_auth_refusals_total{port="admin",reason="foreign-host"}')).toBe(
    4 * 5 + 1,
  )
})

test('the admin port accepts local and internal hostnames, and those in admin.hosts', async () => {
  const node = await startServer([
    '--admin.hosts=piko.example.com,.corp.example,*.lab.example',
    '--admin.advertise-addr=n1.advertised.example:8002',
  ])
  for (const host of [
    'localhost:8002',
    'LOCALHOST.',
    'app.localhost',
    '127.0.0.1',
    '[::1]:8002',
    '192.0.2.1',
    'piko-1',
    hostname(),
    'piko-1.piko.default.svc',
    'piko-1.piko.default.svc.cluster.local:8002',
    'node.internal',
    'n1.advertised.example:8002',
    'Piko.Example.com:8002',
    'a.b.corp.example',
    'n1.lab.example',
  ]) {
    expect([host, await adminStatuses(node, host)]).toEqual([host, [200, 200, 200, 404]])
  }
  expect(await adminStatuses(node, 'corp.example.evil')).toEqual([403, 403, 403, 403])
})

test('the admin port skips the Host check with admin.hosts=*, with auth, and for /metrics with admin.open_metrics', async () => {
  const open = await startServer(['--admin.hosts=*'])
  expect(await adminStatuses(open, 'evil.example')).toEqual([200, 200, 200, 404])
  const keys = await startServer([`--admin.auth.hmac-secret-key=${'k'.repeat(32)}`])
  expect(await adminStatuses(keys, 'evil.example')).toEqual([401, 401, 401, 401])
  const metrics = await startServer(['--admin.open-metrics=true'])
  expect(await adminStatuses(metrics, 'evil.example')).toEqual([403, 403, 200, 403])
})

test("a request forwarded to another node's admin port passes that port's Host check", async () => {
  const [n1, n2] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const page = await adminPage(n1, `/status/cluster/nodes/local?forward=${n2.id}`)
  expect([page.status, JSON.parse(page.text)]).toEqual([200, expect.objectContaining({ id: 'n2' })])
})

/** Something to connect to at the endpoint. */
async function register(node: RunningServer): Promise<void> {
  await startTcpAgent(node.addresses.upstream, await RawService.start())
  await node.log.logged('upstream connected')
}
