import { createHash } from 'node:crypto'
import { dirname, join } from 'node:path'
import { UsageError } from '../usage.ts'
import {
  findPrivateAncestor,
  type FileAccess,
  planFileAccess,
  isHiddenBySandbox,
} from './file-access.ts'
import { commandStep, type Machine, type Step } from './machine.ts'
import {
  quoteExecArgument,
  INSTALL_MARKER,
  NODE_DIR,
  PROGRAM_PATH,
  generateUnitFile,
} from './unit-file.ts'

export const UNIT_DIR = '/etc/systemd/system'

/** The names and paths of one service. They match the units in deploy/systemd. */
export interface ServiceNames {
  readonly program: 'server' | 'agent'
  readonly description: string
  readonly unit: string
  readonly user: string
  /** The directory for private copies of secrets and of files named by flags. */
  readonly privateDir: string
  /** The directory under /var/lib that systemd creates if the settings have no state_dir. */
  readonly stateDirName: string
}

export const SERVER_SERVICE_NAMES: ServiceNames = {
  program: 'server',
  description: 'Piko node',
  unit: 'piko-server.service',
  user: 'piko-server',
  privateDir: '/etc/piko-server.d',
  stateDirName: 'piko',
}

const USER_NAME_LENGTH_MAX = 31

export function getAgentServiceNames(name: string): ServiceNames {
  if (!/^\w[\w.-]{0,63}$/.test(name)) {
    const nameRule = 'up to 64 letters, digits, dots, - and _'
    throw new UsageError(
      `${JSON.stringify(name)} is not a valid service name; set --name to ${nameRule}`,
    )
  }
  const id = `piko-agent-${name}`
  const isValidUserName = id.length <= USER_NAME_LENGTH_MAX && !id.includes('.')
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 12)
  return {
    program: 'agent',
    description: `Piko agent ${name}`,
    unit: `piko-agent@${name}.service`,
    user: isValidUserName ? id : `piko-agent-${hash}`,
    privateDir: `/etc/${id}.d`,
    stateDirName: id,
  }
}

export function defaultStateDir({ stateDirName }: ServiceNames): string {
  return `/var/lib/${stateDirName}`
}

/** A program and the settings to run it with. `argv` contains no secrets. */
export interface Service {
  readonly names: ServiceNames
  readonly argv: readonly string[]
  /** The contents of `privateDir`, by file name. */
  readonly privateFiles: ReadonlyMap<string, string | Buffer>
  readonly variables: ReadonlyMap<string, string>
  readonly cwd: string
  readonly configFile: string | undefined
  /** The files referenced by the configuration file. */
  readonly referencedFiles: readonly string[]
  /** The state directory. Empty for an agent that does not use enrollment. */
  readonly stateDir: string
  readonly gracePeriodMs: number
}

/** The files of the running program. `node` is undefined for a standalone executable. */
export interface ProgramFiles {
  readonly file: string
  readonly node: string | undefined
}

export interface Plan {
  readonly steps: readonly Step[]
  readonly notes: readonly string[]
}

/**
 * Plans the steps that install or upgrade a service. The last step asks systemd to restart the
 * service, so an upgrade completes even if the restart drops the connection that the operator is
 * using.
 */
export function planInstall(
  service: Service,
  program: ProgramFiles,
  machine: Machine,
): Plan & Pick<FileAccess, 'isConfigFileMounted'> {
  const { names, argv, variables, stateDir, gracePeriodMs } = service
  const { unit, user } = names
  const unitPath = join(UNIT_DIR, unit)
  const previousUnit = machine.read(unitPath)?.toString()
  const isHandWritten = previousUnit !== undefined && !previousUnit.startsWith(INSTALL_MARKER)
  const hasDefaultState = stateDir === defaultStateDir(names)
  if (isHandWritten && !hasDefaultState) checkPreviousStateDir(service, previousUnit, machine)
  const wasInstalledByPiko = previousUnit !== undefined && !isHandWritten
  if (wasInstalledByPiko) checkSecretsPreserved(service, machine)
  const ownsStateDir = stateDir !== '' && !hasDefaultState
  const fileAccess = planFileAccess({ ...service, user, ownsStateDir }, machine)
  const { steps, directives, notes, changesOwners, isConfigFileMounted } = fileAccess
  const accessDirectives = [
    ...(hasDefaultState ? [`StateDirectory=${names.stateDirName}`] : []),
    ...(variables.size > 0 ? [`EnvironmentFile=${join(names.privateDir, 'environment')}`] : []),
    ...directives,
  ]
  const commandLine = argv.map(quoteExecArgument).join(' ')
  const text = generateUnitFile({ ...names, commandLine, gracePeriodMs, accessDirectives })
  const templatePath = join(UNIT_DIR, unit.replace(/@.*\./, '@.'))
  const mayBeRunning = previousUnit !== undefined || machine.stat(templatePath) !== undefined
  const backupPath = `${unitPath}.before-install`
  return {
    steps: [
      ...planProgramInstall(program, machine),
      // Stop the service first. A running service could swap files during the chown, and its
      // systemd dynamic user would prevent the permanent user from being created.
      ...(mayBeRunning && (!wasInstalledByPiko || changesOwners)
        ? [commandStep('systemctl', 'stop', unit)]
        : []),
      commandStep('systemd-sysusers', '--inline', `u ${user} - "${names.description}"`),
      ...planPrivateFiles(service),
      ...steps,
      ...(isHandWritten ? [commandStep('mv', unitPath, backupPath)] : []),
      { file: unitPath, content: `${INSTALL_MARKER}\n${text}`, mode: 0o644, isSecret: false },
      commandStep('systemctl', 'daemon-reload'),
      commandStep('systemctl', 'reenable', unit),
      commandStep('systemctl', 'restart', '--no-block', unit),
    ],
    isConfigFileMounted,
    notes: [...notes, ...(isHandWritten ? [`the previous unit is kept as ${backupPath}`] : [])],
  }
}

