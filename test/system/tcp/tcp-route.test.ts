import { afterEach, beforeAll, describe, expect, test } from 'vitest'
import { metricOf } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { ENDPOINT, startServer, startTcpAgent } from '../../support/piko/piko.ts'
import { GoListener } from '../../support/piko/go-listener.ts'
import { PLACEMENTS, TcpRouteClient, tcpPiko, type TcpPiko } from '../../support/piko/tcp.ts'
import { startShared } from '../../support/runner/clean-up.ts'

/** The proxy port's route for TCP connections, as a client that is not Piko's own sees it. */

const HALF_CLOSE = { 'x-piko-half-close': 'true' }
const OPEN_STREAMS = 'piko_upstreams_open_streams'
const ROUTE = `/_piko/v1/tcp/${ENDPOINT}`

describe.each(PLACEMENTS)('with client and upstream on %s', (placement) => {
  let shared: TcpPiko
  beforeAll(async () => startShared(async () => void (shared = await tcpPiko(placement))))
  afterEach(async () => shared.service.clear())

  test('binary WebSocket messages carry the TCP bytes, even when the service sends first', async () => {
    const { edge, service } = shared
    const client = await new TcpRouteClient(edge).opened()
    const peer = await service.connection()
    peer.send('hello')
    await client.hears('hello')
    client.socket.send(Buffer.from('ping'))
    expect(await peer.until('ping')).toBe('ping')
  })

  test('without half-close support, closing either direction closes both', async () => {
    const { edge, service } = shared
    const first = await new TcpRouteClient(edge).opened()
    const peer = await service.connection()
    first.socket.send(Buffer.from('last words'))
    first.socket.close()
    expect(await peer.rest()).toBe('last words')
    const second = await new TcpRouteClient(edge).opened()
    const other = await service.connection()
    other.send('bye')
    other.finish()
    expect(await second.closed()).toBe(1000)
    expect(second.heard).toBe('bye')
    expect(await other.ending()).toBe('end')
  })

  test('a client that disconnects without a Close frame results in a FIN to the service', async () => {
    const { edge, service } = shared
    const client = await new TcpRouteClient(edge).opened()
    const peer = await service.connection()
    client.socket.send(Buffer.from('last words'))
    await peer.until('words')
    client.socket.terminate()
    expect(await peer.ending()).toBe('end')
  })

  test('no stream or socket leaks when a client without half-close support disconnects', async () => {
    const { edge, owner, service } = await tcpPiko(placement)
    const leave = [
      (client: TcpRouteClient) => client.socket.terminate(),
      (client: TcpRouteClient) => client.socket.close(),
    ]
    for (const leaves of leave) {
      const client = await new TcpRouteClient(edge).opened()
      const peer = await service.connection()
      client.socket.send(Buffer.from('last words'))
      leaves(client)
      // The service hears of the end, and does nothing about it.
      expect(await peer.rest()).toBe('last words')
      await expect.poll(async () => metricOf(owner, OPEN_STREAMS)).toBe(0)
      peer.finish()
      await expect.poll(() => peer.socket.destroyed).toBe(true)
    }
  })

  test('with half-close support, an empty message closes one direction', async () => {
    const { edge, service } = shared
    const client = await new TcpRouteClient(edge, HALF_CLOSE).opened()
    const peer = await service.connection()
    client.socket.send(Buffer.from('last words'))
    client.socket.send(Buffer.alloc(0))
    expect(await peer.rest()).toBe('last words')
    peer.send('still talking')
    await client.hears('still talking')
    peer.finish()
    expect(await client.closed()).toBe(1000)
    expect(client.heard).toBe('still talking|')
  })

  test('a service reset becomes close code 4001, and a close without a prior half-close resets the service', async () => {
    const { edge, service } = shared
    const first = await new TcpRouteClient(edge, HALF_CLOSE).opened()
    const peer = await service.connection()
    peer.reset()
    expect(await first.closed()).toBe(4001)
    const leave = [
      (client: TcpRouteClient) => client.socket.close(4001),
      (client: TcpRouteClient) => client.socket.close(1000),
      (client: TcpRouteClient) => client.socket.terminate(),
    ]
    for (const leaves of leave) {
      const client = await new TcpRouteClient(edge, HALF_CLOSE).opened()
      const other = await service.connection()
      leaves(client)
      expect(await other.ending()).toBe('reset')
    }
  })

  test('a text message closes the WebSocket with code 1003 and resets the service', async () => {
    const { edge, service } = shared
    const client = await new TcpRouteClient(edge).opened()
    const peer = await service.connection()
    client.socket.send('text')
    expect(await client.closed()).toBe(1003)
    expect(await peer.ending()).toBe('reset')
  })

  test('a service that refuses the connection results in a 502, and the agent logs the reason', async () => {
    const { edge, service, agent } = await tcpPiko(placement)
    await service.close()
    expect(await new TcpRouteClient(edge).refused()).toEqual({
      status: 502,
      body: '{"error":"upstream unreachable"}\n',
    })
    await agent.log.entry('service unreachable', ({ reason }) => {
      return String(reason).includes('connection refused')
    })
  })

  test(
    'a client that does not read applies backpressure to the service',
    { tags: 'slow' },
    async () => {
      const { edge, service } = shared
      const client = await new TcpRouteClient(edge).opened()
      const peer = await service.connection()
      client.socket.pause()
      const total = 32 * 1024 * 1024
      peer.send(Buffer.alloc(total, 'x'))
      // Another connection works meanwhile, and gives the first one time to fill up.
      const other = await new TcpRouteClient(edge).opened()
      const echo = await service.connection()
      for (let i = 1; i <= 50; i++) {
        echo.send('o')
        await other.hears('o'.repeat(i))
      }
      expect(peer.socket.writableLength).toBeGreaterThan(total / 4)
      client.socket.resume()
      while (client.heard.length < total) await client.more()
      expect(client.heard.length).toBe(total)
    },
  )

  test('a TCP connection shows in the metrics while open, and is logged when it closes', async () => {
    const { edge, service, agent } = await tcpPiko(placement)
    const client = await new TcpRouteClient(edge).opened()
    const peer = await service.connection()
    client.socket.send(Buffer.from('12345'))
    await peer.until('5')
    peer.send('123')
    await client.hears('123')
    const figures = async () =>
      Promise.all(
        ['connections_in_flight', 'connections_total', 'received_bytes_total', 'sent_bytes_total']
          .map((name) => `piko_proxy_tcp_${name}`)
          .map(async (name) => metricOf(edge, name)),
      )
    expect(await figures()).toEqual([1, 1, 5, 3])
    await agent.log.logged('connection opened')
    client.socket.close()
    peer.finish()
    await agent.log.entry('connection closed', (fields) => {
      return fields['received-bytes'] === 5 && fields['sent-bytes'] === 3
    })
    const { request } = await edge.log.entry('request', () => true)
    expect(request).toMatchObject({ method: 'GET', path: ROUTE, status: 101 })
    expect(await figures()).toEqual([0, 1, 5, 3])
  })
})

