import { join, resolve } from 'node:path'
import { formatHostPort } from '#std/host-port.ts'
import { UsageError } from '#io/command/usage.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { VERSION } from '#std/version.ts'
import { readVersion } from './describe-upgrade.ts'
import { type FileAccess, planFileAccess, lookUpId } from './file-access.ts'
import {
  getSlots,
  getTemplatePath,
  type Installation,
  isInstalledAgent,
  readInstallation,
  type Slot,
  listAgentNames,
} from './installation.ts'
import { readAgentInvocation } from './installed-agents.ts'
import { planProgramDir } from './kept-program.ts'
import type { Service } from './service.ts'
import { readListeners } from './listener-files.ts'
import { commandStep, fileStep, type Machine, type Step } from './machine.ts'
import { planSharedProgram, type ProgramFiles } from './program-plan.ts'
import { planListenerReload, type ReloadPlan } from './reload-plan.ts'
import {
  defaultStateDir,
  type ServiceNames,
  getAgentServiceNames,
  SERVER_SERVICE_NAMES,
} from './service-names.ts'
import { getSocketUnit, SOCKET_TEMPLATE, SOCKET_TEMPLATE_NAME } from './socket-units.ts'
import {
  formatVariable,
  generateUnitFile,
  INSTALL_MARKER,
  listVariableNames,
  PROGRAM_PATH,
  quoteExecArgument,
  TRIAL_TIMEOUT,
  TRIAL_UNIT_DIR,
  UNIT_DIR,
} from './unit-file.ts'
import { getStatusDirective, planUpdateFiles, planUpdateTimer } from './update-plan.ts'

const SOCKET_TEMPLATE_PATH = join(UNIT_DIR, SOCKET_TEMPLATE_NAME)

/**
 * The steps of an installation, by phase.
 *
 *     prepare ──▶ trial ──▶ restart ──running──▶ commit
 *                              └──────failed───▶ rollback ──▶ restart
 *
 * The machine boots the previous installation until `commit` renames the new unit into place, and
 * the new one from then on. Both are complete on disk at that moment.
 */
export interface InstallPlan extends Pick<FileAccess, 'isConfigFileMounted'> {
  /** Copies the program into the unused slot. Does not affect the running service. */
  readonly prepare: readonly Step[]
  /** Completes the slot, and makes systemd use it until the next boot. */
  readonly trial: readonly Step[]
  readonly commit: readonly Step[]
  /** Undefined if there is no previous installation. */
  readonly rollback: readonly Step[] | undefined
  /** Removes an agent whose first installation fails. Keeps its key, which may be enrolled. */
  readonly discard: readonly Step[] | undefined
  /** Replaces all other phases if the agent is running. Undefined if a restart is needed. */
  readonly reload?: ReloadPlan | undefined
  readonly notes: readonly string[]
}

