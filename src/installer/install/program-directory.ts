import { constants } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { UsageError } from '#io/command/usage.ts'
import { isVisibleToServices } from './file-access.ts'
import { commandStep, type Machine, type Step } from './machine.ts'
import { findUntrustedEntry } from './trusted-files.ts'
import { LIB_DIR, PROGRAM_PATH, UNIT_DIR } from './unit-file.ts'

/**
 * Where the programs really are. SELinux labels files in a `lib` directory as libraries, and a
 * service that starts from one stays in systemd's own domain, where Node.js aborts. Units still
 * name LIB_DIR, a symlink to this directory, because earlier releases look for that text.
 */
const LIBEXEC_DIR = '/usr/local/libexec/piko'

/** Matches the names that the installer creates in LIB_DIR. */
const INSTALLED_NAME = /^(node|piko|piko-(server|agent@.+)\.[ab])$/

const UNIT_DIRS = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].flatMap((prefix) => [
  `${prefix}/systemd/system`,
  `${prefix}/systemd/user`,
])

/** Plans creating LIB_DIR as a symlink to LIBEXEC_DIR, unless it exists and can stay. */
export function planProgramDirectory(machine: Machine): Step[] {
  const target = relative(machine.realPath(dirname(LIB_DIR)), machine.realPath(LIBEXEC_DIR))
  const exists = machine.stat(LIB_DIR) !== undefined
  if (exists && !isMislabeledLeftover(machine)) return []
  const canUseLibexec = isLibexecUsable(machine)
  const danglingTarget = machine.lstat?.(LIB_DIR)?.target
  if (danglingTarget !== undefined && !(danglingTarget === target && canUseLibexec)) {
    throw new UsageError(
      `${LIB_DIR} is a symlink to ${danglingTarget}, which does not exist; create that ` +
        'directory, or remove the symlink',
    )
  }
  if (!canUseLibexec) return []
  return [
    commandStep('mkdir', '-p', '-m', '755', dirname(LIB_DIR), LIBEXEC_DIR),
    // The installer may be running from these files. Unlike a move, a copy gets new labels.
    ...(exists
      ? [
          commandStep('cp', '-RP', '--remove-destination', `${LIB_DIR}/.`, LIBEXEC_DIR),
          commandStep('rm', '-rf', LIB_DIR),
        ]
      : []),
    ...(danglingTarget === undefined ? [commandStep('ln', '-s', target, LIB_DIR)] : []),
  ]
}

/** Whether SELinux is on, and LIB_DIR is a plain directory of Piko's that no service uses. */
function isMislabeledLeftover(machine: Machine): boolean {
  return (
    machine.stat('/sys/fs/selinux/enforce') !== undefined &&
    machine.lstat?.(LIB_DIR)?.target === undefined &&
    machine.stat(LIB_DIR)?.dev === machine.stat(dirname(LIB_DIR))?.dev &&
    machine.list(LIB_DIR).every((name) => INSTALLED_NAME.test(name)) &&
    findUntrustedEntry(LIB_DIR, machine) === undefined &&
    findProgramUser(machine) === undefined
  )
}

/** Whether services can reach LIBEXEC_DIR, and it is no less protected than LIB_DIR. */
function isLibexecUsable(machine: Machine): boolean {
  const { S_IFMT, S_IFDIR } = constants
  const isBlocked = [dirname(LIBEXEC_DIR), LIBEXEC_DIR].some(
    (path) =>
      machine.lstat?.(path) !== undefined && ((machine.stat(path)?.mode ?? 0) & S_IFMT) !== S_IFDIR,
  )
  const untrustedEntry = findUntrustedEntry(LIBEXEC_DIR, machine)
  return (
    !isBlocked &&
    isVisibleToServices(join(machine.realPath(LIBEXEC_DIR), 'piko'), machine) &&
    [undefined, findUntrustedEntry(dirname(LIB_DIR), machine)].includes(untrustedEntry)
  )
}

/**
 * Finds a unit or drop-in that may run one of the installed programs, and returns its path. Skips
 * the units for updates and probation, which are removed with their agents.
 */
export function findProgramUser(machine: Machine, ignoredUnit?: string): string | undefined {
  const listPaths = (directory: string): string[] =>
    machine.list(directory).map((name) => join(directory, name))
  const isIgnored = (path: string): boolean =>
    relative(UNIT_DIR, path) === ignoredUnit ||
    (path.endsWith('.d') && basename(path, '.d') === ignoredUnit) ||
    /^piko-(update|probation)@/.test(basename(path))
  return UNIT_DIRS.flatMap(listPaths)
    .filter((path) => /\.service(\.d)?$/.test(path) && !isIgnored(path))
    .flatMap((path) => (path.endsWith('.d') ? listPaths(path) : path))
    .find((path) => {
      const text = String(machine.read(path) ?? '')
      const namesPath = [LIB_DIR, LIBEXEC_DIR, PROGRAM_PATH].some((name) => text.includes(name))
      return namesPath || /^\s*Exec\w+\s*=.*\bpiko(?<![\w./]piko)\s/m.test(text)
    })
}
