import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { ClusterState } from './cluster-state.ts'
import { DEFAULT_GOSSIP_CONFIG, type GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import { ADDRESS_KEY } from './entry.ts'
import type { MembershipEvent } from './events.ts'
import { LocalNode } from './local-node.ts'

const CONFIG: GossipConfig = {
  ...DEFAULT_GOSSIP_CONFIG,
  address: '10.0.0.1:8003',
  generation: 1,
  join: [],
}
const BEAT_MS = 100
const LAST_BEAT = 20
const HEARD_MS = LAST_BEAT * BEAT_MS
const SILENT_MS = HEARD_MS + 1.5 * DEFAULT_GOSSIP_CONFIG.unreachableAfterMinMs

function digestEntry(id: string, heartbeat: number): DigestEntry {
  return { id, generation: 1, refutationCount: 0, liveness: 'alive', version: 1, heartbeat }
}

/** Creates n1's view of peer n2, which has sent a heartbeat every 100 ms for two seconds. */
function knownPeer(): { cluster: ClusterState; types: () => string[] } {
  const events: MembershipEvent[] = []
  const self = new LocalNode('n1', CONFIG, seededRandom(1))
  const cluster = new ClusterState(self, CONFIG, (event) => events.push(event))
  const address = { key: ADDRESS_KEY, value: '10.0.0.2:8003', version: 1, deleted: false }
  const delta = { fromVersion: 0, toVersion: 1, gcWatermark: 0, entries: [address] }
  cluster.applyNodeDelta({ digestEntry: digestEntry('n2', 1), delta }, 0)
  for (let beat = 2; beat <= LAST_BEAT; beat++)
    cluster.applyDigestEntry(digestEntry('n2', beat), beat * BEAT_MS)
  return { cluster, types: () => events.map(({ type }) => type) }
}

const DEATH_NOTICE: DigestEntry = { ...digestEntry('n2', 0), liveness: 'dead', version: 0 }

test('ClusterState: ignores a report that a peer is dead if the peer has a recent heartbeat', () => {
  const { cluster, types } = knownPeer()
  cluster.applyDigestEntry(DEATH_NOTICE, HEARD_MS + BEAT_MS)
  expect(cluster.peer('n2')?.status).toBe('reachable')
  expect(types()).toEqual(['joined'])
})

test("ClusterState: accepts a report that a peer is dead if the peer's heartbeats have stopped", () => {
  const { cluster, types } = knownPeer()
  cluster.applyDigestEntry(DEATH_NOTICE, SILENT_MS)
  expect(cluster.peer('n2')).toBeUndefined()
  expect(types()).toEqual(['joined', 'expired'])
})

test('ClusterState: the timeout multiplier extends the heartbeat timeout', () => {
  const { cluster, types } = knownPeer()
  cluster.detectFailures(SILENT_MS, 3)
  expect(types()).toEqual(['joined'])
  cluster.detectFailures(SILENT_MS, 1)
  expect(types()).toEqual(['joined', 'unreachable'])
})

test('ClusterState: an unreachable peer becomes reachable again after ten new heartbeats', () => {
  const { cluster, types } = knownPeer()
  cluster.detectFailures(SILENT_MS, 1)
  for (let beat = 1; beat < 10; beat++)
    cluster.applyDigestEntry(digestEntry('n2', LAST_BEAT + beat), SILENT_MS)
  expect(types()).toEqual(['joined', 'unreachable'])
  cluster.applyDigestEntry(digestEntry('n2', LAST_BEAT + 10), SILENT_MS)
  expect(types()).toEqual(['joined', 'unreachable', 'reachable'])
})

test('ClusterState: a digest entry without a heartbeat neither adds nor replaces a peer', () => {
  const { cluster, types } = knownPeer()
  expect(cluster.isNewPeer(digestEntry('n3', 0), HEARD_MS)).toBe(false)
  cluster.applyDigestEntry({ ...digestEntry('n2', 0), generation: 2 }, HEARD_MS)
  expect(types()).toEqual(['joined'])
})

test('ClusterState: heartbeats buffered while the local process was stalled do not mark a peer as reachable again', () => {
  const { cluster, types } = knownPeer()
  cluster.detectFailures(SILENT_MS, 1)
  cluster.markStale(SILENT_MS)
  cluster.applyDigestEntry(digestEntry('n2', LAST_BEAT + 20), SILENT_MS)
  expect(types()).toEqual(['joined', 'unreachable'])
  cluster.applyDigestEntry(digestEntry('n2', LAST_BEAT + 30), SILENT_MS + CONFIG.intervalMs)
  expect(types()).toEqual(['joined', 'unreachable', 'reachable'])
})

test("ClusterState: a restarted peer's new generation replaces its previous generation", () => {
  const { cluster, types } = knownPeer()
  cluster.applyDigestEntry({ ...digestEntry('n2', 1), generation: 2 }, HEARD_MS)
  expect(cluster.peer('n2')).toBeUndefined()
  expect(types()).toEqual(['joined', 'expired'])
  cluster.applyDigestEntry(digestEntry('n2', LAST_BEAT + 1), HEARD_MS)
  expect(cluster.isNewPeer(digestEntry('n2', LAST_BEAT + 1), HEARD_MS)).toBe(false)
  expect(cluster.isNewPeer({ ...digestEntry('n2', 1), generation: 2 }, HEARD_MS)).toBe(true)
})
