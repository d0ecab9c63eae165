import { lstatSync, mkdirSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import type { Environment } from '#io/config/read/expand-env.ts'
import { writeAtomicallySync } from '#io/files/atomic-write.ts'
import { errorCode } from '#std/errors.ts'
import { StateDirLock } from '../state-dir-lock.ts'
import { UsageError } from '#io/command/usage.ts'
import { type ContextFile, getContextPath, readContexts } from './context-file.ts'

const FILE_IN_USE_CODES = new Set(['EPERM', 'EACCES', 'EBUSY'])
const REPLACE_ATTEMPTS_MAX = 100
const REPLACE_RETRY_MS = 50

/** Reads, changes and atomically replaces the file (mode 0600) under a lock. Returns the result. */
export async function updateContexts(
  env: Environment,
  change: (file: ContextFile) => ContextFile,
): Promise<ContextFile> {
  const path = getContextPath(env)
  if (path === undefined)
    throw new UsageError('no config directory to save the login in; set HOME or XDG_CONFIG_HOME')
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  const lock = new StateDirLock({ directory: `${path}.lock`, program: 'login' })
  await lock.acquire().catch(() => {
    // The cause is omitted, because its advice is about state_dir.
    throw new Error(`${path} is locked by another piko command; try again`)
  })
  try {
    const file = change(readContexts(env))
    await replaceFile(followSymlinks(path), `${JSON.stringify(file, undefined, 2)}\n`)
    return file
  } finally {
    lock.release()
  }
}

/**
 * Windows cannot replace a file that another process has open. Readers take no lock, so wait for
 * them: the content may hold the only copy of a rotated refresh token.
 */
async function replaceFile(path: string, content: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      writeAtomicallySync(path, content)
      return
    } catch (error) {
      const isInUse = process.platform === 'win32' && FILE_IN_USE_CODES.has(errorCode(error) ?? '')
      if (!isInUse || attempt === REPLACE_ATTEMPTS_MAX) throw error
    }
    await wait(REPLACE_RETRY_MS)
  }
}

/** Like `realpath`, but the target need not exist yet. `statSync` throws on a symlink loop. */
function followSymlinks(path: string): string {
  if (statSync(path, { throwIfNoEntry: false })) return realpathSync.native(path)
  if (!lstatSync(path, { throwIfNoEntry: false })) return path
  return followSymlinks(resolve(realpathSync(dirname(path)), readlinkSync(path)))
}
