import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { encodeProxyHeader } from '#core/first-bytes/proxy-header.ts'
import { COOLDOWN_MS } from '#server/features/ports/port-operations.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { waitForEndpoint, startMember, startNodeProcess } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import {
  ENDPOINT,
  reload,
  settingsFile,
  startAgent,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { HAS_LOOPBACK_RANGE, skipWithout } from '../../support/runner/skip-without.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { signToken } from '../../support/auth/token-keys.ts'
import { Wire } from '../../support/http/wire.ts'

/** Clients without any program of Piko's connect to a port that leads to one endpoint. */

const KEY = 'a-secret-of-at-least-thirty-two-bytes'
const CLOSED = { auth: { hmac_secret_key: KEY } }
const NEAR = { networks: ['127.0.0.1'] }
const ONE = { params: { id: ENDPOINT } }

/** A range has fixed numbers, so each node gets a loopback address of its own. */
function ownHost() {
  const random = `127.${randomInt(1, 255)}.${randomInt(255)}.${randomInt(1, 255)}`
  // The tests of this file run one at a time, so those with a single node can share an address.
  const host = HAS_LOOPBACK_RANGE ? random : '127.0.0.1'
  return { host, flags: ['--proxy.bind-addr', `${host}:0`, '--cluster.secret', KEY] }
}

const withRange = (proxy) => ({ proxy: { tcp_port_range: '20000-20019', ...proxy } })

function clientOf(node, host) {
  const api = new ApiClient(node)
  const dial = (port, localAddress = '127.0.0.1') => {
    const socket = connect({ host, port, localAddress, allowHalfOpen: true })
    onTestFinished(() => void socket.destroy())
    return new Wire(socket)
  }
  const open = async (body = NEAR, query = {}) =>
    (await api.get('openPort', { ...ONE, query, body })).port
  const refusal = async (body = NEAR) => {
    const { status, body: answer } = await api.call('openPort', { ...ONE, body })
    return `${status} ${answer.error}`
  }
  const ports = async () => (await api.get('listPorts')).ports
  return { node, host, api, dial, open, refusal, ports }
}

async function start(proxy = {}, more = [], { host, flags } = ownHost()) {
  const all = [...flags, ...more]
  const node = await startServer(all, JSON.stringify(withRange(proxy)))
  return { ...clientOf(node, host), reload: async (to) => reload(node, withRange(to), all) }
}

async function startPair(proxy = {}) {
  skipWithout('loopback range')
  const [one, other, yaml] = [ownHost(), ownHost(), JSON.stringify(withRange(proxy))]
  const first = await startMember('n1', one.flags, yaml)
  const join = ['--cluster.join', `127.0.0.1:${first.addresses.gossip.port}`]
  const second = await startMember('n2', [...other.flags, ...join], yaml)
  await first.log.logged('node advertised an address', 2)
  return [clientOf(first, one.host), clientOf(second, other.host)]
}

async function serve({ node }, startWith = startTcpAgent, options = {}) {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  await startWith(node.addresses.upstream, service, options)
  return service
}

/** A connection that has carried the greeting of a server that speaks first. */
async function greeted(service, client) {
  const served = await service.connection()
  served.send('hello\n')
  expect(await client.until('\n')).toBe('hello\n')
  return { client, served }
}

async function isRefused(client) {
  client.send('secret')
  await client.ending()
  return client.pending === ''
}

const WAYS = {
  'local node': async (proxy) => {
    const piko = await start(proxy)
    return { piko, service: await serve(piko) }
  },
  relayed: async (proxy) => {
    const [owner, piko] = await startPair(proxy)
    const service = await serve(owner)
    await waitForEndpoint(piko.node, 'n1')
    return { piko, service }
  },
  workers: async (proxy) => {
    const { host, flags } = ownHost()
    const file = `--config.path=${settingsFile(JSON.stringify(withRange(proxy)))}`
    const addresses = await startNodeProcess('n1', ['--dev', '--workers=2', file, ...flags])
    const piko = clientOf({ addresses }, host)
    const service = await serve(piko, startTcpAgent, { flags: ['--connect.tunnels', '2'] })
    await eventually(async () => {
      expect((await piko.api.get('listTunnels')).tunnels).not.toEqual([])
    })
    return { piko, service }
  },
}

