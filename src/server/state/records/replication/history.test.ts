import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import {
  BLOCK,
  FakeCluster,
  TENANT,
  keysOf,
  kindOf,
  passTime,
  ticks,
} from '#test/support/fakes/record-cluster.ts'
import { DAY_MS } from '#std/duration.ts'
import { isAuthoritativeFor } from './history.ts'

const HOUR_MS = 3_600_000
const YEARS_MS = 730 * DAY_MS

/** Simulates machines with disks. Each `run` call starts some of them, isolated from the rest. */
async function machines() {
  const root = await mkdtemp(join(tmpdir(), 'piko-history-'))
  onTestFinished(async () => rm(root, { recursive: true }))
  async function run(ids: string, during = async (..._nodes) => {}, options = {}) {
    const cluster = new FakeCluster()
    const nodes = []
    for (const id of ids)
      nodes.push(await cluster.start(id, { folder: join(root, id), ...options }))
    await meet(nodes, ids)
    await during(...nodes)
    await meet(nodes, ids)
    const keys = nodes.map((node) => keysOf(node).join())
    for (const id of ids) cluster.cut(id)
    await Promise.all(nodes.map(async (node) => node.close()))
    return keys
  }
  const saved = async (id: string) => readFile(join(root, id, 'records.json'), 'utf8')
  return { run, saved }
}

async function meet(nodes, ids: string) {
  for (const round of [nodes, nodes.toReversed()]) {
    for (const node of round) {
      for (const id of ids) if (id !== ids[nodes.indexOf(node)]) await node.catchUp(id)
    }
  }
  await ticks(2)
}

/** Keeps the running nodes up and in sync with each other for the given number of days. */
const live =
  (days: number) =>
  async (...nodes) => {
    for (let hours = 0; hours < 24 * days; hours += 2) {
      passTime(2 * HOUR_MS - 1_000)
      await ticks(1)
    }
    return nodes
  }

const put =
  (...keys: string[]) =>
  async (node) => {
    for (const key of keys) await node.put(TENANT, key, {})
  }
const remove = (key: string) => async (node) => void (await node.delete(TENANT, key))

test.each(['ba', 'ab'])(
  'History: starting without peers does not count as a sync, so a deleted record is not ' +
    'resurrected (start order %s)',
  { tags: 'slow' },
  async (order) => {
    const { run, saved } = await machines()
    await run('abc', put('acme', 'gone'))
    await run('ac', remove('gone'))
    await run('ac', live(20))
    await run('b')
    await run('ac', live(20))
    expect(await saved('a')).not.toContain('gone')
    expect(await run(order)).toEqual(['acme', 'acme'])
  },
)

test(
  'History: a brief sync between two stale nodes does not resurrect a deleted record',
  { tags: 'slow' },
  async () => {
    const { run } = await machines()
    await run('abcd', put('acme', 'gone'))
    await run('ad', remove('gone'))
    await run('ad', live(20))
    await run('bc', put('theirs'))
    await run('ad', live(20))
    expect(await run('bca')).toEqual(Array(3).fill('acme,theirs'))
  },
)

test('History: two nodes that ran separately both keep their writes and deletions when they merge', async () => {
  const { run } = await machines()
  await run('ab', put('acme', 'gone at a', 'gone at b'))
  for (const id of 'ab') await run(id, put(`of ${id}`))
  for (const id of 'ab') await run(id, remove(`gone at ${id}`))
  for (const id of 'abab') await run(id, live(20))
  expect(await run('ab')).toEqual(Array(2).fill('acme,of a,of b'))
})

test(
  'History: an isolated write survives a sync with an up-to-date peer, even through a new node',
  { tags: 'slow' },
  async () => {
    const { run } = await machines()
    await run('abc', put('gone'))
    await run('b', put('own'))
    await run('ac', remove('gone'))
    await run('ac', live(40))
    await run('bn')
    expect(await run('na')).toEqual(['own', 'own'])
  },
)

test(
  'History: a write by two newly partitioned nodes survives a sync with an up-to-date peer',
  { tags: 'slow' },
  async () => {
    const { run } = await machines()
    await run('abcd', put('gone'))
    await run('bc', put('theirs'))
    await run('ad', remove('gone'))
    await run('ad', live(40))
    expect(await run('bca')).toEqual(Array(3).fill('theirs'))
  },
)

