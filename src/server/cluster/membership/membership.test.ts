import { Socket } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { LOCAL_NODE_FEATURES } from '#core/protocol/features.ts'
import { GOSSIPED_FEATURES } from '#core/protocol/node-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { parseFeatures, PROXY_ADDRESS_KEY } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { VALUE_BYTES_MAX } from '#core/gossip/config.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import type { DialCallback } from '#io/net/socket/socket-dialer.ts'
import { serverConfig } from '../../settings.ts'
import { ClusterStatus } from './cluster-status.ts'
import { Membership } from './membership.ts'

/** Tests Membership in virtual time on an in-memory network. */

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** One end of an in-memory stream. */
class MemorySocket extends Socket {
  peer: MemorySocket | undefined

  static pair(): [MemorySocket, MemorySocket] {
    const ends: [MemorySocket, MemorySocket] = [new MemorySocket(), new MemorySocket()]
    ends[0].peer = ends[1]
    ends[1].peer = ends[0]
    return ends
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.peer?.push(chunk)
    done()
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    for (const { chunk } of chunks) this.peer?.push(chunk)
    done()
  }

  override _final(done: () => void): void {
    this.peer?.push(null)
    done()
  }
}

/** Delivers datagrams and streams between members, each in a separate event-loop iteration. */
class Network {
  readonly members = new Map<string, Member>()
  /** Addresses that are partitioned from the network. */
  readonly cut = new Set<string>()
  /** Addresses that can send and dial, but receive no datagrams or connections. */
  readonly isolated = new Set<string>()
  /** Whether TCP streams still reach the send-only addresses. */
  passesStreams = false

  carry(from: string, to: string, bytes: Uint8Array): void {
    const copy = Uint8Array.from(bytes)
    setImmediate(() => {
      if (this.cut.has(from) || this.cut.has(to) || this.isolated.has(to)) return
      this.members.get(to)?.membership.onPacket(from, copy)
    })
  }

  dial(from: string, to: string, done: DialCallback): () => void {
    const dial = setImmediate(() => {
      const member = this.members.get(to)
      const isBlocked = this.isolated.has(to) && !this.passesStreams
      if (member === undefined || isBlocked || this.cut.has(from) || this.cut.has(to)) {
        return done(new Error('no route'))
      }
      const [asking, asked] = MemorySocket.pair()
      done(asking)
      return member.membership.acceptSync(asked)
    })
    return () => clearImmediate(dial)
  }
}

/** A node's Membership, with a log of its callbacks. */
class Member {
  readonly logger = new RecordingLogger()
  readonly table: ClusterTable
  readonly membership: Membership
  readonly appeared: string[] = []
  readonly gone: string[] = []
  opened = 0
  readonly address: string

  constructor(network: Network, { id, host, join = [], flags = [] }: MemberOptions) {
    this.address = `${host}:8003`
    network.members.set(this.address, this)
    const argv = join.flatMap((address) => ['--cluster.join', address])
    this.table = new ClusterTable(id, { random: Math.random, getInFlightCount: () => 0 })
    this.membership = new Membership({
      nodeId: id,
      config: loadConfig(serverConfig, { argv: [...argv, ...flags] }).cluster,
      port: {
        send: (to, bytes) => network.carry(this.address, to, bytes),
        dial: (to, _kind, done) => network.dial(this.address, to, done),
      },
      table: this.table,
      logger: this.logger,
      onEndpointAvailable: (endpointId) => this.appeared.push(endpointId),
      onHostClaimChanged: () => {},
      onPeerReady: () => (this.opened += 1),
      onPeerGone: (nodeId) => this.gone.push(nodeId),
    })
    const place = { host, port: 8003 }
    this.membership.start({ boundAddress: place, advertised: place })
  }

  /** Returns the status of each node known to this member. */
  get statuses(): Record<string, string> {
    return Object.fromEntries(Array.from(this.table.nodes(), ({ id, status }) => [id, status]))
  }
}

interface MemberOptions {
  readonly id: string
  readonly host: string
  readonly join?: readonly string[]
  readonly flags?: readonly string[]
}

const FIRST = { id: 'n1', host: '10.0.0.1' }
const SECOND = { id: 'n2', host: '10.0.0.2', join: ['10.0.0.1'] }

/** Starts two nodes, with the second joining the first. */
async function twoMembers(): Promise<{ network: Network; first: Member; second: Member }> {
  const network = new Network()
  const first = new Member(network, FIRST)
  await first.membership.join()
  const second = new Member(network, SECOND)
  await settled(second.membership.join())
  await vi.advanceTimersByTimeAsync(3_000)
  return { network, first, second }
}

