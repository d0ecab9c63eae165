import { Agent } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { readProxyHeader } from '#core/first-bytes/proxy-header.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { startEnrollingNode } from '../../support/piko/enrollment.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startHaproxy, startNginx, whyNoProgram } from '../../support/servers/other-proxies.ts'
import { ENDPOINT, reload, settingsFile, startAgent, startServer } from '../../support/piko/piko.ts'
import { startTcpAgent, WORKERS } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { skipWithout } from '../../support/runner/skip-without.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Clients and agents behind trusted proxies. Where no real one runs, the test is the proxy. */

const KEY = makeSigningKey('HS256')
const BEARER = { authorization: `Bearer ${await signToken(KEY, {})}` }
const [ANN, BOB] = ['203.0.113.9', '203.0.113.10']

const named = (chain) => ({ 'x-forwarded-for': chain })

/** Opens a WebSocket that stays open until the test ends; resolves with the status. */
async function upgrade({ port }, path, headers) {
  const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`, { headers })
  onTestFinished(() => socket.terminate())
  return new Promise((resolve, reject) => {
    socket.on('open', () => resolve(101))
    socket.on('unexpected-response', (_, { statusCode }) => resolve(statusCode))
    socket.on('error', reject)
  })
}

const dial = async (at, headers, endpoint = 'dialled') =>
  upgrade(at, `/piko/v1/upstream/${endpoint}`, headers)

/** The address that the node has for a listener that dials with these headers. */
async function addressOf(node, at, headers) {
  const endpoint = `e${node.log.count('upstream connected')}`
  expect(await dial(at, headers, endpoint)).toBe(101)
  const line = await node.log.entry('upstream connected', (one) => one['endpoint-id'] === endpoint)
  return line['client-ip']
}

test('behind HAProxy and nginx, access rules and logs use the real client IP', async ({ skip }) => {
  skipWithout('loopback range')
  const skipReason = whyNoProgram('haproxy') ?? whyNoProgram('nginx')
  if (skipReason !== undefined) skip(skipReason)
  const trust = { trusted_proxies: ['127.0.0.8', '127.0.0.9'], trusted_hops: 2 }
  const access = [{ endpoint: '*', allow: ['public'], networks: ['127.0.0.2', '127.0.0.8/31'] }]
  const node = await startServer(
    [],
    JSON.stringify({ proxy: { ...trust, access, forwarded: 'replace' }, upstream: trust }),
  )
  const { proxy, upstream } = node.addresses
  const inner = await startNginx('', [
    'proxy_bind 127.0.0.9; proxy_http_version 1.1;',
    'proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;',
    'proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;',
    `location / { proxy_pass http://127.0.0.1:${proxy.port}; }`,
    `location /piko/ { proxy_pass http://127.0.0.1:${upstream.port}; }`,
  ])
  const server = `server inner 127.0.0.1:${inner.port} source 127.0.0.8`
  const outer = await startHaproxy('', ['mode http', 'option forwardfor', server])
  const service = await HttpService.start(({ headers }, response) => {
    response.end(headers['x-forwarded-for'])
  })
  onTestFinished(async () => service.close())
  await startAgent(outer, service)
  await node.log.entry('upstream connected', (line) => line['client-ip'] === '127.0.0.1')

  const ask = async (at, localAddress, headers = {}) => send(at, { localAddress, headers })
  const { body } = await ask(outer, '127.0.0.2', named(ANN))
  expect(String(body)).toBe(`${ANN}, 127.0.0.2, 127.0.0.8, 127.0.0.9`)
  await node.log.entry('request', ({ request }) => request.client === '127.0.0.2')
  for (const at of [outer, inner, proxy]) {
    expect((await ask(at, '127.0.0.2')).status).toBe(200)
    expect((await ask(at, '127.0.0.3', named('127.0.0.2'))).status).toBe(403)
    expect((await ask(at, '127.0.0.3', named('127.0.0.2, 127.0.0.8'))).status).toBe(403)
  }
})

