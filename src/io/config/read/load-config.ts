import type { Environment } from './expand-env.ts'
import { Diagnostics } from '../diagnostics/diagnostics.ts'
import { type FlagOccurrences, parseFlags } from './flags.ts'
import { flag } from '../schema/number-fields.ts'
import { getSecretNames } from './known-keys.ts'
import { parseYaml, normalizeLineEndings } from './parse-yaml.ts'
import { ConfigError, type ConfigDiagnostic } from '../diagnostics/diagnostic.ts'
import { type FileText, readText } from '../schema/read-text.ts'
import { type FileMode, Resolver, type ResolverSources } from './resolver.ts'
import { type ConfigOf, type Section, section } from '../schema/section.ts'
import { getReferencedFiles, type ValueSources } from '../schema/setting-values.ts'
import { SourceFile } from '../diagnostics/source-file.ts'
import { text } from '../schema/text-fields.ts'
import { jsonToTree, type YamlDiagnostic, type YamlNode } from './yaml-tree.ts'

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
  /** The command-line arguments. They must all be flags; a positional argument is an error. */
  readonly argv?: readonly string[]
  /** Path of a YAML file. */
  readonly file?: string | undefined
  /** The content of `file`, if already read. A pipe can only be read once. */
  readonly content?: FileText
  readonly files?: FileMode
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
  const unexpectedArguments = positionals.map((argument) => ({
    path: '',
    text: `unexpected argument ${JSON.stringify(argument)}`,
  }))
  const resolution = resolveSection(root, flags, sources)
  return throwIfInvalid(resolution.config, [
    ...problems,
    ...unexpectedArguments,
    ...resolution.problems,
  ])
}

/** Loads settings from a JSON value rather than a file. Throws a ConfigError. */
export function loadValue<Root extends Section>(
  root: Root,
  value: unknown,
  { isStored = false }: Pick<ResolverSources, 'isStored'> = {},
): ConfigOf<Root> {
  const diagnostics = new Diagnostics(undefined)
  const resolver = new Resolver(root, { flags: new Map(), isStored }, diagnostics)
  const config = resolver.resolve(jsonToTree(value)) as ConfigOf<Root>
  return throwIfInvalid(config, diagnostics.list)
}

/** Parses the arguments of a command that has no configuration file. Throws a ConfigError. */
export function loadArguments<Flags extends Section>(
  flagSection: Flags,
  argv: readonly string[],
): { readonly config: ConfigOf<Flags>; readonly positionals: readonly string[] } {
  const { flags, positionals, problems } = parseFlags([flagSection], argv)
  const resolution = resolveSection(flagSection, flags, {})
  return {
    config: throwIfInvalid(resolution.config, [...problems, ...resolution.problems]),
    positionals,
  }
}

export interface Command<Root extends Section, Flags extends Section> {
  /** Settings that can come from the file or from flags. */
  readonly root: Root
  /** Command-specific flags, which cannot be set in the file. */
  readonly flags: Flags
  /** Returns a variant of `root` with the same settings, if a flag changes defaults or limits. */
  readonly selectRoot?: (flags: ConfigOf<Flags>) => Root
  readonly argv: readonly string[]
  readonly env: Environment
  readonly onWarning?: (warning: ConfigDiagnostic) => void
}

