import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { countConnections } from '../../support/piko/counted-connections.ts'
import { bodyOf, openRequest, responseTo, send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import type { ServiceListener } from '../../support/http/http-service.ts'
import { ENDPOINT, dialPort, startAgent, WORKERS } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'

/** Whatever passes through a node passes through two: requests that land where no upstream is. */

const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** Two nodes; the service's only agent is connected to the first. */
async function relaying<Service extends { readonly port: number; close(): Promise<void> }>(
  starting: Promise<Service>,
): Promise<{
  service: Service
  nodes: ClusterMember[]
  owner: ClusterMember
  edge: ClusterMember
}> {
  const service = await starting
  onTestFinished(async () => service.close())
  const nodes = await startCluster(2)
  const [owner, edge] = nodes as [ClusterMember, ClusterMember]
  await startAgent(owner.addresses.upstream, service)
  await waitForEndpoint(edge, 'n1')
  return { service, nodes, owner, edge }
}

const withHttp = (listener: ServiceListener) => relaying(HttpService.start(listener))
const withRaw = () => relaying(RawService.start())

const echo: ServiceListener = async (request, response) => {
  response.setHeader('x-method', request.method as string)
  response.end(await bodyOf(request))
}

test('a request to any node reaches an upstream that is connected to only one node', async () => {
  const { nodes, service } = await withHttp(echo)
  for (const { addresses } of nodes) {
    const { status, body } = await send(addresses.proxy, { method: 'POST' }, 'hello')
    expect([status, body.toString()]).toEqual([200, 'hello'])
  }
  expect(service.requests.map(({ headers }) => headers['x-forwarded-for'])).toEqual(
    nodes.map(() => '127.0.0.1'),
  )
})

test("a relayed request is counted as a request on the entry node, and as a relayed request on the upstream's node", async () => {
  const { owner, edge } = await withHttp(echo)
  await send(edge.addresses.proxy)
  const total = 'piko_proxy_requests_total{status="200",method="GET"}'
  const relayed = 'piko_upstreams_relayed_requests_total'
  await expect.poll(async () => metricOf(edge, total)).toBe(1)
  expect(await metricOf(owner, total)).toBe(0)
  expect([await metricOf(edge, relayed), await metricOf(owner, relayed)]).toEqual([0, 1])
})

test('relayed requests share one connection between two nodes', async () => {
  const { owner, edge } = await withHttp(echo)
  const toOwner = countConnections(owner.addresses.gossip.port)
  await send(edge.addresses.proxy)
  await Promise.all(Array.from({ length: 30 }, async () => send(edge.addresses.proxy)))
  for (let i = 0; i < 10; i++) await send(edge.addresses.proxy)
  // None if the nodes had called each other before; one for each worker.
  expect(toOwner.count).toBeLessThanOrEqual(WORKERS)
  expect(await metricOf(edge, 'piko_upstreams_remote_requests_total{node_id="n1"}')).toBe(41)
  expect(await metricOf(owner, 'piko_upstreams_upstream_requests_total')).toBe(41)
})

test('relayed request and response bodies of any size arrive intact', async () => {
  const { edge } = await withHttp(echo)
  for (const size of [1, 65_536, 3_000_003]) {
    const body = randomBytes(size)
    for (const framing of [{ 'content-length': size }, { 'transfer-encoding': 'chunked' }]) {
      const answer = await send(edge.addresses.proxy, { method: 'POST', headers: framing }, body)
      expect([size, answer.status, sha256(answer.body)]).toEqual([size, 200, sha256(body)])
    }
  }
})

test(
  'a slow client applies backpressure through a relay, without blocking other requests',
  { tags: 'slow' },
  async () => {
    // The kernel may buffer tens of MiB for each socket on the way, so the limit is far above that.
    const writtenMax = 256 * 1024 * 1024
    let written = 0
    let hasStalled = false
    const { edge } = await withHttp(async (request, response) => {
      if (request.url === '/quick') {
        response.end('quick')
        return
      }
      const piece = Buffer.alloc(64 * 1024, 7)
      for (; written < writtenMax; written += piece.length) {
        if (hasStalled) break
        if (!response.write(piece)) await once(response, 'drain')
      }
      response.end()
    })
    const slow = await responseTo(openRequest(edge.addresses.proxy).end())
    slow.pause()
    // The service has stalled once it writes nothing during 20 other requests.
    while (!hasStalled) {
      const writtenBefore = written
      for (let i = 0; i < 20; i++)
        expect((await send(edge.addresses.proxy, { path: '/quick' })).status).toBe(200)
      hasStalled = written === writtenBefore
    }
    expect(written).toBeLessThan(writtenMax)
    expect((await bodyOf(slow)).length).toBe(written)
  },
)

test('request and response trailers are relayed', async () => {
  let received: NodeJS.Dict<string> = {}
  const { edge } = await withHttp(async (request, response) => {
    await bodyOf(request)
    received = request.trailers
    response.writeHead(200, { trailer: 'x-sum' })
    response.write('body')
    response.addTrailers({ 'x-sum': 'down' })
    response.end()
  })
  const headers = { 'transfer-encoding': 'chunked', trailer: 'x-check' }
  const request = openRequest(edge.addresses.proxy, { method: 'POST', headers })
  const answered = responseTo(request)
  request.addTrailers({ 'x-check': 'up' })
  request.end('up')
  const answer = await answered
  await bodyOf(answer)
  expect(received).toEqual({ 'x-check': 'up' })
  expect(answer.trailers).toEqual({ 'x-sum': 'down' })
})

test('server-sent events are relayed without buffering', async () => {
  const { edge, service } = await withRaw()
  const client = await dialPort(edge.addresses.proxy)
  client.send(`GET /events HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
  const peer = await service.connection()
  await peer.head()
  peer.send('HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n')
  await client.head()
  for (const event of ['data: one\n\n', 'data: two\n\n']) {
    peer.send(event)
    expect(await client.until(event)).toContain(event)
  }
})

test('a WebSocket works through a relay', async () => {
  const { edge, service } = await withHttp((_request, response) => void response.end())
  const server = new WebSocketServer({ server: service.server })
  server.on('connection', (socket) => {
    socket.on('message', (data, isBinary) => socket.send(data, { binary: isBinary }))
  })
  const client = new WebSocket(`ws://127.0.0.1:${edge.addresses.proxy.port}/chat`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  await once(client, 'open')
  const message = randomBytes(1_000_000)
  client.send(message)
  const [echoed] = (await once(client, 'message')) as [Buffer]
  expect(echoed.equals(message)).toBe(true)
  client.close(4_000, 'enough')
  expect((await once(client, 'close'))[0]).toBe(4_000)
})

test('a client disconnect propagates through a relay to the service', async () => {
  const { edge, service } = await withRaw()
  const client = await dialPort(edge.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
  const peer = await service.connection()
  await peer.head()
  peer.send('HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf')
  await client.until('half')
  client.reset()
  expect(await peer.ending()).toBe('end')
})

test('a response that the service aborts is also truncated for the client', async () => {
  const { edge, service } = await withRaw()
  const client = await dialPort(edge.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
  const peer = await service.connection()
  await peer.head()
  peer.send('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n')
  await client.until('half')
  peer.reset()
  // Without its last chunk the answer cannot be taken for a whole one.
  expect(await client.rest()).toBe('\r\n')
})

test('an x-piko-forward header from a client does not prevent relaying', async () => {
  const { nodes } = await withHttp(echo)
  for (const { addresses } of nodes) {
    const { status } = await send(addresses.proxy, { headers: { 'x-piko-forward': 'true' } })
    expect(status).toBe(200)
  }
})

test('a relayed request gets 502 when the service resets before responding', async () => {
  const { edge, service } = await withRaw()
  const client = await dialPort(edge.addresses.proxy)
  client.send(
    `POST / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\nContent-Length: 0\r\n\r\n`,
  )
  const peer = await service.connection()
  await peer.head()
  peer.reset()
  expect((await client.message()).status).toBe(502)
})
