import { cp, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { eventually } from '#test/support/runner/eventually.ts'
import {
  BLOCK,
  FakeCluster,
  KINDS,
  LONG_MS,
  TENANT,
  keysOf,
  kindOf,
  passTime,
  ticks,
} from '#test/support/fakes/record-cluster.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'

async function temporaryFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'piko-records-'))
  onTestFinished(async () => rm(folder, { recursive: true }))
  return folder
}

test('RecordStore: a write or deletion has reached all reachable nodes by the time it resolves', async () => {
  const cluster = new FakeCluster()
  const changes: string[] = []
  const [a, b] = [await cluster.start('a'), await cluster.start('b')]
  const c = await cluster.start('c', { changes })
  expect(await a.put(TENANT, 'acme', { domains: [] })).toEqual({ durable: false })
  expect(c.get(TENANT, 'acme')?.value).toEqual({ domains: [] })
  await b.delete(TENANT, 'acme')
  expect([keysOf(a), keysOf(c)]).toEqual([[], []])
  expect(changes).toEqual(['tenant acme true', 'tenant acme false'])
})

test("RecordStore: a write's result lists the nodes that have not received the record or cannot enforce it", async () => {
  const cluster = new FakeCluster()
  const rule = kindOf('rule')
  const a = await cluster.start('a', { kinds: [...KINDS, rule] })
  await Promise.all([
    cluster.start('b'),
    cluster.start('c'),
    cluster.start('d', { isUnannounced: true }),
  ])
  cluster.cut('c')
  expect((await a.put(BLOCK, 'shop', {})).missing_nodes).toEqual([
    { id: 'c', error: 'no response' },
    { id: 'd', error: 'it has not fetched the change yet' },
  ])
  const older = expect.stringContaining('cannot enforce') as string
  expect((await a.put(rule, 'shop', {})).missing_nodes).toMatchObject([
    { id: 'b', error: older },
    { id: 'c' },
    { id: 'd', error: 'it has not fetched the change yet' },
  ])
})

test('RecordStore: a stopping node sends its peers the records that they are missing', async () => {
  const cluster = new FakeCluster()
  const [a, b] = [await cluster.start('a'), await cluster.start('b')]
  cluster.cut('b')
  await a.put(BLOCK, 'shop', {})
  cluster.heal()
  await a.close()
  expect(keysOf(b, BLOCK)).toEqual(['shop'])
})

test('RecordStore: both sides of a partition converge when it heals', async () => {
  const cluster = new FakeCluster()
  const [a, b] = [await cluster.start('a'), await cluster.start('b')]
  cluster.cut('b')
  await a.put(BLOCK, 'shop', { by: 'a' })
  await b.put(BLOCK, 'shop', { by: 'b' })
  await a.put(BLOCK, 'only a', {})
  await b.put(BLOCK, 'only b', {})
  cluster.heal()
  await ticks(8)
  expect(keysOf(a, BLOCK)).toEqual(['only a', 'only b', 'shop'])
  expect(keysOf(b, BLOCK)).toEqual(keysOf(a, BLOCK))
  expect(a.get(BLOCK, 'shop')).toEqual(b.get(BLOCK, 'shop'))
})

test('RecordStore: a node with peers but no cluster secret rejects writes', async () => {
  const cluster = new FakeCluster()
  const alone = await cluster.start('a', { isShared: false, isJoinConfigured: false })
  await alone.put(BLOCK, 'shop', {})
  cluster.add('b')
  await expect(alone.put(BLOCK, 'wiki', {})).rejects.toThrow('cluster.secret')
  const joining = new FakeCluster().add('c', { isShared: false })
  await expect(joining.put(BLOCK, 'wiki', {})).rejects.toThrow('cluster.secret')
})

test('RecordStore: an expired record no longer counts against the record limit, and its handler is notified', async () => {
  const changes: string[] = []
  const few = { ...BLOCK, budget: 1 }
  const alone = await new FakeCluster().start('a', { changes })
  await alone.put(few, 'old', {}, Date.now() + 60_000)
  await expect(alone.put(few, 'shop', {})).rejects.toThrow('no room')
  passTime(60_000)
  await alone.put(few, 'shop', {})
  expect(changes).toEqual(['block old true', 'block old false', 'block shop true'])
})