/** Plans the steps that install or upgrade a service. */
export function planInstall(
  service: Service,
  program: ProgramFiles,
  machine: Machine,
): InstallPlan {
  const { names, stateDir } = service
  const { unit, user } = names
  const installed = readInstallation(names, machine)
  checkStateDirUnshared(service, machine)
  const slot = getSlots(names, machine).next
  const hasDefaultState = stateDir === defaultStateDir(names)
  const wasInstalledByPiko = installed?.isHandWritten === false
  if (wasInstalledByPiko) checkSecretsPreserved(service, installed, machine)
  else if (installed && !hasDefaultState)
    checkPreviousStateDir(service, installed.unitText, machine)
  const ownsStateDir = stateDir !== '' && !hasDefaultState
  const access = planFileAccess({ ...service, user, ownsStateDir }, machine)
  const socketUnits = service.socketAddresses.flatMap((address) => getSocketUnit(address) ?? [])
  const text = formatUnit(service, { slot, socketUnits, directives: access.directives })
  const trialPath = join(TRIAL_UNIT_DIR, unit)
  // A cluster node may have to wait for its peers, which serve in the meantime.
  const trialText = installed && !service.isClusterNode ? text + TRIAL_TIMEOUT : text
  const mayBeRunning = installed !== undefined || machine.stat(getTemplatePath(unit)) !== undefined
  const clearSlot = commandStep('rm', '-rf', slot.programDir, slot.privateDir)
  const commit = planCommit(service, { text, program }, machine)
  return {
    prepare: [
      clearSlot,
      ...planProgramDir(service, program, machine),
      ...planUpdateFiles(slot, service.updates),
      ...(socketUnits.length > 0 ? [fileStep(SOCKET_TEMPLATE_PATH, SOCKET_TEMPLATE)] : []),
    ],
    trial: [
      // Stop the service first. A running service could swap files during the chown, and its
      // systemd dynamic user would prevent the permanent user from being created.
      ...(mayBeRunning && (!wasInstalledByPiko || access.changesOwners)
        ? [commandStep('systemctl', 'stop', unit)]
        : []),
      commandStep('systemd-sysusers', '--inline', `u ${user} - "${names.description}"`),
      ...planPrivateFiles(service, slot),
      ...access.steps,
      commandStep('mkdir', '-p', TRIAL_UNIT_DIR),
      fileStep(trialPath, trialText),
      ...planReload(installed?.socketUnits ?? [], socketUnits),
      ...planEndAccess(service),
    ],
    commit: commit.steps,
    rollback: installed && [
      // A hand-written unit may run as another user.
      ...(installed.isHandWritten
        ? [commandStep('systemctl', 'stop', unit), ...access.restoreOwners]
        : []),
      ...planDropStaleSockets(service, installed, socketUnits),
      commandStep('rm', '-f', trialPath),
      ...planReload(socketUnits, installed.socketUnits),
      clearSlot,
    ],
    discard:
      installed || names.program === 'server'
        ? undefined
        : [...planEndTrial(unit), ...access.restoreOwners, clearSlot],
    reload: planListenerReload(service, { text, access }, machine),
    isConfigFileMounted: access.isConfigFileMounted,
    notes: [...service.notes, ...access.notes, ...getSocketNotes(service), ...commit.notes],
  }
}

/**
 * Kills an agent whose allowlist loses an entry. A stopping agent that has no replacement admits
 * new connections by its old allowlist until its open ones end, for up to the grace period.
 */
function planEndAccess({ names, listenerChanges }: Service): Step[] {
  if (listenerChanges === undefined || listenerChanges.disallowed.length === 0) return []
  return [commandStep('systemctl', 'kill', '--signal=KILL', toPattern(names.unit))]
}

/** Unlike a name, a pattern is not an error if the unit is not loaded. */
function toPattern(unit: string): string {
  return unit.replace('@', '[@]')
}

function planEndTrial(unit: string): Step[] {
  return [
    commandStep('systemctl', 'stop', toPattern(unit)),
    commandStep('rm', '-f', join(TRIAL_UNIT_DIR, unit)),
    commandStep('systemctl', 'daemon-reload'),
  ]
}

interface UnitParts {
  readonly slot: Slot
  readonly socketUnits: readonly string[]
  readonly directives: readonly string[]
}

function formatUnit(service: Service, { slot, socketUnits, directives }: UnitParts): string {
  const { names, argv, variables, stateDir, gracePeriodMs } = service
  const text = generateUnitFile({
    ...names,
    programDir: slot.programDir,
    commandLine: argv.map(quoteExecArgument).join(' '),
    socketUnits,
    gracePeriodMs,
    accessDirectives: [
      ...(stateDir === defaultStateDir(names) ? [`StateDirectory=${names.stateDirName}`] : []),
      ...(variables.size > 0 ? [`EnvironmentFile=${join(slot.privateDir, 'environment')}`] : []),
      ...(service.updates ? [getStatusDirective(names)] : []),
      ...directives,
    ],
  })
  return `${INSTALL_MARKER}\n${text}`
}

function getSocketNotes({ socketAddresses }: Service): string[] {
  return socketAddresses
    .filter((address) => getSocketUnit(address) === undefined)
    .map(
      (address) =>
        `${formatHostPort(address)} refuses connections during a restart, because systemd ` +
        'can only hold a fixed port at an IP address',
    )
}

