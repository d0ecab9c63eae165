import { once } from 'node:events'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { text as readAll } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import {
  FORWARDED_FOR_HINT,
  HOST_HINT,
  INVALID_HOST_HINT,
} from '#agent/service/header-rejection-detector.ts'
import { reservePort } from '#benchmarks/free-ports.ts'
import { dial, forward } from '#sdk/index.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { agentOfConfig, dialPort, ENDPOINT, startAgentOf } from '../../support/piko/piko.ts'
import { startNode } from '../../support/piko/sdk.ts'

const newPath = (name) => join(mkdtempSync(join(tmpdir(), 'hop-')), name)

function fileWith(text) {
  const path = newPath('value')
  writeFileSync(path, text)
  return path
}

/** Responds with the fields and the size of the request, and with the status in its path. */
function echo(request, response) {
  let bytes = 0
  request.on('data', (piece) => void (bytes += piece.length))
  const host = request.headers.host ?? request.headers[':authority']
  response.writeHead(Number(request.url.slice(1)) || 200, {
    location: request.headers['x-location'] ?? `http://${host}/next?a`,
    server: 'echo',
  })
  request.on('end', () => response.end(JSON.stringify({ ...request.headers, host, bytes })))
}

async function listening(server = createServer(echo), path = '') {
  await once(path === '' ? server.listen(0, '127.0.0.1') : server.listen(path), 'listening')
  onTestFinished(() => void server.close())
  return path === '' ? `127.0.0.1:${server.address().port}` : `unix:${path}`
}

const SNAKE_KEYS = /"(hostHeader|requestHeaders|responseHeaders|setFromFile)"/g
const inFile = (options) =>
  JSON.parse(
    JSON.stringify(options).replaceAll(SNAKE_KEYS, (key) =>
      key.replaceAll(/[A-Z]/g, '_$&').toLowerCase(),
    ),
  )

async function byAgent(addr, options = {}) {
  const { node } = await startNode()
  const settings = { addr, ...inFile(options) }
  const { upstream, proxy } = node.addresses
  const { log, agent } = await startAgentOf(upstream, proxy, { endpointIds: [ENDPOINT], settings })
  await node.log.logged('upstream connected')
  return { proxy, upstream, log, agent }
}

async function bySdk(addr, options = {}) {
  const { node, url } = await startNode()
  const log = new LogWatch()
  const listener = await forward(ENDPOINT, addr, { url, logger: log, ...options })
  onTestFinished(async () => listener.shutdown())
  return { proxy: node.addresses.proxy, log }
}

