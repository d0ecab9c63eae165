import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { LOCAL_MACHINE, type Machine } from './machine.ts'
import { LIB_DIR } from './unit-file.ts'

const FILE_BYTES_MAX = 16 * 2 ** 20
/** Linux's own limit (path_resolution(7)). */
const SYMLINKS_MAX = 40
/** The IDs that systemd allocates for DynamicUser (systemd.exec(5)). */
const [DYNAMIC_ID_MIN, DYNAMIC_ID_MAX] = [61_184, 65_519]

/** The users and groups that may have write access to a file. */
export type Writers = Readonly<Record<'hasUser' | 'hasGroup', (id: number) => boolean>>

export const ONLY_ROOT = getRootWriters(LOCAL_MACHINE)

/**
 * Returns root and its group. A group without members also counts if the programs' directory or a
 * parent belongs to it, as /usr/local may to Debian's staff. Other empty groups do not count,
 * because a unit or a setgid program can give a process any group.
 */
export function getRootWriters(machine: Machine): Writers {
  const ownsPrograms = (gid: number): boolean =>
    ['/usr/local', dirname(LIB_DIR), LIB_DIR].some((path) => machine.stat(path)?.gid === gid)
  return {
    hasUser: (uid) => uid === 0,
    hasGroup: (gid) => gid === 0 || (ownsPrograms(gid) && isEmptyGroup(gid, machine)),
  }
}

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

interface TrustOptions {
  readonly writers?: Writers
  /**
   * Accepts a path in a directory like /tmp. That is safe only for immediate use, because anyone
   * can recreate the path after a cleanup.
   */
  readonly allowsTemporary?: boolean
}

/**
 * Returns the first directory, symlink or file on an absolute path through which someone other than
 * the writers (by default, root) could change or create what the path contains. Checks from the
 * top, so that nobody else can change the answer later.
 */
export function findUntrustedEntry(
  path: string,
  machine: Machine,
  { writers = getRootWriters(machine), allowsTemporary = false }: TrustOptions = {},
): string | undefined {
  const isShared = (entry: string): boolean => isWritableByOthers(entry, writers, machine)
  const names = path.split('/')
  let [directory, symlinkCount] = ['/', 0]
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const entry = join(directory, name)
    const stats = machine.lstat ? machine.lstat(entry) : machine.stat(entry)
    if (stats === undefined) {
      if (isShared(directory)) return directory
    } else if (!writers.hasUser(stats.uid)) {
      return entry
    } else if (stats.target !== undefined) {
      if (++symlinkCount > SYMLINKS_MAX) return entry
      names.unshift(...stats.target.split('/'))
      if (isAbsolute(stats.target)) directory = '/'
      continue
    } else {
      // In a sticky directory, such as /nix/store, users can replace only their own entries.
      const isSticky = (stats.mode & 0o1000) !== 0
      const protectsEntries = isSticky && (allowsTemporary || (stats.mode & 0o002) === 0)
      if (!protectsEntries && isShared(entry)) return entry
    }
    directory = entry
  }
  return isShared(directory) ? directory : undefined
}

/** Whether a file on this machine exists, and is safe to read now. */
export function isTrustedPath(path: string, writers: Writers): boolean {
  return (
    findUntrustedEntry(path, LOCAL_MACHINE, { writers, allowsTemporary: true }) === undefined &&
    LOCAL_MACHINE.stat(`/${path}`) !== undefined
  )
}

function isWritableByOthers(path: string, writers: Writers, machine: Machine): boolean {
  const { mode = 0, gid = 0 } = machine.stat(path) ?? {}
  if ((mode & 0o002) !== 0) return true
  return (mode & 0o020) !== 0 && (!writers.hasGroup(gid) || machine.hasAcl?.(path) === true)
}

/** Whether a local group has no member but root. */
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
