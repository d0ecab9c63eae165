import fc from 'fast-check'
import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { decodeMessage, MessageWriter } from './codec.ts'
import { DEFAULT_GOSSIP_CONFIG, type GossipConfig } from './config.ts'
import type { MembershipEvent } from './events.ts'
import { Gossiper } from './gossiper.ts'

interface Packet {
  readonly from: string
  readonly to: string
  readonly bytes: Uint8Array
}

/** A simulated cluster with instant delivery. Addresses in `cut` receive nothing. */
class Cluster {
  readonly nodes = new Map<string, Gossiper>()
  readonly events = new Map<string, MembershipEvent[]>()
  readonly sent: Packet[] = []
  readonly resolved: string[] = []
  readonly cut = new Set<string>()
  /** Rewrites a packet, to simulate NAT. */
  intercept: (packet: Packet) => Packet | false = () => false
  streamOpened: (to: string) => void = () => {}
  nowMs = 0

  add(id: string, config: Partial<GossipConfig> = {}): Gossiper {
    const address = config.address ?? addressOf(id)
    const events: MembershipEvent[] = []
    this.events.set(id, events)
    const host = {
      send: (to: string, bytes: Uint8Array) => this.sent.push({ from: address, to, bytes }),
      requestSync: (to: string, bytes: Uint8Array) => this.sync(address, to, bytes),
      resolve: (joinAddress: string) => this.resolved.push(joinAddress),
      event: (event: MembershipEvent) => events.push(event),
    }
    const full = { ...DEFAULT_GOSSIP_CONFIG, address, generation: 1_000, join: [], ...config }
    const random = seededRandom(id.length + id.charCodeAt(1))
    const gossiper = new Gossiper({ id, config: full, random, host: host }, this.nowMs)
    this.nodes.set(address, gossiper)
    return gossiper
  }

  run(durationMs: number): void {
    for (const end = this.nowMs + durationMs; this.nowMs < end; this.nowMs += 10) {
      for (const [address, node] of this.nodes) {
        if (!this.cut.has(address) && node.deadline <= this.nowMs) node.tick(this.nowMs)
      }
      this.deliver()
    }
  }

  deliver(): void {
    while (this.sent.length > 0) this.deliverOne()
  }

  /** Delivers the oldest queued packet, which may cause more packets to be sent. */
  deliverOne(): void {
    const sent = this.sent.shift()
    const packet = (sent && this.intercept(sent)) || sent
    if (packet === undefined || this.cut.has(packet.to) || this.cut.has(packet.from)) return
    this.nodes.get(packet.to)?.receivePacket(packet.from, packet.bytes, this.nowMs)
  }

  private sync(from: string, to: string, bytes: Uint8Array): void {
    this.streamOpened(to)
    const answer = this.nodes.get(to)?.receiveSync(bytes, this.nowMs)
    if (answer !== undefined) this.sync(to, from, answer)
  }
}

function addressOf(id: string): string {
  return `10.0.0.${id.slice(1)}:8003`
}

function pair(): { cluster: Cluster; first: Gossiper; second: Gossiper } {
  const cluster = new Cluster()
  const first = cluster.add('n1')
  const second = cluster.add('n2')
  second.contact([addressOf('n1')], 0)
  cluster.run(300)
  return { cluster, first, second }
}

test("Gossiper: two nodes learn each other's keys after one contact", () => {
  const { cluster, first } = pair()
  first.upsertLocal('endpoint:shop', '2')
  cluster.run(300)
  expect(cluster.events.get('n2')).toEqual([
    { type: 'joined', id: 'n1', address: addressOf('n1'), generation: 1_000, refutationCount: 0 },
    { type: 'upserted', id: 'n1', key: 'endpoint:shop', value: '2' },
  ])
  first.deleteLocal('endpoint:shop')
  cluster.run(300)
  const deleted = { type: 'deleted', id: 'n1', key: 'endpoint:shop' }
  expect(cluster.events.get('n2')?.at(-1)).toEqual(deleted)
})

