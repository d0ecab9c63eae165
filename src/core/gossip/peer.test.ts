import { expect, test } from 'vitest'
import { DEFAULT_GOSSIP_CONFIG } from './config.ts'
import type { GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import { Peer } from './peer.ts'

const CONFIG: GossipConfig = {
  ...DEFAULT_GOSSIP_CONFIG,
  address: '10.0.0.1:8003',
  generation: 1,
  join: [],
}
const SILENCE_MS = 60_000

function digestEntry(heartbeat: number): DigestEntry {
  return { id: 'n2', generation: 1, refutationCount: 0, liveness: 'alive', version: 1, heartbeat }
}

/** A peer whose heartbeats arrived every 100 ms for 2 s, up to heartbeat 20. */
function steadyPeer(): Peer {
  const peer = new Peer(digestEntry(1), CONFIG, 0)
  for (let beat = 2; beat <= 20; beat++)
    peer.observeDigestEntry(digestEntry(beat), beat * 100, true)
  return peer
}

test('Peer: accepts a heartbeat regardless of which node reports it', () => {
  const peer = steadyPeer()
  peer.observeDigestEntry(digestEntry(21), 5_000, true)
  expect(peer.markUnreachableIfOverdue(5_500, 1)).toBe(false)
})

test('Peer: an unreachable peer needs ten heartbeats, not one, to become reachable again', () => {
  const peer = steadyPeer()
  expect(peer.markUnreachableIfOverdue(SILENCE_MS, 1)).toBe(true)
  const isBack = Array.from({ length: 10 }, (_, i) => {
    return peer.observeDigestEntry(digestEntry(21 + i), SILENCE_MS + i * 100, true)
  })
  expect(isBack.indexOf(true)).toBe(9)
  expect(peer.status).toBe('reachable')
})

test('Peer: the timeout multiplier extends the heartbeat timeout', () => {
  const atMs = 2_000 + 1.5 * DEFAULT_GOSSIP_CONFIG.unreachableAfterMinMs
  expect(steadyPeer().markUnreachableIfOverdue(atMs, 1)).toBe(true)
  expect(steadyPeer().markUnreachableIfOverdue(atMs, 3)).toBe(false)
})

test('Peer: becomes suspect after half the heartbeat timeout, until the next heartbeat', () => {
  const peer = steadyPeer()
  expect(peer.isSuspect(2_100)).toBe(false)
  expect(peer.isSuspect(SILENCE_MS)).toBe(true)
})
