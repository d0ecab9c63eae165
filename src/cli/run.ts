import { formatDiagnostics } from '../config/diagnostics/format-diagnostics.ts'
import { findClosestMatch } from '../config/diagnostics/nearest.ts'
import { ConfigError } from '../config/diagnostics/diagnostic.ts'
import { describeError } from '../std/errors.ts'
import type { Command, CommandContext } from './command.ts'
import { loadAllCommands, loadMatchingCommands } from './commands.ts'
import { ExitCode, toExitCode } from './exit-code.ts'
import { findCommand, getCommandPaths } from './find-command.ts'
import { UsageError } from './usage.ts'
import { COLUMNS } from '../config/describe/wrap.ts'
import { escapeControls } from '../std/terminal-text.ts'

/** Runs `piko` with the given arguments and resolves with the exit code. Never throws. */
export async function run(argv: readonly string[], context: CommandContext): Promise<number> {
  try {
    if (process.env['PIKO_WORKER'] === undefined) return await dispatch(argv, context)
    return await (await import('./run-worker.ts')).runWorker()
  } catch (error) {
    if (error instanceof ConfigError) context.warn(`${formatConfigError(error, context)}\n`)
    else context.warn(`piko: ${escapeControls(describeError(error))}\n`)
    return toExitCode(error)
  }
}

async function dispatch(rawArgv: readonly string[], context: CommandContext): Promise<number> {
  const argv = expandShorthand(rawArgv)
  const words = getLeadingWords(argv)
  let match = findCommand(await loadMatchingCommands(words), words)
  // Load all commands to distinguish a command group, such as plain `piko`, from a typo.
  if (match.kind === 'unknown') match = findCommand(await loadAllCommands(), words)
  if (match.kind === 'unknown')
    throw unknownCommandError(await loadAllCommands(), words, match.matchedCount)
  const { command, wordCount } = match
  const commandArgs = argv.slice(wordCount)
  const shouldRunCommand =
    match.kind === 'command' || (commandArgs.length > 0 && !hasHelpFlag(commandArgs))
  const wantsFullHelp = commandArgs.includes('--help-all')
  if (command === undefined || !(shouldRunCommand || wantsFullHelp))
    return printGroupHelp(argv, words, context)
  if (!hasHelpFlag(commandArgs)) return command.execute(commandArgs, withEscapedOutput(context))
  const { formatCommandHelp, formatFullHelp } = await import('./help.ts')
  const formatHelp = wantsFullHelp ? formatFullHelp : formatCommandHelp
  context.print(styleHelp(formatHelp(command, getHelpWidth(context)), context))
  return ExitCode.ok
}

/**
 * Escapes control characters in all output. Commands print untrusted data from nodes, agents,
 * tokens and files, which must not be able to inject terminal escape sequences.
 */
function withEscapedOutput(context: CommandContext): CommandContext {
  return {
    ...context,
    print: (text) => context.print(escapeControls(text)),
    warn: (text) => context.warn(escapeControls(text)),
  }
}

/**
 * Rewrites `piko help agent http` to `piko agent http --help`, and `piko --version` to
 * `piko version`.
 */
function expandShorthand(argv: readonly string[]): readonly string[] {
  const [first = '', ...rest] = argv
  if (first === 'help') return [...rest, '--help']
  return first === '--version' || first === '-v' ? ['version', ...rest] : argv
}

/** Clamps the help width to a readable range. */
function getHelpWidth({ columns = COLUMNS }: CommandContext): number {
  return Math.max(COLUMNS_MIN, Math.min(columns, COLUMNS))
}

const COLUMNS_MIN = 60

/** Prints the help for a command group: `piko`, `piko --help`, `piko agent`. */
async function printGroupHelp(
  argv: readonly string[],
  words: readonly string[],
  context: CommandContext,
): Promise<number> {
  if (argv.length > words.length && !hasHelpFlag(argv)) throw unknownFlagError(argv, words)
  const { formatOverview } = await import('./help.ts')
  context.print(
    styleHelp(formatOverview(await loadAllCommands(), words, getHelpWidth(context)), context),
  )
  return ExitCode.ok
}

function styleHelp(text: string, { colors }: CommandContext): string {
  return colors?.print === true ? colorizeHelp(text) : text
}

function formatConfigError(error: ConfigError, { colors }: CommandContext): string {
  const text = escapeControls(formatDiagnostics(error))
  return colors?.warn === true ? colorizeDiagnostics(text) : text
}

function getLeadingWords(argv: readonly string[]): readonly string[] {
  const end = argv.findIndex((argument) => argument.startsWith('-'))
  return end === -1 ? argv : argv.slice(0, end)
}

function hasHelpFlag(argv: readonly string[]): boolean {
  return argv.some((argument) => /^(--help(-all)?|-h)$/.test(argument))
}

function unknownFlagError(argv: readonly string[], words: readonly string[]): UsageError {
  const flag = argv[words.length]
  return new UsageError(`unknown flag ${flag}; see ${['piko', ...words].join(' ')} --help`)
}

function unknownCommandError(
  commands: readonly Command[],
  words: readonly string[],
  matchedCount: number,
): UsageError {
  // Do not suggest one-word aliases such as `agent`, because they would match too many typos.
  const names = commands
    .flatMap((command) =>
      getCommandPaths(command).filter(({ length }) => length > 1 || command.words.length === 1),
    )
    .map((path) => path.join(' '))
  // The longest prefix that resembles a command gives the best suggestion.
  const suggestion = words
    .map((_word, index) => findClosestMatch(words.slice(0, words.length - index).join(' '), names))
    .find((name) => name !== undefined)
  const group = ['piko', ...words.slice(0, matchedCount), '--help'].join(' ')
  const hint = suggestion === undefined ? `see ${group}` : `did you mean "piko ${suggestion}"?`
  return new UsageError(`unknown command "${words.slice(0, matchedCount + 1).join(' ')}"; ${hint}`)
}

type Style = 'bold' | 'red' | 'green' | 'cyan'

const ANSI_CODES: Readonly<Record<Style, readonly [on: number, off: number]>> = {
  bold: [1, 22],
  red: [31, 39],
  green: [32, 39],
  cyan: [36, 39],
}

function colorize(style: Style, text: string): string {
  const [on, off] = ANSI_CODES[style]
  return `\u001b[${on}m${text}\u001b[${off}m`
}

/** Colors the output of `formatDiagnostics`: messages in bold, suggestions in green. */
export function colorizeDiagnostics(text: string): string {
  return text
    .split('\n')
    .map((line) => {
      if (/^ +\| +\^+$/.test(line)) return line.replace(/\^+/, (carets) => colorize('red', carets))
      if (line.startsWith('  did you mean')) return colorize('green', line)
      return /^\S/.test(line) ? colorize('bold', line) : line
    })
    .join('\n')
}

/** Colors help text: headings in bold, flags in cyan. */
function colorizeHelp(text: string): string {
  return text
    .split('\n')
    .map((line) => {
      if (/^[A-Z][\w ]*:/.test(line)) {
        return line.replace(/^[^:]*:/, (heading) => colorize('bold', heading))
      }
      return line.replace(/^ {2}--\S+/, (flag) => colorize('cyan', flag))
    })
    .join('\n')
}