test('an endpoint without an upstream gets a 502 instead of the upgrade', async () => {
  const edge = await startServer()
  const refused = await new TcpRouteClient(edge).refused()
  expect(refused).toEqual({ status: 502, body: '{"error":"no available upstreams"}\n' })
})

test('a request to the TCP route that is not a valid WebSocket handshake is rejected and reaches no upstream', async () => {
  const { edge, service } = await tcpPiko('one node')
  const plain = await send(edge.addresses.proxy, { path: ROUTE })
  expect([plain.status, plain.headers.upgrade]).toEqual([426, 'websocket'])
  const headers = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': '13' }
  const keyless = await send(edge.addresses.proxy, { path: ROUTE, headers })
  expect(keyless.status).toBe(400)
  const broken = await send(edge.addresses.proxy, { path: '/_piko/v1/tcp/%zz' })
  expect([broken.status, broken.body.toString()]).toEqual([400, '{"error":"invalid endpoint id"}'])
  expect(service.accepted).toBe(0)
})

test('other paths under /_piko are routed to the service', async () => {
  const edge = await startServer()
  for (const path of ['/_piko/v1/tcp/', '/_piko/v1/tcp/a/b', '/_piko/v2/tcp/a']) {
    expect((await send(edge.addresses.proxy, { path })).status).toBe(502)
  }
})

