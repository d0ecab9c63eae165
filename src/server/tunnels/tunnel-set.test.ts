import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { TunnelSet, type DrainOptions } from './tunnel-set.ts'
import type { TunnelDrainOptions, Tunnel } from './tunnel.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const SHOP = asRouteKey('shop')
const WIKI = asRouteKey('wiki')
const LISTENER = { routeKey: SHOP, listenerId: 'a'.repeat(32) }

/** A fake tunnel that records the set's calls. It never closes on its own. */
class FakeTunnel {
  readonly announcement
  readonly routeKey: RouteKey
  readonly isMakeBeforeBreak: boolean
  readonly openedAtMs = performance.now()
  readonly backlog = { size: 0, getWaitMs: () => 0 }
  streamCount = 0
  isDraining = false
  /** The drain notices received, with their times. */
  readonly notices: { readonly atMs: number; readonly notice: TunnelDrainOptions }[] = []
  renewals = 0
  ends = 0

  constructor({ routeKey = SHOP, listenerId = '', isMakeBeforeBreak = false } = {}) {
    this.announcement = { ...DEFAULT_ANNOUNCEMENT, listenerId }
    this.routeKey = routeKey
    this.isMakeBeforeBreak = isMakeBeforeBreak
  }

  get isActive(): boolean {
    return !this.isDraining
  }

  drain(notice: TunnelDrainOptions): void {
    this.isDraining = true
    this.notices.push({ atMs: performance.now(), notice })
  }

  renew(): void {
    this.renewals += 1
  }

  end(): void {
    this.ends += 1
  }
}

type FakeTunnelOptions = ConstructorParameters<typeof FakeTunnel>[0]

/** A TunnelSet of fake tunnels. */
class World {
  readonly metrics = new Metrics()
  readonly set = new TunnelSet(this.metrics)

  add(options: FakeTunnelOptions = {}, wantsMoreNodes = false): FakeTunnel {
    const tunnel = new FakeTunnel(options)
    this.set.add(asTunnel(tunnel), wantsMoreNodes)
    return tunnel
  }

  /** Resolves once all tunnels have closed. */
  async stop(options: DrainOptions): Promise<void> {
    this.set.redial({ reason: 'stops', ...options })
    await this.set.waitUntilEmpty()
  }

  addMany(count: number, options: FakeTunnelOptions = {}): FakeTunnel[] {
    return Array.from({ length: count }, () => this.add(options))
  }

  remove(tunnel: FakeTunnel): void {
    this.set.remove(asTunnel(tunnel))
  }
}

/** The fake implements everything that the set uses. */
function asTunnel(tunnel: FakeTunnel): Tunnel {
  return tunnel as unknown as Tunnel
}

const noticed = (tunnels: readonly FakeTunnel[]): number =>
  tunnels.filter(({ notices }) => notices.length > 0).length

const drainOptions = (more: Partial<DrainOptions> = {}): DrainOptions => ({
  hasOthers: true,
  isServedElsewhere: () => false,
  withinMs: 60_000,
  ...more,
})

test('TunnelSet: counts open streams and non-draining upstreams', () => {
  const world = new World()
  const [first, second] = [world.add(), world.add()]
  first.streamCount = 2
  second.streamCount = 3
  expect([world.set.streamCount, world.set.activeCount]).toEqual([5, 2])
  second.isDraining = true
  expect(world.set.activeCount).toBe(1)
  world.remove(second)
  expect([world.set.streamCount, world.set.activeCount]).toEqual([2, 1])
})

test('TunnelSet: drain completes immediately if there are no tunnels', async () => {
  await expect(new World().stop(drainOptions())).resolves.toBeUndefined()
})

test('TunnelSet: drain completes when the last tunnel closes', async () => {
  const world = new World()
  const [first, second] = [world.add(), world.add()]
  let isDone = false
  const drained = world.stop(drainOptions({ hasOthers: false }))
  void drained.finally(() => {
    isDone = true
  })
  world.remove(first)
  await vi.advanceTimersByTimeAsync(0)
  expect(isDone).toBe(false)
  world.remove(second)
  await drained
})

