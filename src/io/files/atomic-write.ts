import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  fsyncSync,
  linkSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { link, open, rename, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCode } from '#std/errors.ts'

const OWNER_ONLY_MODE = 0o600

/**
 * The errors of a directory that cannot be fsynced: some network and FUSE mounts do not support
 * it, and a write-only directory cannot be opened. PostgreSQL ignores such errors too.
 */
const UNSYNCABLE_DIRECTORY_CODES = new Set(['EINVAL', 'EBADF', 'ENOTSUP', 'EACCES'])

export interface AtomicWriteOptions {
  /** The file's permissions, before the umask is applied. Defaults to 0600. */
  readonly mode?: number
  /** Whether an existing file is kept. If two writers race, the first one wins. */
  readonly keepsExisting?: boolean
  /**
   * Whether a lock excludes all other writers. The temporary file then has a fixed name, so that
   * crashes cannot accumulate such files.
   */
  readonly isOnlyWriter?: boolean
}

/**
 * Writes a temporary file next to `path`, fsyncs it, moves it into place and fsyncs the directory.
 * After a crash or on a full disk, the file has either its old or its new content, never a mix.
 * Resolves with false if an existing file was kept.
 */
export async function writeAtomically(
  path: string,
  content: Parameters<typeof writeFile>[1],
  options: AtomicWriteOptions = {},
): Promise<boolean> {
  const { tempPath, flags, mode } = planTempFile(path, options)
  const file = await open(tempPath, flags, mode)
  let isWritten = true
  try {
    try {
      await writeFile(file, content)
      await file.sync()
    } finally {
      await file.close()
    }
    if (options.keepsExisting === true) isWritten = await moveUnlessExists(tempPath, path)
    else await rename(tempPath, path)
  } finally {
    // A failed cleanup must not hide the result of the write.
    await rm(tempPath, { force: true }).catch(() => {})
  }
  await syncParentDirectory(path)
  return isWritten
}

/** The blocking form of `writeAtomically`, for callers that cannot wait, such as constructors. */
export function writeAtomicallySync(
  path: string,
  content: string | Uint8Array,
  options: AtomicWriteOptions = {},
): boolean {
  const { tempPath, flags, mode } = planTempFile(path, options)
  const descriptor = openSync(tempPath, flags, mode)
  let isWritten = true
  try {
    try {
      writeFileSync(descriptor, content)
      fsyncSync(descriptor)
    } finally {
      closeSync(descriptor)
    }
    if (options.keepsExisting === true) isWritten = moveUnlessExistsSync(tempPath, path)
    else renameSync(tempPath, path)
  } finally {
    try {
      rmSync(tempPath, { force: true })
    } catch {
      // A failed cleanup must not hide the result of the write.
    }
  }
  syncParentDirectorySync(path)
  return isWritten
}

function planTempFile(path: string, { mode = OWNER_ONLY_MODE, isOnlyWriter }: AtomicWriteOptions) {
  return isOnlyWriter === true
    ? { tempPath: `${path}.new`, flags: 'w', mode }
    : { tempPath: `${path}.${randomBytes(4).toString('hex')}.partial`, flags: 'wx', mode }
}

/**
 * Unlike a rename, a hard link fails if the target exists. On a file system without hard links,
 * this falls back to a check and a rename.
 */
async function moveUnlessExists(tempPath: string, path: string): Promise<boolean> {
  try {
    await link(tempPath, path)
  } catch (error) {
    if (errorCode(error) === 'EEXIST' || existsSync(path)) return false
    await rename(tempPath, path)
  }
  return true
}

function moveUnlessExistsSync(tempPath: string, path: string): boolean {
  try {
    linkSync(tempPath, path)
  } catch (error) {
    if (errorCode(error) === 'EEXIST' || existsSync(path)) return false
    renameSync(tempPath, path)
  }
  return true
}

/** Fsyncs a file's parent directory, so that the directory entry survives a power loss. */
export async function syncParentDirectory(path: string): Promise<void> {
  // Windows cannot open directories and does not need this step.
  if (process.platform === 'win32') return
  try {
    const directory = await open(dirname(path))
    try {
      await directory.sync()
    } finally {
      await directory.close()
    }
  } catch (error) {
    if (!UNSYNCABLE_DIRECTORY_CODES.has(errorCode(error) ?? '')) throw error
  }
}

function syncParentDirectorySync(path: string): void {
  if (process.platform === 'win32') return
  let descriptor: number | undefined
  try {
    descriptor = openSync(dirname(path), 'r')
    fsyncSync(descriptor)
  } catch (error) {
    if (!UNSYNCABLE_DIRECTORY_CODES.has(errorCode(error) ?? '')) throw error
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}
