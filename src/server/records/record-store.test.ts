import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FakeCalls } from '../../../test/support/fake-calls.ts'
import { ClusterTable } from '../../cluster/cluster-table.ts'
import { LATER_RECORDS_KEY, PROXY_ADDRESS_KEY, RECORDS_KEY } from '../../cluster/node.ts'
import { RecordingLogger } from '../../log/recording-logger.ts'
import { shaped } from '../../std/shape.ts'
import { defineRecordKind, recordHandler } from './record-kind.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import { RecordStore, type RecordStoreOptions } from './record-store.ts'
import { eventually } from '../../../test/support/eventually.ts'
import { RecordsFile } from './records-file.ts'

const kindOf = (name: string, parse: (value: unknown) => object | undefined = shaped({})) =>
  defineRecordKind({ name, parse, budget: 10_000 })
const [TENANT, BLOCK] = [kindOf('tenant'), kindOf('block')]
const KINDS = [TENANT, BLOCK, kindOf('revocation', shaped({ sinceMs: 'integer' }))]

interface NodeOptions extends Partial<RecordStoreOptions> {
  readonly path?: string
  /** Gets a line for each change. */
  readonly changes?: string[]
}

/** Nodes whose gossip and calls arrive at once, unless they are cut off. */
class FakeCluster {
  readonly calls = new FakeCalls()
  private readonly members = new Map<string, Member>()
  private readonly cutOff = this.calls.cutOff

  add(nodeId: string, { path, changes, ...options }: NodeOptions = {}): RecordStore {
    const table = new ClusterTable(nodeId, { random: Math.random, inFlight: () => 0 })
    const member: Member = { table, digest: '', laterDigest: '' }
    const records = new RecordStore({
      nodeId,
      calls: this.calls.from(nodeId),
      nodes: () => table.nodes(),
      advertise: (digest) => {
        member.digest = digest
        this.gossip()
      },
      advertiseLater: (digest) => {
        member.laterDigest = digest
        this.gossip()
      },
      isShared: true,
      joins: true,
      storage: path === undefined ? undefined : new RecordsFile(path),
      nowMs: () => Date.now(),
      logger: new RecordingLogger(),
      ...options,
    })
    for (const kind of KINDS) {
      records.handle(
        recordHandler(kind, (key, live) =>
          changes?.push(`${kind.name} ${key} ${live !== undefined}`),
        ),
      )
    }
    this.calls.handle(nodeId, records.handler)
    this.members.set(nodeId, member)
    this.gossip()
    onTestFinished(async () => records.close())
    return records
  }

  cut(nodeId: string): void {
    this.cutOff.add(nodeId)
  }

  heal(): void {
    this.cutOff.clear()
    this.gossip()
  }

  private gossip(): void {
    for (const [id, { table }] of this.members) {
      for (const [other, { digest, laterDigest }] of this.members) {
        if (other === id || this.cutOff.has(id) || this.cutOff.has(other)) continue
        if (table.node(other) === undefined) table.joined(other, '', 0)
        table.upserted(other, LATER_RECORDS_KEY, laterDigest, 0)
        table.upserted(other, RECORDS_KEY, digest, 0)
        table.upserted(other, PROXY_ADDRESS_KEY, 'address', 0)
      }
    }
  }
}

interface Member {
  readonly table: ClusterTable
  digest: string
  laterDigest: string
}

async function temporaryFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'piko-records-'))
  onTestFinished(async () => rm(folder, { recursive: true }))
  return folder
}

