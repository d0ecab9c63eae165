import { dirname, join } from 'node:path'
import { UsageError } from '#io/command/usage.ts'
import { isVisibleToServices } from './file-access.ts'
import { getSlots } from './installation.ts'
import { commandStep, type Machine, type Step } from './machine.ts'
import { findProgramUser, planProgramDirectory } from './program-directory.ts'
import type { ServiceNames } from './service-names.ts'
import { findUntrustedEntry } from './trusted-files.ts'
import { LIB_DIR, PROGRAM_PATH, UNIT_DIR } from './unit-file.ts'

/** The paths at which an update replaces Node in place. */
const SYSTEM_NODES = ['/usr/bin/node', '/usr/local/bin/node']

const SHARED_NODE = join(LIB_DIR, 'node')
const SHARED_BUNDLE = join(LIB_DIR, 'piko')
/** Takes the bundle's place at PROGRAM_PATH if the bundle's shebang would not find Node. */
const LAUNCHER = `#!/bin/sh\nexec ${SHARED_NODE} ${SHARED_BUNDLE} "$@"\n`
const WRITE_LAUNCHER: Step = { file: PROGRAM_PATH, content: LAUNCHER, mode: 0o755, isSecret: false }

/** The files of the running program. `node` is undefined for a standalone executable. */
export interface ProgramFiles {
  readonly file: string
  readonly node: string | undefined
}

/** Plans a service's own copy of the program, which neither npm nor other services change. */
export function planProgramCopy(
  { file, node }: ProgramFiles,
  programDir: string,
  machine: Machine,
): Step[] {
  const steps = [
    ...planProgramDirectory(machine),
    commandStep('mkdir', '-p', '-m', '755', programDir),
    ...planCopy(file, join(programDir, 'piko')),
  ]
  if (node === undefined) return steps
  const target = join(programDir, 'node')
  const linkTarget = findNodeLinkTarget(node, machine)
  return [
    ...steps,
    ...(linkTarget === undefined
      ? planCopy(node, target)
      : [commandStep('ln', '-s', linkTarget, target)]),
  ]
}

/**
 * Plans the update of /usr/local/bin/piko, which operators and units without a slot run. For a
 * global npm package, it becomes a symlink: a copy comes first in PATH and hides npm's upgrades.
 */
export function planSharedProgram(
  { file, node }: ProgramFiles,
  { programDir, unit }: Readonly<Record<'programDir' | 'unit', string>>,
  machine: Machine,
): { readonly steps: readonly Step[]; readonly notes: readonly string[] } {
  const steps = node === undefined ? [] : [planSharedNode(programDir)]
  const dependentUnit = findDependentUnit(unit, machine)
  const isReadable = dependentUnit === undefined || isVisibleToServices(file, machine)
  if (isReadable && machine.realPath(PROGRAM_PATH) === file) return { steps, notes: [] }
  const needsLauncher = node !== undefined && findSystemNode(node, machine) === undefined
  // A link in root's PATH would give root to whoever can write to its target.
  const canLink = isReadable && findUntrustedEntry(file, machine) === undefined
  const isFromNpm = file.includes('/lib/node_modules/')
  const path = needsLauncher ? SHARED_BUNDLE : PROGRAM_PATH
  const reason = isReadable
    ? `users other than root can change ${file}; run that file to install an upgrade`
    : `${dependentUnit} runs it and cannot read ${file}; run piko install for that service too`
  const note = `${PROGRAM_PATH} is a copy that npm does not upgrade, because ${reason}`
  return {
    steps: [
      ...steps,
      commandStep('mkdir', '-p', dirname(PROGRAM_PATH)),
      ...(isFromNpm && canLink
        ? planReplace(path, file, planSymlink)
        : planReplace(path, join(programDir, 'piko'), planCopy)),
      ...(needsLauncher ? [WRITE_LAUNCHER] : []),
    ],
    notes: isFromNpm && !canLink ? [note] : [],
  }
}

/**
 * Plans replacing /usr/local/bin/piko with a slot's upgraded program, unless npm manages that
 * command or another service runs it.
 */
export function planSharedUpgrade(names: ServiceNames, machine: Machine): Step[] {
  const { unit } = names
  const {
    active: { programDir },
    next: replaced,
  } = getSlots(names, machine)
  const head = machine.read(PROGRAM_PATH)?.toString('latin1', 0, LAUNCHER.length) ?? ''
  const path = head === LAUNCHER ? SHARED_BUNDLE : PROGRAM_PATH
  const isSymlink = machine.realPath(path) !== join(machine.realPath(dirname(path)), 'piko')
  const isBundle = machine.stat(join(programDir, 'node')) !== undefined
  const isSameKind = isBundle === head.startsWith('#!')
  if (isSymlink || !isSameKind || findDependentUnit(unit, machine) !== undefined) return []
  const [sharedNode, oldNode, newNode] = [LIB_DIR, replaced.programDir, programDir].map(
    (directory) => machine.stat(join(directory, 'node'))?.ino,
  )
  const followsNode = sharedNode === oldNode && sharedNode !== newNode
  return [
    ...(followsNode ? [planSharedNode(programDir)] : []),
    ...planReplace(path, join(programDir, 'piko'), planCopy),
  ]
}

