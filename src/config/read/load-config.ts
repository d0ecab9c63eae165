import type { Environment } from './expand-env.ts'
import { Diagnostics } from '../diagnostics/diagnostics.ts'
import { type FlagTexts, parseFlags } from './flags.ts'
import { flag } from '../schema/number-fields.ts'
import { secretNames } from './known-keys.ts'
import { parseYaml, withLineFeeds } from './parse-yaml.ts'
import { ConfigError, type ConfigDiagnostic } from '../diagnostics/diagnostic.ts'
import { type FileText, readText } from '../schema/read-text.ts'
import { type FileUse, Resolver, type ResolverSources } from './resolver.ts'
import { type ConfigOf, type Section, section } from '../schema/section.ts'
import { namedFiles, type ValueSources } from '../schema/settled-values.ts'
import { SourceFile } from '../diagnostics/source-file.ts'
import { text } from '../schema/text-fields.ts'
import { treeOf, type YamlDiagnostic, type YamlNode } from './yaml-tree.ts'

/** The flags that select the configuration file. */
export const configFlags = section({
  config: section(
    {
      path: text({
        basic: true,
        ifEmpty: 'deliberate',
        help: 'YAML configuration file. Flags override it.',
      }),
      expandEnv: flag({
        basic: true,
        help:
          'Replace $VAR, ${VAR}, ${VAR:-default} and ${VAR:?message} in file values ' +
          'with environment variables.',
      }),
    },
    { help: 'Configuration file.' },
  ),
})

export interface ConfigSources {
  /** Flags only. A positional argument is an error. */
  readonly argv?: readonly string[]
  /** Path of a YAML file. */
  readonly file?: string | undefined
  /** The content of `file`, if already read. A pipe can only be read once. */
  readonly content?: FileText
  readonly files?: FileUse
  readonly env?: Environment
  readonly expandEnv?: boolean
  /** Called for each value that is valid but deprecated or probably unintended. */
  readonly onWarning?: (warning: ConfigDiagnostic) => void
}

/**
 * Resolves the configuration from defaults, the file and flags, in increasing precedence. Throws a
 * ConfigError listing the problems in all sources.
 */
export function loadConfig<Root extends Section>(
  root: Root,
  sources: ConfigSources,
): ConfigOf<Root> {
  const { flags, positionals, problems } = parseFlags([root], sources.argv ?? [])
  const stray = positionals.map((argument) => ({
    path: '',
    text: `unexpected argument ${JSON.stringify(argument)}`,
  }))
  const settled = settle(root, flags, sources)
  return accepted(settled.config, [...problems, ...stray, ...settled.problems])
}

/** Loads settings from a JSON value rather than a file. Throws a ConfigError. */
export function loadValue<Root extends Section>(
  root: Root,
  value: unknown,
  { isStored = false }: Pick<ResolverSources, 'isStored'> = {},
): ConfigOf<Root> {
  const diagnostics = new Diagnostics(undefined)
  const resolver = new Resolver(root, { flags: new Map(), isStored }, diagnostics)
  const config = resolver.resolve(treeOf(value)) as ConfigOf<Root>
  return accepted(config, diagnostics.list)
}

/** Parses the arguments of a command that has no configuration file. Throws a ConfigError. */
export function loadArguments<Own extends Section>(
  own: Own,
  argv: readonly string[],
): { readonly config: ConfigOf<Own>; readonly positionals: readonly string[] } {
  const { flags, positionals, problems } = parseFlags([own], argv)
  const settled = settle(own, flags, {})
  return { config: accepted(settled.config, [...problems, ...settled.problems]), positionals }
}

export interface Command<Root extends Section, Own extends Section> {
  /** Settings that can come from the file or from flags. */
  readonly root: Root
  /** Command-specific flags, which cannot be set in the file. */
  readonly own: Own
  readonly argv: readonly string[]
  readonly env: Environment
  readonly onWarning?: (warning: ConfigDiagnostic) => void
}