test('TunnelSet: drain staggers reconnect requests, with at most two listeners per 5 ms', () => {
  const world = new World()
  const tunnels = world.addMany(100)
  void world.stop(drainOptions())
  for (let share = 1; share <= 100; share++) {
    const before = noticed(tunnels)
    vi.advanceTimersByTime(5)
    expect(noticed(tunnels) - before).toBeLessThanOrEqual(2)
  }
  expect(tunnels.map(({ notices }) => notices.length)).toEqual(tunnels.map(() => 1))
})

test.each([
  { count: 100, withinMs: 60_000, spreadMs: 500 },
  { count: 600, withinMs: 60_000, spreadMs: 3_000 },
  { count: 200, withinMs: 400, spreadMs: 200 },
])(
  'TunnelSet: a shutdown with $withinMs ms left moves $count tunnels over $spreadMs ms',
  ({ count, withinMs, spreadMs }) => {
    const world = new World()
    const tunnels = world.addMany(count, { isMakeBeforeBreak: true })
    world.set.redial({ reason: 'stops-soon', ...drainOptions({ withinMs }) })
    vi.advanceTimersByTime(spreadMs / 2)
    expect(noticed(tunnels)).toBeCloseTo(count / 2, -1)
    vi.advanceTimersByTime(spreadMs / 2 + 1)
    expect(noticed(tunnels)).toBe(count)
  },
)

test('TunnelSet: a cancelled shutdown drain leaves the remaining tunnels to the final one', () => {
  const world = new World()
  const tunnels = world.addMany(100, { isMakeBeforeBreak: true })
  world.set.redial({ reason: 'stops-soon', ...drainOptions() })
  vi.advanceTimersByTime(250)
  world.set.stopDraining()
  vi.advanceTimersByTime(10_000)
  expect(noticed(tunnels)).toBeCloseTo(50, -1)
  void world.stop(drainOptions())
  vi.advanceTimersByTime(501)
  expect(noticed(tunnels)).toBe(100)
})

test('TunnelSet: drain notifies all agent listeners at once if there is no other node', () => {
  const world = new World()
  const tunnels = world.addMany(10)
  void world.stop(drainOptions({ hasOthers: false }))
  expect(noticed(tunnels)).toBe(10)
  expect(tunnels[0]?.notices[0]?.notice.hasOthers).toBe(false)
})

test('TunnelSet: drain skips a tunnel that has already closed', () => {
  const world = new World()
  const [gone, other] = [world.add(), world.add()]
  void world.stop(drainOptions())
  world.remove(gone)
  vi.advanceTimersByTime(10)
  expect([gone.notices.length, other.notices.length]).toEqual([0, 1])
})

test.each([
  { withinMs: 60_000, deregisterAfterMs: 55_000, endMs: 59_000 },
  { withinMs: 10_000, deregisterAfterMs: 5_000, endMs: 9_000 },
  { withinMs: 2_000, deregisterAfterMs: 1_000, endMs: 1_500 },
])(
  'TunnelSet: a drain of $withinMs ms stops new requests after $deregisterAfterMs ms and closes ' +
    'after $endMs ms',
  ({ withinMs, deregisterAfterMs, endMs }) => {
    const startMs = performance.now()
    const world = new World()
    const [tunnel] = world.addMany(20)
    void world.stop(drainOptions({ withinMs }))
    vi.advanceTimersByTime(withinMs)
    const { atMs = 0, notice } = tunnel?.notices[0] ?? {}
    // The deadlines are the node's, however late a listener is asked.
    expect(atMs + (notice?.deregisterAfterMs ?? 0) - startMs).toBeCloseTo(deregisterAfterMs, 3)
    expect(atMs + (notice?.forceCloseAfterMs ?? 0) - startMs).toBeCloseTo(endMs, 3)
  },
)

