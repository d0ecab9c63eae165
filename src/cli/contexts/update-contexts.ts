import { lstatSync, mkdirSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Environment } from '../../config/read/expand-env.ts'
import { writeAtomicallySync } from '../../files/atomic-write.ts'
import { StateDirLock } from '../state-dir-lock.ts'
import { UsageError } from '../usage.ts'
import { type ContextFile, getContextPath, readContexts } from './context-file.ts'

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
    writeAtomicallySync(followSymlinks(path), `${JSON.stringify(file, undefined, 2)}\n`)
    return file
  } finally {
    lock.release()
  }
}

/** Like `realpath`, but the target need not exist yet. `statSync` throws on a symlink loop. */
function followSymlinks(path: string): string {
  if (statSync(path, { throwIfNoEntry: false })) return realpathSync.native(path)
  if (!lstatSync(path, { throwIfNoEntry: false })) return path
  return followSymlinks(resolve(realpathSync(dirname(path)), readlinkSync(path)))
}
