import type { IncomingMessage } from 'node:http'
import { expect, onTestFinished, test, vi } from 'vitest'
import { TcpBalancer } from '#cli/test-cluster/tcp-balancer.ts'
import { StreamKind } from '#server/cluster/membership/gossip-port.ts'
import { formatHostPort } from '#std/host-port.ts'
import type { HostPort } from '#std/host-port.ts'
import type { ClusterMember, NodeProcess } from '../support/piko/cluster.ts'
import {
  waitForEndpoint,
  startBalancer,
  startCluster,
  startMember,
  startNodeProcess,
} from '../support/piko/cluster.ts'
import { GoListener } from '../support/piko/go-listener.ts'
import { bodyOf, openRequest, responseTo, send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { dialPort, startAgent } from '../support/piko/piko.ts'

/** Nodes leave and are replaced while requests run, and no request fails. */

const PATIENT = ['--grace-period', '20s']

/** A balancer over what `nodes` holds at the moment. */
async function balancerOf(
  nodes: ReadonlySet<ClusterMember>,
  port: 'proxy' | 'upstream',
): Promise<HostPort> {
  const balancer = new TcpBalancer(() => [...nodes].map(({ addresses }) => addresses[port]))
  onTestFinished(async () => balancer.close())
  return balancer.listen({ host: '127.0.0.1', port: 0 }, port)
}

/** Clients that send one request after another until they are stopped. */
class Clients {
  readonly failures: string[] = []
  answered = 0
  private stopping = false
  private readonly running: Promise<void>[]

  constructor(count: number, to: HostPort, methods: readonly string[] = ['GET', 'POST']) {
    this.running = Array.from({ length: count }, async (_, i) => {
      return this.run(to, methods[i % methods.length] as string)
    })
  }

  async stop(): Promise<void> {
    this.stopping = true
    await Promise.all(this.running)
  }

  private async run(to: HostPort, method: string): Promise<void> {
    while (!this.stopping) {
      try {
        const { status, body } = await send(to, { method }, method === 'POST' ? 'order' : undefined)
        if (status === 200) this.answered += 1
        else this.failures.push(`${method} ${status} ${body.toString()}`)
      } catch (error) {
        this.failures.push(`${method} ${String(error)}`)
      }
    }
  }
}

async function echoService(): Promise<HttpService> {
  const service = await HttpService.start(async (request, response) => {
    response.end(await bodyOf(request))
  })
  onTestFinished(async () => service.close())
  return service
}

/** A node that serves on after SIGTERM for longer than any test. */
async function startSlowLeaver({ addresses }: ClusterMember): Promise<NodeProcess> {
  const join = `--cluster.join=${formatHostPort(addresses.gossip)}`
  return startNodeProcess('leaving', [join, '--grace-period=1h', '--shutdown.delay=10m'])
}

test('an agent reconnects to another node before its current node shuts down, and no request fails', async () => {
  const nodes = (await startCluster(3, { flags: PATIENT })) as [
    ClusterMember,
    ClusterMember,
    ClusterMember,
  ]
  const [n1, n2, n3] = nodes
  const upstreams = new Set([n1])
  const agent = await startAgent(await balancerOf(upstreams, 'upstream'), await echoService())
  await waitForEndpoint(n3, 'n1')

  const clients = new Clients(4, n3.addresses.proxy)
  upstreams.add(n2).delete(n1)
  await n1.stop()
  await clients.stop()
  expect(clients.failures).toEqual([])
  expect(clients.answered).toBeGreaterThan(0)
  expect(agent.log.count('connected')).toBe(2)
  expect(n1.log.count('grace period is over; cutting what is still in flight')).toBe(0)
})

test('in-flight requests on a draining node complete', async () => {
  const [n1, n2] = (await startCluster(2, { flags: PATIENT })) as [ClusterMember, ClusterMember]
  let finish = (): void => {}
  const begun = new Promise<void>((resolve) => {
    finish = resolve
  })
  const service = await HttpService.start(async (_request, response) => {
    response.write('first ')
    await begun
    response.end('last')
  })
  onTestFinished(async () => service.close())
  const upstreams = new Set([n1])
  await startAgent(await balancerOf(upstreams, 'upstream'), service)
  await waitForEndpoint(n2, 'n1')
  // One comes in at the leaving node, one is relayed to it.
  const responses = await Promise.all(
    [n1, n2].map(async ({ addresses }) => responseTo(openRequest(addresses.proxy).end())),
  )
  upstreams.add(n2).delete(n1)
  const stopped = n1.stop()
  await n2.log.logged('upstream connected')
  finish()
  const bodies = await Promise.all(responses.map(bodyOf))
  expect(bodies.map(String)).toEqual(['first last', 'first last'])
  await stopped
})

test('replacing every node of a cluster in turn fails no request', async () => {
  const live = new Set(await startCluster(3, { flags: PATIENT }))
  const service = await echoService()
  const upstream = await balancerOf(live, 'upstream')
  await startAgent(upstream, service)
  await startAgent(upstream, service)
  const [n1, n2, n3] = [...live] as [ClusterMember, ClusterMember, ClusterMember]
  const proxy = await balancerOf(live, 'proxy')
  while ((await send(proxy)).status !== 200);

  const clients = new Clients(4, proxy)
  for (const old of [n1, n2, n3]) {
    live.delete(old)
    await old.stop()
    const [any] = live as unknown as Iterable<ClusterMember>
    const join = ['--cluster.join', formatHostPort((any as ClusterMember).addresses.gossip)]
    const fresh = await startMember(old.id, [...join, ...PATIENT])
    await fresh.log.logged('node joined', 2)
    live.add(fresh)
  }
  await clients.stop()
  expect(clients.failures).toEqual([])
  expect(clients.answered).toBeGreaterThan(10)
})

test.each([1, 2])(
  'a draining node keeps serving while %i Go agents have a stream open on it, and no GET fails',
  async (count) => {
    const flags = ['--grace-period', '7s', '--proxy.hold', '2s']
    const [n1, n2] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
    const upstreams = new Set([n1])
    const upstream = await balancerOf(upstreams, 'upstream')
    for (let i = 0; i < count; i++) await GoListener.start(upstream)
    await waitForEndpoint(n2, 'n1', { upstreams: count })
    // One on each tunnel: there is no pause to end it in.
    const streams = await Promise.all(
      Array.from({ length: count }, async () => {
        const request = openRequest(n1.addresses.proxy, { path: '/stream' })
        request.on('error', () => {})
        request.end()
        const response = await responseTo(request)
        response.on('error', () => {})
        return response.resume()
      }),
    )
    upstreams.add(n2).delete(n1)
    const clients = new Clients(3, n2.addresses.proxy, ['GET'])
    const startedMs = performance.now()
    const movedMs = n2.log.logged('upstream connected').then(() => performance.now() - startedMs)
    await n1.stop()
    await n2.log.logged('upstream connected', count)
    await clients.stop()
    expect(clients.failures).toEqual([])
    // The streams had half of the grace period or more. That is longer than a request is held, so
    // the leaving node has answered meanwhile.
    expect(await movedMs).toBeGreaterThan(3_000)
    expect(streams.every(({ destroyed }) => destroyed)).toBe(true)
  },
)

test('during the shutdown delay, a node fails /ready and rejects new listeners but still serves requests', async () => {
  const other = await startMember('n1')
  const leaving = await startSlowLeaver(other)
  // It can reach no other node.
  await startAgent(leaving.upstream, await echoService())
  await waitForEndpoint(other, 'leaving')
  leaving.program.child.kill('SIGTERM')
  await leaving.program.line(/"msg":"still serving until load balancers notice the shutdown"/)
  expect((await send(leaving.admin, { path: '/ready' })).status).toBe(503)
  const { status, headers } = await send(leaving.proxy)
  expect([status, headers.connection]).toEqual([200, 'close'])
  const listener = await dialPort(leaving.upstream)
  listener.send('GET /piko/v1/upstream/e HTTP/1.1\r\nHost: a\r\n')
  listener.send('Connection: upgrade\r\nUpgrade: websocket\r\n\r\n')
  expect((await listener.message()).status).toBe(503)
})

test('a busy node serves the connections that are still in its accept queue when the shutdown delay ends', async () => {
  const flags = [...PATIENT, '--shutdown.delay=200ms', '--cluster.gossip.interval=20ms']
  const [n1, n2] = await startCluster(2, { flags })
  await startAgent(n2.addresses.upstream, await echoService())
  await waitForEndpoint(n1, 'n2')

  const stopped = n1.stop()
  await n1.log.logged('still serving until load balancers notice the shutdown')
  const responses = Array.from({ length: 100 }, async () => send(n1.addresses.proxy, {}))
  // The kernel completes the handshakes, while the event loop is blocked until the delay is over.
  await new Promise((resolve) => process.nextTick(resolve))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200)

  const statuses = (await Promise.all(responses)).map(({ status }) => status)
  expect(statuses).toEqual(Array(100).fill(200))
  await stopped
})

