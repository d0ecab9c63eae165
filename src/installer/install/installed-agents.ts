import { join, resolve } from 'node:path'
import { agentConfig } from '#agent/settings.ts'
import { ConfigError } from '#io/config/diagnostics/diagnostic.ts'
import type { Environment } from '#io/config/read/expand-env.ts'
import { loadCommand } from '#io/config/read/load-config.ts'
import { type ConfigOf, section } from '#io/config/schema/section.ts'
import { defaultAgentName } from '#sdk/enrollment/machine.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { type Installation, listAgentNames, readInstallation } from './installation.ts'
import {
  LISTENER_CONFIG_FILE,
  type ListenerArguments,
  readListeners,
  splitAgentArguments,
} from './listener-files.ts'
import type { Machine } from './machine.ts'
import { getAgentServiceNames } from './service-names.ts'

/** An agent that `piko install` has installed, as read back from its unit and private files. */
export interface InstalledAgent {
  /** The NAME in piko-agent@NAME. */
  readonly name: string
  readonly listeners: readonly ListenerArguments[]
  readonly hasListenerFiles: boolean
  /** The operator's own configuration file, if any. */
  readonly configFile: string | undefined
  readonly agentFlags: readonly string[]
  readonly env: Environment
  /** Undefined if the agent's settings cannot be read. */
  readonly connect: Pick<AgentSettings['connect'], 'url' | 'tenantId' | 'joinKey'> | undefined
  /** Undefined if the agent does not use enrollment, or its settings cannot be read. */
  readonly identity: AgentIdentity | undefined
}

export type AgentIdentity = Readonly<Record<'url' | 'tenantId' | 'name' | 'stateDir', string>>

const parseReceipt = shapeValidator({ tenant_id: 'text' })

export function readInstalledAgents(machine: Machine): InstalledAgent[] {
  return listAgentNames(machine).flatMap((name) => {
    const installation = readInstallation(getAgentServiceNames(name), machine)
    return installation?.isHandWritten === false ? readAgent(name, installation, machine) : []
  })
}

/** Returns the name under which a state directory's key is enrolled, or '' if there is none yet. */
export function readEnrolledName(stateDir: string, machine: Machine): string {
  return String(machine.read(join(stateDir, 'agent.name')) ?? '').trim()
}

/** Returns the tenant of a state directory's identity, or undefined if it is not known. */
export function readEnrolledTenant(stateDir: string, machine: Machine): string | undefined {
  const receipt = tryParseJson(String(machine.read(join(stateDir, 'agent.receipt')) ?? ''))
  return parseReceipt(receipt)?.tenant_id
}

/** How a service runs `piko agent`. */
export interface AgentInvocation {
  /** The arguments after `agent`. */
  readonly argv: readonly string[]
  readonly env: Environment
  readonly cwd: string
}

/** Reads only files that the installer wrote. */
export function readAgentInvocation(
  { command, privateDir, unitText }: Installation,
  machine: Machine,
): AgentInvocation {
  return {
    argv: command.slice(command.indexOf('agent') + 1).map(unquoteExecArgument),
    env: parseVariables(String(machine.read(join(privateDir, 'environment')) ?? '')),
    cwd: /^WorkingDirectory=(.*)$/m.exec(unitText)?.[1]?.replaceAll('%%', '%') ?? '/',
  }
}

function readAgent(name: string, installation: Installation, machine: Machine): InstalledAgent {
  const { argv, env, cwd } = readAgentInvocation(installation, machine)
  const { privateDir } = installation
  const { agentFlags, fileFlags, getFlag } = splitAgentArguments(argv)
  const hasListenerFiles = getFlag('config.path') === join(privateDir, LISTENER_CONFIG_FILE)
  const settings = loadSettings([...agentFlags, ...(hasListenerFiles ? [] : fileFlags)], env)
  return {
    name,
    listeners: readListeners(argv, (file) => machine.read(join(privateDir, file))),
    hasListenerFiles,
    configFile: hasListenerFiles ? undefined : getFlag('config.path'),
    agentFlags,
    env,
    connect: settings?.connect,
    identity: settings && getIdentity(settings, cwd, machine),
  }
}

type AgentSettings = ConfigOf<typeof agentConfig>

function getIdentity(
  { connect: { url, tenantId, name }, stateDir }: AgentSettings,
  cwd: string,
  machine: Machine,
): AgentIdentity | undefined {
  if (stateDir === '') return undefined
  const path = resolve(cwd, stateDir)
  const enrolledName = name || readEnrolledName(path, machine) || defaultAgentName()
  const enrolledTenantId = readEnrolledTenant(path, machine) ?? tenantId
  return { url, tenantId: enrolledTenantId, name: enrolledName, stateDir: path }
}

function loadSettings(argv: readonly string[], env: Environment): AgentSettings | undefined {
  try {
    return loadCommand({ root: section(agentConfig.fields), flags: section({}), argv, env }).config
  } catch (error) {
    // One broken service must not prevent the installation of another.
    if (error instanceof ConfigError) return undefined
    throw error
  }
}

/** The inverse of `quoteExecArgument`, whose escapes are a subset of JSON's. */
function unquoteExecArgument(word: string): string {
  if (!word.startsWith('"')) return word
  return ((tryParseJson(word) ?? word) as string).replaceAll(/([%$])\1/g, '$1')
}

/** The inverse of `formatVariable`, for a whole file. */
function parseVariables(text: string): Environment {
  const matches = [...text.matchAll(/^(\w+)="((?:\\.|[^"\\])*)"$/gm)]
  return Object.fromEntries(
    matches.map(([, name = '', value = '']) => [name, value.replaceAll(/\\(.)/g, '$1')]),
  )
}
