import { cpSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { SecretText } from '#io/config/schema/secret-text.ts'
import type { Calls } from '#server/cluster/rpc/call.ts'
import { Database } from '#server/state/database/database.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { defineRecordKind } from '#server/state/records/record-kind.ts'
import type { RecordStore } from '#server/state/records/record-store.ts'
import { shapeValidator } from '#std/shape.ts'
import {
  startPooler,
  startPostgres,
  whyNoPooler,
  whyNoPostgres,
} from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { BLOCK, FakeCluster, LONG_MS, TENANT, keysOf } from '../support/fakes/record-cluster.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { DAY_MS } from '#std/duration.ts'

/** What every backend of records promises, and what PostgreSQL adds. */

const COUNTER = defineRecordKind({
  name: 'counter',
  parse: shapeValidator({ n: 'integer' }),
  budget: 3,
})
const kinds = [TENANT, BLOCK, COUNTER]

/** Real time, ten times as fast between rounds. */
const timersAt = (skewMs = 0) => ({
  ...SYSTEM_TIMERS,
  nowMs: () => performance.now(),
  wallClockMs: () => Date.now() + skewMs,
  wait: async (delayMs: number) => SYSTEM_TIMERS.wait(delayMs / 10),
})

/** Calls take a turn, so that those of several nodes cross. */
const delayed = (calls: Calls): Calls => ({
  call: async (...call) => {
    await new Promise(setImmediate)
    return calls.call(...call)
  },
})

const databaseAt = (url: string) => new Database(new SecretText(url))

/** Makes the storage; the result gives a node its options. */
type Storage = () => Promise<(nodeId: string) => { folder?: string; database?: Database }>

const onDisks: Storage = async () => {
  const folders = new Map<string, string>()
  return (nodeId) => {
    if (!folders.has(nodeId)) folders.set(nodeId, makeStateDir())
    return { folder: folders.get(nodeId) as string }
  }
}

const inPostgres: Storage = async () => {
  const { url } = await startPostgres()
  return () => ({ database: databaseAt(url) })
}

const behindPooler: Storage = async () => {
  const postgres = await startPostgres()
  await postgres.query(`ALTER DATABASE postgres SET default_transaction_isolation = serializable`)
  const url = await startPooler(postgres)
  return () => ({ database: databaseAt(url) })
}

describe.each([
  ['embedded', onDisks, undefined],
  ['PostgreSQL', inPostgres, whyNoPostgres()],
  ['serializable PostgreSQL behind PgBouncer', behindPooler, whyNoPostgres() ?? whyNoPooler()],
] as const)('record store backend: %s', (_, storage, skipReason) => {
  skipTestsIf(skipReason)

  /** They start together. The clock of the second is behind, that of the third ahead. */
  async function startThree() {
    const optionsOf = await storage()
    const cluster = new FakeCluster()
    const start = async (id: string, skewMs: number, into = cluster) =>
      into.start(id, {
        ...optionsOf(id),
        kinds,
        timers: timersAt(skewMs),
        calls: delayed(into.calls.from(id)),
      })
    const nodes = await Promise.all([start('a', 0), start('b', -140_000), start('c', 140_000)])
    return { cluster, nodes, restart: async (id: string) => start(id, 0, new FakeCluster()) }
  }

  test('a write is visible on every node once it is acknowledged, and survives a full cluster restart', async () => {
    const { cluster, nodes, restart } = await startThree()
    const [a, b, c] = nodes
    const odd = `\0 '; DROP TABLE piko_records; -- \ud800 ${'€'.repeat(470)}`
    expect(await c.put(TENANT, 'acme', { by: 'c' })).toEqual({ durable: true })
    await b.put(TENANT, 'acme', { by: 'b' })
    await a.put(TENANT, odd, { text: odd })
    await a.put(TENANT, 'gone', {})
    await b.delete(TENANT, 'gone')
    const contents = (node: RecordStore) =>
      Object.fromEntries(node.list(TENANT).map(({ key, value }) => [key, value]))
    const expected = { acme: { by: 'b' }, [odd]: { text: odd } }
    expect(nodes.map(contents)).toEqual([expected, expected, expected])

    cluster.cut('c')
    const written = await a.put(BLOCK, 'orders', {})
    expect(written).toEqual({ durable: true, missing_nodes: [{ id: 'c', error: 'no response' }] })
    const alone = await restart('b')
    expect([contents(alone), keysOf(alone, BLOCK)]).toEqual([expected, ['orders']])
  })

  test('a write beyond the record limit is rejected, and restoring an oversized backup changes nothing', async () => {
    const [a, b] = (await startThree()).nodes
    const backup = ['w', 'x', 'y', 'z'].map((key) => {
      return { kind: 'counter', key, counter: 1, nodeId: 'old', value: { n: 1 } }
    })
    await expect(a.restore(backup, false)).rejects.toMatchObject({ code: 'too-many' })
    expect(keysOf(a, COUNTER)).toEqual([])
    const twice = [...backup.slice(1), { ...backup[1], counter: 2, value: { n: 2 } }]
    expect(await a.restore(twice, false)).toMatchObject({ records: { length: 3 }, durable: true })
    expect(b.get(COUNTER, 'x')?.value).toEqual({ n: 2 })
    await expect(b.put(COUNTER, 'w', { n: 1 })).rejects.toMatchObject({ code: 'too-many' })
  })

  test('30 concurrent compare-and-set increments on three nodes lose no update', async () => {
    const { nodes } = await startThree()
    const increment = async (node: RecordStore): Promise<void> => {
      const written = await node.compareAndSet(COUNTER, 'n', (held) => {
        return { value: { n: (held?.n ?? 0) + 1 } }
      })
      if (written === undefined) await increment(node)
    }
    await Promise.all(
      nodes.flatMap((node) => Array.from({ length: 10 }, async () => increment(node))),
    )
    expect(nodes.map((node) => node.get(COUNTER, 'n')?.value.n)).toEqual([30, 30, 30])
  })

  test('a lease has a single holder until it is released or expires, despite clock skew', async () => {
    const { nodes } = await startThree()
    const [a, b, c] = nodes
    const got = await Promise.all(
      nodes.map(async (node, i) => node.acquireLease('job', `${i}`, 120_000)),
    )
    expect(got.filter(Boolean)).toHaveLength(1)
    const holder = `${got.indexOf(true)}`
    expect(await b.acquireLease('job', holder, 120_000)).toBe(true)
    expect(await c.acquireLease('job', 'other', 1)).toBe(false)
    expect(await c.acquireLease('job', holder, 0)).toBe(true)
    expect(await b.acquireLease('job', 'crashes', 50)).toBe(true)
    await eventually(async () => expect(await a.acquireLease('job', 'next', 120_000)).toBe(true))
  })
})

test('embedded: a node that cannot reach the coordinator cannot acquire a lease', async () => {
  const cluster = new FakeCluster()
  await cluster.start('a')
  const b = await cluster.start('b')
  cluster.cut('a')
  await expect(b.acquireLease('job', 'b', 1_000)).rejects.toMatchObject({ code: 'not-confirmed' })
})

describe('PostgreSQL without reachable peers', () => {
  skipTestsIf(whyNoPostgres())

  /** A node that has no other one in reach. */
  const startAlone = async (url: string, options = {}) =>
    new FakeCluster().start('n', { database: databaseAt(url), timers: timersAt(), ...options })

  test("a node picks up another node's writes from the database, across several result pages", async () => {
    const { url } = await startPostgres()
    const [writer, follower] = await Promise.all([startAlone(url), startAlone(url)])
    const many = Array.from({ length: 1_234 }, (_, i) => {
      return { kind: 'block', key: `${i}`, counter: 1, nodeId: 'old', value: {} }
    })
    await writer.restore(many, false)
    await writer.delete(BLOCK, '7')
    await eventually(() => expect(follower.get(BLOCK, '1233')).toBeDefined())
    await eventually(() => expect(follower.list(BLOCK)).toHaveLength(1_233))
    expect((await startAlone(url)).list(BLOCK)).toHaveLength(1_233)
  })

  test('the first start imports the records on disk, and later writes by embedded-store nodes reach the database', async () => {
    const { url } = await startPostgres()
    const [cluster, folder] = [new FakeCluster(), makeStateDir()]
    const before = await new FakeCluster().start('a', { folder })
    await before.put(TENANT, 'on-disk', {})
    await before.close()
    const embedded = await cluster.start('b')
    await cluster.start('a', { folder, database: databaseAt(url), timers: timersAt() })
    const reader = await startAlone(url)
    expect([keysOf(reader), reader.needsPeers]).toEqual([['on-disk'], false])
    await embedded.put(TENANT, 'meanwhile', {})
    await eventually(() => expect(keysOf(reader)).toEqual(['meanwhile', 'on-disk']))
  })

  test('a node that has not read the database for months drops the records that the database has since purged', async () => {
    const postgres = await startPostgres()
    let passedMs = 0
    const node = await startAlone(postgres.url, {
      timers: {
        ...timersAt(),
        nowMs: () => performance.now() + passedMs,
        wallClockMs: () => Date.now() - 2 * LONG_MS + passedMs,
      },
    })
    await node.put(TENANT, 'deleted', {})
    await node.put(TENANT, 'stays', {})
    await postgres.query(`DELETE FROM piko_records WHERE record LIKE '%deleted%'`)
    passedMs = 2 * LONG_MS
    await eventually(() => expect(keysOf(node)).toEqual(['stays']))
  })

  test('a months-old state directory does not resurrect deleted records, but does seed a new database', async () => {
    const [postgres, folder] = [await startPostgres(), makeStateDir()]
    const longAgo = { timers: timersAt(-2 * LONG_MS) }
    const away = await startAlone(postgres.url, { folder, ...longAgo })
    await away.put(TENANT, 'deleted', {})
    await away.put(TENANT, 'stays', {})
    await away.close()
    const stayed = await startAlone(postgres.url, longAgo)
    await stayed.delete(TENANT, 'deleted')
    await stayed.close()
    const rows = async () => postgres.query('SELECT kind FROM piko_records')
    let ranMs = 0
    await startAlone(postgres.url, { timers: { ...timersAt(), nowMs: () => ranMs } })
    expect(await rows()).toHaveLength(2)
    ranMs = 3 * DAY_MS
    await eventually(async () => expect(await rows()).toHaveLength(1))

    const other = await startPostgres()
    const copy = makeStateDir()
    cpSync(folder, copy, { recursive: true })
    await startAlone(other.url)
    await startAlone(other.url, { folder: copy })
    expect(keysOf(await startAlone(other.url))).toEqual(['deleted', 'stays'])
    expect(keysOf(await startAlone(postgres.url, { folder }))).toEqual(['stays'])
    expect(keysOf(await startAlone(postgres.url))).toEqual(['stays'])
  })

  test.each([
    ['has lost its last commits', 'DELETE FROM piko_records; UPDATE piko_head SET revision = 0'],
    ['has lost its tables', 'DROP TABLE piko_format, piko_head, piko_records, piko_usage'],
  ])('a node writes its records back to a database that %s', async (_, loss) => {
    const postgres = await startPostgres()
    const node = await startAlone(postgres.url)
    await node.put(BLOCK, 'orders', {})
    await node.put(BLOCK, 'users', {})
    await postgres.query(loss)
    await eventually(async () => {
      expect(await postgres.query('SELECT kind FROM piko_records')).toHaveLength(2)
    })
  })

  test.each([
    ['a damaged row', `UPDATE piko_records SET record = '{"secret'`, /revision 2 is damaged/],
    ['a newer format', 'UPDATE piko_format SET format = 99', /have format 99, and this release/],
  ])(
    'a node treats a database with %s as down, and reports the reason',
    async (_, damage, reason) => {
      const postgres = await startPostgres()
      const first = await startAlone(postgres.url)
      await first.put(BLOCK, 'orders', {})
      await first.close()
      await postgres.query(damage)
      const node = new FakeCluster().add('n', { database: databaseAt(postgres.url) })
      await node.load()
      expect(node.getStats().isDatabaseUp).toBe(false)
      await expect(node.put(BLOCK, 'users', {})).rejects.toThrow(reason)
    },
  )
})