test('TunnelSet: drain checks separately for each tunnel whether another node serves its endpoint', () => {
  const world = new World()
  const tunnels = [world.add({ routeKey: SHOP }), world.add({ routeKey: WIKI })]
  const isServedElsewhere = (routeKey: RouteKey): boolean => routeKey === WIKI
  void world.stop(drainOptions({ hasOthers: false, isServedElsewhere }))
  const served = tunnels.map(({ notices }) => notices[0]?.notice.isServedElsewhere())
  expect(served).toEqual([false, true])
})

test('TunnelSet: shutdown drains make-before-break listeners before the remaining listeners', () => {
  const world = new World()
  const moving = world.addMany(1_000, { isMakeBeforeBreak: true })
  const others = world.addMany(10)
  world.set.redial({ reason: 'stops-soon', ...drainOptions() })
  vi.advanceTimersByTime(5_001)
  expect([noticed(moving), noticed(others)]).toEqual([1_000, 0])
  const late = world.add({ isMakeBeforeBreak: true })
  void world.stop(drainOptions())
  vi.advanceTimersByTime(20_000)
  expect([noticed(others), late.notices.length]).toEqual([10, 1])
  expect(moving.every(({ notices }) => notices.length === 1)).toBe(true)
})

test('TunnelSet: rebalancing asks only non-draining listeners to reconnect, and counts them', async () => {
  const world = new World()
  const tunnels = world.addMany(5)
  world.set.redial({ reason: 'node-has-too-many', count: 2 })
  expect([noticed(tunnels), world.set.activeCount]).toEqual([2, 3])
  world.set.redial({ reason: 'node-has-too-many', count: 2 })
  expect([noticed(tunnels), world.set.activeCount]).toEqual([4, 1])
  const { notice } = tunnels.find(({ notices }) => notices.length > 0)?.notices[0] ?? {}
  expect(notice).toMatchObject({
    hasOthers: true,
    deregisterAfterMs: 60_000,
    forceCloseAfterMs: Infinity,
  })
  expect(notice?.isServedElsewhere()).toBe(false)
  expect(await world.metrics.text()).toContain('piko_upstreams_rebalanced_total 4')
})

test('TunnelSet: asks each listener to reconnect only once if the requested count exceeds the number of tunnels', () => {
  const world = new World()
  const tunnels = world.addMany(2)
  world.set.redial({ reason: 'node-has-too-many', count: 5 })
  expect(tunnels.map(({ notices }) => notices.length)).toEqual([1, 1])
})

test('TunnelSet: when a peer requests upstreams, listeners of endpoints that the peer does not serve are asked to reconnect first', () => {
  const world = new World()
  const tunnels = [
    world.add({ routeKey: SHOP }),
    ...[SHOP, SHOP, WIKI, WIKI, WIKI].map((routeKey) =>
      world.add({ routeKey, isMakeBeforeBreak: true }),
    ),
  ]
  world.set.redial({ reason: 'peer-seeks', count: 2, there: [WIKI] })
  expect(tunnels.map(({ notices }) => notices.length)).toEqual([0, 1, 1, 0, 0, 0])
  world.set.redial({ reason: 'peer-seeks', count: 9, there: [WIKI] })
  expect(tunnels.map(({ notices }) => notices.length)).toEqual([0, 1, 1, 1, 1, 1])
})

test('TunnelSet: when a node joins, each agent listener with a single tunnel gets exactly one reconnect request', () => {
  const world = new World()
  const sole = world.add({}, true)
  const gone = world.add({}, true)
  const leaving = world.add({}, true)
  const other = world.add()
  world.set.redial({ reason: 'peer-joined' })
  world.remove(gone)
  leaving.isDraining = true
  vi.advanceTimersByTime(100)
  const counts = [sole, gone, leaving, other].map(({ notices }) => notices.length)
  expect(counts).toEqual([1, 0, 0, 0])
  world.set.redial({ reason: 'peer-joined' })
  vi.advanceTimersByTime(100)
  expect(sole.notices.length).toBe(1)
})

test('TunnelSet: every single-tunnel listener is asked to reconnect, even if two nodes join at once', () => {
  const world = new World()
  const soles = [world.add({}, true), world.add({}, true), world.add({}, true)]
  world.set.redial({ reason: 'peer-joined' })
  vi.advanceTimersByTime(5)
  world.set.redial({ reason: 'peer-joined' })
  vi.advanceTimersByTime(100)
  expect(soles.map(({ notices }) => notices.length)).toEqual([1, 1, 1])
})

