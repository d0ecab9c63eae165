import { join, resolve } from 'node:path'
import { validateEnrollment } from '#agent/enrollment-settings.ts'
import { agentConfig } from '#agent/settings.ts'
import { parseFlags } from '#io/config/read/flags.ts'
import { type Section, section } from '#io/config/schema/section.ts'
import { parseUnixPath } from '#io/net/socket/socket-dialer.ts'
import { isAgentName } from '#core/protocol/enrollment.ts'
import { defaultAgentName } from '#sdk/enrollment/machine.ts'
import { checkAgentArguments } from '#agent/agent-arguments.ts'
import { maskUrls } from '#std/mask-url.ts'
import { UsageError } from '#io/command/usage.ts'
import { getSlots, listAgentNames } from './installation.ts'
import {
  type AgentIdentity,
  type InstalledAgent,
  readEnrolledName,
  readEnrolledTenant,
  readInstalledAgents,
} from './installed-agents.ts'
import {
  formatListenerFiles,
  isListenerFile,
  LISTENER_CONFIG_FILE,
  type ListenerArguments,
  splitAgentArguments,
} from './listener-files.ts'
import type { Machine } from './machine.ts'
import {
  AGENT_SCHEMAS,
  buildService,
  buildUnitFlags,
  type InstallInvocation,
  peekSettings,
  readAgentService,
  RETRY_REFUSED_FLAG,
  type Settings,
} from './read-service.ts'
import { defaultStateDir, getAgentServiceNames, getInstanceName } from './service-names.ts'
import type { Service } from './service.ts'

/** The agent that a command asks for. The `name` and `stateDir` are empty unless they are given. */
interface RequestedAgent extends AgentIdentity {
  readonly serviceName: string | undefined
  readonly endpointId: string
}

/**
 * Builds the service for `piko install agent`. An enrolled identity has one key, and so one
 * service: if that is installed, the listener is added to it.
 */
export function readAgentWithListener(invocation: InstallInvocation): Service {
  const service = buildAgent(invocation)
  checkSameServer(service, invocation)
  checkSameTenant(service, invocation)
  return service
}

function buildAgent(invocation: InstallInvocation): Service {
  const { argv, installFlags, machine, cwd } = invocation
  const { listener, agentFlags, fileFlags, getFlag } = splitAgentArguments(argv, [installFlags])
  const { protocol, endpointId } = listener
  const root = AGENT_SCHEMAS.get(protocol)
  if (root === undefined || protocol === 'start' || fileFlags.length > 0)
    return readAgentService(invocation)
  const { connect, stateDir } = peekSettings(root, invocation) as Required<Settings>
  if (connect.token.isSet) return readAgentService(invocation)
  checkAgentArguments(protocol, parseFlags([root, installFlags], argv).positionals.slice(1))
  const request = {
    ...connect,
    stateDir: stateDir && resolve(cwd, stateDir),
    serviceName: getFlag('name'),
    endpointId,
  }
  const agent = findAgent(request, machine)
  if (agent === undefined) {
    const nameFlags = findUninstalledAgents(request, machine).map((name) => `--name=${name}`)
    const service = readAgentService({ ...invocation, argv: [...nameFlags, ...argv] })
    return protocol === 'network' && service.stateDir !== ''
      ? moveListenerToFiles(service, machine)
      : service
  }
  const kept = agent.listeners.filter((other) => other.endpointId !== endpointId)
  const isPlainUpgrade =
    agent.configFile === undefined
      ? kept.length === 0 && !agent.hasListenerFiles && protocol !== 'network'
      : agent.name === (request.serviceName ?? endpointId)
  if (isPlainUpgrade)
    return readAgentService({ ...invocation, argv: [`--name=${agent.name}`, ...argv] })
  checkListener(agent, listener)
  const index = agent.listeners.findIndex((other) => other.endpointId === endpointId)
  const listeners = index === -1 ? [...kept, listener] : agent.listeners.with(index, listener)
  // A join key file may be deleted after enrollment. Dropping its copy would need a restart.
  const isKeyDeleted =
    connect.joinKeyFile !== '' && machine.stat(resolve(cwd, connect.joinKeyFile)) === undefined
  const changedFlags = agentFlags.filter(
    (flag) => !isKeyDeleted || getSettingName(flag) !== '--connect.join-key',
  )
  return rebuildAgent(agent, listeners, { ...invocation, argv: changedFlags })
}

/** Lets the agent reload its allowlist. A network listener's flags refer to no files. */
function moveListenerToFiles(service: Service, machine: Machine): Service {
  const { listener, agentFlags } = splitAgentArguments(service.argv.slice(1))
  return {
    ...service,
    argv: [...getStartWords(getSlots(service.names, machine).next.privateDir), ...agentFlags],
    privateFiles: new Map([...service.privateFiles, ...formatListenerFiles([listener])]),
  }
}