test('the shutdown delay is capped at half of the grace period', async () => {
  const flags = ['--grace-period', '1s', '--shutdown.delay', '1h']
  const [n1] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  await n1.stop()
  const [fields] = n1.log.fieldsOf('still serving until load balancers notice the shutdown')
  // The cap is half of the remaining grace period, which has already started.
  expect(Number(/^(\d+)ms$/.exec(fields['at-most'])[1])).toBeLessThanOrEqual(500)
})

test('a node skips the shutdown delay if it has had no connections for the length of that delay', async () => {
  const flags = ['--grace-period', '1h', '--shutdown.delay', '10m']
  const [n1] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  const now = performance.now.bind(performance)
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 11 * 60_000)
  onTestFinished(() => clock.mockRestore())
  await n1.stop()
  expect(n1.log.count('still serving until load balancers notice the shutdown')).toBe(1)
})

test('tunnels move and peers are notified at the start of the shutdown delay, not at its end', async () => {
  const [n2, n3] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const leaving = await startSlowLeaver(n2)
  let upstream = leaving.upstream
  await startAgent(await startBalancer(() => [upstream]), await echoService())
  await waitForEndpoint(n3, 'leaving')
  upstream = n2.addresses.upstream
  const clients = new Clients(4, n3.addresses.proxy)
  leaving.program.child.kill('SIGTERM')
  await n3.log.entry('node is leaving', (fields) => fields['node-id'] === 'leaving')
  await n2.log.logged('upstream connected')
  await leaving.program.line(/"msg":"upstream disconnected"/)
  await waitForEndpoint(n3, 'leaving', { upstreams: 0 })
  expect((await send(leaving.proxy)).status).toBe(200)
  await clients.stop()
  expect(clients.failures).toEqual([])
  expect(clients.answered).toBeGreaterThan(0)
})