const seenBy = async (...request) => JSON.parse((await send(...request)).body)
const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`

describe.each([
  ['agent', byAgent],
  ['SDK', bySdk],
])('forwarding to a service with the %s', (_name, start) => {
  test("Host rewriting sends the service's address as Host, and maps its redirects back to the public host", async () => {
    const addr = await listening()
    const { proxy } = await start(addr, { hostHeader: 'rewrite' })
    const upload = { method: 'PUT', headers: { host: 'a.example' } }
    const { headers, body } = await send(proxy, upload, Buffer.alloc(1e6))
    expect(JSON.parse(body)).toMatchObject({
      host: addr,
      'x-forwarded-host': 'a.example',
      bytes: 1e6,
    })
    expect(headers.location).toBe('http://a.example/next?a')
    for (const other of [`http://${addr}0/`, `http://${addr}@b.example/`, '/next']) {
      const response = await send(proxy, { headers: { 'x-location': other } })
      expect(response.headers.location).toBe(other)
    }
  })

  test('headers can be set and removed, and a value read from a file follows changes to the file', async () => {
    const path = fileWith('first-secret\n')
    const { proxy, log } = await start(await listening(), {
      hostHeader: 'b.internal',
      requestHeaders: {
        set: { 'X-A': '1, 2' },
        setFromFile: { 'X-Key': path },
        remove: ['Cookie'],
      },
      responseHeaders: { set: { 'X-B': 'b' }, remove: ['server'] },
    })
    const sent = { cookie: 'c', 'x-key': 'own', x_key: 'own', connection: 'x-a' }
    const { headers, body } = await send(proxy, { headers: sent })
    expect(JSON.parse(body)).toMatchObject({
      host: 'b.internal',
      'x-a': '1, 2',
      'x-key': 'first-secret',
    })
    expect(String(body)).not.toMatch(/cookie|own/)
    expect([headers['x-b'], headers.server]).toEqual(['b', undefined])
    expect(await seenBy(proxy, { method: 'TRACE' })).not.toHaveProperty('x-key')
    writeFileSync(path, 'second-secret')
    await eventually(async () => expect((await seenBy(proxy))['x-key']).toBe('second-secret'))
    expect(JSON.stringify(log.everything())).not.toContain('-secret')
  })

  test('an upgrade reaches a service on a Unix socket, and a client reset does not break the listener', async () => {
    const server = createServer(echo).on('upgrade', ({ headers }, socket) => {
      socket.write(`HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n${headers.host}`)
      socket.on('error', () => {}).pipe(socket)
    })
    const { proxy } = await start(await listening(server, newPath('s')), { hostHeader: 'Rewrite' })
    const upgraded = once(server, 'upgrade')
    const client = await dialPort(proxy)
    client.send(`GET / HTTP/1.1\r\n${TO}Connection: Upgrade\r\nUpgrade: echo\r\n\r\n early`)
    await client.until('localhost early')
    const [, socket] = await upgraded
    client.socket.resetAndDestroy()
    await once(socket, 'close')
    expect((await send(proxy)).status).toBe(200)
  })

  test('a service that fails its health check gets no requests', async () => {
    const { proxy, log } = await start(await listening(), { health: { path: '/503' } })
    await log.logged('service unhealthy')
    expect((await send(proxy)).status).toBe(502)
  })

  test('a forwarding loop back into Piko is stopped with a 508', async () => {
    const server = createServer()
    const { proxy } = await start(await listening(server))
    let passes = 0
    server.on('request', ({ headers }, response) => {
      passes += 1
      void send(proxy, { headers }).then(({ status }) => response.writeHead(status).end())
    })
    expect([(await send(proxy)).status, passes]).toEqual([508, 10])
  })

  test('a POST without a body is forwarded with Content-Length: 0', async () => {
    const client = await dialPort((await start(await listening())).proxy)
    client.send(`POST / HTTP/1.1\r\n${TO}\r\n`)
    expect(JSON.parse((await client.message()).body)['content-length']).toBe('0')
  })
})

test('an HTTP/2 service receives the rewritten :authority and the health checks', async () => {
  const server = createHttp2Server(echo)
  const checked = once(server, 'request')
  const addr = await listening(server)
  const { proxy } = await byAgent(`h2c://${addr}`, {
    hostHeader: 'rewrite',
    health: { path: '/204' },
  })
  expect((await checked)[0].url).toBe('/204')
  expect((await seenBy(proxy)).host).toBe(addr)
})

test.each([
  [[404, 403, 403], 1],
  [[200, 403], 0],
])(
  "when a service's first responses have the statuses %j, the agent logs %i hints about " +
    'the Host header',
  async (statuses, count) => {
    const { proxy, log } = await byAgent(await listening())
    for (const status of statuses) await send(proxy, { path: `/${status}` })
    expect(log.count(HOST_HINT)).toBe(count)
  },
)

test.each([
  ['preserve', 400, [1, 1]],
  ['rewrite', 400, [0, 1]],
  ['preserve', 403, [1, 0]],
])(
  'with host_header %s, a %i gets %j hints about Host and X-Forwarded-For',
  async (hostHeader, status, counts) => {
    const { proxy, log } = await byAgent(await listening(), { hostHeader })
    await send(proxy, { path: `/${status}` })
    expect([log.count(HOST_HINT), log.count(FORWARDED_FOR_HINT)]).toEqual(counts)
  },
)

