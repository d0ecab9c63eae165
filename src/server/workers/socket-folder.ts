import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ListenError } from '../../net/socket/listen.ts'
import { errorCode } from '../../std/errors.ts'

/** macOS has 104 bytes for the path of a socket. The folder and the socket's name take 30. */
const PLACE_BYTES_MAX = 73

/** Containers with a read-only root can still write to /dev/shm. */
function systemPlaces(): string[] {
  return [...new Set([tmpdir(), '/dev/shm', '/tmp'])]
}

/**
 * Makes the folder for the Unix sockets of a node's processes, in the first place that takes it.
 * Only this user may enter it. Abstract sockets need no folder, but every user could connect to
 * them and get around the keys of the ports.
 */
export async function makeSocketFolder(places = systemPlaces()): Promise<string> {
  const failures = []
  for (const place of places) {
    if (Buffer.byteLength(place) > PLACE_BYTES_MAX) {
      failures.push(`${place} (too long for a socket)`)
      continue
    }
    try {
      // oxlint-disable-next-line no-await-in-loop -- only the first that works is made
      return await mkdtemp(join(place, 'piko-'))
    } catch (error) {
      failures.push(`${place} (${errorCode(error)})`)
    }
  }
  const remedy = 'set TMPDIR to a folder that can be written to'
  throw new ListenError(
    'listen',
    `workers: no place for sockets: ${failures.join(', ')}; ${remedy}`,
  )
}