test('connections go to another upstream after one tunnel is lost', async () => {
  const { edge, service, agent } = await tcpPiko('one node')
  await startTcpAgent(edge.addresses.upstream, service)
  await edge.log.logged('upstream connected', 2)
  await agent.stop()
  for (let i = 0; i < 4; i++) {
    await new TcpRouteClient(edge).opened()
    await service.connection()
  }
  expect(service.accepted).toBe(4)
})

test.each(PLACEMENTS)(
  "a connection is transparently retried on another agent when one agent's service is down (%s)",
  async (placement) => {
    const { edge, agent, service, owner } = await tcpPiko(placement)
    await startTcpAgent(owner.addresses.upstream, { port: 1 })
    await owner.log.logged('upstream connected', 2)
    for (let i = 0; i < 6; i++) {
      const client = await new TcpRouteClient(edge).opened()
      const wire = await service.connection()
      client.socket.send(Buffer.from('PING'))
      await wire.until('PING')
      wire.send('PONG')
      await client.hears('PONG')
    }
    await agent.stop()
    const { status, body } = await new TcpRouteClient(edge).refused()
    expect([status, body]).toEqual([502, '{"error":"upstream unreachable"}\n'])
  },
)

test('a service that waits for the client to send first is reachable', async () => {
  const { edge, service } = await tcpPiko('one node')
  const client = await new TcpRouteClient(edge).opened()
  const wire = await service.connection()
  client.socket.send(Buffer.from('hello'))
  expect(await wire.until('hello')).toBe('hello')
})

test('a stopping node does not wait for TCP clients that have disconnected', async () => {
  const { edge, service } = await tcpPiko('one node', [], ['--grace-period', '1m'])
  const client = await new TcpRouteClient(edge).opened()
  const peer = await service.connection()
  client.socket.terminate()
  await peer.ending()
  await edge.stop()
  expect(edge.log.fieldsOf('grace period is over; cutting what is still in flight')).toEqual([])
})

test.each(PLACEMENTS)(
  "a stopping node does not wait for a Go Piko agent that keeps a disconnected client's " +
    'stream open (%s)',
  { tags: 'slow' },
  async (placement) => {
    const flags = ['--grace-period', '5s', '--shutdown.delay', '0s']
    const { edge, owner, agent } = await tcpPiko(placement, [], flags)
    await agent.stop()
    await GoListener.start(owner.addresses.upstream)
    const client = await new TcpRouteClient(edge).opened()
    client.socket.send(Buffer.from('last words'))
    await expect.poll(async () => metricOf(owner, OPEN_STREAMS)).toBe(1)
    client.socket.close()
    await expect.poll(async () => metricOf(owner, OPEN_STREAMS)).toBe(0)
    await owner.stop()
    expect(owner.log.fieldsOf('grace period is over; cutting what is still in flight')).toEqual([])
    expect(owner.log.fieldsOf('ending a tunnel before the node')).toEqual([])
  },
)

test("a TCP connection is logged with its client IP, and counted in its endpoint's metrics", async () => {
  const flags = ['--proxy.trusted-proxies', '127.0.0.1,::1']
  const { edge, service } = await tcpPiko('one node', [], flags)
  const client = await new TcpRouteClient(edge, { 'x-forwarded-for': '192.0.2.7' }).opened()
  await service.connection()
  client.socket.terminate()
  const fields = await edge.log.entry('request', () => true)
  expect(fields).toMatchObject({ request: { client: '192.0.2.7' } })
  const series = `piko_endpoint_requests_total{endpoint="${ENDPOINT}",status="1xx"}`
  expect(await metricOf(edge, series)).toBe(1)
})

test('a rejected TCP connection is logged with its client IP', async () => {
  const edge = await startServer()
  await new TcpRouteClient(edge, { origin: 'https://other.example' }).refused()
  const fields = await edge.log.entry('request', () => true)
  expect(fields).toMatchObject({ request: { status: 403, client: '127.0.0.1' } })
})
