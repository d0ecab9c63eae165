import { expect, test } from 'vitest'
import { Readiness, type ResolvedAddress, type ReadinessConfig } from './readiness.ts'

const OWN: ResolvedAddress = { address: '10.0.0.1:8003', isLocal: true }
const OTHER: ResolvedAddress = { address: '10.0.0.2:8003', isLocal: false }
const THIRD: ResolvedAddress = { address: '10.0.0.3:8003', isLocal: false }
const TIMEOUT_MS = 60_000
const WAIT = { kind: 'wait', untilMs: TIMEOUT_MS }

function failure(code: string): Error {
  return Object.assign(new Error(`getaddrinfo ${code}`), { code })
}

/** Creates a Readiness in which the hostname `a` has resolved to `found` at 100 ms. */
function readinessOf(found: ResolvedAddress[], config: Partial<ReadinessConfig> = {}): Readiness {
  const usual = {
    join: ['a'],
    joinTimeoutMs: TIMEOUT_MS,
    abortIfJoinFails: true,
    needsRecords: true,
  }
  const readiness = new Readiness({ ...usual, ...config }, 0)
  readiness.recordLookup('a', found, 100)
  return readiness
}

test('Readiness: a node is ready after syncing from one peer that is already serving', () => {
  const readiness = readinessOf([OTHER, THIRD])
  readiness.recordPeer(OTHER.address)
  expect(readiness.decide(200)).toEqual(WAIT)
  readiness.recordResult(OTHER.address, 'serving')
  expect(readiness.decide(200)).toEqual({ kind: 'synced' })
})

test('Readiness: syncing from a peer that is still starting does not make a node ready while a join address is unresponsive', () => {
  const readiness = readinessOf([OWN, OTHER, THIRD])
  readiness.recordResult(OTHER.address, 'merged')
  expect(readiness.addressesToSync).toEqual([THIRD.address])
  expect(readiness.decide(TIMEOUT_MS - 1)).toEqual(WAIT)
  expect(readiness.decide(TIMEOUT_MS)).toEqual({ kind: 'unsynced' })
})

test.each(['ENOTFOUND', 'ENODATA'])(
  'Readiness: a cluster cold start does not wait for a join hostname that fails with %s',
  (code) => {
    const readiness = readinessOf([OWN, OTHER, THIRD], { join: ['a', 'b'] })
    readiness.recordResult(OTHER.address, 'merged')
    readiness.recordResult(THIRD.address, 'refused')
    expect(readiness.decide(200)).toEqual(WAIT)
    readiness.recordLookupFailure('b', failure(code), 200)
    expect(readiness.decide(200)).toEqual({ kind: 'cold' })
  },
)

const staySilent = (count: number) => (readiness: Readiness) => {
  for (let i = 0; i < count; i++) readiness.recordResult(OTHER.address, 'silent')
}

test.each<[string, string, (readiness: Readiness) => void]>([
  ['the peer misses two probes', 'wait', staySilent(2)],
  ['the peer misses three probes', 'unsynced', staySilent(3)],
  ["the peer's datagrams arrive", 'wait', (it) => it.recordPeer(OTHER.address)],
  ['the peer stops', 'cold', (it) => it.recordResult(OTHER.address, 'refused')],
  ['another peer serves', 'synced', (it) => it.recordResult(THIRD.address, 'serving')],
  ['another peer starts', 'unsynced', (it) => it.recordResult(THIRD.address, 'merged')],
  ['the address leaves DNS', 'cold', (it) => it.recordLookup('a', [OWN], 200)],
  ['the name is deleted', 'unsynced', (it) => it.recordLookupFailure('a', failure('ENOTFOUND'), 0)],
  ['DNS is down', 'wait', (it) => it.recordLookupFailure('a', failure('EAI_AGAIN'), 0)],
])('Readiness: if a peer rejects the secret and then %s, the verdict is %s', (_, kind, change) => {
  const readiness = readinessOf([OWN, OTHER])
  readiness.recordResult(OTHER.address, 'secret-differs')
  expect(readiness.decide(100 * TIMEOUT_MS).kind).toBe('wait')
  change(readiness)
  expect(readiness.decide(100 * TIMEOUT_MS).kind).toBe(kind)
})

test('Readiness: a peer without a secret delays startup only until the join timeout', () => {
  const readiness = readinessOf([OWN, OTHER])
  readiness.recordResult(OTHER.address, 'secret-unset')
  expect(readiness.decide(TIMEOUT_MS).kind).toBe('unsynced')
})

test('Readiness: a DNS failure is not treated as an empty cluster', () => {
  const [shared, unshared] = [true, false].map((needsRecords) => {
    const readiness = readinessOf([OWN], { join: ['a', 'b'], needsRecords })
    readiness.recordLookupFailure('b', failure('EAI_AGAIN'), 500)
    return readiness.decide(500)
  })
  expect([shared, unshared]).toEqual([WAIT, { kind: 'wait', untilMs: 1_500 }])
})

test('Readiness: syncs from a node discovered by gossip, even at an address that refused a connection', () => {
  const readiness = readinessOf([OWN, OTHER])
  readiness.recordResult(OTHER.address, 'refused')
  readiness.recordPeer(OTHER.address)
  readiness.recordPeer(THIRD.address)
  expect(readiness.addressesToSync).toEqual([OTHER.address, THIRD.address])
})

test('Readiness: with abortIfJoinFails, a node that is not in its own join list must find a peer', () => {
  const [must, may] = [true, false].map((abortIfJoinFails) => {
    const readiness = readinessOf([OTHER], { abortIfJoinFails, join: ['a', 'b'] })
    readiness.recordLookupFailure('b', failure('ENOTFOUND'), 100)
    readiness.recordResult(OTHER.address, 'refused')
    return [readiness.decide(200).kind, readiness.decide(TIMEOUT_MS).kind]
  })
  expect(must).toEqual(['wait', 'fail'])
  expect(may).toEqual(['cold', 'cold'])
})

test("Readiness: if no record sync is needed, waits 1 s for unresponsive join addresses and longer for a known peer's endpoints", () => {
  const readiness = readinessOf([OWN, OTHER], { needsRecords: false })
  expect(readiness.decide(1_099)).toEqual({ kind: 'wait', untilMs: 1_100 })
  expect(readiness.decide(1_100)).toEqual({ kind: 'unanswered' })
  readiness.recordPeer(OTHER.address)
  expect(readiness.decide(1_100)).toEqual(WAIT)
})

test('Readiness: if no record sync is needed, waits a limited time for a slow DNS lookup', () => {
  const readiness = readinessOf([OWN], { join: ['a', 'b'], needsRecords: false })
  expect(readiness.decide(200)).toEqual({ kind: 'wait', untilMs: 6_000 })
})

test('Readiness: treats an address that loops back to the node as local', () => {
  const readiness = readinessOf([OTHER])
  readiness.recordResult(OTHER.address, 'own')
  readiness.recordResult(OTHER.address, 'silent')
  expect([readiness.isAlone, readiness.decide(200).kind]).toEqual([true, 'cold'])
})

test('Readiness: formats the attempted addresses with their results', () => {
  const readiness = readinessOf([OWN, OTHER], { join: ['a', 'b', 'c'] })
  readiness.recordLookupFailure('b', failure('ENOTFOUND'), 20)
  expect(readiness.formatResults()).toBe(
    '10.0.0.1:8003 (this node), 10.0.0.2:8003 (no answer), b (getaddrinfo ENOTFOUND), ' +
      'c (DNS lookup in progress)',
  )
})