test('behind a trusted proxy, the rejected-request log and the PROXY protocol header carry the client IP', async () => {
  const node = await startServer(['--proxy.trusted-proxies=127.0.0.1'])
  await send(node.addresses.proxy, { headers: { ...named(`${ANN}:4711`), expect: 'a miracle' } })
  await node.log.entry('request refused', (line) => line['client-ip'] === ANN)
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  await startTcpAgent(node.addresses.upstream, service, { flags: ['--proxy-protocol=v2'] })
  // With workers, the others hear of the tunnel a moment after the agent.
  const connect = async () => upgrade(node.addresses.proxy, `/_piko/v1/tcp/${ENDPOINT}`, named(ANN))
  await expect.poll(connect).toBe(101)
  const header = readProxyHeader(await (await service.connection()).bytes(28))
  expect(header).toMatchObject({ client: { host: ANN, port: 0 } })
})

test('::/0 trusts an IPv4 proxy, but in a rule it admits only IPv6 clients', async () => {
  const access = [{ endpoint: '*', allow: ['public'], networks: ['127.0.0.0/8', '::/0'] }]
  const node = await startServer(
    [],
    JSON.stringify({ proxy: { trusted_proxies: ['::/0'], access } }),
  )
  const ask = async (client) =>
    (await send(node.addresses.proxy, { headers: named(client) })).status
  // No agent is connected, so an admitted request gets 502.
  expect([await ask(ANN), await ask(`::ffff:${ANN}`), await ask('2001:db8::1')]).toEqual([
    403, 403, 502,
  ])
})

/** Sends bad tokens until the client is banned. Each round is more than a second allows. */
async function flood(ask) {
  let statuses = []
  for (let round = 0; round < 20 && !statuses.includes(429); round++) {
    statuses = await Promise.all(Array.from({ length: 210 }, ask))
  }
  expect(statuses).toContain(429)
}

test.each([1, 2])(
  '%i processes: a flood of invalid tokens through a trusted proxy bans only the offending ' +
    'client IP',
  async (count) => {
    const limits = { flood_ban: '1h' }
    const proxy = {
      trusted_proxies: ['127.0.0.1'],
      limits,
      auth: { hmac_secret_key: KEY.verifier },
    }
    const yaml = JSON.stringify({ proxy })
    const node =
      count === 1
        ? (await startServer([], yaml)).addresses
        : await startNodeProcess('n1', [
            `--workers=${count}`,
            `--config.path=${settingsFile(yaml)}`,
          ])
    // Each has one connection, and a worker gets a connection when it has the fewest.
    const [first, second] = [1, 2].map(() => new Agent({ keepAlive: true, maxSockets: 1 }))
    onTestFinished(() => [first, second].forEach((agent) => agent.destroy()))
    const ask = async (agent, client, token = BEARER) =>
      (await send(node.proxy, { agent, headers: { ...named(client), ...token } })).status
    expect([await ask(first, ANN), await ask(second, ANN)]).toEqual([502, 502])
    const shared = Object.values(first.freeSockets).flat()

    await flood(async () => ask(first, ANN, { authorization: 'Bearer bad' }))
    await expect.poll(async () => ask(second, ANN)).toBe(429)
    expect([await ask(first, ANN), await ask(first, BOB)]).toEqual([429, 502])
    expect(shared.map(({ destroyed }) => destroyed)).toEqual([false])

    const api = new ApiClient({ addresses: node })
    const { nodes } = await api.get('getLimits')
    expect(nodes[0].bans).toMatchObject([{ port: 'proxy', address: ANN }])
    await api.get('liftBan', { params: { address: ANN } })
    expect([await ask(first, ANN), await ask(second, ANN)]).toEqual([502, 502])
  },
)

test('the upstream port has its own trusted_proxies setting, which can be reloaded', async () => {
  const node = await startServer([], 'proxy: { trusted_proxies: [127.0.0.1] }')
  const { upstream } = node.addresses
  expect(await addressOf(node, upstream, named(ANN))).toBe('127.0.0.1')
  await reload(node, { upstream: { trusted_proxies: ['127.0.0.1', '10.0.0.1'], trusted_hops: 2 } })
  expect(await addressOf(node, upstream, named(`${BOB}, ${ANN}, 10.0.0.1`))).toBe(ANN)
  const { body } = await send(node.addresses.admin, { path: '/status/upstream/endpoints?verbose' })
  expect(JSON.parse(String(body)).e1).toMatchObject([{ remote_addr: `${ANN}:0` }])
})

