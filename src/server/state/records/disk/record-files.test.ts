import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { makeStateDir } from '#test/support/piko/state-directory.ts'
import { RecordFiles } from './record-files.ts'
import { parseRecord } from '../store/record.ts'

const YEAR_MS = 365 * 86_400_000
const record = (key) => ({ kind: 'block', key, counter: 17, nodeId: 'a', value: { n: 1 } })
const content = (savedAtMs, sinceMs) => ({
  savedAtMs,
  history: { sinceMs },
  records: [record('a')],
})

/** A snapshot with the record a, and a log with b, c and d. */
async function written(savedAtMs = 1_000) {
  const folder = makeStateDir()
  const files = new RecordFiles(folder, new RecordingLogger())
  await files.replace(content(savedAtMs, 0))
  for (const [index, key] of ['b', 'c', 'd'].entries()) {
    await files.append([record(key)], 2_000, { sinceMs: index + 1 })
  }
  const [snapshot, log] = [join(folder, 'records.json'), join(folder, 'records.log')]
  const read = async () => {
    const saved = await new RecordFiles(folder, new RecordingLogger()).read(parseRecord)
    return `${saved.records.map(({ key }) => key).join('')} since ${saved.history.sinceMs}`
  }
  return { folder, files, snapshot, log, read }
}

const edit = (path, change) => writeFileSync(path, change(readFileSync(path, 'utf8')))

test.each([0, 250, 251, 500, 501])(
  'RecordFiles: %i records round-trip through a write and a read',
  async (length) => {
    const files = new RecordFiles(makeStateDir(), new RecordingLogger())
    const records = Array.from({ length }, (_, index) => record(`😀${index}`))
    await files.replace({ ...content(1_000, 0), records })
    expect((await files.read(parseRecord)).records).toEqual(records)
  },
)

test.each(['snapshot', 'log'])(
  'RecordFiles: a flipped bit in the %s never yields wrong data',
  { tags: 'slow' },
  async (name) => {
    const { read, [name]: path } = await written()
    const bytes = readFileSync(path)
    let refused = 0
    // Skip the end of the last line, where corruption looks like a torn write.
    const length = bytes.length - (name === 'log' ? 32 : 0)
    for (let at = 0; at < length; at++) {
      writeFileSync(path, bytes.with(at, bytes[at] ^ 1))
      const outcome = await read().catch(({ code }) => code)
      expect(['damaged', 'abcd since 3']).toContain(outcome)
      if (outcome === 'damaged') refused += 1
    }
    // The only harmless bit flip is in the name of a checksum property.
    expect(length - refused).toBe((name === 'log' ? 2 : 1) * 'checksum'.length)
  },
)

test.each([
  [[1, 2], 'line 1 of 2: line number mismatch (the entry was written as line 2'],
  [[0, 2], 'line 2 of 2: line number mismatch (the entry was written as line 3'],
  [[0, 1, 1, 2], 'line 3 of 4: line number mismatch (the entry was written as line 2'],
])('RecordFiles: rejects a log with the lines %j', async (kept, message) => {
  const { log, read } = await written()
  edit(log, (text) => kept.map((index) => `${text.split('\n')[index]}\n`).join(''))
  await expect(read()).rejects.toThrow(message)
})

test('RecordFiles: a write-ahead log loads only with the snapshot it was based on or a newer snapshot', async () => {
  const { files, snapshot, log, read } = await written()
  const [oldSnapshot, oldLog] = [readFileSync(snapshot), readFileSync(log)]
  await files.replace(content(1_500, 7))
  await files.append([record('e')], 3_000, { sinceMs: 8 })
  const newSnapshot = readFileSync(snapshot)
  writeFileSync(snapshot, oldSnapshot)
  await expect(read()).rejects.toThrow('the log is newer than the snapshot')
  rmSync(snapshot)
  await expect(read()).rejects.toThrow(/restore the directory .* records.json, is missing/)
  writeFileSync(snapshot, newSnapshot)
  writeFileSync(log, oldLog)
  expect(await read()).toBe('abcd since 7')
})

test('RecordFiles: applies the log even if the clock was set back after the snapshot', async () => {
  expect(await (await written(2 * YEAR_MS)).read()).toBe('abcd since 3')
})

test('RecordFiles: manually edited files load once their checksums are removed', async () => {
  const { snapshot, log, read } = await written()
  for (const path of [snapshot, log]) edit(path, (text) => text.replace(/"key":"."/, '"key":"x"'))
  await expect(read()).rejects.toThrow('remove the "checksum" property')
  for (const path of [snapshot, log]) edit(path, (text) => text.replace(/,"checksum":"\w+"/, ''))
  expect(await read()).toBe('xxcd since 3')
})

test('RecordFiles: a crash during the first snapshot after an upgrade is not treated as corruption', async () => {
  const { folder, snapshot, log, read } = await written()
  writeFileSync(snapshot, JSON.stringify({ savedAtMs: 5_000, records: [] }))
  cpSync(log, `${log}.kept`)
  const files = new RecordFiles(folder, new RecordingLogger())
  await files.read(parseRecord)
  await files.replace(content(6_000, 9))
  cpSync(`${log}.kept`, log)
  expect(await read()).toBe('abcd since 9')
})

test('RecordFiles: a disk health probe leaves no file behind and detects a deleted snapshot', async () => {
  const { folder, files, snapshot } = await written()
  await files.probe()
  expect([readdirSync(folder), files.needsSnapshot]).toEqual([
    ['records.json', 'records.log'],
    false,
  ])
  rmSync(snapshot)
  await files.probe()
  expect(files.needsSnapshot).toBe(true)
})
