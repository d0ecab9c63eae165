import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readFileSync,
  readlinkSync,
} from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { isWritableThroughAcl, LOCAL_MACHINE, type Machine } from './machine.ts'

const FILE_BYTES_MAX = 16 * 2 ** 20
/** Linux's own limit (path_resolution(7)). */
const SYMLINKS_MAX = 40
/** The IDs that systemd allocates for DynamicUser (systemd.exec(5)). */
const [DYNAMIC_ID_MIN, DYNAMIC_ID_MAX] = [61_184, 65_519]

/** The users and groups that may have write access to a file. */
export type Writers = Readonly<Record<'hasUser' | 'hasGroup', (id: number) => boolean>>

export const ONLY_ROOT: Writers = { hasUser: (uid) => uid === 0, hasGroup: (gid) => gid === 0 }

/** Returns everyone but the users of Piko's services, and their groups. */
export function getNonServiceWriters(machine: Machine): Writers {
  const excludeServices = (file: string) => {
    const ids = new Set(
      String(machine.read(file) ?? '')
        .split('\n')
        .filter((line) => /(^|[:,])piko-(agent|server)/.test(line))
        .map((line) => Number(line.split(':')[2])),
    )
    return (id: number) => !ids.has(id) && (id < DYNAMIC_ID_MIN || id > DYNAMIC_ID_MAX)
  }
  return { hasUser: excludeServices('/etc/passwd'), hasGroup: excludeServices('/etc/group') }
}

/**
 * Whether an absolute path exists, and only `writers` can change what it contains. Checks every
 * directory and symlink on the way, from the top, so that nobody else can change the answer later.
 */
export function isTrustedPath(path: string, writers: Writers): boolean {
  const names = path.split('/')
  let [directory, symlinkCount] = ['/', 0]
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const entry = join(directory, name)
    const stats = lstatSync(entry, { throwIfNoEntry: false })
    if (stats === undefined || !writers.hasUser(stats.uid)) return false
    if (stats.isSymbolicLink()) {
      if (++symlinkCount > SYMLINKS_MAX) return false
      const target = readlinkSync(entry)
      names.unshift(...target.split('/'))
      if (isAbsolute(target)) directory = '/'
      continue
    }
    // In a sticky directory, such as /tmp, users can replace only their own entries.
    const isSticky = stats.isDirectory() && (stats.mode & 0o1000) !== 0
    if (!isSticky && (stats.mode & (writers.hasGroup(stats.gid) ? 0o002 : 0o022)) !== 0)
      return false
    if (!isSticky && isWritableThroughAcl(entry, LOCAL_MACHINE)) return false
    directory = entry
  }
  return true
}

/** Returns the directory, or an ancestor, that a user other than root can write to. */
export function findReplaceableDirectory(path: string, machine: Machine): string | undefined {
  if (path === '/') return undefined
  const { uid = 0, gid = 0, mode = 0 } = machine.stat(path) ?? {}
  const mask = gid === 0 || isEmptyGroup(gid, machine) ? 0o002 : 0o022
  if (uid !== 0 || (mode & mask) !== 0 || isWritableThroughAcl(path, machine)) return path
  return [...new Set([dirname(path), dirname(machine.realPath(path))])]
    .map((parent) => findReplaceableDirectory(parent, machine))
    .find((found) => found !== undefined)
}

/** Whether a local group has no member but root, like Debian's staff, which may own /usr/local. */
function isEmptyGroup(gid: number, machine: Machine): boolean {
  const readRows = (file: string): string[][] =>
    String(machine.read(file) ?? '')
      .split('\n')
      .map((line) => line.split(':'))
  const groups = readRows('/etc/group').filter((row) => row[2] === String(gid))
  return (
    groups.length > 0 &&
    groups.every((row) => row[3] === '' || row[3] === 'root') &&
    !readRows('/etc/passwd').some((row) => row[3] === String(gid) && row[2] !== '0')
  )
}

/** Reads a regular file of limited size. Never waits for a pipe. */
export function readSmallFile(path: string): string {
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const stats = fstatSync(descriptor)
    if (stats.isFile() && stats.size <= FILE_BYTES_MAX) return readFileSync(descriptor, 'utf8')
    throw new Error(`${path} is not a regular file, or is too large`)
  } finally {
    closeSync(descriptor)
  }
}