test('RecordStore: a write on one node is known to all, and so is its end', async () => {
  const cluster = new FakeCluster()
  const changes: string[] = []
  const nodes = [cluster.add('a'), cluster.add('b'), cluster.add('c', { changes })]
  await Promise.all(nodes.map(async (node) => node.start()))
  const [first, second, third] = nodes as [RecordStore, RecordStore, RecordStore]
  await first.put(TENANT, 'acme', { domains: [] })
  await eventually(() => expect(third.get(TENANT, 'acme')?.value).toEqual({ domains: [] }))
  await eventually(() => expect(second.get(TENANT, 'acme')?.value).toEqual({ domains: [] }))
  await second.delete(TENANT, 'acme')
  await eventually(() => expect(third.get(TENANT, 'acme')).toBeUndefined())
  await eventually(() => expect(first.list(TENANT)).toEqual([]))
  expect(changes).toEqual(['tenant acme true', 'tenant acme false'])
})

test('RecordStore: writes of two parts of a cluster end equal on both', async () => {
  const cluster = new FakeCluster()
  const [a, b] = [cluster.add('a'), cluster.add('b')]
  await Promise.all([a.start(), b.start()])
  cluster.cut('b')
  await a.put(BLOCK, 'shop', { by: 'a' })
  await b.put(BLOCK, 'shop', { by: 'b' })
  await a.put(BLOCK, 'only a', {})
  await b.put(BLOCK, 'only b', {})
  cluster.heal()
  await eventually(() => expect(a.list(BLOCK)).toHaveLength(3), 5_000)
  await eventually(() => expect(b.list(BLOCK)).toHaveLength(3), 5_000)
  expect(a.get(BLOCK, 'shop')).toEqual(b.get(BLOCK, 'shop'))
})

test('RecordStore: a starting node has the records of the others before it goes on', async () => {
  const cluster = new FakeCluster()
  const a = cluster.add('a')
  await a.start()
  await a.put(TENANT, 'acme', { x: 1 })
  const b = cluster.add('b')
  await b.start()
  expect(b.get(TENANT, 'acme')?.value).toEqual({ x: 1 })
})

test('RecordStore: without a cluster secret a node that has others writes nothing', async () => {
  const cluster = new FakeCluster()
  const alone = cluster.add('a', { isShared: false, joins: false })
  await alone.start()
  await alone.put(BLOCK, 'shop', {})
  cluster.add('b')
  await expect(alone.put(BLOCK, 'wiki', {})).rejects.toThrow('cluster.secret')
  const joining = new FakeCluster().add('c', { isShared: false })
  await expect(joining.put(BLOCK, 'wiki', {})).rejects.toThrow('cluster.secret')
})

test('RecordStore: records outlive a restart of the only node, unread by others', async () => {
  const folder = join(await temporaryFolder(), 'made')
  const path = join(folder, 'records.json')
  const before = new FakeCluster().add('a', { path })
  await before.load()
  expect(await before.put(TENANT, 'acme', { key: 'secret' })).toEqual({ durable: true })
  expect((await stat(path)).mode & 0o777).toBe(0o600)
  expect(await readdir(folder)).toEqual(['records.json'])
  const after = new FakeCluster().add('a', { path })
  await after.load()
  expect(after.get(TENANT, 'acme')?.value).toEqual({ key: 'secret' })
  expect(await new FakeCluster().add('a').put(BLOCK, 'shop', {})).toEqual({ durable: false })
})

test('RecordStore: an expired record makes room, and its end is told', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const changes: string[] = []
  const alone = new FakeCluster().add('a', { isShared: false, joins: false, changes })
  const value = { text: 'x'.repeat(60_000) }
  const fill = async () => {
    for (let i = 0; ; i++) await alone.put(BLOCK, `${i}`, value, Date.now() + 1_000)
  }
  await expect(fill()).rejects.toThrow('no room')
  vi.advanceTimersByTime(1_000)
  changes.length = 0
  await alone.put(BLOCK, 'shop', {})
  expect(changes).toContain('block 0 false')
  expect(changes.at(-1)).toBe('block shop true')
})

const REVOCATION = { kind: 'revocation', key: 'k', counter: 1, nodeId: 'a', value: { sinceMs: 1 } }
const LATER = { kind: 'certificate', key: 'shop', counter: 2, nodeId: 'a', value: { pem: '…' } }
const MOVE_IT = 'cannot be read; move it away to begin without it, or restore it from a backup'

