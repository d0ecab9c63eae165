import fs, { mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { syncParentDirectory, writeAtomically, writeAtomicallySync } from './atomic-write.ts'

const isWindows = process.platform === 'win32'

let directory: string
let path: string

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'piko-atomic-'))
  path = join(directory, 'file')
  return () => fs.rmSync(directory, { recursive: true })
})

const listFiles = () =>
  Object.fromEntries(
    readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]),
  )

function replaceMethod(target, name: string, implementation): void {
  const spy = vi.spyOn(target, name).mockImplementation(implementation)
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
}

/** Calls `onSync` instead of each fsync, with whether its target is a directory. */
async function interceptSyncs(onSync: (isDirectory: boolean) => void): Promise<void> {
  const handle = await fs.promises.open(import.meta.filename)
  await handle.close()
  replaceMethod(fs, 'fsyncSync', (fd) => onSync(fs.fstatSync(fd).isDirectory()))
  replaceMethod(Object.getPrototypeOf(handle), 'sync', async function () {
    onSync(fs.fstatSync(this.fd).isDirectory())
  })
}

function fail(code: string): never {
  throw Object.assign(new Error(code), { code })
}

describe.each([
  ['writeAtomically', writeAtomically],
  ['writeAtomicallySync', async (...args) => writeAtomicallySync(...args)],
])('%s', (_name, write) => {
  test.skipIf(isWindows)(
    'replaces a file and its mode, which is owner-only by default',
    async () => {
      await write(path, 'old', { mode: 0o700 })
      expect(statSync(path).mode & 0o777).toBe(0o700)
      expect(await write(path, 'new')).toBe(true)
      expect(statSync(path).mode & 0o777).toBe(0o600)
      expect(listFiles()).toEqual({ file: 'new' })
    },
  )

  test.skipIf(isWindows)(
    'syncs the file before the rename, and the directory after it',
    async () => {
      const syncs = []
      await interceptSyncs((isDirectory) => syncs.push({ isDirectory, has: listFiles().file }))
      await write(path, 'new')
      expect(syncs).toEqual([{ isDirectory: false }, { isDirectory: true, has: 'new' }])
    },
  )

  test.skipIf(isWindows)(
    'tolerates a directory that cannot be synced, but not an I/O error',
    async () => {
      let code = 'EINVAL'
      await interceptSyncs((isDirectory) => isDirectory && fail(code))
      await write(path, 'a')
      code = 'EIO'
      await expect(write(path, 'b')).rejects.toThrow('EIO')
    },
  )

  test('a failed write leaves the old content and no temporary file', async () => {
    await write(path, 'old')
    await interceptSyncs(() => fail('ENOSPC'))
    await expect(write(path, 'new')).rejects.toThrow('ENOSPC')
    expect(listFiles()).toEqual({ file: 'old' })
  })

  test('a failed rename leaves no temporary file', async () => {
    mkdirSync(path)
    await expect(write(path, 'new')).rejects.toThrow('rename')
    expect(readdirSync(directory)).toEqual(['file'])
  })

  test.each([true, false])('can keep an existing file (hard links: %s)', async (hasLinks) => {
    if (!hasLinks) {
      replaceMethod(fs, 'linkSync', () => fail('EPERM'))
      replaceMethod(fs.promises, 'link', async () => fail('EPERM'))
    }
    expect(await write(path, 'first', { keepsExisting: true })).toBe(true)
    expect(await write(path, 'second', { keepsExisting: true })).toBe(false)
    expect(listFiles()).toEqual({ file: 'first' })
  })

  test('the only writer of a file reuses the temporary file that a crash left', async () => {
    fs.writeFileSync(`${path}.new`, 'from before the crash')
    await write(path, 'new', { isOnlyWriter: true })
    expect(listFiles()).toEqual({ file: 'new' })
  })
})

test('a stream that fails leaves no file', async () => {
  async function* chunks() {
    yield Buffer.from('start')
    fail('ECONNRESET')
  }
  await expect(writeAtomically(path, chunks())).rejects.toThrow('ECONNRESET')
  expect(listFiles()).toEqual({})
})

test('concurrent writes do not mix', async () => {
  await Promise.all(['a', 'b'].map(async (letter) => writeAtomically(path, Array(50).fill(letter))))
  expect(listFiles()).toEqual({ file: expect.stringMatching(/^(a{50}|b{50})$/) })
})

test.runIf(process.platform === 'linux')(
  'syncParentDirectory tolerates a file system without that call, but not a missing directory',
  async () => {
    // Like some network file systems, procfs fails a directory's fsync with EINVAL.
    await expect(syncParentDirectory('/proc/version')).resolves.toBeUndefined()
    await expect(syncParentDirectory('/proc/missing/file')).rejects.toThrow('ENOENT')
  },
)
