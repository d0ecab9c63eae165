import { formatDiagnostics } from '#io/config/diagnostics/format-diagnostics.ts'
import { ConfigError } from '#io/config/diagnostics/diagnostic.ts'
import { describeError } from '#std/errors.ts'
import type { CommandContext } from '#io/command/command.ts'
import { loadAllCommands, loadMatchingCommands } from './commands.ts'
import { ExitCode, toExitCode } from '#io/command/exit-code.ts'
import { findCommand } from './find-command.ts'
import { UsageError } from '#io/command/usage.ts'
import { escapeControls } from '#std/terminal-text.ts'

/** Runs `piko` with the given arguments and resolves with the exit code. Never throws. */
export async function run(argv: readonly string[], context: CommandContext): Promise<number> {
  try {
    if (process.env['PIKO_WORKER'] === undefined) return await dispatch(argv, context)
    return await (await import('./run-worker.ts')).runWorker()
  } catch (error) {
    if (error instanceof ConfigError) context.warn(`${await formatConfigError(error, context)}\n`)
    else context.warn(`piko: ${escapeControls(describeError(error))}\n`)
    return toExitCode(error)
  }
}

async function dispatch(rawArgv: readonly string[], context: CommandContext): Promise<number> {
  const argv = expandShorthand(rawArgv)
  const words = getLeadingWords(argv)
  const wantsHelp = argv.some((argument) => /^(--help(-all)?|-h)$/.test(argument))
  // The main help only names the nouns, so it loads no command.
  if (argv.every((argument) => /^(--help|-h)$/.test(argument))) {
    const { printHelp } = await import('./help.ts')
    printHelp([], { words, command: undefined, isFull: false }, context)
    return ExitCode.ok
  }
  let match = findCommand(await loadMatchingCommands(words), words)
  // Load all commands to distinguish a command group, such as plain `piko`, from a typo.
  if (match.kind === 'unknown') match = findCommand(await loadAllCommands(), words)
  if (match.kind === 'unknown') {
    const { resolveAliases } = await import('./resolve-aliases.ts')
    const resolvedWords = resolveAliases(await loadAllCommands(), words, wantsHelp)
    return dispatch([...resolvedWords, ...argv.slice(words.length)], context)
  }
  const { kind, command, wordCount } = match
  const args = argv.slice(wordCount)
  if (command !== undefined && !wantsHelp && (kind === 'command' || args.length > 0))
    return command.execute(args, withEscapedOutput(context))
  if (!wantsHelp && args.length > 0) {
    const group = ['piko', ...words].join(' ')
    throw new UsageError(`unknown flag ${args[0]}; see ${group} --help`)
  }
  const { printHelp } = await import('./help.ts')
  const isFull = args.includes('--help-all')
  const topic = { words, command: kind === 'command' || isFull ? command : undefined, isFull }
  printHelp(await loadAllCommands(), topic, context)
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
    ...(context.colors?.print === true && { printColored: (text: string) => context.print(text) }),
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

async function formatConfigError(error: ConfigError, { colors }: CommandContext): Promise<string> {
  const text = escapeControls(formatDiagnostics(error))
  return colors?.warn === true ? (await import('./colors.ts')).colorizeDiagnostics(text) : text
}

function getLeadingWords(argv: readonly string[]): readonly string[] {
  const end = argv.findIndex((argument) => argument.startsWith('-'))
  return end === -1 ? argv : argv.slice(0, end)
}