function getStartWords(privateDir: string): string[] {
  return ['agent', 'start', `--config.path=${join(privateDir, LISTENER_CONFIG_FILE)}`]
}

/** Rejects a command that is meant for a second server, but would replace the first one's agent. */
function checkSameServer({ names }: Service, invocation: InstallInvocation): void {
  const { listener, getFlag } = splitAgentArguments(invocation.argv, [invocation.installFlags])
  const name = getInstanceName(names)
  const installed = readInstalledAgents(invocation.machine).find((agent) => agent.name === name)
  if (installed?.connect === undefined || getFlag('name') !== undefined) return
  const root = AGENT_SCHEMAS.get(listener.protocol) as Section
  const { url, joinKey } = (peekSettings(root, invocation) as Required<Settings>).connect
  if (hasUrl(installed.connect, url)) return
  if (!joinKey.isSet || joinKey.reveal() === installed.connect.joinKey.reveal()) return
  throw new UsageError(
    `${names.unit} connects to ${maskUrls(installed.connect.url)}, and this command has another ` +
      `URL and join key. To add a second service, add --name with an unused name, such as ` +
      `"--name ${name}-2". To move the existing service to ${maskUrls(url)}, add "--name ${name}"`,
  )
}

/** Rejects a command that is meant for another tenant, but would reuse this service's identity. */
function checkSameTenant({ names, stateDir }: Service, invocation: InstallInvocation): void {
  const { argv, installFlags, cwd, machine } = invocation
  const root = AGENT_SCHEMAS.get(splitAgentArguments(argv, [installFlags]).listener.protocol)
  const enrolledTenantId = stateDir && readEnrolledTenant(resolve(cwd, stateDir), machine)
  if (root === undefined || stateDir === '' || enrolledTenantId === undefined) return
  const { tenantId, joinKey } = (peekSettings(root, invocation) as Required<Settings>).connect
  if (tenantId === enrolledTenantId) return
  const name = getInstanceName(names)
  if (tenantId === '') {
    // The flag is optional. Its absence matters only if it was given before, with another key.
    const { connect } = readInstalledAgents(machine).find((agent) => agent.name === name) ?? {}
    if (!connect?.tenantId || !joinKey.isSet || joinKey.reveal() === connect.joinKey.reveal())
      return
  }
  const [owner, flag] = enrolledTenantId
    ? [`for the tenant ${enrolledTenantId}`, `pass --connect.tenant-id ${enrolledTenantId}`]
    : ['without a tenant', 'omit --connect.tenant-id']
  throw new UsageError(
    `${names.unit} is enrolled ${owner}. To add a second agent, add --name with an unused name, ` +
      `such as "--name ${name}-2". To change the existing agent, ${flag}`,
  )
}

/** Builds the service that remains when an agent loses one of several listeners. */
export function readAgentWithoutListener(
  agent: InstalledAgent,
  endpointId: string,
  machine: Machine,
): Service {
  const kept = agent.listeners.filter((other) => other.endpointId !== endpointId)
  const invocation = { argv: [], installFlags: section({}), env: {}, cwd: '/', machine }
  return rebuildAgent(agent, kept, invocation)
}

/** Finds the installed agent that has the requested identity and URL. */
function findAgent(request: RequestedAgent, machine: Machine): InstalledAgent | undefined {
  const { serviceName, endpointId, stateDir } = request
  const agents = readInstalledAgents(machine)
  const namedAgents = agents.filter(({ name }) => name === (serviceName ?? endpointId))
  // With one service for each of two servers, the URL selects the service.
  const isServedByOther = agents.some(
    ({ name, identity, listeners }) =>
      name !== endpointId &&
      hasUrl(identity, request.url) &&
      listeners.some((listener) => listener.endpointId === endpointId),
  )
  const isSelectedByUrl = isServedByOther && !hasUrl(namedAgents[0]?.connect, request.url)
  const isNamed =
    serviceName !== undefined || (listAgentNames(machine).includes(endpointId) && !isSelectedByUrl)
  return (isNamed ? namedAgents : agents).find(({ identity, listeners, hasListenerFiles }) => {
    if (identity === undefined || !['', identity.name].includes(request.name)) return false
    if (stateDir !== '' && machine.realPath(stateDir) !== machine.realPath(identity.stateDir))
      return false
    // A command that names the service may move all of its listeners to another URL.
    if (isNamed && hasListenerFiles) return true
    if (!hasUrl(identity, request.url)) return false
    if (!['', identity.tenantId].includes(request.tenantId)) return false
    const hasEndpoint = listeners.some((listener) => listener.endpointId === endpointId)
    return isNamed || stateDir !== '' || hasEndpoint || identity.name === getEnrollmentName(request)
  })
}

