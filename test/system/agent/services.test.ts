import { once } from 'node:events'
import { Agent } from 'node:http'
import { createServer as createHttps } from 'node:https'
import { createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { INVALID_SERVICE_HOST_HINT } from '#agent/service/header-rejection-detector.ts'
import { dial, listen } from '#sdk/index.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { freeAddress, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ntlmMessage, NtlmService } from '../../support/auth/ntlm-service.ts'
import {
  ENDPOINT,
  networkConfig,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/** A target in the network of an agent is an endpoint like any other. */

const SECRET = ['--cluster.secret', 'a-secret-of-at-least-thirty-two-bytes']
const NO_AGENT = 'offline: the network agent is not connected'
const LOOPBACK = ['127.0.0.1:*']

const CA = new TestCa()
const SERVED = readCertificate(CA.issue({ names: ['DNS:api.test'] }))

const urlOf = ({ port }) => `http://127.0.0.1:${port}`
const targetOf = ({ port }) => `127.0.0.1:${port}`

async function startWeb(name) {
  const web = await HttpService.start(async (request, response) => {
    response.end(`${name} ${request.method} ${request.url} ${await text(request)}`.trim())
  })
  onTestFinished(async () => web.close())
  return web
}

async function startEcho() {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('data', ({ length }) => (echo.receivedBytes += length))
    socket.on('error', () => socket.destroy()).pipe(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  const echo = { port: server.address().port, receivedBytes: 0 }
  return echo
}

/** Responds with the Host and the client's port, which tells one connection from another. */
async function startSecure() {
  const open = new Set()
  const server = createHttps(SERVED, ({ url, headers, socket }, response) => {
    if (url === '/endless') response.write('begun')
    else response.end(`${headers.host} ${socket.remotePort}`)
  }).listen(0, '127.0.0.1')
  server.keepAliveTimeout = 0
  server.on('secureConnection', (socket) => open.add(socket.on('close', () => open.delete(socket))))
  await once(server, 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return { port: server.address().port, server, open }
}

const HTTPS = { protocol: 'https', server_name: 'api.test', root_cas: CA.pem }

/** One connection of a client, for all its requests. */
function oneConnection() {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(() => agent.destroy())
  return agent
}

/** What clients and operators do at one node. */
function clientOf(node) {
  const api = new ApiClient(node)
  const ask = async (id, { sent, ...request } = {}) => {
    const headers = { 'x-piko-endpoint': id, ...request.headers }
    const { status, body } = await send(node.addresses.proxy, { ...request, headers }, sent)
    return `${status} ${body.toString().trim()}`
  }
  const put = async (id, service, more = {}) =>
    api.get('putService', {
      params: { id },
      body: { via: ENDPOINT, target: targetOf(service), protocol: 'http', ...more },
    })
  const stateOf = async (id) => {
    const { services } = await api.get('listServices')
    const { state, cause } = services.find((service) => service.id === id) ?? {}
    return cause === undefined ? state : `${state}: ${cause}`
  }
  const online = async (id) => expect.poll(async () => stateOf(id)).toBe('online')
  return { api, ask, put, stateOf, online }
}

describe.each([
  ['local node', 1, []],
  ['relayed', 2, []],
  ['relayed, with workers', 2, ['--workers=2']],
])('network services (%s)', (_, count, flags) => {
  test('network services carry HTTP, WebSocket and TCP traffic, each to its own target', async () => {
    const nodes = await startCluster(count, { flags: [...SECRET, ...flags] })
    const entry = nodes.at(-1)
    const { api, ask, put, online } = clientOf(entry)
    const [wiki, shop, echo] = await Promise.all([startWeb('wiki'), startWeb('shop'), startEcho()])
    // One service is there before its agent, the others come later.
    await put('wiki', wiki)
    const agent = await startNetworkAgent(nodes[0].addresses.upstream, LOOPBACK)
    await put('shop', shop)
    await put('db', echo, { protocol: 'tcp' })
    for (const id of ['wiki', 'shop', 'db']) await online(id)

    await expect.poll(async () => ask('wiki', { path: '/a' })).toBe('200 wiki GET /a')
    await expect.poll(async () => ask('shop')).toBe('200 shop GET /')
    const body = 'x'.repeat(1_000_000)
    expect(await ask('shop', { method: 'POST', sent: body })).toBe(`200 shop POST / ${body}`)
    expect(wiki.requests.at(-1).headers['x-forwarded-for']).toBe('127.0.0.1')

    const sockets = new WebSocketServer({ server: wiki.server })
    sockets.on('connection', (socket) => socket.on('message', (data) => socket.send(data)))
    const socket = new WebSocket(urlOf(entry.addresses.proxy), {
      headers: { 'x-piko-endpoint': 'wiki' },
    })
    onTestFinished(() => socket.terminate())
    await once(socket, 'open')
    socket.send('ping')
    expect(String((await once(socket, 'message'))[0])).toBe('ping')

    await expect.poll(async () => ask('db')).toMatch(/^421 .*the service takes TCP only/)
    expect(echo.receivedBytes).toBe(0)
    const url = urlOf(entry.addresses.proxy)
    const echoed = async () => text((await dial('db', { url, allowHalfOpen: true })).end('hello'))
    await expect.poll(echoed).toBe('hello')
    await expect(dial('db', { url, target: targetOf(shop) })).rejects.toThrow('is no network')
    expect(JSON.stringify(agent.log)).toContain('service db')

    // It shows the tunnel of its network, which the cluster counts once.
    expect(await api.get('getEndpoint', { params: { id: 'db' } })).toMatchObject({
      state: 'online',
      connected: [{ endpoint_id: ENDPOINT }],
    })
    await expect.poll(async () => api.get('getCluster')).toMatchObject({ endpoints: 4, tunnels: 1 })
  })

  test('a service whose target is down or not allowlisted fails without affecting other services', async () => {
    const nodes = await startCluster(count, { flags: [...SECRET, ...flags] })
    const { ask, put, online, stateOf } = clientOf(nodes.at(-1))
    const [wiki, other, down] = await Promise.all([startWeb('wiki'), startWeb('x'), freeAddress()])
    await startNetworkAgent(nodes[0].addresses.upstream, [wiki, down].map(targetOf))
    for (const [id, target] of Object.entries({ wiki, other, down })) await put(id, target)
    await online('wiki')
    await expect.poll(async () => stateOf('other')).toMatch(/^offline: .*does not allow the target/)
    await expect.poll(async () => stateOf('down')).toMatch(/^offline: .*connection refused/)
    await expect.poll(async () => ask('other')).toMatch(/^403 .*does not allow the target/)
    await expect.poll(async () => ask('down')).toMatch(/^502 .*upstream unreachable/)
    await expect.poll(async () => ask('wiki')).toBe('200 wiki GET /')
    expect(other.requests).toEqual([])
  })

  test('a pooled connection is closed when its service is changed or deleted, or its target leaves the allowlist', async () => {
    const nodes = await startCluster(count, { flags: [...SECRET, ...flags] })
    const { api, ask, put, stateOf } = clientOf(nodes.at(-1))
    const { upstream } = nodes[0].addresses
    const secure = await startSecure()
    const { agent } = await startNetworkAgent(upstream, LOOPBACK)
    const keep = async (host) => {
      await expect.poll(async () => ask('api')).toMatch(new RegExp(`^200 ${host} `))
      const kept = await ask('api')
      expect([await ask('api'), await ask('api')]).toEqual([kept, kept])
      const socket = [...secure.open].find(({ remotePort }) => kept.endsWith(` ${remotePort}`))
      return { closed: new Promise((resolve) => socket.once('close', resolve)) }
    }
    await put('api', secure, HTTPS)
    const first = await keep(`api.test:${secure.port}`)
    await put('api', secure, { ...HTTPS, host: 'other.test' })
    await first.closed

    const second = await keep('other.test')
    agent.reload(networkConfig(upstream, ['127.0.0.1:1']))
    expect(await ask('api')).toMatch(/^403 .*does not allow the target/)
    await second.closed
    expect(await stateOf('api')).toMatch(/^offline: .*does not allow the target/)
    agent.reload(networkConfig(upstream, LOOPBACK))
    expect(await stateOf('api')).toBe('online')

    const endless = ask('api', { path: '/endless' }).catch(() => 'cut')
    await once(secure.server, 'request')
    agent.reload(networkConfig(upstream, ['127.0.0.1:1']))
    expect(await endless).toMatch(/^cut|^502/)
    agent.reload(networkConfig(upstream, LOOPBACK))

    const third = await keep('other.test')
    await api.get('deleteService', { params: { id: 'api' } })
    await third.closed
  })

  test('an NTLM-authenticated connection is pinned to its client, and is closed when its service changes', async () => {
    const nodes = await startCluster(count, { flags: [...SECRET, ...flags] })
    const { api, ask, put } = clientOf(nodes.at(-1))
    const [iis, next] = await Promise.all([NtlmService.start(), startWeb('next')])
    await startNetworkAgent(nodes[0].addresses.upstream, LOOPBACK)
    await Promise.all([put('iis', iis), put('twin', iis)])
    for (const id of ['iis', 'twin']) await expect.poll(async () => ask(id)).toBe('401 ')
    const logIn = async (user, scheme) => {
      const agent = oneConnection()
      const step = async (message) =>
        ask('iis', { agent, headers: { authorization: `${scheme} ${message}` } })
      await step(ntlmMessage(1))
      expect(await step(ntlmMessage(3, user))).toBe(`200 user=${user}`)
      return agent
    }
    const [alice, bob] = [await logIn('alice', 'NTLM'), await logIn('bob', 'Negotiate')]
    expect(await ask('iis')).toBe('401 ')
    expect(await ask('twin', { agent: alice })).toBe('401 ')
    expect(await ask('iis', { agent: alice })).toBe('200 user=alice')
    expect(await ask('iis', { agent: bob })).toBe('200 user=bob')
    expect(iis.fields.join()).not.toMatch(/x-piko-connection/i)

    await api.get('blockEndpoint', { params: { id: 'iis' }, body: {} })
    await expect.poll(async () => ask('iis')).toMatch(/^403 /)
    expect(await ask('iis', { agent: bob }).catch(() => '403 ')).toMatch(/^403 /)
    await api.get('unblockEndpoint', { params: { id: 'iis' } })

    await put('iis', next)
    await expect.poll(async () => ask('iis')).toBe('200 next GET /')
    const after = await ask('iis', { agent: alice }).catch(() => 'closed')
    expect(after).toMatch(/^closed|^200 next/)
    await expect.poll(() => iis.connectionOf('alice')).toBeUndefined()
  })

  test('a service whose target is forbidden by one replica stays online, and reports the denial', async () => {
    const nodes = await startCluster(count, { flags: [...SECRET, ...flags] })
    const { put, stateOf } = clientOf(nodes.at(-1))
    await put('wiki', await startWeb('wiki'))
    for (const allow of [LOOPBACK, ['127.0.0.1:1']]) {
      await startNetworkAgent(nodes[0].addresses.upstream, allow)
    }
    await expect.poll(async () => stateOf('wiki')).toMatch(/^online: .*does not allow the target/)
  })
})

test("a service's state and routing are updated when its record, its access rules or its agent changes", async () => {
  const node = await startServer()
  const { api, ask, put, stateOf, online } = clientOf(node)
  const [first, second] = await Promise.all([startWeb('first'), startWeb('second')])
  await put('wiki', first)
  expect(await stateOf('wiki')).toBe(NO_AGENT)
  const agent = await startNetworkAgent(node.addresses.upstream, LOOPBACK)
  await online('wiki')
  await put('wiki', second)
  await expect.poll(async () => ask('wiki')).toBe('200 second GET /')
  const requests = 'piko_endpoint_requests_total{endpoint="wiki",status="2xx"}'
  await expect.poll(async () => metricOf(node, requests)).toBeGreaterThan(0)

  await api.get('putAccessRule', { params: { name: 'a' }, body: { endpoint: 'wiki', allow: [] } })
  await expect.poll(async () => ask('wiki')).toMatch(/^403 /)
  await api.get('deleteAccessRule', { params: { name: 'a' } })
  // Closing the network to direct targets leaves its services open.
  await api.get('putAccessRule', { params: { name: 'a' }, body: { endpoint: ENDPOINT, allow: [] } })
  await expect.poll(async () => ask('wiki')).toBe('200 second GET /')

  await put('shop', first)
  await online('shop')
  await api.get('deleteService', { params: { id: 'shop' } })
  await expect.poll(async () => ask('shop')).toMatch(/^502 .*no available upstreams/)
  await agent.stop()
  await expect.poll(async () => stateOf('wiki')).toBe(NO_AGENT)
})

test("an HTTPS target's certificate is verified, unless the service sets insecure_skip_verify", async () => {
  const node = await startServer()
  const { ask, put, stateOf } = clientOf(node)
  const secure = await startSecure()
  await startNetworkAgent(node.addresses.upstream, LOOPBACK)
  for (const [more, state, response] of [
    [{ root_cas: undefined }, /^offline: .*authority that is not trusted/, /^502 /],
    [{ server_name: 'a.test' }, /^offline: .*is for DNS:api.test, not for a.test/, /^502 /],
    [{ server_name: undefined }, /^offline: .*not for 127.0.0.1/, /^502 /],
    [{ root_cas: undefined, insecure_skip_verify: true }, /^online$/, /^200 api.test:/],
    [{ host: 'preserve' }, /^online$/, /^200 127.0.0.1:/],
  ]) {
    await put('api', secure, Object.assign({}, HTTPS, more))
    await expect.poll(async () => stateOf('api')).toMatch(state)
    await expect.poll(async () => ask('api')).toMatch(response)
  }
})

test('pooled connections are closed when their agent loses its last tunnel', async () => {
  const node = await startServer()
  const { ask, put } = clientOf(node)
  const secure = await startSecure()
  await startNetworkAgent(node.addresses.upstream, LOOPBACK)
  await put('api', secure, HTTPS)
  await expect.poll(async () => ask('api')).toMatch(/^200 /)
  expect(secure.open.size).toBe(1)
  await node.stop()
  await expect.poll(() => secure.open.size).toBe(0)
})

test('when several nodes create the same service name concurrently, exactly one succeeds', async () => {
  const apis = (await startCluster(3, { flags: SECRET })).map((node) => new ApiClient(node))
  for (const id of ['a', 'b', 'c', 'd', 'e']) {
    const responses = await Promise.all(
      apis.map(async (api, i) => {
        const body = { id, via: ENDPOINT, target: `db:${i + 1}`, protocol: 'tcp' }
        return (await api.call('createService', { body })).status
      }),
    )
    expect(responses.toSorted((a, b) => a - b)).toEqual([200, 409, 409])
    const { services } = await apis[0].get('listServices')
    expect(services.at(-1).target).toBe(`db:${responses.indexOf(200) + 1}`)
  }
})

test('a service survives a restart of its node', async () => {
  const flags = ['--state-dir', makeStateDir()]
  const wiki = await startWeb('wiki')
  const before = await startServer(flags)
  await clientOf(before).put('wiki', wiki)
  await before.stop()
  const node = await startServer(flags)
  await startNetworkAgent(node.addresses.upstream, LOOPBACK)
  await expect.poll(async () => clientOf(node).ask('wiki')).toBe('200 wiki GET /')
})

test("an ordinary listener can neither replace a service's network agent nor register the service's name", async () => {
  const node = await startServer()
  const { api, put, stateOf } = clientOf(node)
  const echo = await startEcho()
  await startTcpAgent(node.addresses.upstream, echo)
  await expect.poll(async () => (await api.get('listEndpoints')).total).toBe(1)
  await put('db', echo, { protocol: 'tcp' })
  expect(await stateOf('db')).toBe(
    'offline: the agent of its network does not run "piko agent network"',
  )
  const url = urlOf(node.addresses.upstream)
  await expect(listen('db', { url })).rejects.toThrow(/409.*a service has the name/)
})

test('an invalid service definition is rejected with the reason', async () => {
  const node = await startServer()
  const { api } = clientOf(node)
  await startTcpAgent(node.addresses.upstream, await startEcho())
  await expect.poll(async () => (await api.get('listEndpoints')).total).toBe(1)
  const db = { id: 'db', via: 'site-a', target: '10.0.0.7:5432', protocol: 'tcp' }
  await api.get('createService', { body: db })
  const refusals = [
    [{}, 409, /the service .*db.* exists/],
    [{ id: 'b', target: '10.0.0.7' }, 400, /target must be host:port/],
    [{ id: 'b', target: '0x7f.1:22' }, 400, /target must be host:port/],
    [{ id: 'b', host: 'a.test' }, 400, /host can be set only with the protocols/],
    [{ id: 'b', protocol: 'http', host: 'a\r\nb: c' }, 400, /host must be/],
    [{ id: 'b', protocol: 'http', server_name: 'a.test' }, 400, /only with the protocol https/],
    [{ id: 'b', protocol: 'https', server_name: 'a b' }, 400, /must be a host name/],
    [{ id: 'b', protocol: 'https', root_cas: 'text' }, 400, /certificates as PEM/],
    [{ id: 'b', protocol: 'https', root_cas: CA.pem + SERVED.key }, 400, /and nothing else/],
    [
      { id: 'b', protocol: 'https', root_cas: CA.pem, insecure_skip_verify: true },
      400,
      /no effect/,
    ],
    [{ id: 'b', via: 'b' }, 400, /not a service/],
    [{ id: 'b', via: 'db' }, 400, /not a service/],
    [{ id: 'site-a', via: 'site-b' }, 409, /an agent already listens on the endpoint/],
    [{ id: ENDPOINT }, 409, /an agent already listens on the endpoint/],
    [{ id: 'a\u001fb' }, 400, /endpoint/],
    [{ id: 'b', via: 'a\u001fb' }, 400, /endpoint/],
  ]
  for (const [change, status, error] of refusals) {
    const response = await api.call('createService', { body: Object.assign({}, db, change) })
    expect([change, response.status]).toEqual([change, status])
    expect(JSON.stringify(response)).toMatch(error)
  }
  const ofNobody = { query: { tenant: 'nobody' }, body: { ...db, id: 'b' } }
  expect(await api.call('createService', ofNobody)).toMatchObject({ status: 404 })
  expect(await api.get('listServices')).toMatchObject({ services: [db] })
})

test('piko service creates, replaces and deletes a service', async () => {
  const node = await startServer()
  const said = async (line) => {
    const { stdout, stderr } = await runPiko(`${line} ${atNode(node)}`)
    return stdout + stderr
  }
  const create = 'service create db --via site-a --protocol tcp --target'
  expect(await said(`${create} 10.0.0.7:5432`)).toMatch(/service "db" created/)
  expect(await said(`${create} DB.corp:5432`)).toMatch(/the service "db" already exists/)
  expect(await said(`${create} DB.corp:5432 --replace`)).toMatch(/^service "db" /)
  expect(await said('service list --output table')).toMatch(
    /db .*offline +site-a +db\.corp:5432 +tcp/,
  )
  expect(await said('service delete db')).toMatch(/service "db" deleted/)
  expect(await said('service delete db')).toMatch(/there is no service "db"/)
  expect(await new ApiClient(node).get('listServices')).toEqual({ services: [] })
})

test('the agent names --host if a network service rejects an invalid host name', async () => {
  const [node] = await startCluster(1)
  const { ask, put, online } = clientOf(node)
  const web = await HttpService.start((_, response) => void response.writeHead(400).end())
  onTestFinished(async () => web.close())
  const { log } = await startNetworkAgent(node.addresses.upstream, LOOPBACK)
  await put('orders_api', web)
  await online('orders_api')
  for (let i = 0; i < 2; i++) await ask('orders_api', { headers: { host: 'orders_api' } })
  expect(log.count(INVALID_SERVICE_HOST_HINT)).toBe(1)
})
