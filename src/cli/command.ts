import type { Environment } from '../config/read/expand-env.ts'
import { formatDiagnostic } from '../config/diagnostics/format-diagnostics.ts'
import type { ConfigSource } from '../config/reload/config-reload.ts'
import { configFlags, loadArguments, loadCommand } from '../config/read/load-config.ts'
import { leavesOf, section } from '../config/schema/section.ts'
import type { ConfigOf, Section } from '../config/schema/section.ts'
import { MASK, maskUrls } from '../std/mask-url.ts'
import { checkArguments } from './usage.ts'

/** The parts of the process that a command may use. */
export interface CommandContext {
  readonly env: Environment
  /** Writes text for the user to standard output. */
  print(text: string): void
  /** Writes text for the user to standard error. */
  warn(text: string): void
  /** Resolves when nobody reads the text of `print` any more. */
  readonly outputClosed?: Promise<void>
  /** Whether the text of `print` and of `warn` may have colours; without it neither has. */
  readonly colors?: { readonly print: boolean; readonly warn: boolean }
  /** The width of the terminal that `print` writes to; undefined when it is none. */
  readonly columns?: number | undefined
  /** Changes the command line that tools such as ps show for the process. */
  rename?(title: string): void
}

/** One command of `piko`: its help and its execution. */
export interface Command {
  /** The words that call it: `['agent', 'http']`. */
  readonly words: readonly string[]
  /** Alternative words for the command; the help of a group lists those that begin with it. */
  readonly aliases?: readonly (readonly string[])[]
  /** The positional arguments: `<endpoint> <addr>`; optional ones are in brackets. */
  readonly arguments: string
  readonly summary: string
  readonly description: string
  readonly examples: readonly string[]
  /** The sections whose fields are the command's flags. */
  readonly sections: readonly Section[]
  /** Runs until the command is done or a signal stops it; resolves with the exit code. */
  execute(argv: readonly string[], context: CommandContext): Promise<number>
}

/** The input of a command: its flags and files have been read. */
export interface Invocation<Root extends Section, Own extends Section> {
  readonly config: ConfigOf<Root>
  readonly own: ConfigOf<Own>
  readonly positionals: readonly string[]
  readonly context: CommandContext
  /** Reads the configuration again, for programs that reload it while they run. */
  readonly source: ConfigSource<Root>
}

interface CommandOptions<Root extends Section, Own extends Section> extends Omit<
  Command,
  'sections' | 'execute'
> {
  /** The settings that files and flags can set. */
  readonly root: Root
  /** The settings that only flags can set. */
  readonly own?: Own
  readonly run: (invocation: Invocation<Root, Own>) => Promise<number>
}

export const NO_FLAGS = section({})

/** The input of a command without a configuration. */
interface PlainInvocation<Own extends Section> {
  readonly own: ConfigOf<Own>
  readonly positionals: readonly string[]
  readonly context: CommandContext
}

interface PlainCommandOptions<Own extends Section> extends Omit<Command, 'sections' | 'execute'> {
  readonly own: Own
  readonly run: (invocation: PlainInvocation<Own>) => Promise<number>
}

/** Defines a command without a configuration file: it has its own flags, but no `--config.path`. */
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

/** Comes first of all: every user of the host can read the command line with its secrets. */
export function hideSecrets(
  words: readonly string[],
  { argv, sections, context }: GivenLine,
): void {
  const title = maskedCommandLine(words, argv, sections)
  if (title !== undefined) context.rename?.(title)
}

/**
 * The command line with masked secrets (the values of secret flags, and secret parts of URLs),
 * because every user of the host can read it. Undefined when it contains no secret.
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