test('a 400 for an invalid host name gets one hint, even after successful requests', async () => {
  const { proxy, log } = await byAgent(await listening())
  await send(proxy)
  for (let i = 0; i < 2; i++) await send(proxy, { path: '/400', headers: { host: 'orders_api' } })
  expect(log.count(INVALID_HOST_HINT)).toBe(1)
})

test('a reload applies a changed request header value', async () => {
  const addr = await listening()
  const { proxy, upstream, agent } = await byAgent(addr, { requestHeaders: { set: { a: '1' } } })
  const settings = { addr, request_headers: { set: ['a: 2'] } }
  agent.reload(agentOfConfig(upstream, proxy, { endpointIds: [ENDPOINT], settings }))
  await eventually(async () => expect((await seenBy(proxy)).a).toBe('2'))
})

test.each([
  [{ hostHeader: 'a b' }, /host/],
  [{ health: { path: 'healthz' } }, /path/],
  [{ requestHeaders: { set: { a: 'hidden\r\nb: c' } } }, /a single line/],
  [{ requestHeaders: { set: { 'Content-Length': '1' } } }, /cannot be changed/],
  [{ requestHeaders: { setFromFile: { a: fileWith('hidden\nb') } } }, /a single line/],
  [{ requestHeaders: { setFromFile: { a: newPath('missing') } } }, /cannot be read/],
  [{ responseHeaders: { remove: ['Transfer-Encoding'] } }, /cannot be changed/],
])('invalid settings are rejected without printing their values (%#)', async (options, message) => {
  for (const start of [byAgent, bySdk]) {
    const error = await start('1', options).catch((thrown) => thrown)
    expect(error.message).toMatch(message)
    expect(error.message).not.toContain('hidden')
  }
})

test('a TCP listener rejects HTTP-only settings', async () => {
  await expect(byAgent('1', { protocol: 'tcp', hostHeader: 'rewrite' })).rejects.toThrow(/for http/)
})

const LOOPBACK_IPS = Object.values(networkInterfaces())
  .flat()
  .map(({ address }) => address)
  .filter((ip) => ['127.0.0.1', '::1'].includes(ip))

test.each(LOOPBACK_IPS)('localhost reaches a service that listens only on %s', async (ip) => {
  // With port 0, a concurrent test could have the same port on localhost's other address.
  const server = createServer(echo).listen(await reservePort(), ip)
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const { proxy } = await byAgent(String(server.address().port))
  expect(await seenBy(proxy)).toMatchObject({ bytes: 0 })
})

test('with a password, no other request, upgrade or raw connection reaches the service', async () => {
  const server = createServer(echo)
  const paths = []
  server.on('request', ({ url }) => paths.push(url))
  const { proxy } = await byAgent(await listening(server), { password_file: fileWith('secret\n') })
  const upgrade = { connection: 'Upgrade', upgrade: 'websocket' }
  for (const options of [{}, { auth: 'ann:wrong' }, { headers: upgrade }]) {
    const response = await send(proxy, options)
    expect(response.status).toBe(401)
    expect(response.headers['www-authenticate']).toMatch(/^Basic /)
  }
  const sendRaw = async (requests) => {
    const connection = await dial(ENDPOINT, { url: `http://127.0.0.1:${proxy.port}` })
    connection.write(requests)
    return readAll(connection)
  }
  const anonymous = 'GET /anonymous HTTP/1.1\r\nHost: a\r\n\r\n'
  const valid = `GET /raw HTTP/1.1\r\nHost: a\r\nAuthorization: Basic ${btoa(':secret')}\r\n\r\n`
  expect(await sendRaw(anonymous)).toMatch(/^HTTP\/1.1 401/)
  expect(await sendRaw(valid + anonymous)).toMatch(/^HTTP\/1.1 200/)
  expect(await seenBy(proxy, { auth: 'ann:secret' })).not.toHaveProperty('authorization')
  expect(paths).toEqual(['/raw', '/'])
})