test('RecordStore: a node does not pull from a peer that has nothing new', async () => {
  const cluster = new FakeCluster()
  const a = await cluster.start('a', { isUnannounced: true })
  a.receive([LATER])
  // The node that saw a purged record keeps its counter.
  await a.put(BLOCK, 'shop', {}, Date.now() + 1_000)
  passTime(2_000)
  await ticks(1)
  await cluster.start('b')
  // The nodes exchange clocks and histories once.
  await ticks(2)
  const { count } = cluster.calls
  await ticks(20)
  expect(cluster.calls.count).toBe(count)
})

// Persistence.

test('RecordStore: appends a write to the log, and leaves only a snapshot after shutdown', async () => {
  const folder = join(await temporaryFolder(), 'made')
  const before = await new FakeCluster().start('a', { folder })
  expect(await before.put(TENANT, 'acme', { key: 'secret' })).toEqual({ durable: true })
  for (const name of ['records.json', 'records.log']) {
    expect((await stat(join(folder, name))).mode & 0o777).toBe(0o600)
  }
  expect(await readFile(join(folder, 'records.json'), 'utf8')).not.toContain('acme')
  const crashed = await temporaryFolder()
  await cp(folder, crashed, { recursive: true })
  await before.close()
  expect(await readdir(folder)).toEqual(['records.json'])
  for (const kept of [folder, crashed]) {
    const after = await new FakeCluster().start('a', { folder: kept })
    expect(after.get(TENANT, 'acme')?.value).toEqual({ key: 'secret' })
  }
})

test('RecordStore: compacts a long log into a snapshot', async () => {
  const folder = await temporaryFolder()
  const a = await new FakeCluster().start('a', { folder })
  for (let i = 0; i < 20; i++) await a.put(TENANT, 'acme', { i, text: 'x'.repeat(60_000) })
  await ticks(1)
  await eventually(async () => expect(await readdir(folder)).toEqual(['records.json']))
  expect(await readFile(join(folder, 'records.json'), 'utf8')).toContain('"i":19')
})

test('RecordStore: writes a snapshot if another program removes the log', async () => {
  const folder = await temporaryFolder()
  const a = await new FakeCluster().start('a', { folder })
  await a.put(TENANT, 'acme', {})
  await rm(join(folder, 'records.log'))
  await a.put(TENANT, 'globex', {})
  await ticks(1)
  await eventually(async () => expect(await readdir(folder)).toEqual(['records.json']))
  expect(keysOf(await new FakeCluster().start('a', { folder }))).toEqual(['acme', 'globex'])
})

test('RecordStore: a failed snapshot leaves no temporary file behind', async () => {
  const folder = await temporaryFolder()
  const a = await new FakeCluster().start('a', { folder })
  await a.put(TENANT, 'acme', {})
  await rm(join(folder, 'records.json'))
  await mkdir(join(folder, 'records.json'))
  await a.close()
  expect(await readdir(folder)).toEqual(['records.json', 'records.log'])
})

test('RecordStore: a write that no node can persist returns an error, but is saved later', async () => {
  const folder = await temporaryFolder()
  const logger = new RecordingLogger()
  const a = await new FakeCluster().start('a', { folder, logger })
  await a.put(TENANT, 'acme', {})
  await rm(folder, { recursive: true })
  await expect(a.put(BLOCK, 'shop', {})).rejects.toMatchObject({ code: 'not-saved' })
  expect(keysOf(a, BLOCK)).toEqual(['shop'])
  expect(a.getStats()).toMatchObject({ unsaved: 1, failures: 1 })
  await mkdir(folder)
  passTime(2_000)
  await ticks(1)
  await eventually(() => expect(a.getStats().unsaved).toBe(0))
  expect(logger.entries.map(({ level }) => level)).toEqual(['error', 'info'])
  expect(keysOf(await new FakeCluster().start('a', { folder }), BLOCK)).toEqual(['shop'])
})

test('RecordStore: a write that fails on the local disk succeeds if a peer persists it', async () => {
  const cluster = new FakeCluster()
  const folder = await temporaryFolder()
  const a = await cluster.start('a', { folder })
  await cluster.start('b', { folder: await temporaryFolder() })
  await rm(folder, { recursive: true })
  expect(await a.put(BLOCK, 'shop', {})).toEqual({ durable: false })
  await mkdir(folder)
})

