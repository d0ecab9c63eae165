import { dirname, join, resolve } from 'node:path'
import { UsageError } from '#io/command/usage.ts'
import { commandStep, type Machine, type Step } from './machine.ts'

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
  /** The files that the service reads in place. */
  readonly referencedFiles: readonly string[]
  /** The Unix sockets that the service connects to. */
  readonly unixSockets: readonly string[]
  readonly stateDir: string
  /**
   * Whether `piko install` must create `stateDir` and give it to the service's user. False if
   * systemd creates it, or if the service has no state directory.
   */
  readonly ownsStateDir: boolean
}

export interface FileAccess {
  readonly steps: readonly Step[]
  /** Whether the steps change file ownership, in which case the service must be stopped first. */
  readonly changesOwners: boolean
  /** The steps that return the state directory to its previous owner. */
  readonly restoreOwners: readonly Step[]
  /**
   * Whether the configuration file is bind-mounted as a single file, without its directory. If the
   * file is replaced, the service sees the new file only after a restart.
   */
  readonly isConfigFileMounted: boolean
  /** Directives to add to the unit file. */
  readonly directives: readonly string[]
  /** Notes to print for the operator. */
  readonly notes: readonly string[]
}

/**
 * Files created by `piko init` that can sign tokens or administer the node. They are hidden from
 * the service.
 */
const OPERATOR_FILES = ['signing.pem', 'admin.pem', 'admin.token']
/**
 * Matches the names of Piko's state files. A non-empty directory is only accepted as a state_dir if
 * it contains one of them.
 */
const STATE_FILE_PATTERN = /^(records\.(json|log)|members\.json|usage|agent\.key|owner\..+)$/
/**
 * Matches general-purpose directories, such as /etc or a home directory, that are not dedicated to
 * Piko.
 */
const SHARED_DIRECTORIES = /^(\/[^/]*|\/home\/[^/]+|\/var\/(tmp|lib)|\/usr\/local(\/etc)?)$/

/** Match directories whose content root runs or trusts, and which may be empty. */
const SYSTEM_DIRECTORIES = [
  /^(\/usr(\/local)?|\/var\/usrlocal)?\/(s?bin|lib(64|exec)?)$/,
  /^(\/etc|\/run|(\/usr(\/local)?)?\/lib)\/(systemd|cron\.\w+|(?!piko)[^/]+\.d)(\/|$)/,
  /^(\/usr\/local|\/var\/usrlocal)\/lib(exec)?\/piko($|\/piko-)|^\/var\/lib\/piko-update-/,
]

/** Whether ProtectHome or PrivateTmp hides a path from the service. */
function isHiddenBySandbox(path: string): boolean {
  return /^\/(root|home|run\/user|tmp|var\/tmp)(\/|$)/.test(path)
}

/** Returns the topmost ancestor of a path that other users cannot traverse. */
function findPrivateAncestor(path: string, machine: Machine): string | undefined {
  return getAncestors(path).find(
    (directory) => ((machine.stat(directory)?.mode ?? 1) & 0o001) === 0,
  )
}

export function isVisibleToServices(path: string, machine: Machine): boolean {
  return !isHiddenBySandbox(path) && findPrivateAncestor(path, machine) === undefined
}

/** Whether the user owns the directory and all of its direct entries. */
function isOwnedBy(user: string, path: string, machine: Machine): boolean {
  const uid = lookUpId(user, '/etc/passwd', machine)
  return ['', ...machine.list(path)].every((name) => machine.stat(join(path, name))?.uid === uid)
}

function planChown(user: string, path: string): FileAccess['steps'] {
  return [
    commandStep('mkdir', '-p', '-m', '700', path),
    // -P and -h stop chown from following symlinks that the service left in its directory.
    commandStep('chown', '-R', '-P', '-h', `${user}:${user}`, path),
  ]
}

function planOwnerRestore(path: string, machine: Machine): FileAccess['steps'] {
  const stat = machine.stat(path)
  return stat ? [commandStep('chown', '-R', '-P', '-h', `${stat.uid}:${stat.gid}`, path)] : []
}

