import { formatBasicFlagHelp, formatFlagHelp } from '#io/config/read/flag-help.ts'
import { COLUMNS, wrapText } from '#io/config/describe/wrap.ts'
import { colorizeHelp } from './colors.ts'
import type { Command, CommandContext } from '#io/command/command.ts'
import { beginsWith, areWordsEqual, getCommandPaths } from './find-command.ts'
import { formatUsage } from '#io/command/usage.ts'

/** The rows of `piko --help` by group. Each row names one or more nouns and says what they do. */
export const HELP_GROUPS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Share: { 'http, tcp, whoami': 'Share a local port; see your shares' },
  Connect: {
    'agent, forward': 'Expose a local service; reach a remote one',
    'endpoint, tunnel': 'List endpoints and their errors; block them',
    'port, service': 'Open public TCP ports; manage services',
  },
  Access: {
    rule: 'Require a password or login; see history',
    'token, key, account': 'Manage tokens and keys; list accounts',
    'tenant, certificate': 'Manage tenants and TLS certificates',
  },
  Fleet: {
    'join-key, enroll': 'Create a join key; enroll a device with it',
    'device, listener': 'List, approve, revoke and configure agents',
    'release, rollout, upgrade': 'Sign builds; update agents in stages or now',
  },
  Observe: {
    'status, problem': 'See a cluster summary and what is wrong',
    'doctor, health': 'Diagnose a connection; run a health check',
    'event, request, capture': 'Read the audit log; watch or record traffic',
    'usage, limit, ban': 'See usage and limits; lift bans',
  },
  Operate: {
    'init, server, config': 'Set up and run a node; check its settings',
    'node, cluster, backup': 'Inspect or drain nodes; back up and restore',
    'install, uninstall': 'Run a node or agent as a systemd service',
  },
  CLI: {
    'login, logout, context': 'Save URLs and tokens; switch clusters',
    'completion, version': 'Print shell completions or the version',
  },
}

const INTRODUCTION = `Piko: a tunnel for production traffic. Usage: piko <noun> <verb> [flags]

First steps, each in its own terminal:
  piko server --dev    # start a local node, or use one: piko login <url>
  piko http 3000       # get a URL for port 3000
  piko endpoint list   # check it (also -o json)
`

const MAIN_HELP_HINT =
  'Add --help to a noun for its verbs, or to a command for its flags and examples.'
const MORE_HELP_HINT = 'Run "piko help <command>" to see a command\'s flags and examples.'

const COLUMNS_MIN = 60
const COLUMN_GAP = 2

interface HelpTopic {
  readonly words: readonly string[]
  /** Undefined if the words name a group of commands. */
  readonly command: Command | undefined
  /** Whether `--help-all` was given. */
  readonly isFull: boolean
}

/** Prints the help for `piko` itself, a group of commands or a command. */
export function printHelp(
  commands: readonly Command[],
  topic: HelpTopic,
  context: CommandContext,
): void {
  const columns = Math.max(COLUMNS_MIN, Math.min(context.columns ?? COLUMNS, COLUMNS))
  const text = `${formatHelp(commands, topic, columns).join('\n').trimEnd()}\n`
  context.print(context.colors?.print === true ? colorizeHelp(text) : text)
}

function formatHelp(
  commands: readonly Command[],
  { words, command, isFull }: HelpTopic,
  columns: number,
): string[] {
  const visibleCommands = commands.filter(({ replacedBy }) => replacedBy === undefined)
  if (words.length === 0)
    return isFull ? formatSubcommands(visibleCommands, [], columns) : formatMainHelp(columns)
  if (command === undefined) return formatGroupHelp(commands, words, columns)
  const { sections } = command
  const flags = isFull
    ? sections.map((section) => formatFlagHelp(section, columns, sections))
    : [formatBasicFlagHelp(sections, columns)]
  return [
    ...formatIntroduction(command, columns),
    ...formatSubcommands(isFull ? commands : visibleCommands, command.words, columns),
    flags.filter((text) => text !== '').join('\n\n'),
  ]
}

