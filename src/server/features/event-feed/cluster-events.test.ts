import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { listHandler } from '../../cluster/rpc/peer-pages.ts'
import type { LastEvent } from './cluster-changes.ts'
import { fetchLastEvents, LAST_EVENTS_CALL } from './cluster-events.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Other nodes: what each has reported, undefined while it starts, 'old' for an older build. */
class World {
  readonly others: Record<string, readonly LastEvent[] | undefined | 'old'>
  isOldest = false

  constructor(others: World['others']) {
    this.others = others
  }

  /** What a node that starts learns. */
  async learns(): Promise<readonly LastEvent[] | undefined> {
    const calls = new FakeCalls()
    for (const id of Object.keys(this.others)) {
      calls.handle(
        id,
        listHandler(LAST_EVENTS_CALL, () => this.others[id] as LastEvent[] | undefined),
      )
    }
    const learned = fetchLastEvents({
      calls: calls.from('new'),
      getPeerIds: () => Object.keys(this.others).filter((id) => this.others[id] !== 'old'),
      hasLivePeers: () => Object.keys(this.others).length > 0,
      isOldest: () => this.isOldest,
    })
    await vi.advanceTimersByTimeAsync(11_000)
    return learned
  }
}

const REPORTS = Array.from({ length: 12_000 }, (_, i): LastEvent => {
  return { kind: 'endpoint', name: `e${i}`, type: 'endpoint.online', id: `${i}` }
})

test('fetchLastEvents: a starting node learns from its running peers which changes were already reported', async () => {
  expect(await new World({ n2: undefined, n3: REPORTS }).learns()).toEqual(REPORTS)
})

test('fetchLastEvents: a node without peers treats all cluster state as not yet reported', async () => {
  expect(await new World({}).learns()).toEqual([])
})

test('fetchLastEvents: when all nodes are starting, the oldest node treats all cluster state as not yet reported', async () => {
  const world = new World({ n2: undefined, n3: undefined })
  expect(await world.learns()).toBeUndefined()
  world.isOldest = true
  expect(await world.learns()).toEqual([])
})

test('fetchLastEvents: if no peer answers the RPC, the existing cluster state counts as already reported', async () => {
  const world = new World({ n2: 'old' })
  world.isOldest = true
  expect(await world.learns()).toBeUndefined()
})
