import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ListenError } from '#io/net/socket/listen.ts'
import { errorCode } from '#std/errors.ts'

/**
 * macOS limits a socket path to 104 bytes. This is what remains for the parent directory after the
 * subdirectory and socket names.
 */
const PARENT_PATH_BYTES_MAX = 73

/**
 * Returns the candidate temporary directories. /dev/shm is included because it stays writable in
 * containers with a read-only root filesystem.
 */
function getTempDirs(): string[] {
  return [...new Set([tmpdir(), '/dev/shm', '/tmp'])]
}

/**
 * Creates the directory for a node's Unix sockets under the first candidate that works. Only the
 * current user can access it. Abstract sockets would need no directory, but any user could connect
 * to them and bypass the ports' authentication.
 */
export async function createSocketDir(candidates = getTempDirs()): Promise<string> {
  const failures = []
  for (const parentDir of candidates) {
    if (Buffer.byteLength(parentDir) > PARENT_PATH_BYTES_MAX) {
      failures.push(`${parentDir} (path too long for a socket)`)
      continue
    }
    try {
      // oxlint-disable-next-line no-await-in-loop -- stop at the first success
      return await mkdtemp(join(parentDir, 'piko-'))
    } catch (error) {
      failures.push(`${parentDir} (${errorCode(error)})`)
    }
  }
  const remedy = 'set TMPDIR to a writable directory'
  throw new ListenError(
    'listen',
    `workers: cannot create a socket directory: ${failures.join(', ')}; ${remedy}`,
  )
}