export function planFileAccess(files: ServiceFiles, machine: Machine): FileAccess {
  const { user, cwd, configFile, ownsStateDir } = files
  const stateDirPath =
    files.stateDir === '' ? undefined : machine.realPath(resolve(cwd, files.stateDir))
  const allFiles = [configFile ?? [], files.referencedFiles].flat()
  const config = configFile && machine.realPath(resolve(cwd, configFile))
  // The service could plant symlinks to any file in its state directory, so the installer, which
  // runs as root, must not follow paths in that directory.
  const isInStateDir = (path: string): boolean =>
    getAncestors(path).some((directory) => isWithin(machine.realPath(directory), stateDirPath))
  const paths = allFiles.map((path) => resolve(cwd, path)).filter((path) => !isInStateDir(path))
  const readPaths = [...new Set(paths.map((path) => machine.realPath(path)))].filter(
    (path) => machine.stat(path) !== undefined,
  )
  const directory = config && dirname(config)
  const dedicatedDir =
    directory !== undefined && !SHARED_DIRECTORIES.test(directory) ? directory : undefined
  const adjustablePaths = readPaths.filter(
    (path) => dirname(path) === directory || isWithin(path, dedicatedDir),
  )
  const writablePaths = ownsStateDir && stateDirPath !== undefined ? [stateDirPath] : []
  for (const path of writablePaths) checkStateDir(path, config, machine)

  const directories = [...adjustablePaths, ...writablePaths]
    .flatMap(getAncestors)
    .filter((ancestor) => isWithin(ancestor, dedicatedDir))
  const { steps, notes } = planGroupAccess(
    { user, directories: [...new Set(directories)], adjustablePaths, readPaths },
    machine,
  )
  const sockets = planSocketAccess(files, machine)
  const isHidden = (path: string): boolean =>
    isHiddenBySandbox(path) && !sockets.mounts.some((mount) => isWithin(path, mount))
  const tmpfsMounts = [...(dedicatedDir === undefined ? [] : [dedicatedDir]), ...writablePaths]
    .filter((path) => !isHidden(path) && (path === dedicatedDir || !isWithin(path, dedicatedDir)))
    .flatMap((path) => findPrivateAncestor(path, machine) ?? [])
  // Newer systemd versions give ProtectHome's tmpfs on /root mode 700. This one replaces it.
  if ([...readPaths, ...writablePaths].some((path) => isWithin(path, '/root')))
    tmpfsMounts.push('/root')
  const needsBindMount = (path: string): boolean =>
    isHidden(path) || tmpfsMounts.some((mount) => isWithin(path, mount))
  const singleFileMounts = readPaths.filter(
    (path) => needsBindMount(path) && !isWithin(path, dedicatedDir),
  )
  const readOnlyMounts = [
    ...(dedicatedDir !== undefined && needsBindMount(dedicatedDir) ? [dedicatedDir] : []),
    ...singleFileMounts,
    ...sockets.mounts,
  ]
  const hasRelativePaths = [...files.referencedFiles, files.stateDir].some((path) =>
    /^[^/]/.test(path),
  )
  const pathsToChown = writablePaths.filter((path) => !isOwnedBy(user, path, machine))
  return {
    changesOwners: pathsToChown.length > 0,
    restoreOwners: pathsToChown.flatMap((path) => planOwnerRestore(path, machine)),
    isConfigFileMounted: config !== undefined && singleFileMounts.includes(config),
    steps: [...steps, ...pathsToChown.flatMap((path) => planChown(user, path))],
    directives: [
      ...(hasRelativePaths ? [`WorkingDirectory=${escapeUnitPath(cwd)}/`] : []),
      ...new Set(tmpfsMounts.map((path) => `TemporaryFileSystem="${escapeUnitPath(path)}:ro"`)),
      ...readOnlyMounts.map((path) => `BindReadOnlyPaths="-${escapeUnitPath(path)}"`),
      ...writablePaths.map((path) => `BindPaths="${escapeUnitPath(path)}"`),
      ...(dedicatedDir === undefined ? [] : hideOperatorFiles(dedicatedDir, readPaths, machine)),
    ],
    notes: [
      ...notes,
      ...sockets.notes,
      ...singleFileMounts.map(formatMountNote),
      ...getApostropheNotes([...readOnlyMounts, ...writablePaths]),
    ],
  }
}

/** Returns the directives that hide the operator's files, unless the settings reference them. */
function hideOperatorFiles(dir: string, readPaths: readonly string[], machine: Machine): string[] {
  return OPERATOR_FILES.map((name) => join(dir, name))
    .filter((path) => machine.stat(path) !== undefined && !readPaths.includes(path))
    .map((path) => `InaccessiblePaths="-${escapeUnitPath(path)}"`)
}

/**
 * Plans access to Unix sockets. A bind mount of a socket or of its directory goes stale when the
 * socket's server recreates it, so the whole temporary directory is mounted, read-only.
 */
