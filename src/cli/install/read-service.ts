import { constants } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { rewriteSettings } from '../../agent/rewrite-settings.ts'
import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
} from '../../agent/settings.ts'
import { isAgentName } from '../../protocol/enrollment.ts'
import { type CommandLine, parseFlags } from '../../config/read/flags.ts'
import type { Environment } from '../../config/read/expand-env.ts'
import { configFlags, loadCommand } from '../../config/read/load-config.ts'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { leavesOf, type Section, section } from '../../config/schema/section.ts'
import { serverConfig } from '../../server/settings.ts'
import { maskUrls } from '../../std/mask-url.ts'
import { checkAgentArguments } from '../commands/agent-commands.ts'
import { checkArguments, UsageError } from '../usage.ts'
import type { Machine } from './machine.ts'
import type { Service, ServiceNames } from './service-plan.ts'
import { agentNames, defaultStateDir, SERVER_NAMES } from './service-plan.ts'

/**
 * An invocation of `piko install`. `installFlags` are its own flags, which are not passed to the
 * service.
 */
export interface InstallCall {
  readonly argv: readonly string[]
  readonly own: Section
  readonly env: Environment
  readonly cwd: string
  readonly machine: Machine
}

/** The settings schema of each `piko agent` subcommand. */
export const AGENT_ROOTS: ReadonlyMap<string, Section> = new Map<string, Section>([
  ['start', agentConfig],
  ['http', agentHttpConfig],
  ['tcp', agentTcpConfig],
  ['tls', agentTcpConfig],
  ['network', agentNetworkConfig],
])

/** Environment variables that Piko reads and that must be passed on to the service. */
const PASSED = /^(PIKO_(URL|TOKEN|JOIN_KEY)|(HTTPS?|ALL|NO)_PROXY|(https?|all|no)_proxy)$/
const PASSED_FILES = new Set(['NODE_EXTRA_CA_CERTS', 'SSL_CERT_FILE'])

/** The settings that an install plan needs. The full schema differs between commands. */
interface Settings {
  readonly stateDir: string
  readonly gracePeriodMs: number
  readonly listeners?: readonly Parameters<typeof rewriteSettings>[0][]
  readonly connect?: {
    readonly name: string
    readonly token: SecretText
    readonly joinKey: SecretText
    readonly joinKeyFile: string
  }
}

/**
 * Builds the service definition for a node. Throws a ConfigError or UsageError if the node would
 * not start with these settings.
 */
export function readServer(call: InstallCall): Service {
  const line = parseFlags([serverConfig, call.own, configFlags], call.argv)
  checkArguments({ words: ['install', 'server'], arguments: '' }, line.positionals)
  const added = peek(serverConfig, call).stateDir === '' ? [stateFlag(SERVER_NAMES)] : []
  return serviceOf({ names: SERVER_NAMES, words: ['server'], root: serverConfig, added }, call)
}

/**
 * Like `readServer`, for an agent. The service is named by `--name`, or else after its endpoint or
 * configuration file.
 */
export function readAgent(call: InstallCall): Service {
  const roots = [...AGENT_ROOTS.values(), call.own, configFlags]
  const { positionals, flags } = parseFlags(roots, call.argv)
  const [kind = 'start', ...rest] = positionals
  const root = AGENT_ROOTS.get(kind)
  const file = flags.get('config.path')?.at(-1)?.text
  if (root === undefined || (kind === 'start' && file === undefined)) {
    throw new UsageError('give http, tcp, tls or network with an endpoint, or --config.path')
  }
  checkAgentArguments(kind, rest)
  const [endpoint] = rest
  const ofFile = basename(file ?? '').replaceAll(/^agent-|\.ya?ml$/g, '')
  const names = agentNames(flags.get('name')?.at(-1)?.text ?? endpoint ?? ofFile)
  const { stateDir, connect } = peek(root, call) as Required<Settings>
  const folder = stateDir || defaultStateDir(names)
  const kept = call.machine.list(folder)
  const hasJoinKey = connect.joinKey.isSet || connect.joinKeyFile !== ''
  const enrolls = stateDir !== '' || hasJoinKey || (kept.length > 0 && !connect.token.isSet)
  if (enrolls && !connect.joinKey.isSet && !kept.includes('agent.key')) {
    throw new UsageError('this agent has not enrolled yet, and has no readable join key')
  }
  const keptName = String(call.machine.read(join(folder, 'agent.name')) ?? '').trim()
  if (enrolls && keptName !== '' && ![keptName, ''].includes(connect.name)) {
    throw new UsageError(`${names.unit} is the agent ${keptName}; use a different --name for another agent`)
  }
  // By default, a join key allows the endpoints <name> and <name>--*.
  const [name = ''] = endpoint?.split('--') ?? []
  const needsName = enrolls && connect.name === '' && !kept.includes('agent.name')
  const added = [
    ...(enrolls && stateDir === '' ? [stateFlag(names)] : []),
    ...(needsName && isAgentName(name) ? [`--connect.name=${name}`] : []),
  ]
  return serviceOf({ names, words: ['agent', kind, ...rest], root, added }, call)
}