describe.each(Object.keys(WAYS))('TCP ports (%s)', (way) => {
  test('a TCP port carries server-first data and half-closes for allowlisted IPs, until it is closed or expires', async () => {
    skipWithout('loopback range')
    const { piko, service } = await WAYS[way](CLOSED)
    const port = await piko.open()
    const { client, served } = await greeted(service, piko.dial(port))
    served.finish()
    expect(await client.ending()).toBe('end')
    client.send('still there\n')
    expect(await served.until('\n')).toBe('still there\n')
    for (const text of ['all of it', '']) {
      const hasty = piko.dial(port)
      hasty.send(text)
      hasty.finish()
      const reader = await service.connection()
      expect(await reader.rest()).toBe(text)
      reader.send('response')
      reader.finish()
      expect(await hasty.rest()).toBe('response')
    }
    expect(await isRefused(piko.dial(port, '127.0.0.2'))).toBe(true)
    const closed = await greeted(service, piko.dial(port))
    await piko.api.get('closePort', { params: { port } })
    expect(await closed.client.ending()).toBe('reset')
    const brief = await piko.open({ ...NEAR, for: '2s' })
    const expired = await greeted(service, piko.dial(brief))
    expect(await expired.client.ending()).toBe('reset')
    for (const ended of [port, brief]) expect(await isRefused(piko.dial(ended))).toBe(true)
    expect(service.accepted).toBe(5)
    await eventually(async () => {
      const { events } = await piko.api.get('listEvents', {
        query: { types: 'port.opened,port.closed' },
      })
      expect(events.map(({ type, data }) => `${type} ${data.port}`).toSorted()).toEqual(
        [port, brief].flatMap((one) => [`port.opened ${one}`, `port.closed ${one}`]).toSorted(),
      )
    })
  })

  test("a TCP port takes the client IP from a trusted proxy's PROXY header", async () => {
    skipWithout('loopback range')
    const trust = { trusted_proxies: ['127.0.0.9'], proxy_protocol: true }
    const limits = { exempt: [], max_connections_per_address: 1 }
    const { piko, service } = await WAYS[way]({ ...trust, limits })
    const port = await piko.open({ networks: ['203.0.113.0/24', '127.0.0.9'] })
    const from = (host) => {
      const client = piko.dial(port, '127.0.0.9')
      const destination = { host: '127.0.0.1', port }
      client.send(encodeProxyHeader({ client: { host, port: 50_000 }, destination }))
      return client
    }
    const { client, served } = await greeted(service, from('203.0.113.7'))
    client.send('first\n')
    expect(await served.until('\n')).toBe('first\n')
    expect(await isRefused(from('198.51.100.7'))).toBe(true)
    expect(await isRefused(piko.dial(port, '127.0.0.9'))).toBe(true)
    // Each worker counts the clients of proxies by itself.
    if (way !== 'workers') expect(await isRefused(from('203.0.113.7'))).toBe(true)
    expect(service.accepted).toBe(1)
  })
})

test('without the PROXY protocol, a connection from a trusted proxy matches no IP allowlist', async () => {
  const access = [{ endpoint: ENDPOINT, allow: ['public'], networks: ['127.0.0.0/8'] }]
  const piko = await start({ trusted_proxies: ['127.0.0.1'] })
  const service = await serve(piko)
  expect(await isRefused(piko.dial(await piko.open()))).toBe(true)
  const everybody = await piko.open({ public: true })
  const { client } = await greeted(service, piko.dial(everybody))
  await piko.reload({ trusted_proxies: ['127.0.0.1'], access })
  expect(await client.ending()).toBe('reset')
  expect(service.accepted).toBe(1)
})

test('an IPv6 range admits no IPv4 client to a TCP port, and opening the port warns', async () => {
  const piko = await start()
  await serve(piko)
  const body = { networks: ['::/0'] }
  const { port, warnings } = await piko.api.get('openPort', { params: { id: ENDPOINT }, body })
  expect(warnings).toEqual([expect.stringContaining('matches no IPv4 address')])
  expect(await isRefused(piko.dial(port))).toBe(true)
  // A load balancer that such a range was meant to trust does not pass for a local client.
  await piko.reload({ trusted_proxies: ['::/1'] })
  expect(await isRefused(piko.dial(await piko.open()))).toBe(true)
})

const rule = (settings) => ({ ...CLOSED, access: [{ endpoint: ENDPOINT, ...settings }] })

test.each([
  ['a rule that allows nobody', rule({ allow: [] }), /admits nobody/],
  ['a rule for a path', rule({ path: '/a', allow: ['public'] }), /HTTP requests only/],
  ['a rule with claims', rule({ allow: ['token'], claims: { groups: ['ops'] } }), /claims/],
])(
  '%s prevents opening a TCP port, and resets the connections of an existing one',
  async (_, proxy, cause) => {
    const piko = await start(CLOSED)
    const service = await serve(piko)
    const port = await piko.open()
    const { client } = await greeted(service, piko.dial(port))
    await piko.reload(proxy)
    expect(await client.ending()).toBe('reset')
    expect(await isRefused(piko.dial(port))).toBe(true)
    expect(await piko.refusal()).toMatch(cause)
    expect((await piko.ports())[0].cause).toMatch(cause)
    expect(service.accepted).toBe(1)
  },
)

