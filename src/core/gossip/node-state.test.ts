import fc from 'fast-check'
import { expect, test } from 'vitest'
import { NodeState, type StateDelta } from './node-state.ts'

function deltaFrom(owner: NodeState, readerVersion: number, limit = Infinity): StateDelta {
  const fromVersion = readerVersion < owner.gcWatermark ? 0 : readerVersion
  const all = [...owner.entriesAfter(fromVersion)]
  const entries = all.slice(0, limit)
  const isWhole = entries.length === all.length
  const toVersion = isWhole ? owner.version : (entries.at(-1)?.version ?? fromVersion)
  return { fromVersion, toVersion, gcWatermark: owner.gcWatermark, entries }
}

function live(state: NodeState): Map<string, string> {
  const entries = [...state.entries()].filter((entry) => !entry.deleted)
  return new Map(entries.map(({ key, value }) => [key, value]))
}

const KEYS = ['a', 'b', 'c', 'd', 'e'] as const

interface Op {
  readonly kind: 'set' | 'delete' | 'collect' | 'carry'
  readonly key: string
  readonly n: number
}

const op: fc.Arbitrary<Op> = fc.record({
  kind: fc.constantFrom('set', 'set', 'delete', 'collect', 'carry'),
  key: fc.constantFrom(...KEYS),
  n: fc.nat({ max: 9 }),
})

test('NodeState: a replica that receives all deltas matches the original', () => {
  fc.assert(
    fc.property(fc.array(op, { maxLength: 120 }), (ops) => {
      const owner = new NodeState()
      const copy = new NodeState()
      const model = new Map<string, string>()
      const seen = new Map<string, string>()
      const carry = (limit: number) => {
        const before = copy.version
        for (const entry of copy.apply(deltaFrom(owner, copy.version, limit))) {
          if (entry.deleted) seen.delete(entry.key)
          else seen.set(entry.key, entry.value)
        }
        expect(copy.version).toBeGreaterThanOrEqual(before)
        expect(live(copy)).toEqual(seen)
      }
      for (const { kind, key, n } of ops) {
        if (kind === 'set') {
          owner.upsert(key, String(n))
          model.set(key, String(n))
        } else if (kind === 'delete') {
          owner.delete(key)
          model.delete(key)
        } else if (kind === 'collect') owner.collectTombstones(Math.floor((owner.version * n) / 9))
        else carry(n + 1)
        expect(live(owner)).toEqual(model)
        expect(owner.liveSize).toBe(model.size)
      }
      carry(Infinity)
      expect(live(copy)).toEqual(model)
      expect(copy.version).toBe(owner.version)
    }),
    { numRuns: 500 },
  )
})

test('NodeState: setting an unchanged value or deleting a missing key is a no-op', () => {
  const state = new NodeState()
  state.upsert('a', '1')
  expect(state.upsert('a', '1')).toBeUndefined()
  expect(state.delete('b')).toBeUndefined()
  expect(state.version).toBe(1)
})

test('NodeState: ignores a delta that leaves a version gap or was already applied', () => {
  const owner = new NodeState()
  for (let i = 0; i < 6; i++) owner.upsert(`k${i}`, '1')
  const copy = new NodeState()
  expect(copy.apply(deltaFrom(owner, 3))).toEqual([])
  copy.apply(deltaFrom(owner, 0))
  expect(copy.apply(deltaFrom(owner, 2))).toEqual([])
  expect(copy.version).toBe(6)
})

test('NodeState: a replica that missed a garbage-collected tombstone is replaced by a snapshot', () => {
  const owner = new NodeState()
  owner.upsert('stays', '1')
  owner.upsert('goes', '1')
  const copy = new NodeState()
  copy.apply(deltaFrom(owner, 0))
  owner.delete('goes')
  owner.upsert('comes', '1')
  owner.collectTombstones(3)
  const changed = copy.apply(deltaFrom(owner, copy.version))
  expect(changed.map(({ key, deleted }) => [key, deleted])).toEqual([
    ['goes', true],
    ['comes', false],
  ])
})

test('NodeState: a snapshot also removes tombstones from the replica', () => {
  const owner = new NodeState()
  owner.upsert('key', '1')
  owner.delete('key')
  const copy = new NodeState()
  copy.apply(deltaFrom(owner, 0))
  owner.upsert('key', '2')
  owner.delete('key')
  owner.collectTombstones(owner.version)
  copy.apply(deltaFrom(owner, copy.version))
  expect([...copy.entries()]).toEqual([])
})

test('NodeState: garbage-collecting tombstones does not change versions', () => {
  const owner = new NodeState()
  owner.upsert('a', '1')
  owner.upsert('b', '1')
  owner.delete('b')
  const before = [...owner.entriesAfter(0)].filter((entry) => !entry.deleted)
  owner.collectTombstones(3)
  expect([...owner.entriesAfter(0)]).toEqual(before)
  expect(owner.version).toBe(3)
})

test('NodeState: keeps a single entry after 10,000 updates to one key', () => {
  const state = new NodeState()
  for (let i = 0; i < 10_000; i++) state.upsert('hot', String(i))
  expect([...state.entriesAfter(0)]).toHaveLength(1)
  expect([...state.entriesAfter(9_999)].map(({ value }) => value)).toEqual(['9999'])
})