const fileWith = (...records: object[]) => JSON.stringify({ savedAtMs: Date.now(), records })

test.each([
  ['{"records":[hunter2', `${MOVE_IT}: it is not JSON`],
  ['', `${MOVE_IT}: it is not JSON`],
  ['null', `${MOVE_IT}: it is not an object`],
  ['{}', `${MOVE_IT}: it has no list of records`],
  ['{"records":[]}', `${MOVE_IT}: it has no time savedAtMs`],
  ['{"format":"one"}', `${MOVE_IT}: its format is not a number from 1`],
  [fileWith(REVOCATION, { ...REVOCATION, counter: '1' }), `${MOVE_IT}: record 2 of 2 is damaged`],
  [fileWith({ ...REVOCATION, value: {} }), `${MOVE_IT}: record 1 of 1 is damaged`],
  [fileWith({ ...REVOCATION, value: undefined }), `${MOVE_IT}: record 1 of 1 is damaged`],
  ['{"format":2}', 'has format 2, and this release reads format 1; run the release that wrote it'],
])('RecordStore: unusable file %# is an error, and is not replaced', async (text, message) => {
  const path = join(await temporaryFolder(), 'records.json')
  await writeFile(path, text)
  const records = new FakeCluster().add('a', { path })
  await expect(records.load()).rejects.toThrow(`the state file ${path} ${message}`)
  await records.close()
  expect(await readFile(path, 'utf8')).toBe(text)
})

test('RecordStore: records of unknown kinds stay in the file, and reach other nodes', async () => {
  const folder = await temporaryFolder()
  const paths = ['a', 'b'].map((id) => join(folder, id)) as [string, string]
  await writeFile(paths[0], fileWith(LATER))
  const cluster = new FakeCluster()
  const logger = new RecordingLogger()
  const changes: string[] = []
  const a = cluster.add('a', { path: paths[0], logger, changes })
  const b = cluster.add('b', { path: paths[1], changes })
  for (const node of [a, b]) {
    await node.load()
    await node.start()
    await node.close()
  }
  for (const path of paths) {
    expect(JSON.parse(await readFile(path, 'utf8'))).toMatchObject({ format: 1, records: [LATER] })
  }
  expect(logger.entries).toMatchObject([{ level: 'warn', fields: { kinds: 'certificate' } }])
  expect(changes).toEqual([])
})

test('RecordStore: nobody asks a node that has nothing to give', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const cluster = new FakeCluster()
  // The other node hears of no later kinds, like a node of 0.2.0.
  const a = cluster.add('a', { advertiseLater: () => {} })
  a.receive([LATER])
  await a.start()
  // The counter of a forgotten record stays with the node that saw it.
  await a.put(BLOCK, 'shop', {}, Date.now() + 1_000)
  await vi.advanceTimersByTimeAsync(2_000)
  await cluster.add('b').start()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(cluster.calls.count).toBe(0)
})

test('RecordStore: a node that was away for months brings back nothing deleted', async () => {
  const path = join(await temporaryFolder(), 'records.json')
  const savedAtMs = Date.now() - DELETIONS_KEPT_MS - 60_000
  const old = { kind: 'tenant', key: 'gone', counter: savedAtMs, nodeId: 'b', value: {} }
  await writeFile(path, JSON.stringify({ savedAtMs, records: [old] }))
  const cluster = new FakeCluster()
  const a = cluster.add('a')
  await a.start()
  await a.put(TENANT, 'acme', {})
  const b = cluster.add('b', { path })
  await b.load()
  expect(b.get(TENANT, 'gone')?.value).toEqual({})
  await b.start()
  expect(b.list(TENANT).map(({ key }) => key)).toEqual(['acme'])
  expect(a.list(TENANT).map(({ key }) => key)).toEqual(['acme'])
})