function planSocketAccess({ user, unixSockets }: ServiceFiles, machine: Machine) {
  const paths = [...new Set(unixSockets.flatMap((path) => [path, machine.realPath(path)]))]
  const mounts = ['/tmp', '/var/tmp'].filter((mount) => paths.some((path) => isWithin(path, mount)))
  const notes = paths.flatMap((path) => {
    if (isHiddenBySandbox(path) && !mounts.some((mount) => isWithin(path, mount)))
      return `the service cannot see users' directories: move ${path} to /run or /tmp`
    const isWritable = ((machine.stat(path)?.mode ?? 0) & 0o002) !== 0
    if (isWritable && findPrivateAncestor(path, machine) === undefined) return []
    return `make sure that user ${user} can write to the socket ${path}`
  })
  return { mounts, notes }
}

/** Only a note, because these paths work with older versions. */
function getApostropheNotes(mounts: readonly string[]): string[] {
  const path = mounts.find((mount) => mount.includes("'"))
  if (path === undefined) return []
  return [`systemd 257 cannot mount a path with an apostrophe: if the start fails, rename ${path}`]
}

function formatMountNote(path: string): string {
  return `${path} is mounted as a single file: restart the service after changing it`
}

interface AccessRequest {
  readonly user: string
  readonly directories: readonly string[]
  /** The subset of `readPaths` whose permissions may be changed. */
  readonly adjustablePaths: readonly string[]
  readonly readPaths: readonly string[]
}

/**
 * Plans read access for the service's group, unless that would take access away from another group.
 */
function planGroupAccess(
  { user, directories, adjustablePaths, readPaths }: AccessRequest,
  machine: Machine,
) {
  const serviceGid = lookUpId(user, '/etc/group', machine)
  const steps: Step[] = []
  const notes: string[] = []
  for (const path of [...directories, ...readPaths]) {
    const stat = machine.stat(path)
    const isDirectory = directories.includes(path)
    if (stat === undefined || (stat.mode & (isDirectory ? 0o001 : 0o004)) !== 0) continue
    const canChangeGroup = (stat.mode & 0o070) === 0 || [0, stat.uid, serviceGid].includes(stat.gid)
    if (canChangeGroup && (isDirectory || adjustablePaths.includes(path))) {
      // With setgid on the directory, a file keeps its group when an editor replaces it.
      const mode = isDirectory ? 'g=rxs' : (stat.mode & 0o100) === 0 ? 'g=r' : 'g=rx'
      steps.push(commandStep('chgrp', '-h', user, path), commandStep('chmod', mode, path))
    } else if (stat.gid !== serviceGid) {
      notes.push(
        `the permissions of ${path} were not changed: make sure that user ${user} can read it`,
      )
    }
  }
  return { steps, notes }
}

/**
 * Looks up a uid or gid by name in /etc/passwd or /etc/group. Returns NaN if there is no such
 * entry.
 */
export function lookUpId(name: string, file: string, machine: Machine): number {
  const lines = String(machine.read(file) ?? '').split('\n')
  return Number(lines.find((line) => line.startsWith(`${name}:`))?.split(':')[2])
}

function checkStateDir(state: string, config: string | undefined, machine: Machine): void {
  if (SYSTEM_DIRECTORIES.some((pattern) => pattern.test(state)))
    throw new UsageError(`state_dir ${state} is a system directory; use a dedicated directory`)
  const names = machine.list(state).filter((name) => name !== 'lost+found')
  const isDedicated =
    (names.length === 0 || names.some((name) => STATE_FILE_PATTERN.test(name))) &&
    !names.some((name) => OPERATOR_FILES.includes(name)) &&
    !(config !== undefined && isWithin(config, state))
  if (isDedicated) return
  throw new UsageError(
    `state_dir ${state} contains files other than Piko's state, and the service would take ` +
      'ownership of them; use a dedicated directory',
  )
}

/**
 * Escapes a path for a unit directive. Rejects special characters, because systemd versions
 * disagree on how to escape them there.
 */
function escapeUnitPath(path: string): string {
  if (!/[\p{Cc}:"\\]/u.test(path)) return path.replaceAll('%', '%%')
  throw new UsageError(
    `a systemd unit cannot refer to ${JSON.stringify(path)}; use a path without control ` +
      'characters, colons, double quotes or backslashes',
  )
}

/** Returns the ancestors of a path, excluding the root: `/a/b/c` gives `/a` and `/a/b`. */
function getAncestors(path: string): string[] {
  const parent = dirname(path)
  return parent === '/' ? [] : [...getAncestors(parent), parent]
}

function isWithin(path: string, directory: string | undefined): boolean {
  return directory !== undefined && (path === directory || path.startsWith(`${directory}/`))
}
