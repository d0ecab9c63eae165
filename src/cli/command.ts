import type { Environment } from '../config/read/expand-env.ts'
import { formatDiagnostic } from '../config/diagnostics/format-diagnostics.ts'
import type { ConfigSource } from '../config/reload/config-reload.ts'
import { configFlags, loadArguments, loadCommand } from '../config/read/load-config.ts'
import { leavesOf, section } from '../config/schema/section.ts'
import type { ConfigOf, Section } from '../config/schema/section.ts'
import { MASK, maskUrls } from '../std/mask-url.ts'
import { checkArguments } from './usage.ts'

/** The process facilities that a command may use. */
export interface CommandContext {
  readonly env: Environment
  /** Writes to standard output. */
  print(text: string): void
  /** Writes to standard error. */
  warn(text: string): void
  /** Resolves when the reader closes standard output. */
  readonly outputClosed?: Promise<void>
  /** Whether `print` and `warn` output may use colors. Defaults to no colors. */
  readonly colors?: { readonly print: boolean; readonly warn: boolean }
  /** The terminal width of standard output. Undefined if it is not a terminal. */
  readonly columns?: number | undefined
  /** Sets the process title, which tools such as ps show as the command line. */
  rename?(title: string): void
}

/** A `piko` subcommand: its help text and how to run it. */
export interface Command {
  /** The words that invoke the command, e.g. `['agent', 'http']`. */
  readonly words: readonly string[]
  /** Alternative invocations. A group's help also lists the aliases that belong to the group. */
  readonly aliases?: readonly (readonly string[])[]
  /** The positional arguments, e.g. `<endpoint> <addr>`. Optional ones are in brackets. */
  readonly arguments: string
  readonly summary: string
  readonly description: string
  readonly examples: readonly string[]
  /** The configuration sections that define the command's flags. */
  readonly sections: readonly Section[]
  /** Runs the command until it finishes or a signal stops it. Resolves with the exit code. */
  execute(argv: readonly string[], context: CommandContext): Promise<number>
}

/** The input to a command, after its flags and configuration files have been parsed. */
export interface Invocation<Root extends Section, Own extends Section> {
  readonly config: ConfigOf<Root>
  readonly own: ConfigOf<Own>
  readonly positionals: readonly string[]
  readonly context: CommandContext
  /** Reloads the configuration. Used by long-running programs. */
  readonly source: ConfigSource<Root>
}

interface CommandOptions<Root extends Section, Own extends Section> extends Omit<
  Command,
  'sections' | 'execute'
> {
  /** Settings that can come from either configuration files or flags. */
  readonly root: Root
  /** Settings that can only come from flags. */
  readonly own?: Own
  readonly run: (invocation: Invocation<Root, Own>) => Promise<number>
}

export const NO_FLAGS = section({})

/** The input to a command that has no configuration file. */
interface PlainInvocation<Own extends Section> {
  readonly own: ConfigOf<Own>
  readonly positionals: readonly string[]
  readonly context: CommandContext
}

interface PlainCommandOptions<Own extends Section> extends Omit<Command, 'sections' | 'execute'> {
  readonly own: Own
  readonly run: (invocation: PlainInvocation<Own>) => Promise<number>
}

/** Defines a command that takes flags but no configuration file, and so has no `--config.path`. */
export function definePlainCommand<Own extends Section>(
  options: PlainCommandOptions<Own>,
): Command {
  const { own, run, ...texts } = options
  return {
    ...texts,
    sections: [own],
    async execute(argv, context) {
      hideSecrets(texts.words, { argv, sections: [own], context })
      const loaded = loadArguments(own, argv)
      checkArguments(texts, loaded.positionals)
      return run({ own: loaded.config, positionals: loaded.positionals, context })
    },
  }
}

export function defineCommand<Root extends Section, Own extends Section = typeof NO_FLAGS>(
  options: CommandOptions<Root, Own>,
): Command {
  const { root, own = NO_FLAGS as unknown as Own, run, ...texts } = options
  const sections = [own, root, configFlags]
  return {
    ...texts,
    sections,
    async execute(argv, context) {
      hideSecrets(texts.words, { argv, sections, context })
      const load = () =>
        loadCommand({
          root,
          own,
          argv,
          env: context.env,
          onWarning: (warning) => context.warn(`${formatDiagnostic(warning)}\n`),
        })
      const { config, files, valueSources, ...rest } = load()
      checkArguments(texts, rest.positionals)
      const source = { root, config, files, valueSources, load }
      return run({ ...rest, config, context, source })
    },
  }
}

interface GivenLine {
  readonly argv: readonly string[]
  readonly sections: readonly Section[]
  readonly context: CommandContext
}

/**
 * Masks secrets in the process title. Call this first, because any user on the host can read the
 * command line.
 */
export function hideSecrets(
  words: readonly string[],
  { argv, sections, context }: GivenLine,
): void {
  const title = maskedCommandLine(words, argv, sections)
  if (title !== undefined) context.rename?.(title)
}

/**
 * Returns the command line with the values of secret flags and the secret parts of URLs masked, or
 * undefined if it contains no secrets.
 */
export function maskedCommandLine(
  words: readonly string[],
  argv: readonly string[],
  sections: readonly Section[],
): string | undefined {
  const secrets = new Set(
    sections.flatMap((root) =>
      [...leavesOf(root)].flatMap(({ flag, setting }) => {
        const field = setting.node === 'list' ? setting.of : setting
        return flag !== undefined && field.node === 'field' && field.secret === true
          ? [`--${flag}`]
          : []
      }),
    ),
  )
  const masked = argv.map((argument, index) => {
    const [name = ''] = argument.split('=', 1)
    if (argument.includes('=') && secrets.has(name)) return `${name}=${MASK}`
    return secrets.has(argv[index - 1] ?? '') ? MASK : maskUrls(argument)
  })
  if (masked.every((argument, index) => argument === argv[index])) return undefined
  return ['piko', ...words, ...masked].join(' ')
}
