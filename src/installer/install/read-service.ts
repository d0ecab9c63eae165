import { constants } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { toRewriteSettings } from '#agent/rewrite-settings.ts'
import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
} from '#agent/settings.ts'
import { isAgentName } from '#core/protocol/enrollment.ts'
import { type CommandLine, parseFlags } from '#io/config/read/flags.ts'
import type { Environment } from '#io/config/read/expand-env.ts'
import { configFlags, loadCommand } from '#io/config/read/load-config.ts'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import { walkLeaves, type Section, section } from '#io/config/schema/section.ts'
import { parseBoolean } from '#io/config/schema/number-fields.ts'
import { parseUnixPath } from '#io/net/socket/socket-dialer.ts'
import { DatabaseUrl } from '#server/state/database/database-url.ts'
import { type ParameterRule, PARAMETERS } from '#server/state/database/url-parameters.ts'
import { type ServerConfig, serverConfig } from '#server/settings.ts'
import { maskUrls } from '#std/mask-url.ts'
import { getActivatedAddresses } from '#server/node/activated-addresses.ts'
import { checkAgentArguments } from '#agent/agent-arguments.ts'
import { checkArguments, UsageError } from '#io/command/usage.ts'
import { getSlots } from './installation.ts'
import { readEnrolledName } from './installed-agents.ts'
import type { Machine } from './machine.ts'
import {
  defaultStateDir,
  getAgentServiceNames,
  SERVER_SERVICE_NAMES,
  type ServiceNames,
} from './service-names.ts'
import type { RequiredPort, Service } from './service.ts'
import { isClusterNode } from './socket-units.ts'

/**
 * An invocation of `piko install`. `installFlags` are the flags of the install command itself,
 * which are not passed to the service.
 */
export interface InstallInvocation {
  readonly argv: readonly string[]
  readonly installFlags: Section
  readonly env: Environment
  readonly cwd: string
  readonly machine: Machine
}

/** The settings schema of each `piko agent` subcommand. */
export const AGENT_SCHEMAS: ReadonlyMap<string, Section> = new Map<string, Section>([
  ['start', agentConfig],
  ['http', agentHttpConfig],
  ['tcp', agentTcpConfig],
  ['tls', agentTcpConfig],
  ['network', agentNetworkConfig],
])

/** systemd before 254 has no restart backoff, so a refused agent must not exit. */
export const RETRY_REFUSED_FLAG = '--connect.retry-refused'

/** The service reads this directory in place. The files in other flags are copied. */
const DIRECTORY_FLAG = 'downloads.dir'

const SUDO_DATABASE_NOTE =
  'the service gets no PG* variables. sudo removes them; if state_url relies on any, name them ' +
  'in sudo --preserve-env=NAME,NAME'

const VALUE_VARIABLES =
  /^(PIKO_(URL|TOKEN|JOIN_KEY)|(HTTPS?|ALL|NO)_PROXY|(https?|all|no)_proxy|OTEL_\w+)$/
const FILE_VARIABLES = /^(NODE_EXTRA_CA_CERTS|SSL_CERT_FILE|OTEL_\w+_(CERTIFICATE|CLIENT_KEY))$/
const DATABASE_FILE_VARIABLES = /^PG(SSL(ROOTCERT|CRL|CERT|KEY)|PASSFILE)$/

