import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { ClusterState } from './cluster-state.ts'
import { decodeMessage } from './codec.ts'
import { DEFAULT_GOSSIP_CONFIG, type GossipConfig } from './config.ts'
import { ADDRESS_KEY } from './entry.ts'
import { Exchange } from './exchange.ts'
import { LocalNode } from './local-node.ts'

const CONFIG: GossipConfig = {
  ...DEFAULT_GOSSIP_CONFIG,
  address: '10.0.0.1:8003',
  generation: 1,
  join: [],
}
const PROOFS = { proof: 1, echoedProof: 2 }

function clusterOf(peerCount: number): { cluster: ClusterState; exchange: Exchange } {
  const random = seededRandom(1)
  const self = new LocalNode('self', CONFIG, random)
  self.claim()
  const cluster = new ClusterState(self, CONFIG, () => {})
  for (let i = 0; i < peerCount; i++) {
    const entry = { key: ADDRESS_KEY, value: `10.0.1.${i}:8003`, version: 1, deleted: false }
    const delta = { fromVersion: 0, toVersion: 1, gcWatermark: 0, entries: [entry] }
    const incarnation = { id: `a-rather-long-node-name-${i}`, generation: 1, refutationCount: 0 }
    const digestEntry = { ...incarnation, liveness: 'alive' as const, version: 1, heartbeat: 1 }
    cluster.applyNodeDelta({ digestEntry, delta }, 0)
  }
  return { cluster, exchange: new Exchange(cluster, CONFIG, random) }
}

test('Exchange: successive digests cover all peers when they do not fit in one packet', () => {
  const { exchange } = clusterOf(200)
  const mentioned = new Set<string>()
  for (let i = 0; i < 100; i++) {
    const ask = decodeMessage(exchange.buildRequest(PROOFS, false))
    expect(ask?.complete).toBe(false)
    for (const { id } of ask?.digestEntries ?? []) mentioned.add(id)
  }
  expect(mentioned.size).toBe(201)
})

test('Exchange: marks a digest that lists all peers as complete', () => {
  const ask = decodeMessage(clusterOf(5).exchange.buildRequest(PROOFS, false))
  expect(ask?.complete).toBe(true)
  expect(ask?.digestEntries).toHaveLength(6)
})

test('Exchange: a digest reply forwards the heartbeat of a third node', () => {
  const { cluster, exchange } = clusterOf(2)
  const [peer] = cluster.peers()
  const heard = { ...(peer?.digestEntry() ?? expect.fail('no peer')), heartbeat: 7 }
  const ask = decodeMessage(exchange.buildRequest(PROOFS, false)) ?? expect.fail('no message')
  cluster.applyDigestEntry(heard, 100)
  const [answer] = exchange.buildAnswer(PROOFS, ask, 100, Infinity)
  const passedOn = decodeMessage(answer as Uint8Array)?.digestEntries.find(
    ({ id }) => id === heard.id,
  )
  expect(passedOn?.heartbeat).toBe(7)
})
