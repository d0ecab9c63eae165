import { createHash } from 'node:crypto'
import { dirname, join } from 'node:path'
import { UsageError } from '../usage.ts'
import { closedFolderAbove, type FileAccess, fileAccess, isHidden } from './file-access.ts'
import { command, type Machine, type Step } from './machine.ts'
import { commandWord, INSTALL_MARK, NODE_FOLDER, PROGRAM_PATH, unitFile } from './unit-file.ts'

export const UNIT_FOLDER = '/etc/systemd/system'

/** The names that belong to one service. They are those of the units in deploy/systemd. */
export interface ServiceNames {
  readonly program: 'server' | 'agent'
  readonly description: string
  readonly unit: string
  readonly user: string
  /** Has the copies of secrets, and of the files that flags name. */
  readonly privateDir: string
  /** The folder below /var/lib, which systemd makes, for settings without a state_dir. */
  readonly stateName: string
}

export const SERVER_NAMES: ServiceNames = {
  program: 'server',
  description: 'Piko node',
  unit: 'piko-server.service',
  user: 'piko-server',
  privateDir: '/etc/piko-server.d',
  stateName: 'piko',
}

const USER_LENGTH_MAX = 31

export function agentNames(name: string): ServiceNames {
  if (!/^\w[\w.-]{0,63}$/.test(name)) {
    const rule = 'up to 64 letters, digits, dots, - and _'
    throw new UsageError(`${JSON.stringify(name)} cannot name a service; give --name with ${rule}`)
  }
  const id = `piko-agent-${name}`
  const isUser = id.length <= USER_LENGTH_MAX && !id.includes('.')
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 12)
  return {
    program: 'agent',
    description: `Piko agent ${name}`,
    unit: `piko-agent@${name}.service`,
    user: isUser ? id : `piko-agent-${hash}`,
    privateDir: `/etc/${id}.d`,
    stateName: id,
  }
}

export function defaultStateDir({ stateName }: ServiceNames): string {
  return `/var/lib/${stateName}`
}

/** A program with its settings, as it shall run. Nothing in `argv` is secret. */
export interface Service {
  readonly names: ServiceNames
  readonly argv: readonly string[]
  /** The files for `privateDir`, by their names. */
  readonly copies: ReadonlyMap<string, string | Buffer>
  readonly variables: ReadonlyMap<string, string>
  readonly cwd: string
  readonly configFile: string | undefined
  /** The files that the configuration file names. */
  readonly named: readonly string[]
  /** '' for an agent that does not enroll. */
  readonly stateDir: string
  readonly gracePeriodMs: number
}

/** The files of the running program. An executable needs no Node. */
export interface ProgramFiles {
  readonly file: string
  readonly node: string | undefined
}

export interface Plan {
  readonly steps: readonly Step[]
  readonly notes: readonly string[]
}

/**
 * The steps that make a service, or bring one up to date. The last one has systemd restart it, so
 * an upgrade is finished even if it cuts the connection over which the operator works.
 */
export function installPlan(
  service: Service,
  program: ProgramFiles,
  machine: Machine,
): Plan & Pick<FileAccess, 'isConfigAlone'> {
  const { names, argv, variables, stateDir, gracePeriodMs } = service
  const { unit, user } = names
  const unitPath = join(UNIT_FOLDER, unit)
  const earlier = machine.read(unitPath)?.toString()
  const isByHand = earlier !== undefined && !earlier.startsWith(INSTALL_MARK)
  const hasDefaultState = stateDir === defaultStateDir(names)
  if (isByHand && !hasDefaultState) checkEarlierState(service, earlier, machine)
  const isOwn = earlier !== undefined && !isByHand
  if (isOwn) checkNothingLost(service, machine)
  const ownsStateDir = stateDir !== '' && !hasDefaultState
  const files = fileAccess({ ...service, user, ownsStateDir }, machine)
  const { steps, directives, notes, changesOwners, isConfigAlone } = files
  const access = [
    ...(hasDefaultState ? [`StateDirectory=${names.stateName}`] : []),
    ...(variables.size > 0 ? [`EnvironmentFile=${join(names.privateDir, 'environment')}`] : []),
    ...directives,
  ]
  const commandLine = argv.map(commandWord).join(' ')
  const text = unitFile({ ...names, commandLine, gracePeriodMs, access })
  const template = join(UNIT_FOLDER, unit.replace(/@.*\./, '@.'))
  const mayRun = earlier !== undefined || machine.stat(template) !== undefined
  const saved = `${unitPath}.before-install`
  return {
    steps: [
      ...programSteps(program, machine),
      // A running service could swap files while their owner changes, and its temporary user
      // would keep the lasting one from being made.
      ...(mayRun && (!isOwn || changesOwners) ? [command('systemctl', 'stop', unit)] : []),
      command('systemd-sysusers', '--inline', `u ${user} - "${names.description}"`),
      ...privateSteps(service),
      ...steps,
      ...(isByHand ? [command('mv', unitPath, saved)] : []),
      { file: unitPath, content: `${INSTALL_MARK}\n${text}`, mode: 0o644, isSecret: false },
      command('systemctl', 'daemon-reload'),
      command('systemctl', 'reenable', unit),
      command('systemctl', 'restart', '--no-block', unit),
    ],
    isConfigAlone,
    notes: [...notes, ...(isByHand ? [`the earlier unit is kept as ${saved}`] : [])],
  }
}

