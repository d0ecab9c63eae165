import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, DRAINING_KEY, WANTS_UPSTREAMS_KEY } from '#core/routing-table/node.ts'
import type { RebalanceConfig } from '#core/routing-table/rebalance.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Rebalancer } from './rebalancer.ts'
import type { RebalanceRequest } from '../tunnel-set.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A node with the given number of upstreams. Shed upstreams leave immediately. */
class World {
  readonly logger = new RecordingLogger()
  readonly table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  readonly upstreams = {
    activeCount: 0,
    redial: (why: RebalanceRequest): void => {
      const endpoints = ['endpoint-0', 'endpoint-1'].map(asRouteKey)
      if (why.reason === 'peer-seeks') {
        this.lent.push([why.count, endpoints.map((routeKey) => why.there.includes(routeKey))])
      } else this.shed.push(why.count)
      this.upstreams.activeCount -= why.count
    },
  }
  /** Upstreams sent to a requesting node, and which endpoints it already served. */
  readonly lent: [number, boolean[]][] = []
  readonly listeners = { hasStuckListener: false, lastReplacementAtMs: Number.NEGATIVE_INFINITY }
  /** The gossip keys that this node advertised. */
  readonly advertised: string[] = []
  /** The number of upstreams shed in each round. */
  readonly shed: number[] = []
  readonly rebalancer: Rebalancer

  constructor(stayingCount: number, config: Partial<RebalanceConfig> = {}) {
    this.upstreams.activeCount = stayingCount
    const { table, upstreams, listeners, logger } = this
    this.rebalancer = new Rebalancer({
      config: { threshold: 0.2, shedRate: 0.1, minConns: 10, ...config },
      table,
      upstreams,
      listeners,
      advertise: (key, value) => this.advertised.push(`${key} ${value}`),
      logger,
    })
    this.rebalancer.start()
  }

  /** Adds a peer with the given upstream count for each endpoint. */
  join(id: string, ...counts: number[]): void {
    this.table.addNode(id, '10.0.0.2:8003', 0)
    for (const [i, count] of counts.entries()) {
      this.table.upsertKey(id, endpointKey(asRouteKey(`endpoint-${i}`)), String(count), 0)
    }
  }
}

test('Rebalancer: an overloaded node sheds upstreams every second until its upstream count falls to the threshold', () => {
  const world = new World(100)
  world.join('n2', 20, 20)
  vi.advanceTimersByTime(999)
  expect(world.shed).toEqual([])
  vi.advanceTimersByTime(1)
  // The average is 70: 7 a second, until 84 are left.
  expect(world.shed).toEqual([7])
  expect(world.logger.entries.at(-1)).toMatchObject({
    message: 'rebalancing',
    fields: { upstreams: 100, 'sent-away': 7 },
  })
  world.table.upsertKey('n2', endpointKey(asRouteKey('endpoint-0')), '27', 0)
  vi.advanceTimersByTime(1_000)
  expect(world.shed).toEqual([7, 7])
  world.table.upsertKey('n2', endpointKey(asRouteKey('endpoint-0')), '34', 0)
  vi.advanceTimersByTime(60_000)
  expect(world.shed.slice(2).reduce((sum, count) => sum + count, 0)).toBeLessThanOrEqual(4)
})

test('Rebalancer: sheds no upstreams in a single-node cluster or if no threshold is set', () => {
  const [alone, off] = [new World(100), new World(100, { threshold: 0 })]
  off.join('n2')
  vi.advanceTimersByTime(10_000)
  expect([alone.shed, off.shed]).toEqual([[], []])
})

test('Rebalancer: ignores nodes that are unreachable, have left or are shutting down', () => {
  const world = new World(100)
  for (const id of ['unreachable', 'left', 'leaving']) world.join(id)
  world.table.markUnreachable('unreachable', 0)
  world.table.markLeft('left', 0)
  world.table.upsertKey('leaving', DRAINING_KEY, 'true', 0)
  vi.advanceTimersByTime(10_000)
  expect(world.shed).toEqual([])
})

test('Rebalancer: sheds no upstreams after it is stopped', () => {
  const world = new World(100)
  world.join('n2')
  world.rebalancer.stop()
  vi.advanceTimersByTime(10_000)
  expect(world.shed).toEqual([])
})

test('Rebalancer: hands upstreams to a node that requests them until both nodes have the same number', () => {
  const world = new World(45, { threshold: 0 })
  world.join('n2', 29)
  vi.advanceTimersByTime(1_000)
  expect(world.lent).toEqual([])
  world.table.upsertKey('n2', WANTS_UPSTREAMS_KEY, 'true', 0)
  vi.advanceTimersByTime(1_000)
  expect(world.lent).toEqual([[8, [true, false]]])
  world.table.upsertKey('n2', endpointKey(asRouteKey('endpoint-0')), '37', 0)
  vi.advanceTimersByTime(10_000)
  expect([world.lent.length, world.shed]).toEqual([1, []])
})

test('Rebalancer: only the node with the fewest upstreams requests more, and that node sheds no upstreams', () => {
  const [middle, least] = [new World(45), new World(28)]
  for (const world of [middle, least]) {
    world.listeners.hasStuckListener = true
    for (const [id, count] of [
      ['n2', 50],
      ['n3', 29],
    ] as const) {
      world.join(id, count)
      world.table.upsertKey(id, WANTS_UPSTREAMS_KEY, 'true', 0)
    }
  }
  vi.advanceTimersByTime(1_000)
  expect([middle.advertised, least.advertised]).toEqual([[], ['seeks_upstreams true']])
  // They go to n3, since n2 is about to learn that it has more.
  expect([middle.lent.map(([count]) => count), least.lent]).toEqual([[6], []])
})

test('Rebalancer: requests upstreams from peers while a connected agent listener cannot reach another node', () => {
  const world = new World(29)
  world.join('n2', 30)
  world.listeners.hasStuckListener = true
  vi.advanceTimersByTime(3_000)
  expect(world.advertised).toEqual(['seeks_upstreams true'])
  world.listeners.hasStuckListener = false
  vi.advanceTimersByTime(3_000)
  expect(world.advertised).toEqual(['seeks_upstreams true', 'seeks_upstreams false'])
})
