import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { DEFAULT_GOSSIP_CONFIG, ENTRIES_PER_NODE_MAX, type GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import { LocalNode } from './local-node.ts'

const config: GossipConfig = {
  ...DEFAULT_GOSSIP_CONFIG,
  address: '10.0.0.1:8003',
  generation: 100,
  join: [],
}

function newNode(): LocalNode {
  const node = new LocalNode('n', config, seededRandom(1))
  node.upsert('endpoint:shop', '2')
  return node
}

function seen(changes: Partial<DigestEntry>): DigestEntry {
  return {
    id: 'n',
    generation: 100,
    refutationCount: 0,
    liveness: 'alive',
    version: 2,
    heartbeat: 1,
    ...changes,
  }
}

test('LocalNode: refutes a report of its own death by incrementing refutationCount, and keeps its state', () => {
  const node = newNode()
  const { state } = node
  node.observeDigestEntry(seen({ liveness: 'dead', version: 0 }))
  expect(node.refutationCount).toBe(0)
  expect(node.refute(0)).toBe(true)
  expect([node.generation, node.refutationCount]).toEqual([100, 1])
  expect(node.state).toBe(state)
})

test.each([
  ['a higher generation without a heartbeat', seen({ generation: 105, heartbeat: 0 })],
  ['a higher generation that is dead', seen({ generation: 105, liveness: 'dead' })],
  ['that it left', seen({ liveness: 'left' })],
  ['a version that it never wrote', seen({ version: 3 })],
  ['a life number that it never used', seen({ refutationCount: 1 })],
])(
  'LocalNode: bumps its generation and keeps its keys when a peer reports %s',
  (_what, digestEntry) => {
    const node = newNode()
    node.upsert('endpoint:gone', '1')
    node.delete('endpoint:gone', 0)
    node.observeDigestEntry({
      ...digestEntry,
      version: digestEntry.version === 3 ? 5 : digestEntry.version,
    })
    expect(node.refute(0)).toBe(true)
    expect(node.generation).toBeGreaterThan(digestEntry.generation)
    expect([...node.state.entries()].map(({ key, value }) => [key, value])).toEqual([
      ['_address', '10.0.0.1:8003'],
      ['_started', '100'],
      ['endpoint:shop', '2'],
    ])
  },
)

test.each([
  ['its current state', seen({})],
  ['an earlier generation', seen({ generation: 99, liveness: 'left' })],
  [
    'the death of an earlier incarnation',
    seen({ liveness: 'dead', generation: 99, refutationCount: 7 }),
  ],
  ['a generation beyond the maximum', seen({ generation: Number.MAX_SAFE_INTEGER })],
])('LocalNode: keeps its incarnation when a peer reports %s', (_what, digestEntry) => {
  const node = newNode()
  node.observeDigestEntry(digestEntry)
  expect(node.refute(0)).toBe(false)
})

/** Reports a live process with the node's ID at `address`. */
function hearOf(node: LocalNode, address: string, generation: number, started?: number): void {
  const entries = [{ key: '_address', value: address, version: 1, deleted: false }]
  if (started !== undefined) {
    entries.push({ key: '_started', value: String(started), version: 2, deleted: false })
  }
  const toVersion = entries.length
  node.observeNodeDelta(seen({ generation, version: toVersion }), {
    fromVersion: 0,
    toVersion,
    gcWatermark: 0,
    entries,
  })
}

test('LocalNode: the older of two processes with the same ID bumps its generation', () => {
  const node = newNode()
  hearOf(node, '10.0.0.2:8003', 105)
  expect(node.takeConflict()).toEqual({ address: '10.0.0.2:8003', isOlder: false })
  expect(node.refute(0)).toBe(true)
  expect(node.generation).toBeGreaterThan(105)
})

test.each([
  ['started first', '10.0.0.2:8003', 99],
  ['started at the same time on a lower address', '10.0.0.0:8003', 100],
])('LocalNode: gives up its ID to a process that %s', (_what, address, started) => {
  const node = newNode()
  hearOf(node, address, 105, started)
  expect(node.takeConflict()).toEqual({ address, isOlder: true })
  expect(node.refute(0)).toBe(false)
})

test('LocalNode: a previous process at the same address is not an ID conflict', () => {
  const node = newNode()
  hearOf(node, config.address, 105, 99)
  expect(node.takeConflict()).toBe(undefined)
  expect(node.refute(0)).toBe(true)
})

test('LocalNode: neither refutes nor reports an ID conflict until it knows the address of the newer process', () => {
  const node = newNode()
  node.observeDigestEntry(seen({ generation: 105 }))
  expect([node.takeConflict(), node.refute(0)]).toEqual([undefined, false])
})

test('LocalNode: backs off between generation bumps when two processes compete for an ID', () => {
  const node = newNode()
  const times: number[] = []
  for (let nowMs = 0; nowMs < 100_000; nowMs += 50) {
    hearOf(node, '10.0.0.2:8003', node.generation + 1)
    if (node.refute(nowMs)) times.push(nowMs)
  }
  expect(times.length).toBeLessThan(12)
})

test('LocalNode: two processes that bump the same generation choose different new generations', () => {
  const taken = [1, 2].map((seed) => {
    const node = new LocalNode('n', config, seededRandom(seed))
    node.observeDigestEntry(seen({ generation: 105, liveness: 'dead' }))
    node.refute(0)
    return node.generation
  })
  expect(taken[0]).not.toBe(taken[1])
})

test('LocalNode: garbage-collects key tombstones after keyTombstoneTtlMs', () => {
  const node = newNode()
  node.delete('endpoint:shop', 1_000)
  node.collectTombstones(1_000 + config.keyTombstoneTtlMs - 1)
  expect(node.state.size).toBe(2)
  node.collectTombstones(1_000 + config.keyTombstoneTtlMs)
  expect(node.state.size).toBe(1)
})

test('LocalNode: at the key limit, garbage-collects tombstones before rejecting new keys', () => {
  const node = new LocalNode('n', config, seededRandom(1))
  const keys = Array.from({ length: ENTRIES_PER_NODE_MAX - 1 }, (_, i) => `k${i + 1}`)
  expect(keys.filter((key) => !node.upsert(key, '1'))).toEqual([])
  expect(node.upsert('one-more', '1')).toBe(false)
  expect(node.upsert('k7', '2')).toBe(true)
  node.delete('k8', 0)
  expect(node.upsert('one-more', '1')).toBe(true)
})

test('LocalNode: throws on reserved and oversized keys', () => {
  const node = newNode()
  expect(() => node.upsert('_address', 'x')).toThrow('reserved for the gossip protocol')
  expect(() => node.upsert('k'.repeat(600), 'x')).toThrow('too long')
})