test('TunnelSet: hasJustOpened is true for 2 s after a listener opens a tunnel', () => {
  const world = new World()
  const { set } = world
  vi.advanceTimersByTime(10_000)
  const tunnel = world.add(LISTENER)
  expect(set.hasJustOpened(LISTENER)).toBe(true)
  expect(set.hasJustOpened({ ...LISTENER, routeKey: WIKI })).toBe(false)
  expect(set.hasJustOpened({ ...LISTENER, listenerId: 'b'.repeat(32) })).toBe(false)
  tunnel.isDraining = true
  expect(set.hasJustOpened(LISTENER)).toBe(false)
  tunnel.isDraining = false
  vi.advanceTimersByTime(2_000)
  expect(set.hasJustOpened(LISTENER)).toBe(false)
})

test("TunnelSet: hasJustOpened is false once all of the listener's tunnels have closed", () => {
  const world = new World()
  vi.advanceTimersByTime(10_000)
  const [first, second] = [world.add(LISTENER), world.add(LISTENER)]
  world.remove(first)
  expect(world.set.hasJustOpened(LISTENER)).toBe(true)
  world.remove(second)
  expect(world.set.hasJustOpened(LISTENER)).toBe(false)
})

test('TunnelSet: a listener with an expiring token may open its next tunnel on the same node', () => {
  const world = new World()
  vi.advanceTimersByTime(10_000)
  const tunnel = world.add(LISTENER)
  expect(world.set.isReconnectExpected(LISTENER)).toBe(false)
  world.set.redial({ reason: 'token-expires', tunnel: asTunnel(tunnel) })
  expect(tunnel.renewals).toBe(1)
  expect([world.set.isReconnectExpected(LISTENER), world.set.hasJustOpened(LISTENER)]).toEqual([
    true,
    false,
  ])
  expect(world.set.isReconnectExpected({ ...LISTENER, listenerId: '' })).toBe(false)
  world.remove(tunnel)
  expect(world.set.isReconnectExpected(LISTENER)).toBe(false)
})

test('TunnelSet: end() closes every tunnel and cancels pending drain notices', () => {
  const world = new World()
  const tunnels = world.addMany(100)
  world.add({}, true)
  void world.stop(drainOptions())
  world.set.redial({ reason: 'peer-joined' })
  world.set.end()
  const before = noticed(tunnels)
  vi.advanceTimersByTime(60_000)
  expect(noticed(tunnels)).toBe(before)
  expect(tunnels.every(({ ends }) => ends === 1)).toBe(true)
  expect(vi.getTimerCount()).toBe(0)
})

test('TunnelSet: a node drain notifies agent listeners one at a time, and cancelling the drain stops the remaining notices', () => {
  const world = new World()
  const tunnels = world.addMany(100)
  world.set.redial({ reason: 'node-drains' })
  vi.advanceTimersByTime(250)
  world.set.stopDraining()
  const asked = noticed(tunnels)
  vi.advanceTimersByTime(60_000)
  expect(asked).toBeCloseTo(50, -1)
  expect(noticed(tunnels)).toBe(asked)
})

test('TunnelSet: reports to the other workers which agent listeners may reconnect to those workers', () => {
  const world = new World()
  const asked = vi.fn<(listeners: unknown) => void>()
  world.set.watchRedials(asked)
  world.add({ ...LISTENER, isMakeBeforeBreak: true })
  world.set.redial({ reason: 'worker-has-too-many', count: 1 })
  world.set.redial({ reason: 'stops-soon', ...drainOptions() })
  vi.advanceTimersByTime(10)
  expect(asked).toHaveBeenCalledOnce()
  world.set.redial({ reason: 'stops-soon', ...drainOptions({ isWorkerShutdown: true }) })
  vi.advanceTimersByTime(10)
  expect(asked.mock.calls).toEqual([[[LISTENER]], [[LISTENER]]])
})