/** Advances virtual time until the promise settles, and returns its outcome. */
async function settled<Value>(promise: Promise<Value>): Promise<Value> {
  const over = vi.fn<() => void>()
  promise.then(over, over)
  for (let waitedMs = 0; over.mock.calls.length === 0 && waitedMs < 300_000; waitedMs += 100) {
    await vi.advanceTimersByTimeAsync(100)
  }
  return promise
}

test('Membership: a node without join addresses starts immediately', async () => {
  const { membership } = new Member(new Network(), FIRST)
  await expect(membership.join()).resolves.toBeUndefined()
})

test('Membership: after a join, both nodes know each other', async () => {
  const { first, second } = await twoMembers()
  const both = { n1: 'reachable', n2: 'reachable' }
  expect([first.statuses, second.statuses]).toEqual([both, both])
  expect([...second.membership.peerAddresses()]).toEqual(['10.0.0.1:8003'])
  expect(first.logger.messages).toContain('node joined')
})

test('Membership: a node fails to start if it must join a cluster and finds no peer', async () => {
  const flags = ['--cluster.join-timeout', '5s']
  const { membership } = new Member(new Network(), { ...SECOND, flags })
  await expect(settled(membership.join())).rejects.toThrow(
    'no node in cluster.join responded within 5s: 10.0.0.1:8003 (no answer)',
  )
})

test('Membership: a node that is allowed to start without a cluster waits one second for peers', async () => {
  const flags = ['--cluster.abort-if-join-fails=false']
  const { membership, logger } = new Member(new Network(), { ...SECOND, flags })
  const startMs = performance.now()
  await settled(membership.join())
  expect(performance.now() - startMs).toBeLessThan(2_000)
  expect(logger.messages).toContain('failed to join the cluster; retrying')
})

test('Membership: a node whose join list contains only itself starts immediately', async () => {
  const alone = { ...SECOND, join: ['10.0.0.2'] }
  const { membership, logger } = new Member(new Network(), alone)
  await settled(membership.join())
  expect(logger.messages).toContain('no other nodes found yet; retrying')
})

test('Membership: a node that is stopped while waiting to join never starts serving', async () => {
  const { membership } = new Member(new Network(), SECOND)
  const begun = vi.fn<() => void>()
  void membership.join().finally(begun)
  await vi.advanceTimersByTimeAsync(1_000)
  await membership.leave()
  await vi.advanceTimersByTimeAsync(120_000)
  expect(begun).not.toHaveBeenCalled()
})

test('Membership: reports an unresolvable join hostname with the reason', async () => {
  const flags = ['--cluster.join-timeout', '1s']
  const name = 'no-such-host.invalid'
  const { membership } = new Member(new Network(), { ...SECOND, join: [name], flags })
  vi.useRealTimers()
  await expect(membership.join()).rejects.toThrow(name)
})

test('Membership: peers see an endpoint until its last upstream disconnects', async () => {
  const { first, second } = await twoMembers()
  first.membership.advertiseEndpoint(asRouteKey('shop'), 2)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(second.table.node('n1')?.endpoints).toEqual(new Map([['shop', 2]]))
  expect(second.appeared).toEqual(['shop'])
  first.membership.advertiseEndpoint(asRouteKey('shop'), 0)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(second.table.node('n1')?.endpoints.size).toBe(0)
  expect(second.appeared).toEqual(['shop'])
})

test('Membership: reports a peer as ready once it advertises its proxy address', async () => {
  const { first, second } = await twoMembers()
  expect(second.opened).toBe(0)
  first.membership.advertise(PROXY_ADDRESS_KEY, '10.0.0.1:8000')
  await vi.advanceTimersByTimeAsync(1_000)
  expect([second.opened, second.table.node('n1')?.proxyAddress]).toEqual([1, '10.0.0.1:8000'])
})

test("Membership: peers learn a node's features before any of its endpoints", async () => {
  const { first, second } = await twoMembers()
  first.membership.advertiseEndpoint(asRouteKey('shop'), 1)
  await vi.advanceTimersByTimeAsync(1_000)
  const node = second.table.node('n1')
  expect([node?.relayVersion, [...(node?.features ?? [])]]).toEqual([2, LOCAL_NODE_FEATURES])
})

test('Membership: a node gossips all its features within the value size limit', () => {
  const values = GOSSIPED_FEATURES.map(([, value]) => value).toReversed()
  expect(values.flatMap((value) => [...parseFeatures(value)])).toEqual(LOCAL_NODE_FEATURES)
  for (const value of values) expect(value.length).toBeLessThanOrEqual(VALUE_BYTES_MAX)
})

