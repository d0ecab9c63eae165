import { basicFlagHelp, flagHelp } from '../config/describe/flag-help.ts'
import { COLUMNS, wrapped } from '../config/describe/wrap.ts'
import type { Command } from './command.ts'
import { beginsWith, isSame, spellingsOf } from './find-command.ts'
import { usageOf } from './usage.ts'

const INTRODUCTION =
  'Services register endpoints over outbound connections. Clients send HTTP requests to any ' +
    'Piko node and select the endpoint with the Host or x-piko-endpoint header.'

const FIRST_STEPS = `Quick start (run each in a separate terminal):
  piko server                        # start a node
  piko agent http my-endpoint 3000   # register the service at port 3000
  curl http://localhost:8000 -H 'x-piko-endpoint: my-endpoint'`

const MORE = 'Use "piko help <command>" for the flags and examples of a command.'

/**
 * Formats the output of `piko --help` or, given `words`, of a group such as `piko agent --help`.
 */
export function overview(
  commands: readonly Command[],
  words: readonly string[] = [],
  columns = COLUMNS,
): string {
  const short = commands.find(({ aliases = [] }) => aliases.some((alias) => isSame(alias, words)))
  const rows = commands.flatMap((command) => {
    // Show the name or alias that starts with the words the user typed.
    const spelling = spellingsOf(command).find((candidate) => beginsWith(candidate, words))
    return spelling === undefined ? [] : [[spelling.join(' '), command.summary] as const]
  })
  const width = Math.max(...rows.map(([spelling]) => spelling.length)) + 3
  const isTop = words.length === 0
  return [
    ...(isTop ? ['Piko: a tunnel for production traffic.', ''] : []),
    ...(isTop ? [...wrapped('', INTRODUCTION, columns), ''] : []),
    'Commands:',
    ...rows.flatMap(([spelling, summary]) =>
      wrapped(`  ${spelling.padEnd(width)}`, summary, columns),
    ),
    '',
    ...(isTop ? [FIRST_STEPS, ''] : []),
    ...(short === undefined ? [] : shortForms(short, words, columns)),
    ...wrapped('', isTop ? `${MORE} "piko version" shows the version.` : MORE, columns),
    '',
  ].join('\n')
}

/** Formats the usage and flags for a group name that is also an alias of one of its commands. */
function shortForms(command: Command, words: readonly string[], columns: number): string[] {
  const whole = ['piko', ...command.words].join(' ')
  const examples = command.examples.filter((example) => !example.startsWith(`${whole} `))
  return [
    `Short forms of "${whole}":`,
    `  ${usageOf({ ...command, words })}`,
    ...examples.flatMap((example) => exampleLines(`  ${example}`, columns)),
    '',
    basicFlagHelp(command.sections, columns),
    '',
  ]
}

/** The terminal height that a command's short help must fit in. */
const SCREEN_LINES = 40

/**
 * Formats a command's `--help`: all flags if they fit on one screen, otherwise only the basic ones.
 */
export function commandHelp(command: Command, columns = COLUMNS): string {
  const all = fullHelp(command, columns)
  if (all.split('\n').length <= SCREEN_LINES) return all
  return [...introduction(command, columns), basicFlagHelp(command.sections, columns), ''].join(
    '\n',
  )
}

/** Formats a command's `--help-all`. */
export function fullHelp(command: Command, columns = COLUMNS): string {
  const flags = command.sections
    .map((section) => flagHelp(section, columns))
    .filter((text) => text !== '')
  return [...introduction(command, columns), flags.join('\n\n'), ''].join('\n')
}

function introduction(command: Command, columns: number): string[] {
  return [
    ...wrapped('', command.description, columns),
    '',
    'Usage:',
    `  ${usageOf(command)}`,
    '',
    'Examples:',
    ...command.examples.flatMap((example) => exampleLines(`  ${example}`, columns)),
    '',
  ]
}

/** Wraps a long example with line continuations, so that it can still be pasted into a shell. */
function exampleLines(line: string, columns: number): string[] {
  if (line.length <= columns) return [line]
  const [, command = line, comment] = /^(.*?) +(# .*)$/.exec(line) ?? []
  if (comment !== undefined) return [`  ${comment}`, ...exampleLines(command, columns)]
  const at = line.lastIndexOf(' --', columns - 2)
  return at <= 0 ? [line] : [`${line.slice(0, at)} \\`, `     ${line.slice(at)}`]
}
