import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { FileWatch } from './file-watch.ts'

/** Linux reports every change, so polling must not make up for a missed event there. */
const POLL_MS = process.platform === 'linux' ? 3_600_000 : 100

/** Creates a directory and a FileWatch whose next change can be awaited. */
function watched(names: readonly string[], prepare: (folder: string) => void, pollMs = POLL_MS) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-watch-'))
  prepare(folder)
  let tell: (paths: readonly string[]) => void = () => {}
  const watch = new FileWatch((paths) => tell(paths), pollMs)
  watch.watch(names.map((name) => join(folder, name)))
  onTestFinished(() => {
    watch.close()
    rmSync(folder, { recursive: true })
  })
  const news = async () => new Promise<readonly string[]>((resolve) => (tell = resolve))
  return { folder, news }
}

const file = (name: string) => (folder: string) => writeFileSync(join(folder, name), 'one')

test('detects a file written in place', async () => {
  const { folder, news } = watched(['a'], file('a'))
  const changed = news()
  writeFileSync(join(folder, 'a'), 'another')
  expect(await changed).toEqual([join(folder, 'a')])
})

test('detects a change of permissions, which can make a file readable', async () => {
  const { folder, news } = watched(['a'], file('a'))
  const changed = news()
  chmodSync(join(folder, 'a'), 0o444)
  expect(await changed).toEqual([join(folder, 'a')])
})

test('detects every replacement of a file by rename', async () => {
  const { folder, news } = watched(['a'], file('a'))
  for (const text of ['two', 'six']) {
    const changed = news()
    writeFileSync(join(folder, 'a.new'), text)
    renameSync(join(folder, 'a.new'), join(folder, 'a'))
    expect(await changed).toEqual([join(folder, 'a')])
  }
})

test('detects the removal and creation of a file', async () => {
  const { folder, news } = watched(['a', 'b'], file('a'))
  const gone = news()
  rmSync(join(folder, 'a'))
  expect(await gone).toEqual([join(folder, 'a')])
  const made = news()
  writeFileSync(join(folder, 'b'), 'new')
  expect(await made).toEqual([join(folder, 'b')])
})

test('detects the symlink swap of a Kubernetes volume', async () => {
  const { folder, news } = watched(['a'], (path) => {
    mkdirSync(join(path, '..1'))
    writeFileSync(join(path, '..1', 'a'), 'one')
    symlinkSync('..1', join(path, '..data'))
    symlinkSync(join('..data', 'a'), join(path, 'a'))
  })
  const changed = news()
  mkdirSync(join(folder, '..2'))
  writeFileSync(join(folder, '..2', 'a'), 'two')
  unlinkSync(join(folder, '..data'))
  symlinkSync('..2', join(folder, '..data'))
  expect(await changed).toEqual([join(folder, 'a')])
})

test('changes to unwatched files in the same directory are ignored', async () => {
  const { folder, news } = watched(['b'], file('a'))
  const changed = news()
  writeFileSync(join(folder, 'a'), 'two')
  writeFileSync(join(folder, 'b'), 'the one')
  expect(await changed).toEqual([join(folder, 'b')])
})

test('polling detects a file in a directory that did not exist at first', async () => {
  const { folder, news } = watched(['later/a'], () => {}, 10)
  const made = news()
  mkdirSync(join(folder, 'later'))
  writeFileSync(join(folder, 'later', 'a'), 'one')
  expect(await made).toEqual([join(folder, 'later', 'a')])
})