const REVOCATION = { kind: 'revocation', key: 'k', counter: 1, nodeId: 'a', value: { sinceMs: 1 } }
const LATER = { kind: 'certificate', key: 'shop', counter: 2, nodeId: 'a', value: { pem: '…' } }
const MOVE_IT =
  'cannot be read; restore the directory from a backup, or move records.json and records.log ' +
  'aside to resync the records from the other nodes'

const fileWith = (...records: object[]) => JSON.stringify({ savedAtMs: Date.now(), records })

test.each([
  ['{"records":[hunter2', `${MOVE_IT}: the content is not valid JSON`],
  ['', `${MOVE_IT}: the content is not valid JSON`],
  ['null', `${MOVE_IT}: the content is not a JSON object`],
  ['{}', `${MOVE_IT}: the "records" array is missing`],
  ['{"records":[]}', `${MOVE_IT}: the "savedAtMs" timestamp is missing`],
  ['{"format":"one"}', `${MOVE_IT}: the "format" property must be a positive integer`],
  [fileWith(REVOCATION, { ...REVOCATION, counter: '1' }), `${MOVE_IT}: record 2 of 2 is corrupt`],
  [fileWith({ ...REVOCATION, value: {} }), `${MOVE_IT}: record 1 of 1 is corrupt`],
  [fileWith({ ...REVOCATION, value: undefined }), `${MOVE_IT}: record 1 of 1 is corrupt`],
  [
    '{"format":2}',
    'has format 2, but this release supports only format 1; run the release that wrote the file',
  ],
])(
  'RecordStore: fails to load an invalid file and does not overwrite it (case %#)',
  async (text, message) => {
    const folder = await temporaryFolder()
    const path = join(folder, 'records.json')
    await writeFile(path, text)
    const records = new FakeCluster().add('a', { folder })
    await expect(records.load()).rejects.toThrow(`the state file ${path} ${message}`)
    await records.close()
    expect(await readFile(path, 'utf8')).toBe(text)
  },
)

const tenant = (key: string, counter: number, more: object = { value: {} }) => ({
  kind: 'tenant',
  key,
  counter,
  nodeId: 'a',
  ...more,
})
const lineWith = (atMs: number, ...records: object[]) => `${JSON.stringify({ atMs, records })}\n`

async function folderWith(snapshot: string, log = ''): Promise<string> {
  const folder = await temporaryFolder()
  await writeFile(join(folder, 'records.json'), snapshot)
  await writeFile(join(folder, 'records.log'), log)
  return folder
}

test.each(['{"atMs":1,"records":[{"kind":"ten', '\0\0\0\0', '\0\0"}]}\n'])(
  'RecordStore: drops the torn last log entry %j with a warning',
  async (torn) => {
    const folder = await folderWith(fileWith(), lineWith(Date.now(), tenant('acme', 1)) + torn)
    const logger = new RecordingLogger()
    expect(keysOf(await new FakeCluster().start('a', { folder, logger }))).toEqual(['acme'])
    expect(logger.entries).toMatchObject([{ level: 'warn' }])
  },
)

test.each(['{"atMs":1,"rec\n', lineWith(1, { kind: 'tenant' })])(
  'RecordStore: fails on the corrupt entry %j in the middle of the log and keeps the log',
  async (damaged) => {
    const log = damaged + lineWith(Date.now(), tenant('acme', 1))
    const folder = await folderWith(fileWith(), log)
    await expect(new FakeCluster().start('a', { folder })).rejects.toThrow('line 1 of 2 is corrupt')
    expect(await readFile(join(folder, 'records.log'), 'utf8')).toBe(log)
  },
)

test('RecordStore: merges a leftover log by version with a snapshot that 0.2.0 rewrote', async () => {
  const deleted = { keptUntilMs: Date.now() + 60_000 }
  const snapshot = fileWith(tenant('deleted later', 5, deleted), tenant('deleted before', 1))
  const logged = [
    tenant('deleted later', 2),
    tenant('deleted before', 3, deleted),
    tenant('new', 4),
  ]
  const folder = await folderWith(snapshot, lineWith(Date.now() - 1_000, ...logged))
  expect(keysOf(await new FakeCluster().start('a', { folder }))).toEqual(['new'])
  const ancient = await folderWith(fileWith(), lineWith(Date.now() - LONG_MS, ...logged))
  expect(keysOf(await new FakeCluster().start('a', { folder: ancient }))).toEqual([])
})

