import { parseArgs } from 'node:util'
import { flagName } from '../schema/names.ts'
import { findClosestMatch } from '../diagnostics/nearest.ts'
import type { ConfigDiagnostic } from '../diagnostics/diagnostic.ts'
import { type LeafSetting, walkLeaves, type Section } from '../schema/section.ts'

/** One occurrence of a flag: its name as typed (`--proxy.timeout`) and its value. */
export interface FlagOccurrence {
  readonly rawName: string
  readonly text: string
}

/** All occurrences of each flag, keyed by its name without leading dashes. */
export type FlagOccurrences = ReadonlyMap<string, readonly FlagOccurrence[]>

export interface CommandLine {
  readonly positionals: readonly string[]
  readonly flags: FlagOccurrences
  readonly problems: readonly ConfigDiagnostic[]
}

/** Parses arguments into positionals and the flags that `roots` declare. Never throws. */
export function parseFlags(roots: readonly Section[], argv: readonly string[]): CommandLine {
  return new FlagParser(roots).parse(argv)
}

/** Each shorthand, followed by the flags that it can stand for, in order of preference. */
const SHORTHANDS = [
  ['-c', 'config.path'],
  ['--config', 'config.path'],
  ['--url', 'server.url', 'connect.url'],
  ['-o', 'output'],
  ['--json', 'output'],
  ['-w', 'watch'],
  ['-y', 'yes'],
] as const

/** Maps shorthands, such as `-o`, to their settings. `--json` also supplies the value. */
export type Shorthands = ReadonlyMap<string, LeafSetting>

/** Returns the shorthands for these settings. A declared flag of the same name takes precedence. */
export function getShorthands(leaves: readonly LeafSetting[]): Shorthands {
  const byFlag = new Map(leaves.map((leaf) => [leaf.flag, leaf]))
  const shorthands = new Map<string, LeafSetting>()
  for (const [shorthand, ...flags] of SHORTHANDS) {
    const leaf = byFlag.get(flags.find((flag) => byFlag.has(flag)) ?? '')
    if (leaf?.setting.node !== 'field' || byFlag.has(shorthand.slice(2))) continue
    if (shorthand === '--json' && leaf.setting.choices?.includes('json') !== true) continue
    shorthands.set(shorthand, leaf)
  }
  return shorthands
}

/** A token from node:util's parseArgs. `value` is undefined for a flag without a value. */
interface OptionToken {
  readonly name: string
  readonly rawName: string
  readonly index: number
  readonly value?: string | undefined
  readonly inlineValue?: boolean | undefined
}

class FlagParser {
  private readonly knownFlags = new Map<string, LeafSetting>()
  private readonly yamlOnlySettings = new Map<string, LeafSetting>()
  private readonly shorthands: Shorthands
  private readonly flags = new Map<string, FlagOccurrence[]>()
  private readonly problems: ConfigDiagnostic[] = []
  /** Indices of arguments that are values of unknown flags. */
  private readonly skippedIndices = new Set<number>()

  constructor(roots: readonly Section[]) {
    const leaves = roots.flatMap((root) => [...walkLeaves(root)])
    this.shorthands = getShorthands(leaves)
    for (const leaf of leaves) {
      const { path, flag, setting } = leaf
      if (flag === undefined) this.yamlOnlySettings.set(flagName(path), leaf)
      else this.knownFlags.set(flag, leaf)
      for (const alias of flag === undefined ? [] : (setting.options.aliases ?? [])) {
        this.knownFlags.set(flagName([...path.slice(0, -1), alias]), leaf)
      }
    }
  }

  parse(argv: readonly string[]): CommandLine {
    const options = Object.fromEntries(
      [...this.knownFlags, ...this.shorthands].map(([name, leaf]) => [
        name.replace(/^-+/, ''),
        { type: isBoolean(leaf) || name === '--json' ? 'boolean' : 'string' },
      ]),
    ) as Record<string, { type: 'boolean' | 'string' }>
    const { tokens } = parseArgs({ args: [...argv], options, strict: false, tokens: true })
    const positionals: string[] = []
    for (const token of tokens) {
      if (token.kind === 'option') this.handleOption(token)
      else if (token.kind === 'positional' && !this.skippedIndices.has(token.index)) {
        positionals.push(token.value)
      }
    }
    return { positionals, flags: this.flags, problems: this.problems }
  }