test(
  'History: a write made after a fast clock was corrected is not mistaken for a deleted record',
  { tags: 'slow' },
  async () => {
    const { run } = await machines()
    const rule = kindOf('rule')
    const options = { kinds: [TENANT, rule] }
    await run('abc')
    await run('b', (b) => b.put(rule, 'early', {}), { ...options, clock: { aheadMs: 5 * DAY_MS } })
    await run('abc', (a) => a.delete(rule, 'early'), options)
    await run('b', put('own'))
    await run('ac', live(45))
    expect(await run('ba')).toEqual(['own', 'own'])
  },
)

test(
  'History: a tombstone that arrives late is retained for a node that has since left',
  { tags: 'slow' },
  async () => {
    const { run } = await machines()
    await run('abcd', put('gone'))
    await run('d', remove('gone'))
    await run('abc', live(25))
    await run('abd', live(10))
    expect(await run('ca')).toEqual(['', ''])
  },
)

test(
  'History: after a full shutdown, the last node to return does not resurrect a deleted record',
  { tags: 'slow' },
  async () => {
    const { run, saved } = await machines()
    await run('abc', put('acme', 'gone'))
    passTime(40 * DAY_MS)
    await run('ac', remove('gone'))
    await run('ac', live(70))
    expect(await saved('a')).not.toContain('gone')
    expect(await run('ba')).toEqual(['acme', 'acme'])
  },
)

test("History: a node that never had peers expires its tombstones and does not cause a peer's records to be dropped", async () => {
  const { run, saved } = await machines()
  await run('x', put('own', 'gone'))
  await run('x', remove('gone'))
  await run('ab', put('acme'))
  await run('x', live(40))
  expect(await saved('x')).not.toContain('gone')
  expect(await run('ax')).toEqual(['acme,own', 'acme,own'])
})

test(
  'History: a stale node resurrects nothing after a sync with a standalone node or newer cluster',
  { tags: 'slow' },
  async () => {
    const { run } = await machines()
    await run('x')
    await run('abcd', put('acme', 'gone'))
    await run('ad', remove('gone'))
    await run('ad', live(40))
    await run('mn')
    await run('bx')
    await run('cn')
    expect([await run('ba'), await run('ca')].flat()).toEqual(Array(4).fill('acme'))
  },
)

test('isAuthoritativeFor: a node that never had peers cannot prove that a record was deleted', () => {
  const absent = { sinceMs: 1, absence: { fromMs: 2, toMs: 40 * DAY_MS } }
  expect(
    [{}, { isLone: true }].map((lone) => isAuthoritativeFor({ sinceMs: 0, ...lone }, absent)),
  ).toEqual([true, false])
})

test('History: a node whose clock is years ahead purges no records during its first two days of uptime', async () => {
  const { run, saved } = await machines()
  const ahead = { clock: { aheadMs: YEARS_MS } }
  await run('a', async (a) => a.put(TENANT, 'trial', {}, Date.now() + 90 * DAY_MS))
  await run('a', live(3))
  expect(await run('a', live(1), ahead)).toEqual([''])
  passTime(10 * DAY_MS)
  expect(await run('a', live(0.9), ahead)).toEqual([''])
  expect(await run('a')).toEqual(['trial'])
  await run('a', live(4.5), ahead)
  expect(await saved('a')).not.toContain('trial')
})

test('History: records that a fast clock expired early are restored to handlers and workers when the clock is corrected', async () => {
  const [clock, changes] = [{ aheadMs: 0 }, []]
  const a = await new FakeCluster().start('a', { clock, changes })
  const worker = new FakeCluster().add('a', { clock })
  a.subscribe((records) => worker.receive(records))
  await a.put(BLOCK, 'shop', {}, Date.now() + DAY_MS)
  clock.aheadMs = YEARS_MS
  await a.put(TENANT, 'acme', {})
  await ticks(1)
  clock.aheadMs = 0
  await ticks(1)
  expect([keysOf(a, BLOCK), keysOf(worker, BLOCK)]).toEqual([['shop'], ['shop']])
  expect(changes.findLast((line) => line.startsWith('block'))).toBe('block shop true')
})

test('History: a fast clock does not by itself mark a node as stale', async () => {
  const { run } = await machines()
  await run('abc')
  await run('bc', put('young'))
  await run('b', undefined, { clock: { aheadMs: YEARS_MS } })
  expect(await run('ba')).toEqual(['young', 'young'])
})
