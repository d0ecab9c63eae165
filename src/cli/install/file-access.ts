import { dirname, join, resolve } from 'node:path'
import { UsageError } from '../usage.ts'
import { command, type Machine, type Step } from './machine.ts'

/**
 * The files a service needs. The service uses its configuration in place, so that there is only one
 * copy to edit.
 *
 *     configuration directory    mounted into the service; the service's group can read the
 *                                directory and the files in it that the settings reference
 *     files elsewhere            keep their permissions
 *     state_dir                  owned by the service's user
 *
 * The rest of a home directory stays hidden from the service, and the permissions of parent
 * directories are never changed.
 */
export interface ServiceFiles {
  readonly user: string
  /** The base directory for relative paths. */
  readonly cwd: string
  readonly configFile: string | undefined
  /** The files referenced by the configuration file. */
  readonly named: readonly string[]
  readonly stateDir: string
  /** False if systemd creates `stateDir`, or if the service has none. */
  readonly ownsStateDir: boolean
}

export interface FileAccess {
  readonly steps: readonly Step[]
  /** Whether the steps change file ownership, in which case the service must be stopped first. */
  readonly changesOwners: boolean
  /**
   * Whether the configuration file is bind-mounted by itself, so that the service only sees a
   * replaced file after a restart.
   */
  readonly isConfigAlone: boolean
  /** Directives to add to the unit file. */
  readonly directives: readonly string[]
  /** Notes to print for the operator. */
  readonly notes: readonly string[]
}

/**
 * Files from `piko init` that can sign tokens or administer the node. They are hidden from the
 * service.
 */
const OPERATOR_FILES = ['signing.pem', 'admin.pem', 'admin.token']
/**
 * A directory that is empty or contains one of these files is a state_dir rather than an unrelated
 * directory.
 */
const STATE_FILE = /^(records\.(json|log)|members\.json|usage|agent\.key|owner\..+)$/
/** Matches directories that are shared with much more than Piko. */
const SHARED = /^(\/[^/]*|\/home\/[^/]+|\/var\/(tmp|lib)|\/usr\/local(\/etc)?)$/

/** Whether ProtectHome or PrivateTmp hides a path from the service. */
export function isHidden(path: string): boolean {
  return /^\/(root|home|run\/user|tmp|var\/tmp)(\/|$)/.test(path)
}

/** Returns the topmost ancestor of a path that other users cannot traverse. */
export function closedFolderAbove(path: string, machine: Machine): string | undefined {
  return foldersAbove(path).find((folder) => ((machine.stat(folder)?.mode ?? 1) & 0o001) === 0)
}

export function fileAccess(files: ServiceFiles, machine: Machine): FileAccess {
  const { user, cwd, configFile, ownsStateDir } = files
  const state = files.stateDir === '' ? undefined : machine.real(resolve(cwd, files.stateDir))
  const all = configFile === undefined ? [] : [configFile, ...files.named]
  const [config] = all.map((path) => machine.real(resolve(cwd, path)))
  // The service controls symlinks in its state directory, so root must not act on paths inside it.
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
        // -P and -h stop chown from following symlinks that the service left in its directory.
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
      ...singles.map((path) => `${path} is mounted as a single file: restart the service after changing it`),
    ],
  }
}

interface Wanted {
  readonly user: string
  readonly folders: readonly string[]
  /** The subset of `readPaths` whose permissions may be changed. */
  readonly beside: readonly string[]
  readonly read: readonly string[]
}

/**
 * Plans read access for the service's group, unless that would take access away from another group.
 */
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
      // With setgid on the directory, a file keeps its group when an editor replaces it.
      const mode = isFolder ? 'g=rxs' : (stat.mode & 0o100) === 0 ? 'g=r' : 'g=rx'
      steps.push(command('chgrp', '-h', user, path), command('chmod', mode, path))
    } else if (stat.gid !== ownGid) {
      notes.push(`${path} keeps its permissions: make sure that the user ${user} can read it`)
    }
  }
  return { steps, notes }
}

/**
 * Looks up a uid or gid by name in /etc/passwd or /etc/group. Returns NaN if there is no such
 * entry.
 */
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
    `state_dir ${state} contains files other than Piko's state, and the service would take ` +
      'ownership of them; use a dedicated directory',
  )
}

/**
 * Escapes a path for a unit directive. Rejects special characters, because systemd versions
 * disagree on how to escape them there.
 */
function unitPath(path: string): string {
  if (!/[\p{Cc}:"\\]/u.test(path)) return path.replaceAll('%', '%%')
  throw new UsageError(
    `a unit cannot refer to ${JSON.stringify(path)}; use a path without control characters, ` +
      'colons, double quotes or backslashes',
  )
}

/** Returns the ancestors of a path, excluding the root: `/a/b/c` gives `/a` and `/a/b`. */
function foldersAbove(path: string): string[] {
  const parent = dirname(path)
  return parent === '/' ? [] : [...foldersAbove(parent), parent]
}

function isWithin(path: string, folder: string | undefined): boolean {
  return folder !== undefined && (path === folder || path.startsWith(`${folder}/`))
}