/**
 * Rejects a reinstall that would drop a secret file or environment variable used by the installed
 * service.
 */
function checkSecretsPreserved(
  { names, privateFiles, variables }: Service,
  machine: Machine,
): void {
  const { unit, privateDir, program } = names
  const files = machine.list(privateDir).filter((name) => name !== 'environment')
  const environment = String(machine.read(join(privateDir, 'environment')) ?? '')
  const lostSecrets = [...files, ...(environment.match(/^\w+(?==")/gm) ?? [])]
    .filter((name) => !privateFiles.has(name) && !variables.has(name) && !/join.key/i.test(name))
    .map((name) => (name.includes('-') ? `--${name}` : name))
  if (lostSecrets.length === 0) return
  throw new UsageError(
    `${unit} was installed with ${[...new Set(lostSecrets)].join(', ')}; pass the same flags and ` +
      `variables again (sudo -E preserves variables), or run "piko uninstall ${program}" first`,
  )
}

/**
 * Rejects an install that would abandon existing state. The units in deploy/systemd override a
 * node's state_dir, so a node that ran under one of those units has its state outside the
 * configured directory.
 */
function checkPreviousStateDir(
  { names, stateDir }: Service,
  previousUnit: string,
  machine: Machine,
): void {
  const previousStateDir = defaultStateDir(names)
  if (
    !previousUnit.includes('--state-dir ${STATE_DIRECTORY}') ||
    machine.list(previousStateDir).length === 0
  )
    return
  throw new UsageError(
    `${names.unit} keeps its state in ${previousStateDir}, but state_dir is ${stateDir}; set ` +
      `state_dir to ${previousStateDir}`,
  )
}

/**
 * Plans the installation of the program. The new file is renamed into place atomically, so a
 * running process keeps the old one.
 */
function planProgramInstall({ file, node }: ProgramFiles, machine: Machine): Step[] {
  const isVisibleToService = (path: string): boolean =>
    !isHiddenBySandbox(path) && findPrivateAncestor(path, machine) === undefined
  const copy = (from: string, to: string): Step[] => [
    commandStep('install', '-D', '-m', '755', from, `${to}.new`),
    commandStep('mv', '-f', `${to}.new`, to),
  ]
  const isInPlace = machine.realPath(PROGRAM_PATH) === file && isVisibleToService(file)
  const steps = isInPlace ? [] : copy(file, PROGRAM_PATH)
  const target = join(NODE_DIR, 'node')
  if (node === undefined || node === target) return steps
  if (!isVisibleToService(node)) return [...steps, ...copy(node, target)]
  // Use a symlink, so that updates to the system's Node take effect.
  return [
    ...steps,
    commandStep('mkdir', '-p', dirname(target)),
    commandStep('ln', '-sf', node, target),
  ]
}

function planPrivateFiles({
  names: { privateDir, user },
  privateFiles,
  variables,
}: Service): Step[] {
  const lines = Array.from(
    variables,
    ([name, value]) => `${name}="${value.replaceAll(/["\\`$]/g, String.raw`\$&`)}"\n`,
  )
  const files = [
    ...privateFiles,
    ...(lines.length > 0 ? [['environment', lines.join('')] as const] : []),
  ]
  const clearStep = commandStep('rm', '-rf', privateDir)
  if (files.length === 0) return [clearStep]
  return [
    clearStep,
    // With setgid, new files inherit the directory's group.
    commandStep('install', '-d', '-m', '2750', '-g', user, privateDir),
    ...files.map(([name, content]) => {
      return { file: join(privateDir, name), content, mode: 0o640, isSecret: true }
    }),
  ]
}

/**
 * Plans the removal of a service. Keeps the state directory and the user that owns it. Also keeps
 * the `piko` binary, which other services may use.
 */
export function planUninstall({ unit, privateDir }: ServiceNames, machine: Machine): Plan {
  const unitPath = join(UNIT_DIR, unit)
  if (machine.read(unitPath)?.toString().startsWith(INSTALL_MARKER) !== true) {
    throw new UsageError(`${unit} was not installed by piko install on this machine`)
  }
  const steps = [
    commandStep('systemctl', 'disable', '--now', unit),
    commandStep('rm', '-rf', unitPath, privateDir),
    commandStep('systemctl', 'daemon-reload'),
  ]
  return { steps, notes: [] }
}