/**
 * Lists the files to remove with a service: the installer's copy of Node.js, and the command that
 * needs it. The list is empty if Node.js is the system's, or if another unit may use either.
 */
export function listUnusedRuntime(unit: string, machine: Machine): string[] {
  const isCopy =
    machine.stat(SHARED_NODE) !== undefined && machine.lstat?.(SHARED_NODE)?.target === undefined
  if (!isCopy || findProgramUser(machine, unit) !== undefined) return []
  const hasLauncher = machine.read(PROGRAM_PATH)?.equals(Buffer.from(LAUNCHER)) === true
  return [...(hasLauncher ? [PROGRAM_PATH] : []), SHARED_BUNDLE, SHARED_NODE]
}

/** Finds another service that runs PROGRAM_PATH. */
function findDependentUnit(unit: string, machine: Machine): string | undefined {
  return machine
    .list(UNIT_DIR)
    .filter((name) => name !== unit && name.endsWith('.service'))
    .find((name) => machine.read(join(UNIT_DIR, name))?.includes(PROGRAM_PATH))
}

/**
 * Plans an executable copy, which inherits the SELinux label of its directory. `install` would look
 * up the label by the path as written, and so label a file behind LIB_DIR as a library.
 */
function planCopy(source: string, path: string): Step[] {
  return [
    commandStep('cp', '--remove-destination', source, path),
    commandStep('chmod', '755', path),
  ]
}

/** Unlike `mv`, `ln -f` succeeds if both names are already links to the same file. */
function planSharedNode(programDir: string): Step {
  return commandStep('ln', '-f', join(programDir, 'node'), SHARED_NODE)
}

function planSymlink(source: string, path: string): Step[] {
  return [commandStep('ln', '-sf', source, path)]
}

/** Replaces a file atomically with a copy of `source`, or a link to it. */
function planReplace(path: string, source: string, planCreate: typeof planCopy): Step[] {
  return [
    ...planCreate(source, `${path}.new`),
    commandStep('sync', '-f', dirname(path)),
    commandStep('mv', '-f', `${path}.new`, path),
  ]
}

/** Returns the system-wide path of a Node binary, or undefined if it is installed elsewhere. */
function findSystemNode(node: string, machine: Machine): string | undefined {
  if (!isSafeForServices(node, machine)) return undefined
  // Fedora's /usr/bin/node is a symlink to a versioned name, such as /usr/bin/node-22.
  return SYSTEM_NODES.find(
    (path) => machine.realPath(path) === node && dirname(path) === dirname(node),
  )
}

/**
 * Returns the path through which a service can link to the running Node, or undefined if the
 * service needs a copy. Version managers and snapd delete old versions, so a copy is the default.
 * Throws if neither would work.
 */
function findNodeLinkTarget(node: string, machine: Machine): string | undefined {
  const libraries = listNonSystemLibraries(machine)
  // A copy would not find libraries by their path relative to the binary.
  const hasOwnLibraries = libraries.some((path) => path.startsWith(`${dirname(dirname(node))}/`))
  const unsafePath = [...libraries, ...(hasOwnLibraries ? [node] : [])].find(
    (path) => !isSafeForServices(path, machine),
  )
  if (unsafePath !== undefined) {
    throw new UsageError(
      `a service cannot use this Node, because it needs ${unsafePath}, which is private or ` +
        'writable by users other than root; use Node from your distribution, nodejs.org or nvm',
    )
  }
  const stablePath = node.replace(/(?<=\/snap\/[^/]+\/)x?\d+(?=\/)/, 'current')
  return findSystemNode(node, machine) ?? (hasOwnLibraries ? stablePath : undefined)
}

/** Lists the shared libraries that this process has loaded from outside /lib and /usr/lib. */
function listNonSystemLibraries(machine: Machine): string[] {
  const paths = String(machine.read('/proc/self/maps') ?? '').match(/\/.*\.so[.\d]*$/gm) ?? []
  return paths.filter((path) => !/^(\/usr)?\/lib(64)?\//.test(path))
}

function isSafeForServices(path: string, machine: Machine): boolean {
  return isVisibleToServices(path, machine) && findUntrustedEntry(path, machine) === undefined
}
