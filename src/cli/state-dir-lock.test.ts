import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { LogWatch } from '#test/support/piko/log-watch.ts'
import { makeStateDir } from '#test/support/piko/state-directory.ts'
import { StateDirLock } from './state-dir-lock.ts'

const NEVER_MS = 3_600_000
const OF_OTHER_HOST = 'owner.server.7.far-away.00000000.00000000'

function lockOf(directory, options = {}) {
  const logger = new LogWatch()
  const lock = new StateDirLock({
    directory,
    program: 'server',
    logger,
    acquireTimeoutMs: 0,
    ...options,
  })
  onTestFinished(() => lock.release())
  return Object.assign(lock, { logger })
}

test.each(['short', 'long'.repeat(60)])(
  'StateDirLock: only one process at a time can lock a directory (case %#)',
  async (name) => {
    const folder = join(makeStateDir(), name)
    const first = lockOf(folder, { program: 'agent' })
    await first.acquire()
    await expect(lockOf(folder).acquire()).rejects.toThrow(
      `${folder} is in use by piko agent (process ${process.pid} on `,
    )
    await lockOf(join(folder, 'another')).acquire()
    first.release()
    expect(readdirSync(folder)).toEqual(['another'])
    await lockOf(folder).acquire()
  },
)

test('StateDirLock: processes that start at the same time acquire the lock one after another', async () => {
  const folder = makeStateDir()
  const seen = []
  let owners = 0
  const own = async (lock) => {
    await lock.acquire()
    seen.push(++owners)
    await expect(lockOf(folder).acquire()).rejects.toThrow('is in use')
    owners -= 1
    lock.release()
  }
  await Promise.all(
    Array.from({ length: 5 }, () => own(lockOf(folder, { acquireTimeoutMs: NEVER_MS }))),
  )
  expect(seen).toEqual([1, 1, 1, 1, 1])
})

test('StateDirLock: a new process waits beyond its timeout if the lock holder is shutting down', async () => {
  const folder = makeStateDir()
  const [first, second] = [lockOf(folder), lockOf(folder)]
  await first.acquire()
  first.markStopping()
  const acquired = second.acquire()
  await second.logger.logged('waiting for state_dir')
  first.release()
  await acquired
  expect(readdirSync(folder)).toHaveLength(1)
})

test('StateDirLock: a stale lock socket from a previous boot is taken over', async () => {
  const folder = makeStateDir()
  writeFileSync(join(folder, OF_OTHER_HOST), '')
  await lockOf(folder, { watchMs: 1 }).acquire()
  expect(readdirSync(folder)).toEqual([expect.stringContaining(`.${process.pid}.`)])
})

test("StateDirLock: a lock holder on another host keeps the lock by removing the competing process's socket", async () => {
  const [here, there] = [makeStateDir(), makeStateDir()]
  await lockOf(there, { watchMs: 1 }).acquire()
  writeFileSync(join(there, OF_OTHER_HOST), '')
  await expect.poll(() => readdirSync(there)).not.toContain(OF_OTHER_HOST)
  // The other side of the same exchange: this test is the owner.
  writeFileSync(join(here, OF_OTHER_HOST), '')
  const owner = setInterval(() => {
    for (const name of readdirSync(here)) if (name !== OF_OTHER_HOST) rmSync(join(here, name))
  }, 10)
  onTestFinished(() => clearInterval(owner))
  await expect(lockOf(here, { watchMs: 20 }).acquire()).rejects.toThrow('process 7 on far-away')
  expect(readdirSync(here)).toEqual([OF_OTHER_HOST])
})

test('StateDirLock: the lock holder reacquires the lock if the directory is replaced, unless another process has locked it', async () => {
  const [folder, other] = [join(makeStateDir(), 'state'), join(makeStateDir(), 'state')]
  const first = lockOf(folder, { watchMs: 1 })
  await first.acquire()
  rmSync(folder, { recursive: true })
  mkdirSync(folder)
  await expect.poll(() => readdirSync(folder)).toHaveLength(1)
  await lockOf(other, { program: 'agent' }).acquire()
  rmSync(folder, { recursive: true })
  renameSync(other, folder)
  expect((await first.lost).message).toContain('is in use by piko agent')
})
