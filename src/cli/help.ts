import { basicFlagHelp, flagHelp } from '../config/describe/flag-help.ts'
import { COLUMNS, wrapped } from '../config/describe/wrap.ts'
import type { Command } from './command.ts'
import { beginsWith, isSame, spellingsOf } from './find-command.ts'
import { usageOf } from './usage.ts'

const INTRODUCTION =
  'Services register endpoints over outbound connections. Clients send HTTP requests to any Piko ' +
  'node and name the endpoint in the Host or in the header x-piko-endpoint.'

const FIRST_STEPS = `First steps, each in a terminal of its own:
  piko server                        # start a node
  piko agent http my-endpoint 3000   # register the service at port 3000
  curl http://localhost:8000 -H 'x-piko-endpoint: my-endpoint'`

const MORE = 'Use "piko help <command>" for the flags and examples of a command.'

/** The output of `piko --help`; with `words`, that of a group such as `piko agent --help`. */
export function overview(
  commands: readonly Command[],
  words: readonly string[] = [],
  columns = COLUMNS,
): string {
  const short = commands.find(({ aliases = [] }) => aliases.some((alias) => isSame(alias, words)))
  const rows = commands.flatMap((command) => {
    // The spelling that begins with the words of the user, which may be an alias.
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

/** For a group whose words also call one of its commands: how to call it so, and its flags. */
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

/** The height of a terminal window in which the help of a command must fit. */
const SCREEN_LINES = 40

/** The output of `piko server --help`: all flags if they fit on a screen, else the basic flags. */
export function commandHelp(command: Command, columns = COLUMNS): string {
  const all = fullHelp(command, columns)
  if (all.split('\n').length <= SCREEN_LINES) return all
  return [...introduction(command, columns), basicFlagHelp(command.sections, columns), ''].join(
    '\n',
  )
}

/** The output of `piko server --help-all`. */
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

/** Splits a command line that is too long, so that a shell accepts it as it is printed. */
function exampleLines(line: string, columns: number): string[] {
  if (line.length <= columns) return [line]
  const [, command = line, comment] = /^(.*?) +(# .*)$/.exec(line) ?? []
  if (comment !== undefined) return [`  ${comment}`, ...exampleLines(command, columns)]
  const at = line.lastIndexOf(' --', columns - 2)
  return at <= 0 ? [line] : [`${line.slice(0, at)} \\`, `     ${line.slice(at)}`]
}
