import { formatBasicFlagHelp, formatFlagHelp } from '../config/describe/flag-help.ts'
import { COLUMNS, wrapText } from '../config/describe/wrap.ts'
import type { Command } from './command.ts'
import { beginsWith, areWordsEqual, getCommandPaths } from './find-command.ts'
import { formatUsage } from './usage.ts'

const INTRODUCTION =
  'Services register endpoints over outbound connections. Clients send HTTP requests to any ' +
  'Piko node and select the endpoint with the Host or x-piko-endpoint header.'

const QUICK_START = `Quick start (run each in a separate terminal):
  piko server                        # start a node
  piko agent http my-endpoint 3000   # register the service at port 3000
  curl http://localhost:8000 -H 'x-piko-endpoint: my-endpoint'`

const MORE_HELP_HINT = 'Run "piko help <command>" to see a command\'s flags and examples.'

/**
 * Formats the output of `piko --help` or, given `words`, of a group such as `piko agent --help`.
 */
export function formatOverview(
  commands: readonly Command[],
  words: readonly string[] = [],
  columns = COLUMNS,
): string {
  const aliasedCommand = commands.find(({ aliases = [] }) =>
    aliases.some((alias) => areWordsEqual(alias, words)),
  )
  const rows = commands.flatMap((command) => {
    // Show the name or alias that starts with the words the user typed.
    const path = getCommandPaths(command).find((candidate) => beginsWith(candidate, words))
    return path === undefined ? [] : [[path.join(' '), command.summary] as const]
  })
  const width = Math.max(...rows.map(([path]) => path.length)) + 3
  const isTopLevel = words.length === 0
  return [
    ...(isTopLevel ? ['Piko: a tunnel for production traffic.', ''] : []),
    ...(isTopLevel ? [...wrapText('', INTRODUCTION, columns), ''] : []),
    'Commands:',
    ...rows.flatMap(([path, summary]) => wrapText(`  ${path.padEnd(width)}`, summary, columns)),
    '',
    ...(isTopLevel ? [QUICK_START, ''] : []),
    ...(aliasedCommand === undefined ? [] : formatShortForms(aliasedCommand, words, columns)),
    ...wrapText(
      '',
      isTopLevel ? `${MORE_HELP_HINT} "piko version" shows the version.` : MORE_HELP_HINT,
      columns,
    ),
    '',
  ].join('\n')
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

/** The terminal height that a command's short help must fit in. */
const SCREEN_LINES = 40

/**
 * Formats a command's `--help`: all flags if they fit on one screen, otherwise only the basic ones.
 */
export function formatCommandHelp(command: Command, columns = COLUMNS): string {
  const fullHelp = formatFullHelp(command, columns)
  if (fullHelp.split('\n').length <= SCREEN_LINES) return fullHelp
  return [
    ...formatIntroduction(command, columns),
    formatBasicFlagHelp(command.sections, columns),
    '',
  ].join('\n')
}

/** Formats a command's `--help-all`. */
export function formatFullHelp(command: Command, columns = COLUMNS): string {
  const flags = command.sections
    .map((section) => formatFlagHelp(section, columns))
    .filter((text) => text !== '')
  return [...formatIntroduction(command, columns), flags.join('\n\n'), ''].join('\n')
}

function formatIntroduction(command: Command, columns: number): string[] {
  return [
    ...wrapText('', command.description, columns),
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
  return breakIndex <= 0
    ? [line]
    : [`${line.slice(0, breakIndex)} \\`, `     ${line.slice(breakIndex)}`]
}