test('Gossiper: switches from UDP to TCP for a join address that routes back to the local node', () => {
  const cluster = new Cluster()
  const node = cluster.add('n1')
  const virtual = '10.0.0.99:8003'
  const streams: string[] = []
  cluster.intercept = (packet) => packet.to === virtual && { ...packet, to: addressOf('n1') }
  cluster.streamOpened = (to) => streams.push(to)
  node.contact([virtual, addressOf('n2')], 0)
  cluster.run(100)
  expect(cluster.events.get('n1')).toEqual([{ type: 'reflected', id: 'n1', address: virtual }])
  node.contact([virtual], cluster.nowMs)
  expect(streams).toEqual([virtual])
})

test('Gossiper: a packet from another process with the same node ID is not mistaken for a looped-back packet', () => {
  const cluster = new Cluster()
  const node = cluster.add('n1')
  const double = new Cluster().add('n1')
  node.contact([addressOf('n2')], 0)
  double.contact([addressOf('n1')], 0)
  cluster.run(100)
  expect(cluster.events.get('n1')).toEqual([])
})

test('Gossiper: a large state is transferred over TCP instead of UDP', () => {
  const cluster = new Cluster()
  const first = cluster.add('n1')
  for (let i = 0; i < 5_000; i++) first.upsertLocal(`endpoint:e${i}`, '1')
  const second = cluster.add('n2')
  second.contact([addressOf('n1')], 0)
  cluster.run(300)
  expect(second.counts.syncs).toBe(1)
  expect(second.cluster.peer('n1')?.state.liveSize).toBe(5_001)
})

test('Gossiper: syncs over TCP if the network drops large datagrams, but only while it lags', () => {
  const { cluster, first, second } = pair()
  cluster.intercept = (packet) => packet.bytes.length > 1_200 && { ...packet, to: 'nowhere' }
  for (const round of [1, 2]) {
    for (let i = 0; i < 100; i++) first.upsertLocal(`endpoint:terminal-${round}-${i}`, '1')
    cluster.run(4_000)
    expect(second.cluster.peer('n1')?.state.version).toBe(first.cluster.self.state.version)
    cluster.run(10_000)
    expect([first.counts.syncs, second.counts.syncs]).toEqual([0, round])
  }
})

test('Gossiper: a node that is always slightly behind does not sync over TCP', () => {
  const { cluster, first, second } = pair()
  for (let i = 0; i < 1_000; i++) {
    first.upsertLocal('endpoint:shop', String(i))
    cluster.run(10)
  }
  expect(second.counts.syncs).toBe(0)
})

test('Gossiper: an unresponsive peer becomes unreachable, is removed, and rejoins with a new incarnation', () => {
  const { cluster, second } = pair()
  const types = () => cluster.events.get('n1')?.map(({ type }) => type)
  cluster.cut.add(addressOf('n2'))
  cluster.run(5_000)
  expect(types()).toEqual(['joined', 'unreachable'])
  cluster.run(70_000)
  expect(types()).toEqual(['joined', 'unreachable', 'expired'])
  cluster.cut.clear()
  cluster.run(3_000)
  expect(types()).toEqual(['joined', 'unreachable', 'expired', 'joined'])
  expect(second.cluster.self.refutationCount).toBe(1)
})

type Step = (world: ReturnType<typeof pair>) => unknown

/** Starts a new process at the address of n2. */
function replaceSecond(cluster: Cluster, id: string): Gossiper {
  const node = cluster.add(id, { address: addressOf('n2'), generation: 2_000 })
  cluster.cut.clear()
  node.contact([addressOf('n1')], cluster.nowMs)
  cluster.run(3_000)
  return node
}

test.each<[string, Step]>([
  ['it returns', ({ cluster }) => cluster.cut.clear()],
  ['it restarts', ({ cluster }) => replaceSecond(cluster, 'n2')],
  ['another node takes its address', ({ cluster }) => replaceSecond(cluster, 'n3')],
  [
    'a replacement has come and gone',
    ({ cluster }) => replaceSecond(cluster, 'n3').leave(cluster.nowMs),
  ],
  ['it is forgotten', ({ first }) => expect(first.lostNodes.forget()).toEqual(['n2'])],
  ['an hour has passed', ({ cluster }) => cluster.run(3_530_000)],
])('Gossiper: a node that vanished counts as lost until %s', (_, step) => {
  const world = pair()
  const { cluster, first } = world
  cluster.cut.add(addressOf('n2'))
  cluster.run(70_000)
  expect(first.lostNodes.ids).toEqual(['n2'])
  step(world)
  cluster.run(70_000)
  expect(first.lostNodes.ids).toEqual([])
})

