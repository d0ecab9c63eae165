import { listenerSection } from '#agent/listener-settings.ts'
import { agentConfig } from '#agent/settings.ts'
import { type CommandLine, parseFlags } from '#io/config/read/flags.ts'
import { configFlags } from '#io/config/read/load-config.ts'
import { type Section, walkLeaves } from '#io/config/schema/section.ts'

/**
 * A command line has room for one listener, and cannot be reloaded. An enrolled agent with several
 * listeners or with an allowlist runs `piko agent start`, and has two generated files among its
 * private files:
 *
 *     listeners.yaml    the configuration file that the agent reads. A comment in it has each
 *                       listener's arguments, which the next installation reads
 *     listeners.json    a copy of those arguments, for the installers of earlier releases
 */
export const LISTENER_ARGUMENTS_FILE = 'listeners.json'
export const LISTENER_CONFIG_FILE = 'listeners.yaml'

const ARGUMENTS_PREFIX = '# Arguments: '

export interface ListenerArguments {
  readonly protocol: string
  readonly endpointId: string
  readonly addr: string | undefined
  /** Each has the form `--name=value`. */
  readonly flags: readonly string[]
}

/** Splits the arguments of `piko agent` into those of its listener and those of the whole agent. */
export function splitAgentArguments(argv: readonly string[], otherFlags: readonly Section[] = []) {
  const commandLine = parseFlags([agentConfig, listenerSection, configFlags, ...otherFlags], argv)
  const [protocol = 'start', endpointId = '', addr] = commandLine.positionals
  const flags = selectFlags(commandLine, listenerSection)
  const listener: ListenerArguments = { protocol, endpointId, addr, flags }
  return {
    listener,
    agentFlags: selectFlags(commandLine, agentConfig),
    fileFlags: selectFlags(commandLine, configFlags),
    getFlag: (name: string) => commandLine.flags.get(name)?.at(-1)?.text,
  }
}

export function selectFlags({ flags }: CommandLine, root: Section): string[] {
  return [...walkLeaves(root)].flatMap(({ flag = '' }) =>
    (flags.get(flag) ?? []).map(({ text }) => `--${flag}=${text}`),
  )
}

/** Whether a private file is generated, or is the copy of a file in a listener's flags. */
export function isListenerFile(name: string): boolean {
  return /^listeners?[.-]/.test(name)
}

/** Returns the listeners of a service, unless they are in the operator's configuration file. */
export function readListeners(
  argv: readonly string[],
  readPrivateFile: (name: string) => string | Buffer | undefined,
): ListenerArguments[] {
  const { listener } = splitAgentArguments(argv)
  if (listener.protocol !== 'start') return [listener]
  const comment = String(readPrivateFile(LISTENER_CONFIG_FILE) ?? '')
    .split('\n')
    .find((line) => line.startsWith(ARGUMENTS_PREFIX))
  const json = comment?.slice(ARGUMENTS_PREFIX.length) ?? readPrivateFile(LISTENER_ARGUMENTS_FILE)
  return JSON.parse(String(json ?? '[]')) as ListenerArguments[]
}

/** Returns the content of the generated files, by name. */
export function formatListenerFiles(listeners: readonly ListenerArguments[]): [string, string][] {
  const json = JSON.stringify(listeners)
  const header = `# Written by piko install, which replaces this file.\n${ARGUMENTS_PREFIX}${json}`
  const config = JSON.stringify({ listeners: listeners.map(toSettings) }, undefined, 2)
  return [
    [LISTENER_ARGUMENTS_FILE, json],
    [LISTENER_CONFIG_FILE, `${header}\n${config}\n`],
  ]
}

function toSettings({ protocol, endpointId, addr, flags }: ListenerArguments): object {
  const settings: Record<string, unknown> = { endpoint_id: endpointId, protocol, addr }
  const occurrences = parseFlags([listenerSection], flags).flags
  for (const { path, flag = '', setting } of walkLeaves(listenerSection)) {
    const values = occurrences.get(flag)?.map(({ text }) => text)
    if (values === undefined) continue
    let parent = settings
    for (const key of path.slice(0, -1)) parent = (parent[key] ??= {}) as typeof settings
    const isPairs = setting.node === 'list' && setting.isPairs
    parent[path.at(-1) as string] = isPairs ? values : values.join(',')
  }
  return settings
}