test('allowlisted clients of a TCP port reach a token-protected endpoint without a token, unless it has an HTTP listener', async () => {
  skipWithout('loopback range')
  const [tcp, web] = [await start(rule({ allow: ['token'] })), await start(CLOSED)]
  expect(await tcp.refusal({})).toMatch(/^409 .* needs --networks or --public/)
  await greeted(await serve(tcp), tcp.dial(await tcp.open()))
  const port = await web.open()
  await web.reload(rule({ allow: ['token'] }))
  const service = await serve(web, startAgent)
  const forger = web.dial(port)
  forger.send('GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-User: root\r\n\r\n')
  expect(await forger.ending()).toBe('reset')
  expect(await web.refusal()).toMatch(
    "passes the caller's identity in HTTP headers, which clients of a TCP port could forge",
  )
  expect(service.accepted).toBe(0)
})

test('a TCP port under a token rule holds a connection for a TCP listener, but never gives it to an HTTP listener', async () => {
  const piko = await start({ ...rule({ allow: ['token'] }), hold: '30s' })
  const { addresses, server } = piko.node
  const { openConnections, registry } = server.components
  const [service, port] = [await RawService.start(), await piko.open()]
  onTestFinished(async () => service.close())
  const dialAfterStopping = async (agent) => {
    await agent.stop()
    await expect.poll(() => registry.upstreamCount + openConnections.getExchanges().length).toBe(0)
    const client = piko.dial(port)
    await expect.poll(() => openConnections.getExchanges().length).toBe(1)
    return client
  }
  const held = await dialAfterStopping(await startTcpAgent(addresses.upstream, service))
  const replacement = await startTcpAgent(addresses.upstream, service)
  const { served } = await greeted(service, held)
  served.finish()
  held.finish()
  const refused = await dialAfterStopping(replacement)
  refused.send('GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-User: root\r\n\r\n')
  await startAgent(addresses.upstream, service)
  expect(await refused.ending()).toBe('reset')
  expect(service.accepted).toBe(1)
})

test('a draining node still accepts TCP port connections, and lets open ones finish', async () => {
  const piko = await start({}, ['--grace-period', '1m'])
  const [service, port] = [await serve(piko), await piko.open()]
  piko.node.server.components.traffic.startDraining()
  const { client, served } = await greeted(service, piko.dial(port))
  const stopped = piko.node.stop()
  await piko.node.log.logged('node leaving', 1)
  client.send('last words')
  client.finish()
  expect(await served.rest()).toBe('last words')
  served.finish()
  expect(await client.ending()).toBe('end')
  await stopped
  expect(await isRefused(piko.dial(port))).toBe(true)
})

test('a TCP port connection that outlasts the grace period is reset, not closed cleanly', async () => {
  const piko = await start({}, ['--grace-period', '100ms'])
  const { client } = await greeted(await serve(piko), piko.dial(await piko.open()))
  await piko.node.stop()
  expect(await client.ending()).toBe('reset')
})

test('a connection that a dead agent never accepted is retried on its replica', async () => {
  const piko = await start()
  const url = `http://127.0.0.1:${piko.node.addresses.upstream.port}`
  const lost = new RunningProgram([BUNDLE, 'agent', 'tcp', ENDPOINT, '1', `--connect.url=${url}`])
  await piko.node.log.logged('upstream connected', 1)
  lost.child.kill('SIGSTOP')
  const client = piko.dial(await piko.open())
  client.send('first words')
  await expect.poll(() => piko.node.server.components.proxy.tcpPorts.connectionCount).toBe(1)
  const service = await serve(piko)
  await lost.stop('SIGKILL')
  expect(await (await service.connection()).until('words')).toBe('first words')
})

test('blocking an endpoint resets the connections on its TCP port', async () => {
  const piko = await start()
  const port = await piko.open({})
  const { client } = await greeted(await serve(piko), piko.dial(port))
  await piko.api.get('blockEndpoint', { ...ONE, body: {} })
  expect(await client.ending()).toBe('reset')
})

