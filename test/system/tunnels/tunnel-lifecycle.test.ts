import { createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { connect, createServer as createTcpServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { lineValue } from '../../support/http/wire.ts'
import { HttpService } from '../../support/http/http-service.ts'
import {
  dialPort,
  ENDPOINT,
  Piko,
  pikoWithHttpService,
  pikoWithRawService,
  startAgent,
  startServer,
} from '../../support/piko/piko.ts'
import { addPeer } from '../../support/piko/cluster.ts'

/** Tunnels come back whatever ended them, and nothing that is in flight is cut without need. */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const GET = `GET / HTTP/1.1\r\n${TO}\r\n`

async function answer(piko: Piko): Promise<string> {
  const client = await piko.dial()
  client.send(GET)
  return (await client.message()).body.toString()
}

async function service(name = 'here'): Promise<HttpService> {
  const started = await HttpService.start((_request, response) => void response.end(name))
  onTestFinished(async () => started.close())
  return started
}

/** Something between agent and node that can end the tunnel's connection in each way. */
async function between(to: HostPort) {
  const pairs: { agent: Socket; node: Socket }[] = []
  const server = createTcpServer((agent) => {
    const node = connect({ host: '127.0.0.1', port: to.port })
    pairs.push({ agent, node })
    for (const [from, into] of [
      [agent, node],
      [node, agent],
    ] as const) {
      from.pipe(into)
      from.on('error', () => into.destroy())
    }
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => {
    server.close()
    for (const { agent, node } of pairs) for (const socket of [agent, node]) socket.destroy()
  })
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port, pairs }
}

test.each([
  ['FIN', (agent: Socket, node: Socket) => [agent, node].map((socket) => socket.end())],
  ['RST', (agent: Socket, node: Socket) => [agent, node].map((s) => s.resetAndDestroy())],
])('a tunnel that is closed with %s reconnects, and requests work again', async (_name, cut) => {
  const node = await startServer()
  const middle = await between(node.addresses.upstream)
  const agent = await startAgent(middle, await service())
  await node.log.logged('upstream connected')
  const piko = new Piko(node, agent)
  expect(await answer(piko)).toBe('here')
  const [pair] = middle.pairs
  cut(pair?.agent as Socket, pair?.node as Socket)
  await node.log.logged('upstream disconnected')
  await node.log.logged('upstream connected', 2)
  expect(await answer(piko)).toBe('here')
})

test('an agent reconnects to a node that restarts on the same port', async () => {
  const first = await startServer()
  const agent = await startAgent(first.addresses.upstream, await service())
  await first.log.logged('upstream connected')
  await first.stop()
  const { port } = first.addresses.upstream
  const second = await startServer(['--upstream.bind-addr', `127.0.0.1:${port}`])
  await second.log.logged('upstream connected')
  expect(await answer(new Piko(second, agent))).toBe('here')
})

test('requests get 502 while the service is down, and 200 once it is back', async () => {
  const { piko, service: first } = await pikoWithHttpService((_request, response) => {
    response.end('first')
  })
  expect(await answer(piko)).toBe('first')
  await first.close()
  expect(await answer(piko)).toBe('{"error":"upstream unreachable"}\n')
  const again = await HttpService.start(
    (_request, response) => void response.end('second'),
    first.port,
  )
  onTestFinished(async () => again.close())
  expect(await answer(piko)).toBe('second')
})

/** What stands in front of a server answers each dial with the next status, the last for ever. */
async function refusing(statuses: readonly number[], { fields = {}, error = 'no' } = {}) {
  let dials = 0
  const server = createServer((_request, response) => {
    const status = statuses[Math.min(dials, statuses.length - 1)] as number
    dials += 1
    response.writeHead(status, { connection: 'close', ...fields })
    response.end(JSON.stringify({ error }))
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => void server.close())
  return {
    address: { host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    dials: () => dials,
  }
}

const BY_A_NODE = { fields: { 'x-piko-node': 'n1' } }

test.each([400, 401, 403, 404, 409])('an agent gives up after a %i from a node', async (status) => {
  const server = await refusing([status], BY_A_NODE)
  const { log } = await startAgent(server.address, { port: 1 })
  await log.logged('refused by the server; giving up')
  const [entry] = log.fieldsOf('refused by the server; giving up')
  expect(entry?.['reason']).toContain(`${status}: no`)
  expect(server.dials()).toBe(1)
})

test("an agent gives up after a Go Piko server's 401, which has no x-piko-node header", async () => {
  const server = await refusing([401], { error: 'invalid token' })
  const { log } = await startAgent(server.address, { port: 1 })
  await log.logged('refused by the server; giving up')
  expect(server.dials()).toBe(1)
})

test.each([200, 302, 400, 401, 403, 404, 409, 418])(
  'an agent retries after a %i from a proxy in front of the node',
  async (status) => {
    const server = await refusing([status])
    const { log } = await startAgent(server.address, { port: 1 })
    const { reason, code } = await log.entry('disconnected', () => true)
    expect(reason).toContain(`${status}: no; the response comes from a server in front of Piko`)
    expect(code).toBe('not-piko')
    while (server.dials() < 3) await log.logged('disconnected', log.count('disconnected') + 1)
    expect(log.count('refused by the server; giving up')).toBe(0)
  },
)

test.each([408, 426, 429, 500, 502, 503, 504])(
  'an agent retries after a %i from a node',
  async (status) => {
    const server = await refusing([status, 404], BY_A_NODE)
    const { log } = await startAgent(server.address, { port: 1 })
    await log.logged('refused by the server; giving up')
    expect(server.dials()).toBe(2)
  },
)

test('every rejection on the upstream port carries the x-piko-node header', async () => {
  const { addresses } = await startServer(['--upstream.auth.hmac-secret-key', 'secret'])
  const base = `http://127.0.0.1:${addresses.upstream.port}`
  const wire = await dialPort(addresses.upstream)
  wire.send('no request at all\r\n\r\n')
  const malformed = await wire.message()
  expect(malformed).toMatchObject({ status: 400 })
  expect(lineValue(malformed.lines, 'x-piko-node')).toMatch(/^\w+$/)
  for (const [path, status] of [
    ['/elsewhere', 404],
    ['/piko/v1/upstream/my-endpoint', 401],
  ] as const) {
    const plain = await fetch(`${base}${path}`)
    expect([plain.status, plain.headers.has('x-piko-node')]).toEqual([status, true])
    const upgrade = await dialPort(addresses.upstream)
    upgrade.send(
      `GET ${path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`,
    )
    const { lines, ...message } = await upgrade.message()
    expect([message.status, lineValue(lines, 'x-piko-node') !== undefined]).toEqual([status, true])
  }
})

test('an agent warns about a connection failure only when the reason changes', async () => {
  const server = await refusing([302, 302, 302, 401, 401, 302])
  const { log } = await startAgent(server.address, { port: 1 }, {})
  while (server.dials() < 7) await log.logged('disconnected', log.count('disconnected') + 1)
  const warned = log.levelsOf('disconnected').filter((level) => level === 'warn')
  expect(warned).toHaveLength(3)
})

test('a stopping agent lets in-flight requests finish', async () => {
  const { piko, service: raw } = await pikoWithRawService({ agentFlags: ['--grace-period', '20s'] })
  const client = await piko.dial()
  client.send(GET)
  const peer = await raw.connection()
  await peer.head()
  const stopped = piko.agent.stop()
  peer.send('HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n')
  await client.head()
  peer.send('done')
  expect(await client.until('done')).toBe('done')
  await stopped
})

test('a stopping node lets in-flight requests finish, and closes keep-alive connections', async () => {
  const { piko, service: raw } = await pikoWithRawService({
    serverFlags: ['--grace-period', '20s'],
  })
  await addPeer(piko.node)
  const client = await piko.dial()
  client.send(GET)
  const peer = await raw.connection()
  await peer.head()
  peer.send('HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n')
  await client.head()
  const silent = await piko.dial()
  const stopped = piko.node.stop()
  await silent.ending()
  peer.send('done')
  expect(await client.until('done')).toBe('done')
  expect(await client.ending()).toBe('end')
  await Promise.all([stopped, piko.agent.stop()])
})

const ASK = `GET / HTTP/1.1\r\n${TO}Connection: Upgrade\r\nUpgrade: x\r\n\r\n`
const SWITCH = 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n'

test.each([
  ['a slow response', GET, 'HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n'],
  ['an upgraded connection', ASK, SWITCH],
])('a stopping node aborts %s when the grace period ends', async (_name, request, head) => {
  const { piko, service: raw } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(request)
  const peer = await raw.connection()
  await peer.head()
  peer.send(head)
  await client.head()
  await piko.node.stop()
  await client.ending()
  expect(piko.node.log.count('grace period is over; cutting what is still in flight')).toBe(1)
  await peer.ending()
})

test('a stopping agent aborts requests that outlast its grace period', async () => {
  const { piko, service: raw } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(GET)
  const peer = await raw.connection()
  await peer.head()
  await piko.agent.stop()
  expect((await client.message()).status).toBe(502)
  await peer.ending()
})