export interface LoadedCommand<Root extends Section, Flags extends Section> {
  readonly config: ConfigOf<Root>
  readonly flags: ConfigOf<Flags>
  readonly positionals: readonly string[]
  /** The path of the configuration file. */
  readonly file: string | undefined
  /** Whether `--config.expand-env` is set. */
  readonly expandEnv: boolean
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
export function loadCommand<Root extends Section, Flags extends Section>(
  command: Command<Root, Flags>,
): LoadedCommand<Root, Flags> {
  const { root, flags: flagSection, selectRoot, argv, ...sources } = command
  const { flags, positionals, problems } = parseFlags([root, flagSection, configFlags], argv)
  const configFlagResolution = resolveSection(configFlags, flags, {})
  const { path, expandEnv } = configFlagResolution.config.config
  const file = path === '' ? undefined : path
  const { onWarning = () => {} } = sources
  const flagResolution = resolveSection(flagSection, flags, { onWarning })
  const selectedRoot = selectRoot?.(flagResolution.config) ?? root
  const resolution = resolveSection(selectedRoot, flags, { ...sources, file, expandEnv })
  const allProblems = [
    ...problems,
    ...configFlagResolution.problems,
    ...flagResolution.problems,
    ...resolution.problems,
  ]
  const config = throwIfInvalid(resolution.config, allProblems)
  const files = [...(file === undefined ? [] : [file]), ...getReferencedFiles(root, config)]
  const { valueSources } = resolution
  return { config, flags: flagResolution.config, positionals, file, expandEnv, files, valueSources }
}

interface Resolution<Root extends Section> {
  /** The resolved configuration. Only valid if `problems` is empty. */
  readonly config: ConfigOf<Root>
  readonly problems: readonly ConfigDiagnostic[]
  readonly valueSources: ValueSources
}

function resolveSection<Root extends Section>(
  root: Root,
  flags: FlagOccurrences,
  { file, content, files = 'read', env = {}, expandEnv = false, onWarning }: ConfigSources,
): Resolution<Root> {
  const { source, node, problems } = readFile(root, file, content)
  const diagnostics = new Diagnostics(source)
  const resolver = new Resolver(root, { flags, env, expandEnv, files }, diagnostics)
  const config = resolver.resolve(node) as ConfigOf<Root>
  if (onWarning !== undefined) diagnostics.warnings.forEach(onWarning)
  // If the file is unreadable, its settings are unknown, so only report problems with flags.
  const isFileUnreadable = file !== undefined && node === undefined
  const reportedProblems = diagnostics.list.filter(
    ({ flag: flagName }) => !isFileUnreadable || flagName !== undefined,
  )
  const { valueSources } = resolver
  return {
    config,
    problems: [...problems, ...reportedProblems.sort(compareByPosition)],
    valueSources,
  }
}

/** Sorts errors in flags first, followed by errors in the file in order of position. */
function compareByPosition(left: ConfigDiagnostic, right: ConfigDiagnostic): number {
  return (left.line ?? 0) - (right.line ?? 0) || (left.column ?? 0) - (right.column ?? 0)
}

interface ConfigFile {
  readonly source?: SourceFile
  readonly node?: YamlNode | undefined
  readonly problems: readonly ConfigDiagnostic[]
}

function readFile(root: Section, file: string | undefined, preloadedText?: FileText): ConfigFile {
  if (file === undefined) return { problems: [] }
  const content = preloadedText ?? readText(file)
  if ('refused' in content) {
    return { problems: [{ file, path: '', text: `the file ${content.refused}` }] }
  }
  const yaml = normalizeLineEndings(content.text)
  const source = new SourceFile(file, yaml, getSecretNames(root))
  const { root: node, problems } = parseYaml(yaml)
  return { source, node, problems: problems.map((problem) => locateYamlProblem(problem, source)) }
}

function locateYamlProblem(problem: YamlDiagnostic, source: SourceFile): ConfigDiagnostic {
  const { range, quotesSource = false, isAboutValue = false } = problem
  if (range === undefined) return { file: source.path, path: '', text: problem.text }
  const isSecret = quotesSource && source.isSecretAt(range.start)
  const message = isSecret
    ? "this secret contains YAML special characters; write it in 'single quotes'"
    : problem.text
  const key = isSecret || isAboutValue ? source.keyBefore(range.start) : undefined
  const prefix = key === undefined ? '' : `${key}: `
  return { ...source.locate(range), path: '', text: prefix + message }
}

function throwIfInvalid<Config>(config: Config, problems: readonly ConfigDiagnostic[]): Config {
  if (problems.length > 0) throw new ConfigError(problems)
  return config
}