/** The settings that an install plan needs. The full schema differs between commands. */
export interface Settings {
  readonly stateDir: string
  readonly gracePeriodMs: number
  readonly stateUrl?: SecretText
  readonly listeners?: readonly (Parameters<typeof toRewriteSettings>[0] & { addr: string })[]
  readonly connect?: {
    readonly url: string
    readonly tenantId: string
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
export function readServerService(invocation: InstallInvocation): Service {
  const commandLine = parseFlags(
    [serverConfig, invocation.installFlags, configFlags],
    invocation.argv,
  )
  checkArguments({ words: ['install', 'server'], arguments: '' }, commandLine.positionals)
  const config = peekSettings(serverConfig, invocation) as ServerConfig
  const extraFlags = config.stateDir === '' ? [stateFlag(SERVER_SERVICE_NAMES)] : []
  const command = { names: SERVER_SERVICE_NAMES, words: ['server'], root: serverConfig, extraFlags }
  const service = { ...buildService(command, invocation), requiredPorts: listRequiredPorts(config) }
  // A cluster node must refuse connections while it is down, so that clients try another node.
  return isClusterNode(config)
    ? { ...service, isClusterNode: true }
    : { ...service, socketAddresses: getActivatedAddresses(config) }
}

/** Omits `proxy.tcp_ports`, which a node keeps trying to bind while it serves. */
function listRequiredPorts({
  proxy,
  upstream,
  admin,
  cluster,
  acme,
}: ServerConfig): RequiredPort[] {
  const udp = { gossip: cluster.gossip.bindAddr, 'acme.dns': acme.dns.bindAddr }
  const tcp = {
    proxy: proxy.bindAddr,
    redirect: proxy.redirectAddr,
    upstream: upstream.bindAddr,
    admin: admin.bindAddr,
    ...udp,
  }
  return (['tcp', 'udp'] as const).flatMap((protocol) =>
    Object.entries({ tcp, udp }[protocol]).flatMap(([name, address]) =>
      address ? { name, protocol, address } : [],
    ),
  )
}

/**
 * Builds the service definition for an agent. The service name is `--name`, or else the name of the
 * endpoint or configuration file. Throws a ConfigError or UsageError if the settings are invalid.
 */
export function readAgentService(invocation: InstallInvocation): Service {
  const roots = [...AGENT_SCHEMAS.values(), invocation.installFlags, configFlags]
  const { positionals, flags } = parseFlags(roots, invocation.argv)
  const [kind = 'start', ...rest] = positionals
  const root = AGENT_SCHEMAS.get(kind)
  const file = flags.get('config.path')?.at(-1)?.text
  if (root === undefined || (kind === 'start' && file === undefined)) {
    throw new UsageError(
      'specify http, tcp, tls or network followed by an endpoint, or use --config.path',
    )
  }
  checkAgentArguments(kind, rest)
  const [endpoint] = rest
  const nameFromFile = basename(file ?? '').replaceAll(/^agent-|\.ya?ml$/g, '')
  const names = getAgentServiceNames(flags.get('name')?.at(-1)?.text ?? endpoint ?? nameFromFile)
  const { stateDir, connect } = peekSettings(root, invocation) as Required<Settings>
  const stateDirectory = stateDir || defaultStateDir(names)
  const stateFiles = invocation.machine.list(stateDirectory)
  const hasJoinKey = connect.joinKey.isSet || connect.joinKeyFile !== ''
  const usesEnrollment =
    stateDir !== '' || hasJoinKey || (stateFiles.length > 0 && !connect.token.isSet)
  if (usesEnrollment && !connect.joinKey.isSet && !stateFiles.includes('agent.key')) {
    throw new UsageError('this agent has not enrolled yet, and has no readable join key')
  }
  const storedName = readEnrolledName(stateDirectory, invocation.machine)
  if (usesEnrollment && storedName !== '' && ![storedName, ''].includes(connect.name)) {
    throw new UsageError(
      `${names.unit} is already enrolled as agent ${storedName}; use a different --name for ` +
        'another agent',
    )
  }
  // Derive the agent name from the endpoint: by default, a join key lets the agent <name> listen on
  // the endpoints <name> and <name>--*.
  const [name = ''] = endpoint?.split('--') ?? []
  const needsName = usesEnrollment && connect.name === '' && !stateFiles.includes('agent.name')
  const extraFlags = [
    RETRY_REFUSED_FLAG,
    ...(usesEnrollment && stateDir === '' ? [stateFlag(names)] : []),
    ...(needsName && isAgentName(name) ? [`--connect.name=${name}`] : []),
  ]
  return buildService({ names, words: ['agent', kind, ...rest], root, extraFlags }, invocation)
}

function stateFlag(names: ServiceNames): string {
  return `--state-dir=${defaultStateDir(names)}`
}

/**
 * Loads the settings without cross-section validation, which could fail because the installer has
 * not added the default state_dir yet.
 */
export function peekSettings(
  root: Section,
  { installFlags, argv, env }: InstallInvocation,
): Settings {
  return loadCommand({ root: section(root.fields), flags: installFlags, argv, env })
    .config as unknown as Settings
}

interface ServiceCommand {
  readonly names: ServiceNames
  readonly words: readonly string[]
  readonly root: Section
  /** Flags that the service needs but the user did not pass. */
  readonly extraFlags: readonly string[]
}

export function buildService(
  { names, words, root, extraFlags }: ServiceCommand,
  invocation: InstallInvocation,
): Service {
  const { installFlags, env, cwd, machine } = invocation
  const argv = [...extraFlags, ...invocation.argv]
  const { config, file, files } = loadCommand({ root, flags: installFlags, argv, env })
  const { stateDir, stateUrl, gracePeriodMs, listeners = [] } = config as unknown as Settings
  const commandLine = parseFlags([root, installFlags, configFlags], argv)
  const privateFiles = new Map<string, string | Buffer>()
  const copy = (name: string, content: string | Buffer): string => {
    privateFiles.set(name, content)
    return join(getSlots(names, machine).next.privateDir, name)
  }
  const flags = [...buildUnitFlags(commandLine, invocation, root, copy)]
  const configFile = file === undefined ? undefined : machine.realPath(resolve(cwd, file))
  const text = file === undefined ? '' : String(readRegularFile(file, invocation))
  const expandsEnv =
    parseBoolean(commandLine.flags.get('config.expand-env')?.at(-1)?.text ?? '') === true
  const usesDatabase = stateUrl?.isSet === true
  const variables = readVariables(
    invocation,
    { usesDatabase, expandedText: expandsEnv ? text : '' },
    copy,
  )
  const mayLackVariables =
    usesDatabase &&
    'SUDO_USER' in env &&
    ![...variables.keys()].some((name) => name.startsWith('PG'))
  if (configFile !== undefined) flags.unshift(`--config.path=${configFile}`)
  if (expandsEnv) flags.push('--config.expand-env')
  const flagValues = new Set(
    [...commandLine.flags]
      .flatMap(([flag, occurrences]) => (flag === DIRECTORY_FLAG ? [] : occurrences))
      .map((occurrence) => occurrence.text),
  )
  const headerFiles = listeners
    .map(toRewriteSettings)
    .flatMap(({ requestHeaders, responseHeaders }) => [requestHeaders, responseHeaders])
    .flatMap(({ setFromFile }) => setFromFile.map(([, path]) => path))
  const referencedFiles = [
    ...files.filter((path) => !flagValues.has(path)),
    ...headerFiles,
    ...(usesDatabase ? listDatabaseFiles(stateUrl) : []),
  ]
  const addresses = [...words, ...listeners.map(({ addr }) => addr)]
  const service = {
    names,
    privateFiles,
    variables,
    cwd,
    configFile,
    referencedFiles,
    unixSockets: addresses.flatMap((address) => parseUnixPath(address) ?? []),
    notes: mayLackVariables ? [SUDO_DATABASE_NOTE] : [],
    stateDir,
    gracePeriodMs,
  }
  return { ...service, argv: [...words, ...flags], isClusterNode: false, socketAddresses: [] }
}

/** Returns the variables that Piko reads, and those that `expandedText` refers to. */
function readVariables(
  { env, cwd, machine }: InstallInvocation,
  { usesDatabase, expandedText }: { readonly usesDatabase: boolean; readonly expandedText: string },
  copy: (name: string, content: Buffer) => string,
): Map<string, string> {
  const variables = new Map<string, string>()
  for (const [name, value = ''] of Object.entries(env)) {
    if (value === '' || !/^\w+$/.test(name)) continue
    const kind = classifyVariable(name, value, usesDatabase)
    const content = kind === 'file' ? machine.read(resolve(cwd, value)) : undefined
    const isExpanded = new RegExp(String.raw`\$\{?${name}\b`).test(expandedText)
    if (content !== undefined) variables.set(name, copy(name, content))
    else if (kind === 'value' || isExpanded) variables.set(name, value)
  }
  return variables
}

/**
 * Returns how an environment variable is passed on to a service: by value, as a copy of the file
 * that it names, or not at all.
 */
function classifyVariable(
  name: string,
  value: string,
  usesDatabase: boolean,
): 'value' | 'file' | undefined {
  if (FILE_VARIABLES.test(name)) return 'file'
  if (VALUE_VARIABLES.test(name)) return 'value'
  if (!usesDatabase) return undefined
  if (name === 'PGSSLROOTCERT' && value === 'system') return 'value'
  if (DATABASE_FILE_VARIABLES.test(name)) return 'file'
  const rules = Object.values<ParameterRule>(PARAMETERS)
  return rules.some(({ variable }) => variable === name) ? 'value' : undefined
}

/** Lists the files in a database URL. Files named by variables are copied instead. */
function listDatabaseFiles(url: SecretText): string[] {
  const { sslrootcert, sslcrl, sslcert, sslkey } = new DatabaseUrl(url.reveal(), {}).values
  return [sslrootcert, sslcrl, sslcert, sslkey].filter((path) => path !== undefined)
}

/**
 * Reads a regular file. Pipes are rejected, because loading the settings has already drained them.
 */
function readRegularFile(path: string, { cwd, machine }: InstallInvocation): Buffer {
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
export function* buildUnitFlags(
  commandLine: CommandLine,
  invocation: InstallInvocation,
  root: Section,
  copy: (name: string, content: string | Buffer) => string,
): Generator<string> {
  const leaves = [...walkLeaves(root)]
  for (const { flag = '', setting } of leaves) {
    if (setting.node === 'items') continue
    const field = setting.node === 'list' ? setting.of : setting
    const occurrences = commandLine.flags.get(flag) ?? []
    for (const [index, { text }] of (setting.node === 'list'
      ? occurrences
      : occurrences.slice(-1)
    ).entries()) {
      if (text === '') {
        yield `--${flag}=`
      } else if (flag === DIRECTORY_FLAG) {
        yield `--${flag}=${resolve(invocation.cwd, text)}`
      } else if (field.file === true) {
        const isMissing = invocation.machine.stat(resolve(invocation.cwd, text)) === undefined
        if (isMissing && field.options.mayBeErased === true) continue
        yield `--${flag}=${copy(flag, readRegularFile(text, invocation))}`
      } else if (flag.endsWith('.set-from-file')) {
        const [name = '', path = ''] = text.split(/:(.*)/s)
        yield (
          `--${flag}=${name}:` + copy(`${flag}.${index}`, readRegularFile(path.trim(), invocation))
        )
      } else if (field.secret !== true && (field.mask ?? maskUrls)(text) === text) {
        yield `--${flag}=${text}`
      } else if (setting.node === 'field' && leaves.some((leaf) => leaf.flag === `${flag}-file`)) {
        yield `--${flag}-file=${copy(`${flag}-file`, text)}`
      } else {
        throw new UsageError(
          `--${flag} contains a secret, which the unit file would expose; use --config.path`,
        )
      }
    }
  }
}
