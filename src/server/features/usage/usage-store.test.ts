import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { HOUR_MS, type BucketJson } from './usage-bucket.ts'
import { RETENTION_MS, UsageStore } from './usage-store.ts'

const NOON = Date.parse('2026-07-01T12:00:00Z')
const PROCESS = '0123456789abcdef'

function bucketOf(sinceMs: number, requests: number): [id: string, bucket: BucketJson] {
  const bucket: BucketJson = { sinceMs, tenants: [['', [requests, 0, 0, 0, 0], []]] }
  return [UsageStore.makeId(bucket, PROCESS), bucket]
}

async function storeInFolder() {
  const directory = await mkdtemp(join(tmpdir(), 'piko-usage-'))
  onTestFinished(async () => rm(directory, { recursive: true }))
  const logger = new RecordingLogger()
  return { folder: directory, logger, store: new UsageStore({ directory, logger }) }
}

test('UsageStore: keeps the newer of two copies of a usage bucket', () => {
  const store = new UsageStore({ directory: '', logger: new RecordingLogger() })
  const [id, newer] = bucketOf(NOON, 5)
  for (const requests of [4, 5, 3]) store.put(id, bucketOf(NOON, requests)[1])
  expect(store.get(id)).toEqual(newer)
  expect(() => store.put('../../etc/passwd', newer)).toThrow('invalid usage bucket ID')
})

test('UsageStore: a query for a period includes the hourly buckets that start within it', () => {
  const store = new UsageStore({ directory: '', logger: new RecordingLogger() })
  for (let hour = 0; hour < 4; hour++) store.put(...bucketOf(NOON + hour * HOUR_MS + 1, 1))
  const hours = (fromMs: number, toMs: number) =>
    store.entries(fromMs, toMs).map(({ id }) => id.slice(11, 13))
  expect(hours(NOON + HOUR_MS, NOON + 3 * HOUR_MS)).toEqual(['13', '14'])
  expect(hours(0, NOON + HOUR_MS + 1)).toEqual(['12', '13'])
})

test('UsageStore: reloads saved buckets after a restart, and skips a corrupt file without losing the other files', async () => {
  const { folder: directory, logger, store } = await storeInFolder()
  const [id, bucket] = bucketOf(NOON, 5)
  store.put(id, bucket)
  await store.save(id)
  const broken = `2026-07-01T11.${PROCESS}.json`
  await writeFile(join(directory, broken), '{"sinceMs":')
  const next = new UsageStore({ directory, logger })
  await next.load()
  expect(next.get(id)).toEqual(bucket)
  expect(logger.entries).toMatchObject([
    { message: 'usage not read', fields: { path: join(directory, broken) } },
  ])
  expect(await readdir(directory)).toContain(broken)
})

test('UsageStore: files carry a format version, and a newer version is rejected', async () => {
  const { folder, store } = await storeInFolder()
  const [id, bucket] = bucketOf(NOON, 5)
  const path = join(folder, `${id}.json`)
  store.put(id, bucket)
  await store.save(id)
  expect(JSON.parse(await readFile(path, 'utf8'))).toEqual({ ...bucket, format: 1 })
  await writeFile(path, JSON.stringify({ ...bucket, format: 2 }))
  await expect(store.load()).rejects.toThrow(`${path} has format 2`)
})

test('UsageStore: retains two weeks of data, or less when over the memory limit', async () => {
  const { folder: directory, logger, store } = await storeInFolder()
  const times = [NOON - RETENTION_MS - HOUR_MS, NOON - RETENTION_MS, NOON]
  const ids = times.map((timeMs) => bucketOf(timeMs, 1)[0])
  for (const timeMs of times) store.put(...bucketOf(timeMs, 1))
  for (const id of ids) await store.save(id)
  await store.evict(NOON)
  expect(await readdir(directory)).toEqual(ids.slice(1).map((id) => `${id}.json`))

  const small = new UsageStore({ directory, logger, bytesMax: 100 })
  await small.load()
  await small.evict(NOON)
  expect(await readdir(directory)).toEqual([`${ids[2]}.json`])
})

test('UsageStore: logs a failure to write or remove a file instead of throwing', async () => {
  const { folder, logger, store } = await storeInFolder()
  const [id, bucket] = bucketOf(NOON - RETENTION_MS - HOUR_MS, 1)
  // A folder in its place refuses both, also to root.
  await mkdir(join(folder, `${id}.json`))
  store.put(id, bucket)
  await store.save(id)
  await store.evict(NOON)
  expect(logger.messages).toEqual([
    'failed to save usage data',
    'failed to delete expired usage data',
  ])
  expect(store.get(id)).toBeUndefined()
})