/** Returns the names of uninstalled services whose state directory still has the identity's key. */
function findUninstalledAgents(request: RequestedAgent, machine: Machine): string[] {
  const { serviceName, stateDir, endpointId } = request
  const installedNames = listAgentNames(machine)
  if (serviceName !== undefined || stateDir !== '' || installedNames.includes(endpointId)) return []
  const getName = (name: string): string =>
    readEnrolledName(defaultStateDir(getAgentServiceNames(name)), machine)
  const names = machine
    .list('/var/lib')
    .flatMap((directory) => /^piko-agent-(\w[\w.-]{0,63})$/.exec(directory)?.[1] ?? [])
    .filter((name) => !installedNames.includes(name) && getName(name) !== '')
  if (names.includes(endpointId)) return []
  return names.filter((name) => getName(name) === getEnrollmentName(request))
}

function getEnrollmentName({ name, endpointId }: RequestedAgent): string {
  const [prefix = ''] = endpointId.split('--')
  return name || (isAgentName(prefix) ? prefix : defaultAgentName())
}

function hasUrl(agent: { readonly url: string } | undefined, url: string): boolean {
  return agent !== undefined && normalizeUrl(agent.url) === normalizeUrl(url)
}

function normalizeUrl(url: string): string {
  return new URL(url).href.replace(/\/+$/, '')
}

function checkListener(
  agent: InstalledAgent,
  { protocol, endpointId, flags }: ListenerArguments,
): void {
  const { unit, privateDir } = getAgentServiceNames(agent.name)
  if (agent.configFile !== undefined)
    throw new UsageError(`${unit} already runs this agent; add the listener to ${agent.configFile}`)
  const names = new Set(flags.map(getSettingName))
  if (protocol === 'network' && !names.has('--allow'))
    throw new UsageError('a network listener requires --allow')
  const lostFlag = agent.listeners
    .flatMap((listener) => (listener.endpointId === endpointId ? listener.flags : []))
    .find((flag) => flag.includes(privateDir) && !names.has(getSettingName(flag)))
  if (lostFlag === undefined) return
  throw new UsageError(
    `${endpointId} was installed with ${lostFlag.split('=')[0]}; pass it again, or run ` +
      `"piko uninstall agent --endpoint ${endpointId}" first`,
  )
}

/** Returns the same name for a flag and its `-file` variant. */
function getSettingName(flag: string): string {
  return flag.replace(/(-file)?=.*/s, '')
}

/** Builds the service with these listeners. It keeps the settings that `changes` does not set. */
function rebuildAgent(
  agent: InstalledAgent,
  listeners: readonly ListenerArguments[],
  changes: InstallInvocation,
): Service {
  const names = getAgentServiceNames(agent.name)
  const changedNames = new Set(changes.argv.map(getSettingName))
  if (changes.env['PIKO_JOIN_KEY']) changedNames.add('--connect.join-key')
  const argv = [
    ...agent.agentFlags.filter((flag) => !changedNames.has(getSettingName(flag))),
    ...changes.argv,
    ...(agent.identity ? [`--state-dir=${agent.identity.stateDir}`] : []),
  ]
  const { machine } = changes
  const { active, next } = getSlots(names, machine)
  const service = buildService(
    {
      names,
      words: getStartWords(next.privateDir),
      root: section(agentConfig.fields, { check: validateEnrollment }),
      extraFlags: [RETRY_REFUSED_FLAG],
    },
    { ...changes, argv, env: { ...agent.env, ...changes.env } },
  )
  const privateFiles = new Map(service.privateFiles)
  const installedFiles = machine.list(active.privateDir).filter(isListenerFile)
  /** Never gives other content to an installed name, which the running agent may be reading. */
  const chooseName = (flag: string, content: Buffer): string => {
    const sameFile = installedFiles
      .filter((name) => name.endsWith(`.${flag}`))
      .find((name) => machine.read(join(active.privateDir, name))?.equals(content))
    if (sameFile !== undefined) return sameFile
    for (let index = 0; ; index++) {
      const name = `listener-${index}.${flag}`
      if (!installedFiles.includes(name) && !privateFiles.has(name)) return name
    }
  }
  const copyFiles = (listener: ListenerArguments): ListenerArguments => {
    const root = AGENT_SCHEMAS.get(listener.protocol) as Section
    const flags = buildUnitFlags(
      parseFlags([root], listener.flags),
      changes,
      root,
      (flag, content) => {
        const name = chooseName(flag, Buffer.from(content))
        privateFiles.set(name, content)
        return join(next.privateDir, name)
      },
    )
    return { ...listener, flags: [...flags] }
  }
  for (const file of formatListenerFiles(listeners.map(copyFiles))) privateFiles.set(...file)
  const unixSockets = listeners.flatMap(({ addr = '' }) => parseUnixPath(addr) ?? [])
  return { ...service, privateFiles, unixSockets, keepsSettings: true }
}