test.each<[string, Step]>([
  ['left in order', ({ cluster, second }) => second.leave(cluster.nowMs)],
  [
    'was forgotten while unreachable',
    ({ cluster, first }) => {
      cluster.cut.add(addressOf('n2'))
      cluster.run(15_000)
      expect(first.lostNodes.forget()).toEqual(['n2'])
    },
  ],
])('Gossiper: a node that %s never counts as lost', (_, step) => {
  const world = pair()
  const { cluster, first } = world
  step(world)
  cluster.deliver()
  cluster.cut.add(addressOf('n2'))
  cluster.run(70_000)
  expect([first.cluster.size, first.lostNodes.ids]).toEqual([0, []])
})

test('Gossiper: an unreachable peer becomes reachable soon after the network recovers', () => {
  const { cluster } = pair()
  cluster.intercept = (packet) => ({ ...packet, to: '10.0.0.99:8003' })
  cluster.run(6_000)
  cluster.intercept = () => false
  cluster.run(3_000)
  for (const id of ['n1', 'n2']) {
    const types = cluster.events.get(id)?.map(({ type }) => type)
    expect(types).toEqual(['joined', 'unreachable', 'reachable'])
  }
})

test('Gossiper: a node does not mark peers unreachable after its own process was suspended', () => {
  const { cluster, first } = pair()
  cluster.nowMs += 3_600_000
  first.tick(cluster.nowMs)
  cluster.run(2_000)
  expect(cluster.events.get('n1')?.map(({ type }) => type)).toEqual(['joined'])
})

test('Gossiper: peers acknowledge a leave notice and the node stays marked as left', () => {
  const { cluster, first } = pair()
  first.leave(cluster.nowMs)
  cluster.run(200)
  expect(first.leaveAckCount).toBe(1)
  cluster.run(10_000)
  expect(cluster.events.get('n2')?.map(({ type }) => type)).toEqual(['joined', 'left'])
})

test('Gossiper: a node without peers keeps re-resolving all join addresses', () => {
  const cluster = new Cluster()
  cluster.add('n1', { join: ['a.example', 'b.example'] })
  cluster.run(10_000)
  expect(cluster.resolved.filter((name) => name === 'a.example').length).toBeGreaterThan(8)
  expect(cluster.resolved.filter((name) => name === 'b.example').length).toBeGreaterThan(8)
})

test('Gossiper: an unvalidated address receives no more bytes than it sent and cannot change state', () => {
  const { cluster, first } = pair()
  for (let i = 0; i < 500; i++) first.upsertLocal(`endpoint:e${i}`, '1')
  const unknownPeer = new Gossiper(
    {
      id: 'x',
      config: { ...DEFAULT_GOSSIP_CONFIG, address: '192.0.2.1:9', generation: 1, join: [] },
      random: seededRandom(9),
      host: {
        send: (_to, bytes) => {
          first.receivePacket('192.0.2.7:9', bytes, cluster.nowMs)
          const answered = cluster.sent.splice(0).filter(({ to }) => to === '192.0.2.7:9')
          const total = answered.reduce((sum, packet) => sum + packet.bytes.length, 0)
          expect(answered).toHaveLength(1)
          expect(total).toBeLessThanOrEqual(bytes.length)
        },
        requestSync: () => undefined,
        resolve: () => undefined,
        event: () => undefined,
      },
    },
    0,
  )
  unknownPeer.contact([addressOf('n1')], 0)
  expect(first.cluster.peer('x')).toBeUndefined()
})

test('Gossiper: ignores the contents of a digest from an unvalidated address', () => {
  const { cluster, first } = pair()
  const peer = first.cluster.peer('n2') ?? expect.fail('n2 is unknown')
  const ask = new MessageWriter({ kind: 'ask', proof: 0, echoedProof: 0 }, 1_400)
  ask.digestEntry({ ...peer.digestEntry(), liveness: 'left' })
  first.receivePacket('192.0.2.7:9', ask.finish(), cluster.nowMs)
  expect(peer.status).toBe('reachable')
  expect(cluster.events.get('n1')?.map(({ type }) => type)).toEqual(['joined'])
})