/** A second run replaces the copies. Without its token or proxy, a working service would fail. */
function checkNothingLost({ names, copies, variables }: Service, machine: Machine): void {
  const { unit, privateDir, program } = names
  const files = machine.list(privateDir).filter((name) => name !== 'environment')
  const environment = String(machine.read(join(privateDir, 'environment')) ?? '')
  const lost = [...files, ...(environment.match(/^\w+(?==")/gm) ?? [])]
    .filter((name) => !copies.has(name) && !variables.has(name) && !/join.key/i.test(name))
    .map((name) => (name.includes('-') ? `--${name}` : name))
  if (lost.length === 0) return
  throw new UsageError(
    `${unit} was installed with ${[...new Set(lost)].join(', ')}; give that again (sudo passes ` +
      `variables on with -E), or run "piko uninstall ${program}" first`,
  )
}

/** The units of deploy/systemd overrule a node's state_dir, so its state is not in that folder. */
function checkEarlierState({ names, stateDir }: Service, earlier: string, machine: Machine): void {
  const used = defaultStateDir(names)
  if (!earlier.includes('--state-dir ${STATE_DIRECTORY}') || machine.list(used).length === 0) return
  throw new UsageError(
    `${names.unit} keeps its state in ${used}, and not in ${stateDir}; set state_dir to ${used}`,
  )
}

/** A running program keeps its file: the new one takes the name in one step. */
function programSteps({ file, node }: ProgramFiles, machine: Machine): Step[] {
  const isVisible = (path: string): boolean =>
    !isHidden(path) && closedFolderAbove(path, machine) === undefined
  const copy = (from: string, to: string): Step[] => [
    command('install', '-D', '-m', '755', from, `${to}.new`),
    command('mv', '-f', `${to}.new`, to),
  ]
  const isInPlace = machine.real(PROGRAM_PATH) === file && isVisible(file)
  const steps = isInPlace ? [] : copy(file, PROGRAM_PATH)
  const target = join(NODE_FOLDER, 'node')
  if (node === undefined || node === target) return steps
  if (!isVisible(node)) return [...steps, ...copy(node, target)]
  // A link follows the updates of the system's Node.
  return [...steps, command('mkdir', '-p', dirname(target)), command('ln', '-sf', node, target)]
}

function privateSteps({ names: { privateDir, user }, copies, variables }: Service): Step[] {
  const lines = Array.from(
    variables,
    ([name, value]) => `${name}="${value.replaceAll(/["\\`$]/g, String.raw`\$&`)}"\n`,
  )
  const files = [...copies, ...(lines.length > 0 ? [['environment', lines.join('')] as const] : [])]
  const clear = command('rm', '-rf', privateDir)
  if (files.length === 0) return [clear]
  return [
    clear,
    // With setgid the files get the folder's group.
    command('install', '-d', '-m', '2750', '-g', user, privateDir),
    ...files.map(([name, content]) => {
      return { file: join(privateDir, name), content, mode: 0o640, isSecret: true }
    }),
  ]
}

/** The state stays, with the user that owns it, and so does the program that others may run. */
export function uninstallPlan({ unit, privateDir }: ServiceNames, machine: Machine): Plan {
  const unitPath = join(UNIT_FOLDER, unit)
  if (machine.read(unitPath)?.toString().startsWith(INSTALL_MARK) !== true) {
    throw new UsageError(`piko install has not made a service ${unit} on this machine`)
  }
  const steps = [
    command('systemctl', 'disable', '--now', unit),
    command('rm', '-rf', unitPath, privateDir),
    command('systemctl', 'daemon-reload'),
  ]
  return { steps, notes: [] }
}