/**
 * Plans removing the previous unit's sockets for addresses that the configuration file no longer
 * has. A rollback keeps the file, so they could block the ports that the node must bind. Addresses
 * in flags are rolled back with the unit.
 */
function planDropStaleSockets(
  { names, argv }: Service,
  installed: Installation,
  socketUnits: readonly string[],
): Step[] {
  const hasAddressFlags = [...argv, ...installed.command].some((word) =>
    /--(proxy|upstream)\.(bind|redirect)-addr/.test(word),
  )
  const staleLines = new Set(
    installed.socketUnits
      .filter((socket) => !socketUnits.includes(socket))
      .map((socket) => `Wants=${socket}`),
  )
  if (hasAddressFlags || staleLines.size === 0) return []
  const lines = installed.unitText.split('\n').filter((line) => !staleLines.has(line))
  return [fileStep(join(UNIT_DIR, names.unit), lines.join('\n'))]
}

/** Plans loading a changed unit, and releasing the sockets that it no longer uses. */
function planReload(oldSockets: readonly string[], newSockets: readonly string[]): Step[] {
  const unusedSockets = oldSockets.filter((socket) => !newSockets.includes(socket))
  return [
    commandStep('systemctl', 'daemon-reload'),
    ...(unusedSockets.length > 0 ? [commandStep('systemctl', 'stop', ...unusedSockets)] : []),
  ]
}

/** Whether the `piko` command must stay, because a rerun for another agent would downgrade it. */
function isCommandNewer({ program, unit }: ServiceNames, machine: Machine): boolean {
  const hasOtherAgent = listAgentNames(machine).some(
    (name) => getAgentServiceNames(name).unit !== unit,
  )
  if (program !== 'agent' || !hasOtherAgent || machine.stat(PROGRAM_PATH) === undefined)
    return false
  const version = readVersion({ command: [PROGRAM_PATH], unitText: '' })?.split(' ')[0]
  return isNewerVersion(version ?? VERSION, VERSION)
}

/** Plans making the unit on trial permanent, and removing the previous installation. */
function planCommit(
  { names, privateFiles, variables, updates, keptProgram }: Service,
  { text, program }: { readonly text: string; readonly program: ProgramFiles },
  machine: Machine,
): { readonly steps: readonly Step[]; readonly notes: readonly string[] } {
  const { unit, privateDir } = names
  const { next, active } = getSlots(names, machine)
  const unitPath = join(UNIT_DIR, unit)
  const backupPath = `${unitPath}.before-install`
  const needsBackup = machine.read(unitPath)?.toString().startsWith(INSTALL_MARKER) === false
  const isMissing = keptProgram?.isThisBuild === true && machine.stat(PROGRAM_PATH) === undefined
  const shared =
    (keptProgram?.keepsNode === true && !isMissing) || isCommandNewer(names, machine)
      ? { steps: [], notes: [] }
      : planSharedProgram(program, { programDir: next.programDir, unit }, machine)
  const hasSecrets = privateFiles.size + variables.size > 0
  return {
    steps: [
      ...(needsBackup
        ? [commandStep('cp', '-a', '--remove-destination', unitPath, backupPath)]
        : []),
      commandStep('sync', '-f', next.programDir, UNIT_DIR),
      fileStep(unitPath, text),
      commandStep('rm', join(TRIAL_UNIT_DIR, unit)),
      // An agent is enabled only once, because its owner may disable it. `enable` also reloads the
      // units. `reenable` would leave the service disabled for a moment.
      isInstalledAgent(names, machine)
        ? commandStep('systemctl', 'daemon-reload')
        : commandStep('systemctl', 'enable', '--force', unit),
      ...planUpdateTimer(names, updates, machine),
      commandStep('sync', '-f', UNIT_DIR),
      ...shared.steps,
      commandStep('rm', '-rf', active.programDir, active.privateDir, privateDir),
      ...(hasSecrets ? [commandStep('ln', '-s', next.privateDir, privateDir)] : []),
    ],
    notes: [
      ...shared.notes,
      ...(needsBackup ? [`the previous unit is kept as ${backupPath}`] : []),
    ],
  }
}

/**
 * Rejects a reinstall that would drop a secret file or environment variable used by the installed
 * service.
 */