test.each([
  ['ticks late', 500, ['joined']],
  ['ticks on time', 0, ['joined', 'unreachable']],
])(
  'Gossiper: after six seconds without heartbeats, emits the expected peer events on a node ' +
    'that %s',
  (_what, latenessMs, types) => {
    const { cluster, first } = pair()
    for (const end = cluster.nowMs + 6_000; cluster.nowMs < end;) {
      cluster.nowMs = first.deadline + latenessMs
      first.tick(cluster.nowMs)
      cluster.sent.length = 0
    }
    expect(cluster.events.get('n1')?.map(({ type }) => type)).toEqual(types)
  },
)

test('Gossiper: 100,000 malicious packets do not change the state', { tags: 'slow' }, () => {
  const { cluster, first } = pair()
  const overheard: Uint8Array[] = []
  for (let i = 0; i < 100; i++) {
    for (const node of cluster.nodes.values()) node.tick((cluster.nowMs += 30))
    overheard.push(...cluster.sent.map(({ bytes }) => bytes))
    cluster.deliver()
  }
  const random = seededRandom(5)
  const below = (limit: number) => Math.floor(random() * limit)
  const describe = () => {
    const peers = [...first.cluster.peers()].map((peer) => [peer.digestEntry(), peer.status])
    return JSON.stringify([first.cluster.self.digestEntry(), peers, first.cluster.tombstones.size])
  }
  const before = describe()
  const heardEvents = cluster.events.get('n1')?.length
  for (let i = 0; i < 100_000; i++) {
    const packet = (overheard[below(overheard.length)] as Uint8Array).slice()
    if (i % 4 === 0) packet[below(packet.length)] = below(256)
    const bytes = [packet, packet.slice(0, below(packet.length)), packet.map(() => below(256))]
    first.receivePacket('192.0.2.1:9', bytes[i % 3] as Uint8Array, cluster.nowMs)
  }
  expect(describe()).toBe(before)
  expect(cluster.events.get('n1')).toHaveLength(heardEvents ?? -1)
  expect(cluster.resolved).toEqual([])
})

test('Gossiper: replayed packets do not resurrect a dead node after its tombstone expires', () => {
  const cluster = new Cluster()
  const config = { nodeTombstoneTtlMs: 1_000, removeAfterMs: 2_000 }
  const first = cluster.add('n1', config)
  cluster.add('n2', config).contact([addressOf('n1')], 0)
  const overheard: Packet[] = []
  for (let i = 0; i < 20; i++) {
    for (const node of cluster.nodes.values()) node.tick((cluster.nowMs += 30))
    for (let round = 0; round < 4 && cluster.sent.length > 0; round++) {
      overheard.push(...cluster.sent)
      cluster.deliverOne()
    }
    cluster.deliver()
  }
  cluster.cut.add(addressOf('n2'))
  cluster.run(20_000)
  expect(first.cluster.peer('n2')).toBeUndefined()
  expect(first.cluster.tombstones.size).toBe(0)
  for (const { from, to, bytes } of overheard) {
    if (to === addressOf('n1')) first.receivePacket(from, bytes, cluster.nowMs)
  }
  expect(overheard.map(({ bytes }) => decodeMessage(bytes)?.kind)).toContain('push')
  expect(first.cluster.peer('n2')).toBeUndefined()
})

test('Gossiper: no packet exceeds the maximum size, including encryption overhead', () => {
  const keys = fc.array(fc.string({ minLength: 1, maxLength: 60 }), { maxLength: 200 })
  fc.assert(
    fc.property(keys, fc.nat({ max: 250 }), (names, packetOverheadBytes) => {
      const cluster = new Cluster()
      const first = cluster.add('n1', { packetOverheadBytes })
      cluster.add('n2', { packetOverheadBytes }).contact([addressOf('n1')], 0)
      for (const name of names) first.upsertLocal(`endpoint:${name}`, '1')
      for (let i = 0; i < 20; i++) {
        for (const node of cluster.nodes.values()) node.tick((cluster.nowMs += 30))
        for (const { bytes } of cluster.sent) {
          expect(decodeMessage(bytes)).toBeDefined()
          expect(bytes.length + packetOverheadBytes).toBeLessThanOrEqual(1_400)
        }
        cluster.deliver()
      }
    }),
    { numRuns: 30 },
  )
})