test('RecordStore: applies a deletion in the log regardless of its age', async () => {
  const log = lineWith(Date.now(), tenant('acme', 2, { keptUntilMs: 3 }))
  const folder = await folderWith(fileWith(tenant('acme', 1)), log)
  expect(keysOf(await new FakeCluster().start('a', { folder }))).toEqual([])
})

test('RecordStore: persists and replicates records of unknown kinds', async () => {
  const folders = [await folderWith(fileWith(LATER)), await temporaryFolder()] as const
  const cluster = new FakeCluster()
  const logger = new RecordingLogger()
  const changes: string[] = []
  const a = await cluster.start('a', { folder: folders[0], logger, changes })
  const b = await cluster.start('b', { folder: folders[1], changes })
  await b.catchUp('a')
  await Promise.all([a.close(), b.close()])
  for (const folder of folders) {
    const saved: unknown = JSON.parse(await readFile(join(folder, 'records.json'), 'utf8'))
    expect(saved).toMatchObject({ format: 1, records: [LATER] })
  }
  expect(logger.entries).toMatchObject([{ level: 'warn', fields: { kinds: 'certificate' } }])
  expect(changes).toEqual([])
})

// Nodes that were absent for longer than the tombstone TTL.

/**
 * Creates the state directory of a node that last ran the given time ago and holds these tenants.
 */
async function folderOf(agoMs: number, ...keys: string[]): Promise<string> {
  const savedAtMs = Date.now() - agoMs
  return folderWith(JSON.stringify({ savedAtMs, records: keys.map((key) => tenant(key, 1)) }))
}

test.each([
  ['its peers immediately', async () => {}],
  [
    'no peer in its first run',
    async (folder: string) => (await new FakeCluster().start('b', { folder })).close(),
  ],
  [
    'no peer before crashing',
    async (folder: string) => void (await new FakeCluster().start('b', { folder })),
  ],
])(
  'RecordStore: a node that was offline beyond the tombstone TTL and then meets %s does not ' +
    'resurrect deleted records',
  async (_, before) => {
    const folder = await folderOf(LONG_MS, 'acme', 'gone')
    await before(folder)
    const cluster = new FakeCluster()
    const a = await cluster.start('a', { folder: await folderOf(0, 'acme') })
    cluster.cut('b')
    const b = await cluster.start('b', { folder })
    const worker = new FakeCluster().add('b')
    worker.receive(b.all())
    b.subscribe((records) => worker.receive(records))
    await b.put(TENANT, 'since', {})
    cluster.heal()
    await a.catchUp('b')
    await b.catchUp('a')
    for (const node of [a, b, worker]) expect(keysOf(node)).toEqual(['acme', 'since'])
  },
)

test('RecordStore: a new node that synced from a stale peer does not resurrect deleted records on an up-to-date peer', async () => {
  const cluster = new FakeCluster()
  const a = await cluster.start('a', { folder: await folderOf(0) })
  await cluster.start('b', { folder: await folderOf(LONG_MS, 'gone') })
  const fresh = await cluster.start('c')
  await fresh.catchUp('b')
  await a.catchUp('c')
  await fresh.catchUp('a')
  expect([keysOf(a), keysOf(fresh)]).toEqual([[], []])
})

test('RecordStore: a cluster that was fully stopped loses no records when a new node joins', async () => {
  const cluster = new FakeCluster()
  const nodes = [
    await cluster.start('a', { folder: await folderOf(LONG_MS, 'acme') }),
    await cluster.start('b', { folder: await folderOf(LONG_MS + 60_000, 'globex') }),
    await cluster.start('c'),
  ]
  for (const node of nodes) for (const id of ['c', 'b', 'a']) await node.catchUp(id)
  for (const node of nodes) expect(keysOf(node)).toEqual(['acme', 'globex'])
})

test('RecordStore: when two nodes were offline beyond the tombstone TTL, the state of the node that stopped later wins', async () => {
  const cluster = new FakeCluster()
  const a = await cluster.start('a', { folder: await folderOf(LONG_MS, 'acme') })
  const b = await cluster.start('b', { folder: await folderOf(2 * LONG_MS, 'acme', 'gone') })
  await a.catchUp('b')
  await b.catchUp('a')
  expect([keysOf(a), keysOf(b)]).toEqual([['acme'], ['acme']])
})