test('a TCP port can forward to a network service, but not to a whole agent network, even if the agent connects after the port opens', async () => {
  const piko = await start()
  const port = await piko.open()
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  await startNetworkAgent(piko.node.addresses.upstream, ['127.0.0.1:*'])
  expect(await isRefused(piko.dial(port))).toBe(true)
  expect(await piko.refusal()).toMatch(
    /^409 the endpoint is a network agent; create a service for the target/,
  )
  const target = { via: ENDPOINT, target: `127.0.0.1:${service.port}`, protocol: 'tcp' }
  await piko.api.get('createService', { body: { id: 'db', ...target } })
  const opened = await piko.api.get('openPort', { params: { id: 'db' }, body: NEAR })
  await greeted(service, piko.dial(opened.port))
})

test("a TCP port counts against its tenant's quota, and is closed when the tenant is deleted", async () => {
  const piko = await start({ tcp_port_range: '20000-20000' })
  const settings = { auth: { hmac_secret_key: KEY }, limits: { requests_in_flight: 1 } }
  const tenant = { params: { id: 'acme' }, body: settings }
  await piko.api.get('putTenant', tenant)
  const token = await signToken({ algorithm: 'HS256', privateKey: Buffer.from(KEY) }, {})
  const flags = ['--connect.tenant-id', 'acme', '--connect.token', token]
  const service = await serve(piko, startTcpAgent, { flags })
  const port = await piko.open(NEAR, { tenant: 'acme' })
  const { client } = await greeted(service, piko.dial(port))
  expect(await isRefused(piko.dial(port))).toBe(true)
  await piko.api.get('deleteTenant', { params: tenant.params })
  await piko.api.get('putTenant', tenant)
  expect(await client.ending()).toBe('reset')
  expect(await piko.ports()).toEqual([])
  expect(await piko.refusal()).toMatch(/not reused for an hour/)
})

test('static TCP ports are updated on config reload, and a port that is in use is reported as a problem until it is free', async () => {
  skipWithout('loopback range')
  const own = ownHost()
  const squatter = createServer().listen(19_000, own.host)
  await once(squatter, 'listening')
  onTestFinished(() => void squatter.close())
  const fixed = (port, more) => ({ bind_addr: `${own.host}:${port}`, endpoint: ENDPOINT, ...more })
  const ports = (second) => [fixed(19_000, NEAR), fixed(19_001, second), fixed(19_002)]
  const piko = await start({ ...CLOSED, tcp_ports: ports(NEAR) }, [], own)
  const service = await serve(piko)
  const problems = async () => (await piko.api.get('listProblems')).problems.map(({ text }) => text)
  const unsaid = expect.stringMatching(/19002 .* needs --networks or --public/)
  expect(await problems()).toEqual([expect.stringMatching(/19000 is already in use/), unsaid])
  expect(await isRefused(piko.dial(19_002))).toBe(true)
  squatter.close()
  await eventually(async () => expect(await problems()).toEqual([unsaid]))
  const kept = await greeted(service, piko.dial(19_000))
  const { client } = await greeted(service, piko.dial(19_001))
  await piko.reload({ ...CLOSED, tcp_ports: ports({ networks: ['127.0.0.2'] }) })
  expect(await client.ending()).toBe('reset')
  const moved = await greeted(service, piko.dial(19_001, '127.0.0.2'))
  await piko.reload({ ...CLOSED, tcp_ports: ports({ endpoint: 'other', public: true }) })
  expect(await moved.client.ending()).toBe('reset')
  kept.client.send('on\n')
  expect(await kept.served.until('\n')).toBe('on\n')
})

test("a TCP port does not implicitly bypass the proxy port's client certificate requirement", async () => {
  const authority = new TestCa()
  const tls = { ...authority.issue({ names: ['DNS:piko.test'] }), client_cas: authority.cert }
  const piko = await start({ tls, tcp_ports: [{ bind_addr: ':0', endpoint: ENDPOINT }] })
  expect(await piko.refusal({})).toMatch(/need a certificate/)
  expect(await piko.ports()).toMatchObject([
    { port: 0, cause: expect.stringContaining('certificate') },
  ])
})

test('TCP ports opened concurrently on two nodes get distinct numbers, and both nodes listen on them', async () => {
  const pair = await startPair({ tcp_port_range: '20000-20007' })
  const service = await serve(pair[0])
  await waitForEndpoint(pair[1].node, 'n1')
  const numbers = await Promise.all(Array.from({ length: 6 }, async (_, i) => pair[i % 2].open()))
  expect(new Set(numbers).size).toBe(6)
  for (const piko of pair) await greeted(service, piko.dial(numbers[0]))
})

