import type { Environment } from '../config/read/expand-env.ts'
import { formatDiagnostic } from '../config/diagnostics/format-diagnostics.ts'
import type { ConfigSource } from '../config/reload/config-reload.ts'
import { parseFlags } from '../config/read/flags.ts'
import { configFlags, loadArguments, loadCommand } from '../config/read/load-config.ts'
import { walkLeaves, section } from '../config/schema/section.ts'
import type { ConfigOf, Section } from '../config/schema/section.ts'
import { MASK, maskUrls } from '#std/mask-url.ts'
import { checkArguments } from './usage.ts'

/**
 * A command's access to its process: environment variables, output streams and terminal properties.
 */
export interface CommandContext {
  readonly env: Environment
  /** Writes to standard output. */
  print(text: string): void
  /** Writes to standard error. */
  warn(text: string): void
  /**
   * Makes `print` and `warn` independent of their reader, for commands that carry traffic. Output
   * is buffered up to a limit, and beyond that is dropped and counted.
   */
  useBestEffortOutput?(): void
  /** Resolves when the reader closes standard output. */
  readonly outputClosed?: Promise<void>
  /** Whether colors may be used on stdout (`print`) and stderr (`warn`). Defaults to no colors. */
  readonly colors?: { readonly print: boolean; readonly warn: boolean }
  /** The terminal width of standard output. Undefined if it is not a terminal. */
  readonly columns?: number | undefined
  /** Returns the current size of the terminal, which changes when the user resizes it. */
  getSize?(): { readonly columns?: number; readonly rows?: number }
  /** Like `print`, but keeps escape sequences. Only set if standard output may be colored. */
  printColored?(text: string): void
  /** Sets the process title, which tools such as ps show as the command line. */
  setTitle?(title: string): void
}

/** A `piko` subcommand: its help text and how to run it. */
export interface Command {
  /** The words that invoke the command, e.g. `['agent', 'http']`. */
  readonly words: readonly string[]
  /**
   * Alternative names for the command. Aliases also appear in group help: for example, `piko server
   * status --help` lists the aliases that start with `server status`.
   */
  readonly aliases?: readonly (readonly string[])[]
  /**
   * Marks an old form and names its replacement, e.g. `endpoint list`. Old forms keep working, but
   * are hidden from the main help, suggestions and completion.
   */
  readonly replacedBy?: string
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
export interface Invocation<Root extends Section, Flags extends Section> {
  readonly config: ConfigOf<Root>
  readonly flags: ConfigOf<Flags>
  readonly positionals: readonly string[]
  readonly context: CommandContext
  /** Reloads the configuration. Used by long-running programs. */
  readonly source: ConfigSource<Root>
  /** Whether `--config.expand-env` is set. */
  readonly expandEnv: boolean
}

interface CommandOptions<Root extends Section, Flags extends Section> extends Omit<
  Command,
  'sections' | 'execute'
> {
  /** Settings that can come from either configuration files or flags. */
  readonly root: Root
  /** Settings that can only come from flags. */
  readonly flags?: Flags
  /** Returns the variant of `root` that the flags select. It also applies to reloads. */
  readonly selectRoot?: (flags: ConfigOf<Flags>, context: CommandContext) => Root
  readonly run: (invocation: Invocation<Root, Flags>) => Promise<number>
}

export const NO_FLAGS = section({})

/** The input to a command that has no configuration file. */
interface PlainInvocation<Flags extends Section> {
  readonly flags: ConfigOf<Flags>
  /** The names of the flags on the command line, without dashes, even if set to their default. */
  readonly givenFlags: readonly string[]
  readonly positionals: readonly string[]
  readonly context: CommandContext
}

interface PlainCommandOptions<Flags extends Section> extends Omit<Command, 'sections' | 'execute'> {
  readonly flags: Flags
  readonly run: (invocation: PlainInvocation<Flags>) => Promise<number>
}

/** Defines a command that takes flags but no configuration file, and so has no `--config.path`. */
export function definePlainCommand<Flags extends Section>(
  options: PlainCommandOptions<Flags>,
): Command {
  const { flags, run, ...helpInfo } = options
  return {
    ...helpInfo,
    sections: [flags],
    async execute(argv, context) {
      hideSecrets(helpInfo.words, { argv, sections: [flags], context })
      const { config, positionals } = loadArguments(flags, argv)
      checkArguments(helpInfo, positionals)
      const givenFlags = [...parseFlags([flags], argv).flags.keys()]
      return run({ flags: config, givenFlags, positionals, context })
    },
  }
}

export function defineCommand<Root extends Section, Flags extends Section = typeof NO_FLAGS>(
  options: CommandOptions<Root, Flags>,
): Command {
  const { root, flags = NO_FLAGS as unknown as Flags, selectRoot, run, ...helpInfo } = options
  const sections = [flags, root, configFlags]
  return {
    ...helpInfo,
    sections,
    async execute(argv, context) {
      hideSecrets(helpInfo.words, { argv, sections, context })
      const load = () =>
        loadCommand({
          root,
          flags,
          selectRoot: (values) => selectRoot?.(values, context) ?? root,
          argv,
          env: context.env,
          onWarning: (warning) => context.warn(`${formatDiagnostic(warning)}\n`),
        })
      const { config, files, valueSources, ...rest } = load()
      checkArguments(helpInfo, rest.positionals)
      const source = { root, config, files, valueSources, load }
      return run({ ...rest, config, context, source })
    },
  }
}

interface CommandLine {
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
  { argv, sections, context }: CommandLine,
): void {
  const title = maskCommandLine(words, argv, sections)
  if (title !== undefined) context.setTitle?.(title)
}

/**
 * Returns the command line with the values of secret flags and the secret parts of URLs masked, or
 * undefined if it contains no secrets.
 */
export function maskCommandLine(
  words: readonly string[],
  argv: readonly string[],
  sections: readonly Section[],
): string | undefined {
  const secretFlags = new Set(
    sections.flatMap((root) =>
      [...walkLeaves(root)].flatMap(({ flag, setting }) => {
        const field = setting.node === 'list' ? setting.of : setting
        return flag !== undefined && field.node === 'field' && field.secret === true
          ? [`--${flag}`]
          : []
      }),
    ),
  )
  const maskedArgv = argv.map((argument, index) => {
    const [name = ''] = argument.split('=', 1)
    if (argument.includes('=') && secretFlags.has(name)) return `${name}=${MASK}`
    return secretFlags.has(argv[index - 1] ?? '') ? MASK : maskUrls(argument)
  })
  if (maskedArgv.every((argument, index) => argument === argv[index])) return undefined
  return ['piko', ...words, ...maskedArgv].join(' ')
}
