import { dirname, join, resolve } from 'node:path'
import { UsageError } from '../usage.ts'
import { command, type Machine, type Step } from './machine.ts'

/**
 * Lets a service use a configuration where it lies, so that there is only one file to edit.
 *
 *     the configuration's folder    is mounted into the service; its group may read the folder
 *                                   and the files in it that the settings name
 *     files elsewhere               keep their permissions
 *     state_dir                     belongs to the service's user
 *
 * The service sees nothing else of a home folder, and no folder above these is opened.
 */
export interface ServiceFiles {
  readonly user: string
  /** Relative paths begin here. */
  readonly cwd: string
  readonly configFile: string | undefined
  /** The files that the configuration file names. */
  readonly named: readonly string[]
  readonly stateDir: string
  /** False if systemd makes `stateDir`, or if the service has none. */
  readonly ownsStateDir: boolean
}

export interface FileAccess {
  readonly steps: readonly Step[]
  /** The steps give files to the service's user, so the service must not run meanwhile. */
  readonly changesOwners: boolean
  /** The service sees a replaced configuration file only after a restart. */
  readonly isConfigAlone: boolean
  /** Lines for the unit. */
  readonly directives: readonly string[]
  /** What the operator has to know. */
  readonly notes: readonly string[]
}

/** The files of `piko init` with which tokens are made, or the node is changed. */
const OPERATOR_FILES = ['signing.pem', 'admin.pem', 'admin.token']
/** A folder with one of these, or with nothing, is a state_dir and not somebody else's folder. */
const STATE_FILE = /^(records\.(json|log)|members\.json|usage|agent\.key|owner\..+)$/
/** Folders that hold much besides Piko's files. */
const SHARED = /^(\/[^/]*|\/home\/[^/]+|\/var\/(tmp|lib)|\/usr\/local(\/etc)?)$/

/** Whether ProtectHome or PrivateTmp hides a path from the service. */
export function isHidden(path: string): boolean {
  return /^\/(root|home|run\/user|tmp|var\/tmp)(\/|$)/.test(path)
}

/** The highest folder above a path that other users cannot enter. */
export function closedFolderAbove(path: string, machine: Machine): string | undefined {
  return foldersAbove(path).find((folder) => ((machine.stat(folder)?.mode ?? 1) & 0o001) === 0)
}

export function fileAccess(files: ServiceFiles, machine: Machine): FileAccess {
  const { user, cwd, configFile, ownsStateDir } = files
  const state = files.stateDir === '' ? undefined : machine.real(resolve(cwd, files.stateDir))
  const all = configFile === undefined ? [] : [configFile, ...files.named]
  const [config] = all.map((path) => machine.real(resolve(cwd, path)))
  // The service decides where a link in its state leads, so root must not act on such a path.
  const isOfService = (path: string): boolean =>
    foldersAbove(path).some((folder) => isWithin(machine.real(folder), state))
  const paths = all.map((path) => resolve(cwd, path)).filter((path) => !isOfService(path))
  const read = [...new Set(paths.map((path) => machine.real(path)))].filter(
    (path) => machine.stat(path) !== undefined,
  )
  const folder = config && dirname(config)
  const own = folder !== undefined && !SHARED.test(folder) ? folder : undefined
  const beside = read.filter((path) => dirname(path) === folder || isWithin(path, own))
  const written = ownsStateDir && state !== undefined ? [state] : []
  for (const path of written) checkStateDir(path, config, machine)

  const folders = [...beside, ...written].flatMap(foldersAbove).filter((up) => isWithin(up, own))
  const { steps, notes } = grants({ user, folders: [...new Set(folders)], beside, read }, machine)
  const covers = [...(own === undefined ? [] : [own]), ...written]
    .filter((path) => !isHidden(path) && (path === own || !isWithin(path, own)))
    .flatMap((path) => closedFolderAbove(path, machine) ?? [])
  const isOutOfSight = (path: string): boolean =>
    isHidden(path) || covers.some((cover) => isWithin(path, cover))
  const singles = read.filter((path) => isOutOfSight(path) && !isWithin(path, own))
  const shown = [...(own !== undefined && isOutOfSight(own) ? [own] : []), ...singles]
  const withheld = OPERATOR_FILES.flatMap((name) => (own === undefined ? [] : [join(own, name)]))
    .filter((path) => machine.stat(path) !== undefined && !read.includes(path))
    .map((path) => `InaccessiblePaths="-${unitPath(path)}"`)
  const isRelative = [...files.named, files.stateDir].some((path) => /^[^/]/.test(path))
  const uid = idOf(user, '/etc/passwd', machine)
  const foreign = written.filter((path) =>
    ['', ...machine.list(path)].some((name) => machine.stat(join(path, name))?.uid !== uid),
  )
  return {
    changesOwners: foreign.length > 0,
    isConfigAlone: config !== undefined && singles.includes(config),
    steps: [
      ...steps,
      ...foreign.flatMap((path) => [
        command('mkdir', '-p', '-m', '700', path),
        // With -P and -h, chown follows no link that the service has left in its folder.
        command('chown', '-R', '-P', '-h', `${user}:${user}`, path),
      ]),
    ],
    directives: [
      ...(isRelative ? [`WorkingDirectory=${unitPath(cwd)}/`] : []),
      ...[...new Set(covers)].map((path) => `TemporaryFileSystem="${unitPath(path)}:ro"`),
      ...shown.map((path) => `BindReadOnlyPaths="-${unitPath(path)}"`),
      ...written.map((path) => `BindPaths="${unitPath(path)}"`),
      ...withheld,
    ],
    notes: [
      ...notes,
      ...singles.map((path) => `${path} is mounted alone: restart the service when it has changed`),
    ],
  }
}