test('requests and streams aborted at the end of the grace period are counted in the log', async () => {
  const flags = ['--grace-period', '200ms']
  const [n1, n2] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  const service = await HttpService.start((_request, response) => void response.write('begun'))
  onTestFinished(async () => service.close())
  await startAgent(n1.addresses.upstream, service)
  await waitForEndpoint(n2, 'n1')
  const [here, relayed] = await Promise.all(
    [n1, n2].map(async ({ addresses }) => responseTo(openRequest(addresses.proxy).end())),
  )
  await n1.stop()
  await expect(bodyOf(here as IncomingMessage)).rejects.toThrow('aborted')
  await expect(bodyOf(relayed as IncomingMessage)).rejects.toThrow('aborted')
  const [cut] = n1.log.fieldsOf('grace period is over; cutting what is still in flight')
  expect(cut).toEqual({ requests: 1, streams: 2 })
})

/** Frames of a yamux session (core/yamux/README.md): a ping and its answer, and GoAway. */
const PING = Buffer.from('000200010000000000000007', 'hex')
const PONG = Buffer.from('000200020000000000000007', 'hex')
const GO_AWAY = Buffer.from('000300000000000000000000', 'hex')

test('a stopping node waits for its peers to close their relay sessions', async () => {
  const node = await startMember('n1', PATIENT)
  const peer = await dialPort(node.addresses.gossip)
  peer.send(Buffer.concat([Buffer.of(StreamKind.relay), PING]))
  // The node begins with a ping of its own.
  await peer.bytes(PING.length)
  expect(await peer.bytes(PONG.length)).toEqual(PONG)
  const stopped = node.stop()
  expect(await peer.bytes(GO_AWAY.length)).toEqual(GO_AWAY)
  // Requests may be on their way: the node reads on, to send them back.
  peer.send(PING)
  expect(await peer.bytes(PONG.length)).toEqual(PONG)
  peer.finish()
  await stopped
})
