import { expect, test } from 'vitest'
import type { Message } from './codec.ts'
import type { DigestEntry } from './digest.ts'
import { IdClaim } from './id-claim.ts'

const CONFIG = { address: '10.0.0.1:8003', intervalMs: 100, unreachableAfterMaxMs: 10_000 }

function digestEntry(id: string, heartbeat: number): DigestEntry {
  return { id, generation: 1, refutationCount: 0, liveness: 'alive', version: 1, heartbeat }
}

function answerOf(digestEntries: readonly DigestEntry[], address?: string): Message {
  const head = { kind: 'sync-answer', proof: 0, echoedProof: 0, complete: false } as const
  const entry = { key: '_address', value: address ?? '', version: 1, deleted: false }
  const delta = { fromVersion: 0, toVersion: 1, gcWatermark: 0, entries: [entry] }
  const nodeDeltas = address === undefined ? [] : [{ digestEntry: digestEntry('n', 1), delta }]
  return { ...head, shouldSync: false, digestEntries, nodeDeltas }
}

test("IdClaim: a node ID can be claimed immediately if it is absent from a cluster member's digest", () => {
  const claim = new IdClaim('n', CONFIG)
  expect(claim.canClaim(0)).toBe(false)
  claim.handleMessage(answerOf([digestEntry('peer', 1)]), 0)
  expect(claim.canClaim(0)).toBe(true)
})

test('IdClaim: a node ID cannot be claimed while a member reports it in use by a live node at another address', () => {
  const claim = new IdClaim('n', CONFIG)
  claim.bootstrap()
  claim.handleMessage(answerOf([digestEntry('peer', 1), digestEntry('n', 1)], '10.0.0.2:8003'), 0)
  expect([claim.canClaim(0), claim.getHolder(0)]).toEqual([false, '10.0.0.2:8003'])
  claim.handleMessage(answerOf([digestEntry('peer', 2), digestEntry('n', 0)]), 1_000)
  expect([claim.canClaim(1_000), claim.getHolder(1_000)]).toEqual([true, undefined])
})

test('IdClaim: a stale report from a member does not block the claim', () => {
  const claim = new IdClaim('n', CONFIG)
  claim.bootstrap()
  claim.handleMessage(answerOf([digestEntry('n', 1)], '10.0.0.2:8003'), 0)
  expect([claim.canClaim(10_000), claim.canClaim(10_001)]).toEqual([false, true])
})

test('IdClaim: a previous process at the same address does not block the claim', () => {
  const claim = new IdClaim('n', CONFIG)
  claim.handleMessage(answerOf([digestEntry('peer', 1), digestEntry('n', 1)], CONFIG.address), 0)
  expect(claim.canClaim(0)).toBe(true)
})

test('IdClaim: claims the node ID after three intervals if the only replies come from nodes that are still starting', () => {
  const claim = new IdClaim('n', CONFIG)
  claim.handleMessage(answerOf([digestEntry('peer', 0)]), 0)
  expect([claim.canClaim(299), claim.canClaim(300)]).toEqual([false, true])
})

test('IdClaim: a datagram that omits the node ID does not prove that the ID is unused', () => {
  const claim = new IdClaim('n', CONFIG)
  claim.handleMessage({ ...answerOf([digestEntry('peer', 1)]), kind: 'answer' }, 0)
  claim.handleMessage(answerOf([digestEntry('n', 0)]), 0)
  expect(claim.canClaim(1_000)).toBe(false)
})