interface Wanted {
  readonly user: string
  readonly folders: readonly string[]
  /** The files whose permissions may be changed, among all that are `read`. */
  readonly beside: readonly string[]
  readonly read: readonly string[]
}

/** Gives files to the service's group, unless that takes them from another group. */
function grants({ user, folders, beside, read }: Wanted, machine: Machine) {
  const ownGid = idOf(user, '/etc/group', machine)
  const steps: Step[] = []
  const notes: string[] = []
  for (const path of [...folders, ...read]) {
    const stat = machine.stat(path)
    const isFolder = folders.includes(path)
    if (stat === undefined || (stat.mode & (isFolder ? 0o001 : 0o004)) !== 0) continue
    const isFree = (stat.mode & 0o070) === 0 || [0, stat.uid, ownGid].includes(stat.gid)
    if (isFree && (isFolder || beside.includes(path))) {
      // With setgid, a file keeps the group when an editor replaces it.
      const mode = isFolder ? 'g=rxs' : (stat.mode & 0o100) === 0 ? 'g=r' : 'g=rx'
      steps.push(command('chgrp', '-h', user, path), command('chmod', mode, path))
    } else if (stat.gid !== ownGid) {
      notes.push(`${path} keeps its permissions: see that the user ${user} can read it`)
    }
  }
  return { steps, notes }
}

/** The number of a user or a group; NaN if the file has none of that name. */
function idOf(name: string, file: string, machine: Machine): number {
  const lines = String(machine.read(file) ?? '').split('\n')
  return Number(lines.find((line) => line.startsWith(`${name}:`))?.split(':')[2])
}

function checkStateDir(state: string, config: string | undefined, machine: Machine): void {
  const names = machine.list(state).filter((name) => name !== 'lost+found')
  const isOwn =
    (names.length === 0 || names.some((name) => STATE_FILE.test(name))) &&
    !names.some((name) => OPERATOR_FILES.includes(name)) &&
    !(config !== undefined && isWithin(config, state))
  if (isOwn) return
  throw new UsageError(
    `state_dir ${state} holds other files than Piko's state, and the service would own them; ` +
      'give it a folder of its own',
  )
}

/** A path in a directive. systemd has no escapes there that all of its versions read alike. */
function unitPath(path: string): string {
  if (!/[\p{Cc}:"\\]/u.test(path)) return path.replaceAll('%', '%%')
  throw new UsageError(
    `a unit cannot name ${JSON.stringify(path)}; use a path without control characters, ` +
      'colons, double quotes and backslashes',
  )
}

/** `/a/b/c` has `/a` and `/a/b`. */
function foldersAbove(path: string): string[] {
  const parent = dirname(path)
  return parent === '/' ? [] : [...foldersAbove(parent), parent]
}

function isWithin(path: string, folder: string | undefined): boolean {
  return folder !== undefined && (path === folder || path.startsWith(`${folder}/`))
}
