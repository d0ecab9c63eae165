import { expect, test } from 'vitest'
import { decodeMessage } from './codec.ts'
import type { DigestEntry } from './digest.ts'
import { NodeState } from './node-state.ts'
import { PacketBatch } from './packet-batch.ts'

const HEAD = { kind: 'push', proof: 1, echoedProof: 2 } as const

function bigState(): NodeState {
  const state = new NodeState()
  for (let i = 0; i < 100; i++) state.upsert(`endpoint:number-${i}`, '1')
  return state
}

function digestEntryOf(state: NodeState): DigestEntry {
  const { version } = state
  return { id: 'n', generation: 1, refutationCount: 0, liveness: 'alive', version, heartbeat: 1 }
}

test('PacketBatch: splits a large node delta across packets', () => {
  const state = bigState()
  const row = new PacketBatch(HEAD, { bytesMax: 500, packetsMax: 20 })
  expect(row.writeNodeDelta(digestEntryOf(state), state, 0)).toBe(true)
  const copy = new NodeState()
  const packets = row.finish()
  expect(packets.length).toBeGreaterThan(3)
  for (const packet of packets) {
    expect(packet.length).toBeLessThanOrEqual(500)
    for (const { delta } of decodeMessage(packet)?.nodeDeltas ?? []) copy.apply(delta)
  }
  expect(copy.version).toBe(state.version)
})

test('PacketBatch: drops changes that exceed the maximum number of packets', () => {
  const state = bigState()
  const row = new PacketBatch(HEAD, { bytesMax: 500, packetsMax: 2 })
  expect(row.writeNodeDelta(digestEntryOf(state), state, 0)).toBe(false)
  const packets = row.finish().map((packet) => decodeMessage(packet))
  expect(packets).toHaveLength(2)
  expect(packets.some((packet) => packet?.shouldSync)).toBe(false)
})

test.each([
  ['an empty batch', 0],
  ['a batch with a digest entry', 1],
])(
  'PacketBatch: %s recommends a full sync over TCP when a snapshot does not fit',
  (_what, digestEntries) => {
    const state = bigState()
    state.collectTombstones(state.version)
    const row = new PacketBatch(HEAD, { bytesMax: 500, packetsMax: 1 })
    for (let i = 0; i < digestEntries; i++) row.digestEntry(digestEntryOf(state))
    expect(row.writeNodeDelta(digestEntryOf(state), state, 0)).toBe(false)
    expect(row.isEmpty).toBe(false)
    expect(row.finish().map((packet) => decodeMessage(packet)?.shouldSync)).toEqual([true])
  },
)