test('Membership: a node that shuts down is first marked as leaving, then as left', async () => {
  const { first, second } = await twoMembers()
  first.membership.announceDraining()
  await vi.advanceTimersByTimeAsync(1_000)
  expect(second.table.node('n1')?.isLeaving).toBe(true)
  expect(second.logger.messages).toContain('node is leaving')
  const startMs = performance.now()
  await settled(first.membership.leave())
  expect(performance.now() - startMs).toBeLessThan(1_000)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(second.statuses).toEqual({ n1: 'left', n2: 'reachable' })
  // In-flight requests to the node are not aborted.
  expect(second.gone).toEqual([])
})

test('Membership: a node that is shutting down waits one second for unresponsive peers', async () => {
  const { network, first, second } = await twoMembers()
  network.cut.add(second.address)
  const startMs = performance.now()
  await settled(first.membership.leave())
  expect(performance.now() - startMs).toBeGreaterThanOrEqual(1_000)
  expect(performance.now() - startMs).toBeLessThan(1_500)
})

test('Membership: reports a peer as gone when it becomes unreachable, and again when it expires', async () => {
  const { network, first, second } = await twoMembers()
  network.cut.add(first.address)
  await vi.advanceTimersByTimeAsync(15_000)
  expect([second.statuses['n1'], second.gone]).toEqual(['unreachable', ['n1']])
  await vi.advanceTimersByTimeAsync(70_000)
  expect([second.statuses['n1'], second.gone]).toEqual([undefined, ['n1', 'n1']])
})

test('Membership: reports a peer as ready for tunnels when it becomes reachable again', async () => {
  const { network, first, second } = await twoMembers()
  network.cut.add(first.address)
  await vi.advanceTimersByTimeAsync(15_000)
  network.cut.clear()
  await vi.advanceTimersByTimeAsync(10_000)
  expect([second.statuses['n1'], second.opened]).toEqual(['reachable', 1])
})

test(
  'Membership: an isolated node detects its isolation before peers mark it unreachable',
  { tags: 'slow' },
  async () => {
    const { network, first, second } = await twoMembers()
    network.isolated.add(first.address)
    await vi.advanceTimersByTimeAsync(3_500)
    expect([first.membership.isIsolated, first.statuses['n2']]).toEqual([true, 'reachable'])
    await vi.advanceTimersByTimeAsync(10_000)
    expect(second.statuses['n1']).toBe('unreachable')
    await vi.advanceTimersByTimeAsync(120_000)
    expect([first.membership.isIsolated, second.membership.isIsolated]).toEqual([true, false])
    network.isolated.clear()
    await vi.advanceTimersByTimeAsync(10_000)
    const both = { n1: 'reachable', n2: 'reachable' }
    expect([first.membership.isIsolated, first.statuses, second.statuses]).toEqual([
      false,
      both,
      both,
    ])
  },
)

test('Membership: the last surviving node does not count as isolated, even if it was isolated earlier', async () => {
  const { network, first, second } = await twoMembers()
  network.isolated.add(first.address)
  await vi.advanceTimersByTimeAsync(10_000)
  network.cut.add(second.address)
  await vi.advanceTimersByTimeAsync(6_000)
  expect([first.membership.isIsolated, second.membership.isIsolated]).toEqual([false, false])
})

test('Membership: no node is isolated if UDP fails across the whole cluster', async () => {
  const { network, first, second } = await twoMembers()
  network.passesStreams = true
  network.isolated.add(first.address).add(second.address)
  await vi.advanceTimersByTimeAsync(15_000)
  expect([first.membership.isIsolated, second.membership.isIsolated]).toEqual([false, false])
})

test('Membership: a node that is killed after announcing its shutdown is reported as having left gracefully', async () => {
  const { network, first, second } = await twoMembers()
  first.membership.announceDraining()
  await vi.advanceTimersByTimeAsync(1_000)
  network.cut.add(first.address)
  await vi.advanceTimersByTimeAsync(15_000)
  const counts = new ClusterStatus(second.table, second.membership).counts()
  expect(Object.fromEntries(counts)).toEqual({ active: 1, unreachable: 0, left: 1 })
})

test('Membership: leaving is a no-op for a node that failed to start', () => {
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  const membership = new Membership({
    nodeId: 'n1',
    config: loadConfig(serverConfig, { argv: [] }).cluster,
    port: { send: () => {}, dial: () => () => {} },
    table,
    logger: new RecordingLogger(),
    onEndpointAvailable: () => {},
    onHostClaimChanged: () => {},
    onPeerReady: () => {},
    onPeerGone: () => {},
  })
  membership.announceDraining()
  expect([table.localNode.isLeaving, membership.activeGossiper]).toEqual([false, undefined])
  expect([...membership.peerAddresses()]).toEqual([])
})