function stateFlag(names: ServiceNames): string {
  return `--state-dir=${defaultStateDir(names)}`
}

/** Loads the settings without cross-section validation, which might require a state_dir. */
function peek(root: Section, { own, argv, env }: InstallCall): Settings {
  return loadCommand({ root: section(root.fields), own, argv, env }).config as unknown as Settings
}

interface Called {
  readonly names: ServiceNames
  readonly words: readonly string[]
  readonly root: Section
  /** Flags that the service needs but the user did not pass. */
  readonly added: readonly string[]
}

function serviceOf({ names, words, root, added }: Called, call: InstallCall): Service {
  const { own, env, cwd, machine } = call
  const argv = [...added, ...call.argv]
  const { config, file, files } = loadCommand({ root, own, argv, env })
  const { stateDir, gracePeriodMs, listeners = [] } = config as unknown as Settings
  const line = parseFlags([root, own, configFlags], argv)
  const copies = new Map<string, string | Buffer>()
  const copy = (name: string, content: string | Buffer): string => {
    copies.set(name, content)
    return join(names.privateDir, name)
  }
  const flags = [...publicFlags(line, call, root, copy)]
  const configFile = file === undefined ? undefined : machine.real(resolve(cwd, file))
  const text = file === undefined ? '' : String(contentOf(file, call))
  const expands = (line.flags.get('config.expand-env')?.at(-1)?.text ?? 'false') !== 'false'
  const variables = new Map<string, string>()
  for (const [name, value = ''] of Object.entries(env)) {
    if (value === '' || !/^\w+$/.test(name)) continue
    const content = PASSED_FILES.has(name) ? machine.read(resolve(cwd, value)) : undefined
    const isExpanded = expands && new RegExp(String.raw`\$\{?${name}\b`).test(text)
    if (content !== undefined) variables.set(name, copy(name, content))
    else if (PASSED.test(name) || isExpanded) variables.set(name, value)
  }
  if (configFile !== undefined) flags.unshift(`--config.path=${configFile}`)
  if (expands) flags.push('--config.expand-env')
  const ofFlags = new Set([...line.flags.values()].flat().map((use) => use.text))
  const ofHeaders = listeners
    .map(rewriteSettings)
    .flatMap(({ requestHeaders, responseHeaders }) => [requestHeaders, responseHeaders])
    .flatMap(({ setFromFile }) => setFromFile.map(([, path]) => path))
  const named = [...files.filter((path) => !ofFlags.has(path)), ...ofHeaders]
  const service = { names, copies, variables, cwd, configFile, named, stateDir, gracePeriodMs }
  return { ...service, argv: [...words, ...flags] }
}

/**
 * Reads a regular file. Pipes are rejected, because loading the settings has already drained them.
 */
function contentOf(path: string, { cwd, machine }: InstallCall): Buffer {
  const file = resolve(cwd, path)
  const isFile = ((machine.stat(file)?.mode ?? 0) & constants.S_IFMT) === constants.S_IFREG
  const content = isFile ? machine.read(file) : undefined
  if (content !== undefined) return content
  throw new UsageError(`${path} is not a readable regular file`)
}

/**
 * Yields the flags for the unit's command line. Unit files are world-readable, so secrets and
 * referenced files are replaced with paths to private copies.
 */
function* publicFlags(
  line: CommandLine,
  call: InstallCall,
  root: Section,
  copy: (name: string, content: string | Buffer) => string,
): Generator<string> {
  const leaves = [...leavesOf(root)]
  for (const { flag = '', setting } of leaves) {
    if (setting.node === 'items') continue
    const field = setting.node === 'list' ? setting.of : setting
    const uses = line.flags.get(flag) ?? []
    for (const [index, { text }] of (setting.node === 'list' ? uses : uses.slice(-1)).entries()) {
      if (text === '') {
        yield `--${flag}=`
      } else if (field.file === true) {
        const isGone = call.machine.stat(resolve(call.cwd, text)) === undefined
        if (isGone && field.options.mayBeWiped === true) continue
        yield `--${flag}=${copy(flag, contentOf(text, call))}`
      } else if (flag.endsWith('.set-from-file')) {
        const [name = '', path = ''] = text.split(/:(.*)/s)
        yield `--${flag}=${name}:${copy(`${flag}.${index}`, contentOf(path.trim(), call))}`
      } else if (field.secret !== true && (field.mask ?? maskUrls)(text) === text) {
        yield `--${flag}=${text}`
      } else if (leaves.some((leaf) => leaf.flag === `${flag}-file`)) {
        yield `--${flag}-file=${copy(`${flag}-file`, text)}`
      } else {
        throw new UsageError(`--${flag} contains a secret, which the unit file would expose; use --config.path`)
      }
    }
  }
}