test("a listener that connects through the proxy port gets its client IP from that port's trusted proxies", async () => {
  const upstream = {
    share_proxy_port: true,
    public_url: 'http://127.0.0.1',
    auth: { hmac_secret_key: KEY.verifier },
  }
  const trust = { trusted_proxies: ['127.0.0.1'] }
  const node = await startServer([], JSON.stringify({ upstream: { ...upstream, ...trust } }))
  const { addresses } = node
  const headers = { ...BEARER, ...named(ANN) }
  expect(await addressOf(node, addresses.proxy, headers)).toBe('127.0.0.1')
  const limits = { exempt: ['::1'], max_connections_per_address: 1 }
  await reload(node, { proxy: trust, upstream: { ...upstream, limits } })
  // The connections of the balancer do not count for one address.
  expect(await addressOf(node, addresses.proxy, headers)).toBe(ANN)
  expect(await addressOf(node, addresses.proxy, headers)).toBe(ANN)
  expect(await addressOf(node, addresses.upstream, headers)).toBe('127.0.0.1')
})

test("max_tunnels_per_address counts the agent's IP behind a proxy, until a reload exempts that IP", async ({
  skip,
}) => {
  skip(WORKERS > 1, 'each worker counts for itself')
  const settings = { trusted_proxies: ['127.0.0.1'], limits: { max_tunnels_per_address: 1 } }
  const node = await startServer([], JSON.stringify({ upstream: settings }))
  const statuses = []
  for (const client of [ANN, ANN, BOB]) {
    statuses.push(await dial(node.addresses.upstream, named(client)))
  }
  expect(statuses).toEqual([101, 429, 101])
  await node.log.entry('listener refused', (line) => line['client-ip'] === ANN)
  await reload(node, { upstream: { ...settings, limits: { ...settings.limits, exempt: [ANN] } } })
  expect(await dial(node.addresses.upstream, named(ANN))).toBe(101)
})

test("failed enrollments and invalid tokens are rate-limited by the agent's IP behind a proxy", async ({
  skip,
}) => {
  skip(WORKERS > 1, 'each worker counts for itself')
  const flags = ['--upstream.trusted-proxies=127.0.0.1', '--upstream.limits.flood-ban=1h']
  const node = await startEnrollingNode('n1', flags)
  const { upstream } = node.addresses
  const proof = { name: 'a', public_key: 'A'.repeat(43), challenge: 'old', signature: '' }
  const enroll = async (client) => {
    const options = { method: 'POST', path: '/piko/v1/enroll', headers: named(client) }
    return (await send(upstream, options, JSON.stringify(proof))).status
  }
  await eventually(async () => {
    expect(await Promise.all(Array.from({ length: 12 }, async () => enroll(ANN)))).toContain(429)
  })
  expect(await enroll(BOB)).toBe(403)
  await node.log.entry('agent refused', (line) => line['client-ip'] === ANN)

  const badToken = async (client) => {
    const headers = { ...named(client), authorization: 'Bearer bad' }
    return (await send(upstream, { path: '/piko/v1/upstream/a', headers })).status
  }
  await flood(async () => badToken(BOB))
  expect([await badToken(BOB), await enroll(BOB), await badToken(ANN)]).toEqual([429, 429, 401])
})

test('a client IP that cannot be verified matches no CIDR range, until a reload sets trusted_hops', async () => {
  const access = [
    { endpoint: 'inside', allow: ['public'], networks: ['10.0.0.0/8'] },
    { endpoint: 'ann', allow: ['public'], networks: [ANN] },
  ]
  const proxy = { trusted_proxies: ['127.0.0.1', '10.0.0.0/8'], access }
  const node = await startServer([], JSON.stringify({ proxy }))
  const statuses = async (chain) =>
    Promise.all(
      ['inside', 'ann', 'unruled'].map(async (endpoint) => {
        const headers = { ...named(chain), 'x-piko-endpoint': endpoint }
        return (await send(node.addresses.proxy, { headers })).status
      }),
    )
  // An admitted request finds no upstream.
  expect(await statuses('10.0.0.1')).toEqual([502, 403, 502])
  expect(await statuses(`${ANN}, 10.0.0.1`)).toEqual([403, 403, 502])
  await node.log.entry("the client's address is in doubt", (line) => {
    return line['setting'] === 'proxy.trusted_hops'
  })
  await reload(node, { proxy: { ...proxy, trusted_hops: 2 } })
  expect(await statuses(`${ANN}, 10.0.0.1`)).toEqual([403, 502, 502])
  expect(await statuses('unknown, 10.0.0.1')).toEqual([403, 403, 502])
})
