import { expect, test } from 'vitest'
import {
  BLOCK,
  FakeCluster,
  KINDS,
  TENANT,
  keysOf,
  kindOf,
  passTime,
  ticks,
} from '#test/support/fakes/record-cluster.ts'
import { DAY_MS } from '#std/duration.ts'

const [MINUTE_MS, YEARS_MS] = [60_000, 730 * DAY_MS]
const BAN = { ...kindOf('ban'), revokesAccess: true }

/** Starts nodes with the given clock offsets and lets them compare clocks. */
async function clusterWith(...aheads: number[]) {
  const cluster = new FakeCluster()
  const clocks = aheads.map((aheadMs) => ({ aheadMs }))
  const nodes = []
  for (const [i, clock] of clocks.entries()) {
    nodes.push(await cluster.start(`n${i}`, { clock, kinds: [...KINDS, BAN] }))
  }
  await ticks(2)
  return { cluster, clocks, nodes }
}

async function compareAgain() {
  passTime(5_000)
  await ticks(2)
}

const takesTimed = async (node) =>
  node.put(BLOCK, 'shop', {}, Date.now() + DAY_MS).then(
    () => true,
    (error) => (error.code === 'wrong-clock' ? false : error),
  )

test.each([
  { aheads: [YEARS_MS], faults: [0], takes: [true] },
  { aheads: [0, 29_000], faults: [0, 0], takes: [true, true] },
  { aheads: [0, 0, 2 * MINUTE_MS], faults: [0, 0, 1], takes: [true, true, true] },
  { aheads: [0, 0, -10 * MINUTE_MS], faults: [0, 0, 1], takes: [true, true, false] },
  { aheads: [YEARS_MS, 0, 0], faults: [1, 0, 0], takes: [false, true, true] },
  { aheads: [0, 2 * MINUTE_MS], faults: [1, 1], takes: [true, true] },
  { aheads: [0, YEARS_MS], faults: [1, 1], takes: [false, false] },
])(
  'ClusterClock: with per-node clock offsets of $aheads ms, whether each node ' +
    'accepts a write with an expiry is $takes',
  async (row) => {
    const { nodes } = await clusterWith(...row.aheads)
    expect(nodes.map((node) => node.getProblems().length)).toEqual(row.faults)
    expect(await Promise.all(nodes.map(takesTimed))).toEqual(row.takes)
  },
)

test.each([YEARS_MS, -YEARS_MS, -10 * MINUTE_MS])(
  'ClusterClock: of two clocks, the one that jumps by %d ms is treated as skewed until it is ' +
    'corrected',
  async (jumpMs) => {
    const { clocks, nodes } = await clusterWith(0, 0)
    clocks[1].aheadMs = jumpMs
    expect(await takesTimed(nodes[1])).toBe(false)
    await compareAgain()
    expect(await takesTimed(nodes[0])).toBe(true)
    for (const node of nodes) {
      const { earliestMs, latestMs } = await node.getClusterTime()
      expect([earliestMs, latestMs]).toEqual([Date.now(), Date.now()])
    }
    expect(nodes[1].getStats().clockOffsetMs).toBeCloseTo(jumpMs, -4)
    clocks[1].aheadMs = 0
    await compareAgain()
    expect(nodes.flatMap((node) => node.getProblems())).toEqual([])
  },
)

test('ClusterClock: accepts writes right after all clocks were changed by the same amount', async () => {
  const { clocks, nodes } = await clusterWith(0, 0, 0)
  for (const clock of clocks) clock.aheadMs = -DAY_MS
  expect(await takesTimed(nodes[0])).toBe(true)
})

test('ClusterClock: ignores the clock of a node that is no longer in the cluster', async () => {
  const { cluster, nodes } = await clusterWith(0, YEARS_MS)
  cluster.cut('n1')
  passTime(31_000)
  expect(nodes[0].getProblems()).toEqual([])
})

test.each([YEARS_MS, -YEARS_MS])(
  'ClusterClock: a node whose clock is %d ms ahead can still revoke access cluster-wide',
  async (aheadMs) => {
    const { nodes } = await clusterWith(0, 0, aheadMs)
    const [right, , wrong] = nodes
    await right.put(TENANT, 'acme', {})
    await wrong.delete(TENANT, 'acme')
    const { latestMs } = await wrong.getClusterTime()
    expect(await wrong.put(BAN, 'shop', {}, latestMs + MINUTE_MS)).toMatchObject({
      warnings: [expect.stringMatching(/node n2 is 730 days (ahead of|behind) the others/)],
    })
    expect([keysOf(right), keysOf(right, BAN)]).toEqual([[], ['shop']])
    // No version uses the skewed time, which would override all other writes for years.
    for (const { counter } of right.all()) expect(counter).toBeCloseTo(Date.now(), -5)
  },
)

test('ClusterClock: a node with a fast clock reports a new record as already expired but still replicates it', async () => {
  const { cluster, nodes } = await clusterWith(0, 0, YEARS_MS)
  const written = await nodes[0].put(BAN, 'thief', {}, Date.now() + DAY_MS)
  const error = expect.stringContaining('takes the change for ended: the clock of node n2 is 730')
  expect(written.missing_nodes).toEqual([{ id: 'n2', error }])
  for (const id of ['n0', 'n1']) cluster.cut(id)
  const late = await cluster.start('n3', { kinds: [BAN] })
  await late.catchUp('n2')
  expect(keysOf(late, BAN)).toEqual(['thief'])
})