function formatMainHelp(columns: number): string[] {
  const rows = Object.entries(HELP_GROUPS).flatMap(([title, group]) =>
    Object.entries(group).map(([nouns, text], index) => ({
      labels: [index === 0 ? `${title}:` : '', nouns],
      text,
    })),
  )
  const lines = formatColumns(rows, columns)
  return [INTRODUCTION, ...lines, '', ...wrapText('', MAIN_HELP_HINT, columns)]
}

/** A row of a help table: cells that stay on one line, followed by text that wraps. */
interface HelpRow {
  readonly labels: readonly string[]
  readonly text: string
}

/** Aligns the rows. Each label column is as wide as its longest cell, plus a gap. */
function formatColumns(rows: readonly HelpRow[], columns: number): string[] {
  const pad = (label: string, index: number): string =>
    label.padEnd(Math.max(...rows.map(({ labels }) => labels[index]?.length ?? 0)) + COLUMN_GAP)
  return rows.flatMap(({ labels, text }) => wrapText(labels.map(pad).join(''), text, columns))
}

/** Formats the help for a group of commands, such as `piko agent --help`. */
function formatGroupHelp(
  commands: readonly Command[],
  words: readonly string[],
  columns: number,
): string[] {
  const aliasedCommand = commands.find(({ aliases = [] }) =>
    aliases.some((alias) => areWordsEqual(alias, words)),
  )
  return [
    ...formatSubcommands(commands, words, columns),
    ...(aliasedCommand === undefined ? [] : formatShortForms(aliasedCommand, words, columns)),
    ...wrapText('', MORE_HELP_HINT, columns),
  ]
}

/** Lists the commands under `words`, each by the name or alias that starts with those words. */
function formatSubcommands(
  commands: readonly Command[],
  words: readonly string[],
  columns: number,
): string[] {
  const rows = commands.flatMap((command) => {
    const { summary, replacedBy } = command
    const path = getCommandPaths(command).find((candidate) => beginsWith(candidate, words))
    if (path === undefined || path.length === words.length) return []
    const text = replacedBy === undefined ? summary : `Old form of "piko ${replacedBy}"`
    return [{ labels: [`  ${path.join(' ')}`], text }]
  })
  return rows.length === 0 ? [] : ['Commands:', ...formatColumns(rows, columns), '']
}

/**
 * Formats the usage and flags of a command that can be run by its group name alone, as `piko agent`
 * runs `piko agent http`.
 */
function formatShortForms(command: Command, words: readonly string[], columns: number): string[] {
  const fullName = ['piko', ...command.words].join(' ')
  const examples = command.examples.filter((example) => !example.startsWith(`${fullName} `))
  return [
    `Short forms of "${fullName}":`,
    `  ${formatUsage({ ...command, words })}`,
    ...examples.flatMap((example) => wrapExample(`  ${example}`, columns)),
    '',
    formatBasicFlagHelp(command.sections, columns),
    '',
  ]
}

function formatIntroduction(command: Command, columns: number): string[] {
  const { description, replacedBy } = command
  const notice = replacedBy === undefined ? '' : `Old form of "piko ${replacedBy}". `
  return [
    ...wrapText('', notice + description, columns),
    '',
    'Usage:',
    `  ${formatUsage(command)}`,
    '',
    'Examples:',
    ...command.examples.flatMap((example) => wrapExample(`  ${example}`, columns)),
    '',
  ]
}

/** Wraps a long example with line continuations, so that it can still be pasted into a shell. */
function wrapExample(line: string, columns: number): string[] {
  if (line.length <= columns) return [line]
  const [, command = line, comment] = /^(.*?) +(# .*)$/.exec(line) ?? []
  if (comment !== undefined) return [`  ${comment}`, ...wrapExample(command, columns)]
  const breakIndex = line.lastIndexOf(' --', columns - 2)
  return breakIndex <= line.search(/\S/)
    ? [line]
    : [`${line.slice(0, breakIndex)} \\`, ...wrapExample(`     ${line.slice(breakIndex)}`, columns)]
}