export interface LoadedCommand<Root extends Section, Own extends Section> {
  readonly config: ConfigOf<Root>
  readonly own: ConfigOf<Own>
  readonly positionals: readonly string[]
  /** The path of the configuration file. */
  readonly file: string | undefined
  /**
   * All files that were read or are referenced by settings. A change to any of them triggers a
   * reload.
   */
  readonly files: readonly string[]
  readonly valueSources: ValueSources
}

/**
 * Loads a command's arguments and the file given by `--config.path`. Throws a ConfigError listing
 * every problem in both.
 */
export function loadCommand<Root extends Section, Own extends Section>(
  command: Command<Root, Own>,
): LoadedCommand<Root, Own> {
  const { root, own, argv, ...sources } = command
  const { flags, positionals, problems } = parseFlags([root, own, configFlags], argv)
  const where = settle(configFlags, flags, {})
  const { path, expandEnv } = where.config.config
  const file = path === '' ? undefined : path
  const ownSettled = settle(own, flags, {})
  const settled = settle(root, flags, { ...sources, file, expandEnv })
  const all = [...problems, ...where.problems, ...ownSettled.problems, ...settled.problems]
  const config = accepted(settled.config, all)
  const files = [...(file === undefined ? [] : [file]), ...namedFiles(root, config)]
  const { valueSources } = settled
  return { config, own: ownSettled.config, positionals, file, files, valueSources }
}

interface Settled<Root extends Section> {
  /** Valid only if there are no problems. */
  readonly config: ConfigOf<Root>
  readonly problems: readonly ConfigDiagnostic[]
  readonly valueSources: ValueSources
}

function settle<Root extends Section>(
  root: Root,
  flags: FlagTexts,
  { file, content, files = 'read', env = {}, expandEnv = false, onWarning }: ConfigSources,
): Settled<Root> {
  const { source, node, problems } = readFile(root, file, content)
  const diagnostics = new Diagnostics(source)
  const resolver = new Resolver(root, { flags, env, expandEnv, files }, diagnostics)
  const config = resolver.resolve(node) as ConfigOf<Root>
  if (onWarning !== undefined) diagnostics.warnings.forEach(onWarning)
  // If the file is unreadable, its settings are unknown, so only report problems with flags.
  const blind = file !== undefined && node === undefined
  const found = diagnostics.list.filter(({ flag: written }) => !blind || written !== undefined)
  const { valueSources } = resolver
  return { config, problems: [...problems, ...found.sort(byPlace)], valueSources }
}

/** Orders problems with flags first, then by position in the file. */
function byPlace(left: ConfigDiagnostic, right: ConfigDiagnostic): number {
  return (left.line ?? 0) - (right.line ?? 0) || (left.column ?? 0) - (right.column ?? 0)
}

interface ConfigFile {
  readonly source?: SourceFile
  readonly node?: YamlNode | undefined
  readonly problems: readonly ConfigDiagnostic[]
}

function readFile(root: Section, file: string | undefined, given?: FileText): ConfigFile {
  if (file === undefined) return { problems: [] }
  const content = given ?? readText(file)
  if ('refused' in content) {
    return { problems: [{ file, path: '', text: `the file ${content.refused}` }] }
  }
  const yaml = withLineFeeds(content.text)
  const source = new SourceFile(file, yaml, secretNames(root))
  const { root: node, problems } = parseYaml(yaml)
  return { source, node, problems: problems.map((problem) => placed(problem, source)) }
}

function placed(problem: YamlDiagnostic, source: SourceFile): ConfigDiagnostic {
  const { range, isQuoting = false, isOfValue = false } = problem
  if (range === undefined) return { file: source.path, path: '', text: problem.text }
  const isSecret = isQuoting && source.isSecretAt(range.start)
  const sentence = isSecret
    ? "YAML misreads this secret; write it in 'single quotes'"
    : problem.text
  const key = isSecret || isOfValue ? source.keyBefore(range.start) : undefined
  const prefix = key === undefined ? '' : `${key}: `
  return { ...source.place(range), path: '', text: prefix + sentence }
}

function accepted<Config>(config: Config, problems: readonly ConfigDiagnostic[]): Config {
  if (problems.length > 0) throw new ConfigError(problems)
  return config
}
