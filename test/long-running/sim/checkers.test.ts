import { afterEach, expect, test, vi } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { DEFAULT_GOSSIP_CONFIG } from '#core/gossip/config.ts'
import { Exchange } from '#core/gossip/exchange.ts'
import { LocalNode } from '#core/gossip/local-node.ts'
import { NodeState, type StateDelta } from '#core/gossip/node-state.ts'
import { Peer } from '#core/gossip/peer.ts'
import { RejoinScheduler } from '#core/gossip/rejoin-scheduler.ts'
import { Tombstones } from '#core/gossip/tombstones.ts'
import { Violation } from './checker.ts'
import { packetsKeepTheirBudget } from './checkers/packet-budget.ts'
import { runSeed } from './run-seed.ts'
import { World } from './world.ts'

/**
 * Tests the checkers: faults are planted in the production code, and the right checker must detect
 * each within a few seeds.
 */

afterEach(() => {
  vi.restoreAllMocks()
})

/** Whether `checker` reports a violation for one of the seeds from `first` to `last`. */
function isCaughtBy(checker: string, last: number, first = 1): boolean {
  for (let seed = first; seed <= last; seed++) {
    if (runSeed({ seed }).violation?.checker === checker) return true
  }
  return false
}

type Method = (...args: unknown[]) => unknown

/** Replaces a method of production code by one that can call the original. */
function patchMethod<T extends object>(
  prototype: T,
  name: string,
  faulty: (self: T, method: Method, argument: never) => unknown,
): void {
  const sound = Reflect.get(prototype, name) as Method
  const spied = vi.spyOn(prototype as Record<string, Method>, name)
  spied.mockImplementation(function planted(this: unknown, ...args: unknown[]) {
    return faulty(this as T, (...inner) => sound.apply(this, inner), args[0] as never)
  })
}

test("checkers: detect a replica of a node's state whose version decreases", () => {
  patchMethod(NodeState.prototype, 'apply', (state, apply, delta: StateDelta) => {
    const changed = apply(delta)
    const isOld = delta.fromVersion > 0 && delta.toVersion < state.version
    if (isOld) Object.assign(state, { lastVersion: delta.toVersion })
    return changed
  })
  expect(isCaughtBy('copies follow their owners', 20)).toBe(true)
})

test('checkers: detect a key deletion that a replica failed to apply', () => {
  patchMethod(NodeState.prototype, 'apply', (_state, apply, delta: StateDelta) => {
    const entries = delta.entries.filter(({ deleted, version }) => !deleted || version % 3 !== 0)
    return apply({ ...delta, entries })
  })
  expect(isCaughtBy('copies follow their owners', 20)).toBe(true)
})

test('checkers: detect a deleted key that is resurrected', () => {
  patchMethod(NodeState.prototype, 'collectTombstones', (state) => {
    for (const entry of state.entries()) {
      if (entry.deleted) Object.assign(entry, { deleted: false, value: '1' })
    }
  })
  expect(isCaughtBy('copies follow their owners', 20)).toBe(true)
})

test('checkers: detect a removed node that reappears because its tombstone was not stored', () => {
  patchMethod(Tombstones.prototype, 'add', () => undefined)
  expect(isCaughtBy('tombstones prevent rejoin', 60)).toBe(true)
})

test('checkers: detect a dead node that a peer reports as alive without a new heartbeat', () => {
  vi.spyOn(Peer.prototype, 'confirmedHeartbeat', 'get').mockImplementation(function vouch(
    this: Peer,
  ) {
    return Reflect.get(this, 'lastHeartbeat') as number
  })
  // Few seeds show this fault. The search begins with one that did.
  expect(isCaughtBy('dead nodes are removed', 200, 74)).toBe(true)
})

test('checkers: detect a gossip packet that is one byte over the size limit', () => {
  const checker = packetsKeepTheirBudget(new World({ seed: 1 }))
  const { packetBytesMax } = DEFAULT_GOSSIP_CONFIG
  checker.sent?.('10.0.0.1:1', '10.0.0.2:1', new Uint8Array(packetBytesMax))
  const sendLarger = () => {
    checker.sent?.('10.0.0.1:1', '10.0.0.2:1', new Uint8Array(packetBytesMax + 1))
  }
  expect(sendLarger).toThrow(Violation)
})

test('Gossiper: fails an assertion on a packet that is one byte over the size limit', () => {
  patchMethod(
    Exchange.prototype,
    'getPayloadBytesMax',
    (_exchange, original) => Number(original()) + 1,
  )
  expect(() => runSeed({ seed: 1 })).toThrow('a packet must not exceed packetBytesMax')
})

test("checkers: detect a gossip message that modifies the receiver's local keys", () => {
  patchMethod(LocalNode.prototype, 'observeDigestEntry', (self) =>
    self.upsert('endpoint:planted', '1'),
  )
  expect(isCaughtBy('only its program changes a node', 3)).toBe(true)
})

test('checkers: detect a cluster that never tries to rejoin lost nodes', () => {
  patchMethod(RejoinScheduler.prototype, 'dueAddresses', () => [])
  patchMethod(RejoinScheduler.prototype, 'dueJoinAddresses', () => [])
  expect(isCaughtBy('liveness', 3)).toBe(true)
})

test('checkers: detect a route to a node that left', () => {
  patchMethod(ClusterTable.prototype, 'markLeft', () => undefined)
  expect(isCaughtBy('routing mirrors gossip', 20)).toBe(true)
})
