import type { Command } from '#io/command/command.ts'
import { loadAllCommands } from '#cli/commands.ts'
import { getCommandPaths } from '#cli/find-command.ts'
import { HELP_GROUPS } from '#cli/help.ts'
import { classifyFlags } from '#io/config/read/flag-help.ts'

const COMMANDS = await loadAllCommands()

const SHORTHANDS = [
  '## Shorthands',
  '',
  '| shorthand | meaning |',
  '|---|---|',
  '| `piko endpoints` | `piko endpoint list`. A plural noun also accepts the other verbs. |',
  '| `ls`, `describe`, `rm` | The verbs `list`, `get` and `delete` |',
  '| `-o json`, `-ojson`, `-o=json`, `--json` | `--output json` |',
  '| `-c`, `--config` | `--config.path` |',
  '| `--url` | `--server.url` or `--connect.url`, whichever the command has |',
  '| `-w`, `-y` | Watch for changes; skip the confirmation prompt |',
  '',
]

/** Renders the commands in the groups of `piko --help`, followed by the old forms. */
export function renderCliReference(): string {
  const groups = Object.entries(HELP_GROUPS).flatMap(([title, rows]) => {
    const commands = Object.keys(rows)
      .flatMap((nouns) => nouns.split(', '))
      .flatMap((noun) => COMMANDS.filter(({ words }) => words[0] === noun))
      .filter(({ replacedBy }) => replacedBy === undefined)
    const header = ['| command | purpose | own flags |', '|---|---|---|']
    return [`## ${title}`, ''].concat(header, commands.map(renderCommand), '')
  })
  return [
    '# Command line',
    '',
    ...groups,
    ...SHORTHANDS,
    '## Old forms',
    '',
    'The commands of the Go Piko keep their flags, output and exit codes, apart from added ' +
      'fields and columns. ' +
      'The flags and output of the new form may differ.',
    '',
    '| old form | new form |',
    '|---|---|',
    ...COMMANDS.flatMap(renderOldForm),
    '',
  ].join('\n')
}

function renderCommand({ words, arguments: syntax, summary, sections }: Command): string {
  const flags = classifyFlags(sections).own.map(({ flag = '' }) => `\`--${flag}\``)
  return `| ${renderName([...words, syntax])} | ${summary} | ${flags.join(' ')} |`
}

function renderOldForm(command: Command): string[] {
  if (command.replacedBy === undefined) return []
  const names = getCommandPaths(command).map(renderName).join(', ')
  return [`| ${names} | ${renderName([command.replacedBy])} |`]
}

function renderName(words: readonly string[]): string {
  return `\`piko ${words
    .join(' ')
    .trim()
    .replaceAll('|', String.raw`\|`)}\``
}