function checkSecretsPreserved(
  { names, argv, privateFiles, variables, keepsSettings }: Service,
  installed: Installation,
  machine: Machine,
): void {
  if (keepsSettings === true) return
  const { unit, program } = names
  const { privateDir } = installed
  const read = (name: string): Buffer | undefined => machine.read(join(privateDir, name))
  const listeners =
    program === 'agent' ? readListeners(readAgentInvocation(installed, machine).argv, read) : []
  if (listeners.length > 1)
    throw new UsageError(
      `this would drop the listeners of ${unit}; run "piko uninstall agent" first`,
    )
  const files = machine.list(privateDir).filter((name) => !/^(environment$|listeners\.)/.test(name))
  const environment = String(read('environment') ?? '')
  // The install.sh of 0.6.0 and earlier also saved the proxy flag as these variables.
  const hasProxyFlag = argv.some((word) => word.startsWith('--connect.proxy-url'))
  const supersededVariables = hasProxyFlag ? ['https_proxy', 'http_proxy'] : []
  const lostSecrets = [...files, ...listVariableNames(environment)]
    .filter((name) => !privateFiles.has(name) && !variables.has(name) && !/join.key/i.test(name))
    .filter((name) => !supersededVariables.includes(name))
    .map((name) => (name.includes('-') ? `--${name}` : name))
  if (lostSecrets.length === 0) return
  throw new UsageError(
    `${unit} was installed with ${[...new Set(lostSecrets)].join(', ')}; pass the same flags and ` +
      'variables again (sudo needs --preserve-env=NAME), or run ' +
      `"piko uninstall ${program}" first`,
  )
}

interface StateOwner {
  readonly names: ServiceNames
  readonly cwd: string
  readonly stateDir: string
}

/** Rejects another service's state directory, since the change of owner would lock that one out. */
function checkStateDirUnshared({ names, cwd, stateDir }: StateOwner, machine: Machine): void {
  if (stateDir === '') return
  const path = machine.realPath(resolve(cwd, stateDir))
  const owner = [SERVER_SERVICE_NAMES, ...listAgentNames(machine).map(getAgentServiceNames)]
    .filter((other) => other.unit !== names.unit && readInstallation(other, machine) !== undefined)
    .find(
      (other) =>
        machine.realPath(defaultStateDir(other)) === path ||
        machine.stat(path)?.uid === lookUpId(other.user, '/etc/passwd', machine),
    )
  if (owner === undefined) return
  const hint =
    names.program === 'agent' && owner.program === 'agent'
      ? 'to add a listener to that agent, use its URL and omit --name'
      : 'use another directory'
  throw new UsageError(
    `state_dir ${stateDir} belongs to ${owner.unit}, and services cannot share one; ${hint}`,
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
    !/--state-dir (\$\{STATE_DIRECTORY\}|\/var\/lib\/piko(?!\S))/.test(previousUnit) ||
    machine.list(previousStateDir).length === 0
  )
    return
  throw new UsageError(
    `${names.unit} keeps its state in ${previousStateDir}, but state_dir is ${stateDir}; set ` +
      `state_dir to ${previousStateDir}`,
  )
}

function planPrivateFiles(
  { names: { user }, privateFiles, variables }: Service,
  { privateDir }: Slot,
): Step[] {
  const lines = Array.from(variables, ([name, value]) => formatVariable(name, value))
  const files = [
    ...privateFiles,
    ...(lines.length > 0 ? [['environment', lines.join('')] as const] : []),
  ]
  if (files.length === 0) return []
  const passwordFile = join(privateDir, 'PGPASSFILE')
  return [
    // With setgid, new files inherit the directory's group.
    commandStep('install', '-d', '-m', '2750', '-g', user, privateDir),
    ...files.map(([name, content]) => {
      return { file: join(privateDir, name), content, mode: 0o640, isSecret: true }
    }),
    // Like libpq, pg ignores a password file that its group can read.
    ...(privateFiles.has('PGPASSFILE')
      ? [commandStep('chown', user, passwordFile), commandStep('chmod', '400', passwordFile)]
      : []),
  ]
}