test.each([
  ['few keys, in packets', 5],
  ['many keys, over several packets and streams', 3_000],
])(
  "Gossiper: the sender's sent counters equal the receiver's received counters: %s",
  (_what, keyCount) => {
    const { cluster, first, second } = pair()
    for (let i = 0; i < keyCount; i++) first.upsertLocal(`endpoint:${i}`, '1')
    cluster.run(2_000)
    for (let i = 0; i < keyCount; i += 2) first.deleteLocal(`endpoint:${i}`)
    cluster.run(2_000)
    expect(second.cluster.peer('n1')?.state.version).toBe(first.cluster.self.state.version)
    // No packet is lost between these two nodes.
    expect(second.receivedCounts).toEqual(first.sent)
    expect(first.receivedCounts).toEqual(second.sent)
    // Each key and each deletion arrived at least once.
    expect(second.receivedCounts.entries).toBeGreaterThanOrEqual(1.5 * keyCount)
    expect(second.receivedCounts.entries).toBeLessThan(3 * keyCount + 10)
    expect(second.receivedCounts.digestEntries).toBeGreaterThan(20)
  },
)

test('Gossiper: getExpiryTime returns the time at which an unreachable peer is removed', () => {
  const { cluster, first } = pair()
  cluster.run(1_000)
  expect(first.getExpiryTime('n2')).toBeUndefined()
  expect(first.getExpiryTime('unknown')).toBeUndefined()
  cluster.cut.add(addressOf('n2'))
  while (first.cluster.peer('n2')?.status === 'reachable') cluster.run(10)
  const forgottenAt = first.getExpiryTime('n2') ?? 0
  expect(Math.abs(forgottenAt - cluster.nowMs - DEFAULT_GOSSIP_CONFIG.removeAfterMs)).toBeLessThan(
    200,
  )
  cluster.run(forgottenAt - cluster.nowMs - 200)
  expect(first.cluster.peer('n2')?.status).toBe('unreachable')
  cluster.run(1_000)
  expect(first.cluster.peer('n2')).toBeUndefined()
  expect(first.getExpiryTime('n2')).toBeUndefined()
})

test('a standalone node ticks slowly, and at the normal rate as soon as a node joins it', () => {
  const { intervalMs } = DEFAULT_GOSSIP_CONFIG
  const cluster = new Cluster()
  const first = cluster.add('n1')
  cluster.run(10_000)
  cluster.nowMs = first.deadline
  first.tick(cluster.nowMs)
  expect(first.deadline - cluster.nowMs).toBeGreaterThan(4 * intervalMs)

  const second = cluster.add('n2')
  second.contact([addressOf('n1')], cluster.nowMs)
  cluster.deliverOne()
  expect(first.deadline - cluster.nowMs).toBeLessThanOrEqual(intervalMs)
  cluster.run(3 * intervalMs)
  expect(first.cluster.peer('n2')?.status).toBe('reachable')
  expect(second.cluster.peer('n1')?.status).toBe('reachable')
})

test('a node that has a join address or has lost its peers keeps its normal tick rate', () => {
  const { intervalMs, removeAfterMs } = DEFAULT_GOSSIP_CONFIG
  const cluster = new Cluster()
  const nodes = [cluster.add('n1'), cluster.add('n3', { join: ['nowhere:8003'] })]
  cluster.add('n2').contact([addressOf('n1')], cluster.nowMs)
  cluster.run(1_000)
  cluster.cut.add(addressOf('n2'))
  while (cluster.nowMs < 2 * removeAfterMs) {
    cluster.run(intervalMs)
    for (const node of nodes) expect(node.deadline - cluster.nowMs).toBeLessThan(intervalMs)
  }
})