  private handleOption(token: OptionToken): void {
    const { name, rawName, inlineValue = false, index } = token
    // parseArgs leaves the equals sign of `-o=json` in the value.
    const value = inlineValue && name.length === 1 ? token.value?.replace(/^=/, '') : token.value
    const leaf = this.knownFlags.get(name) ?? this.shorthands.get(rawName)
    if (leaf === undefined)
      return this.handleUnknownFlag({ name, rawName, value, inlineValue, index })
    if (rawName === '--json' && this.shorthands.has(rawName)) {
      if (value === undefined) return this.add(leaf, rawName, 'json')
      this.problems.push({ ...diagnosticLocation(leaf, rawName), text: '--json takes no value' })
      return
    }
    if (isBoolean(leaf)) return this.add(leaf, rawName, value ?? 'true')
    // In `--timeout --insecure`, treat the value as missing rather than as `--insecure`.
    const isValueMissing = value === undefined || (!inlineValue && /^--\w/.test(value))
    if (!isValueMissing) return this.add(leaf, rawName, value)
    this.problems.push({
      ...diagnosticLocation(leaf, rawName),
      text: `${rawName} requires a value`,
    })
  }

  private handleUnknownFlag({ name, rawName, value, inlineValue, index }: OptionToken): void {
    const negatedSetting = rawName.startsWith('--no-')
      ? this.knownFlags.get(name.slice(3))
      : undefined
    if (negatedSetting !== undefined && isBoolean(negatedSetting) && value === undefined) {
      return this.add(negatedSetting, rawName, 'false')
    }
    const yamlOnlySetting = this.yamlOnlySettings.get(name)
    if (yamlOnlySetting !== undefined) {
      const text = `${rawName} is not a flag: it can only be set in the configuration file`
      this.problems.push({ ...diagnosticLocation(yamlOnlySetting, rawName), text })
    } else {
      const suggestion = rawName.startsWith('--') ? this.suggestFlag(name) : undefined
      if (suggestion !== undefined && !inlineValue && !isBoolean(this.knownFlags.get(suggestion))) {
        this.skippedIndices.add(index + 1)
      }
      const text = `unknown flag ${rawName}`
      const hint = suggestion === undefined ? {} : { suggestion: `--${suggestion}` }
      this.problems.push({ flag: rawName, path: '', text, ...hint })
    }
  }

  /** Suggests a flag for a name that is mistyped, comes from ngrok or lacks its section prefix. */
  private suggestFlag(name: string): string | undefined {
    const equivalent = NGROK_FLAGS.get(name)
    if (equivalent !== undefined && this.knownFlags.has(equivalent)) return equivalent
    const suffixMatches = [...this.knownFlags.keys()].filter((flag) => flag.endsWith(`.${name}`))
    return suffixMatches.length === 1
      ? suffixMatches[0]
      : findClosestMatch(name, this.knownFlags.keys())
  }

  private add(leaf: LeafSetting, rawName: string, text: string): void {
    const name = flagName(leaf.path)
    const earlierOccurrences = this.flags.get(name) ?? []
    this.flags.set(name, [...earlierOccurrences, { rawName, text }])
    if (leaf.setting.node !== 'field') return
    // If a flag is repeated, the last value wins. Two aliases of one flag with different values are
    // ambiguous, so they are an error.
    const conflictingFlag = earlierOccurrences.find(
      (occurrence) =>
        occurrence.text !== text &&
        stripFlagPrefix(occurrence.rawName) !== stripFlagPrefix(rawName),
    )
    if (conflictingFlag === undefined) return
    const problem =
      `${conflictingFlag.rawName} and ${rawName} are aliases for the same setting, ` +
      'but have different values'
    this.problems.push({ ...diagnosticLocation(leaf, rawName), text: problem })
  }
}

/** Maps ngrok's flags to their closest equivalents. */
const NGROK_FLAGS = new Map([
  ['basic-auth', 'password'],
  ['subdomain', 'name'],
  ['domain', 'name'],
])

function diagnosticLocation(
  leaf: LeafSetting,
  flag: string,
): { readonly flag: string; readonly path: string } {
  return { flag, path: leaf.path.join('.') }
}

/** Strips the leading dashes and any `no-` prefix from a flag. */
function stripFlagPrefix(rawName: string): string {
  return rawName.replace(/^--(no-)?/, '')
}

function isBoolean(leaf: LeafSetting | undefined): boolean {
  return leaf?.setting.node === 'field' && leaf.setting.type === 'boolean'
}