test('a restart keeps open TCP ports and the reuse cooldown of closed port numbers, and backups include TCP ports', async () => {
  skipWithout('loopback range')
  const [own, state] = [ownHost(), ['--state-dir', makeStateDir()]]
  const proxy = { tcp_port_range: '20000-20001', public_url: 'https://*.piko.test' }
  const before = await start(proxy, state, own)
  const command = async (line) => (await runPiko(`${line} ${atNode(before.node)}`)).stdout
  const printed = await command(`port open ${ENDPOINT} --for 24h --networks 127.0.0.1`)
  expect(printed).toContain(`${ENDPOINT}.piko.test`)
  const [{ port }] = await before.ports()
  const closed = await before.open()
  await command(`port close ${String(closed)}`)
  expect(await command('port list --output table')).toMatch(RegExp(`${port} +${ENDPOINT}`))
  const { records } = await before.api.get('exportRecords')
  await before.node.stop()
  const piko = await start(proxy, state, own)
  await greeted(await serve(piko), piko.dial(port))
  expect(await piko.refusal()).toMatch(/^409 .* not reused for an hour/)
  const restored = await start(proxy)
  await restored.api.get('importRecords', { body: { records } })
  await greeted(await serve(restored), restored.dial(port))
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + COOLDOWN_MS })
  onTestFinished(() => void vi.useRealTimers())
  expect(await piko.open()).toBe(closed)
})

test.each([
  [{ for: '0.5ms' }, /^400 "for" must/],
  [{ networks: ['office'] }, /^400 networks: "office"/],
  [{ networks: [] }, /^400 .*networks/],
  [{ networks: Array.from({ length: 101 }, (_, i) => `10.0.0.${i}`) }, /^400 .* at most 100/],
  [{ ...NEAR, public: true }, /^400 "public" and "networks" cannot be combined/],
])('an invalid request to open a TCP port gets a 400 (%#)', async (body, error) => {
  expect(await (await start()).refusal(body)).toMatch(error)
})

test.each([
  [{ tcp_port_range: '20000-30000' }, /not a port range/],
  [{ tcp_port_range: '2-1' }, /not a port range/],
  [{ tcp_ports: [{ bind_addr: ':20001', endpoint: 'a' }] }, /includes the port 20001/],
  [{ tcp_ports: [{ bind_addr: ':0', endpoint: 'a', tenant: 'b' }] }, /not in upstream.tenants/],
  [{ tcp_ports: ['a', 'b'].map((endpoint) => ({ bind_addr: ':1', endpoint })) }, /cannot both/],
])('an invalid TCP port configuration is rejected: %j', async (proxy, error) => {
  await expect(start(proxy)).rejects.toThrow(error)
})

test('opening a port skips numbers that another program is listening on', async () => {
  const piko = await start({ tcp_port_range: '20000-20003' })
  for (const port of [20_000, 20_001, 20_003]) {
    const other = createServer().listen(port, piko.host)
    onTestFinished(() => void other.close())
    await once(other, 'listening')
  }
  expect(await piko.open()).toBe(20_002)
  expect(await piko.refusal()).toMatch(/^409 other programs use all remaining ports/)
  expect((await piko.ports()).map(({ cause }) => cause)).toEqual([undefined])
})

test('a port for DB reports that only db is online, until DB connects', async () => {
  const piko = await start()
  await serve(piko, startTcpAgent, { endpointId: 'db' })
  await piko.node.log.logged('upstream connected')
  const cause = 'endpoint IDs are case-sensitive: "DB" is offline, but "db" is online'
  const { warnings } = await piko.api.get('openPort', { params: { id: 'DB' }, body: NEAR })
  expect(warnings).toContain(cause)
  expect(await piko.ports()).toMatchObject([{ cause }])
  await eventually(async () => {
    expect(JSON.stringify(await piko.api.get('listProblems'))).toContain('case-sensitive')
  })
  await serve(piko, startTcpAgent, { endpointId: 'DB' })
  await eventually(async () => expect((await piko.ports())[0].cause).toBeUndefined())
})

test('the operator is told when strict mode keeps a port from reaching an HTTP listener', async () => {
  const [owner, other] = await startPair()
  await serve(owner, startAgent)
  await waitForEndpoint(other.node, 'n1')
  await owner.open({ public: true })
  await owner.api.get('putAccessRule', {
    params: { name: 'a' },
    body: { endpoint: 'a', allow: [] },
  })

  const reason = expect.stringContaining('refuses raw TCP connections')
  expect(await owner.ports()).toMatchObject([{ cause: reason }])
  expect((await owner.api.get('listProblems')).problems).toMatchObject([{ text: reason }])
  expect(await owner.refusal({ public: true })).toEqual(reason)
  const { warnings } = await other.api.get('openPort', { ...ONE, body: { public: true } })
  expect(warnings).toEqual([reason])
})
