import { unreachable } from '#std/assert.ts'
import { maskUrls } from '#std/mask-url.ts'
import { EmptyValueChecker } from './empty-values.ts'
import { type Environment, expandEnv as expandVariables } from './expand-env.ts'
import { resolveFileContents, type SectionOrigins } from './file-contents.ts'
import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import type { FlagOccurrence, FlagOccurrences } from './flags.ts'
import { containsSecrets, KnownKeys } from './known-keys.ts'
import { flagName, toDisplayName } from '../schema/names.ts'
import { parseBoolean } from '../schema/number-fields.ts'
import type { Range } from '../diagnostics/source-file.ts'
import type { ValueSource } from '../schema/setting-values.ts'
import {
  type ChildSetting,
  type Diagnostic,
  getChildren,
  type Items,
  type LoadContext,
  type Section,
} from '../schema/section.ts'
import { getKeyOrigin, reportMissing, reportWrongShape, type SettingPath } from './setting-path.ts'
import { LIST_SYNTAX, ValueReader } from './value-reader.ts'
import { VariableDefaults } from './variable-defaults.ts'
import type { YamlEntry, YamlNode } from './yaml-tree.ts'

interface LocatedDiagnostic {
  readonly location: { readonly section: readonly string[]; readonly at: string | undefined }
  readonly text: string
  readonly origin: Origin
}

/**
 * How to treat files that settings refer to.
 *
 * - `read`: read the files that hold a value (`withFileVariant`), and leave the rest to the
 *   program.
 * - `check`: also check that the other files are usable.
 * - `skip`: open no files.
 */
export type FileMode = 'read' | 'check' | 'skip'

export interface ResolverSources {
  readonly files?: FileMode
  readonly flags: FlagOccurrences
  readonly env?: Environment
  /** Whether variables in the file's values are expanded. */
  readonly expandEnv?: boolean
  /**
   * Whether the settings were validated and stored earlier. If so, empty values are not rejected.
   */
  readonly isStored?: boolean
}

/**
 * Walks the sections and resolves each value. In order of precedence, values come from flags, the
 * file, the setting's environment variable and the default. After an error, it continues with the
 * default so that all errors are reported.
 */
export class Resolver {
  private readonly root: Section
  private readonly flags: FlagOccurrences
  private readonly files: FileMode
  private readonly context: LoadContext
  /** The environment for expanding variables. Undefined if expansion is disabled. */
  private readonly env: Environment | undefined
  private readonly diagnostics: Diagnostics
  private readonly emptyChecker: EmptyValueChecker
  private readonly valueReader: ValueReader
  private readonly variableDefaults: VariableDefaults
  /** The source of each resolved value, by path. A list of sections counts as one value. */
  readonly valueSources = new Map<string, ValueSource>()
  /** The paths of the settings to which a flag or the file gives a scalar value. */
  private readonly explicitPaths = new Set<string>()

  constructor(root: Section, sources: ResolverSources, diagnostics: Diagnostics) {
    const { flags, env = {}, expandEnv = false, files = 'read' } = sources
    this.files = files
    this.context = { env, expandEnv, skipFiles: files === 'skip' }
    this.env = expandEnv ? env : undefined
    this.root = root
    this.flags = flags
    this.diagnostics = diagnostics
    this.emptyChecker = new EmptyValueChecker(diagnostics, sources.isStored === true)
    this.valueReader = new ValueReader(diagnostics, {
      env: this.env,
      readsFiles: files !== 'skip',
      emptyChecker: this.emptyChecker,
    })
    this.variableDefaults = new VariableDefaults(env, diagnostics)
  }

  /**
   * Returns the configuration in the shape of `root`. It is only valid if there are no diagnostics.
   */
  resolve(node: YamlNode | undefined): object {
    return this.resolveSection(this.root, { path: [], node })
  }

  private resolveSection(section: Section, rawPath: SettingPath): object {
    const settingPath = expandBooleanShorthand(section, rawPath, this.env)
    const errorCountBefore = this.diagnostics.list.length
    const keys = new KnownKeys(section)
    if (
      settingPath.node !== undefined &&
      settingPath.node.kind !== 'map' &&
      settingPath.node.kind !== 'null'
    ) {
      const booleanShorthands = section.options.off === undefined ? [] : ['true', 'false']
      const allowed = [...booleanShorthands, ...keys.names].join(', ')
      const secret = containsSecrets(section)
      reportWrongShape(this.diagnostics, settingPath, { shape: 'a section', allowed, secret })
      return {}
    }
    const matchedEntries = this.matchEntries(keys, settingPath)
    const origins = this.createOrigins(section, settingPath, matchedEntries)
    const resolvedEntries = keys.children.map(
      (child) => [child.key, this.resolveSetting(child, origins.getSettingPath(child))] as const,
    )
    const config: Record<string, unknown> = Object.fromEntries(resolvedEntries)
    const { diagnostics, context } = this
    const skippedNames = resolveFileContents(keys.children, config, {
      diagnostics,
      origins: origins,
      skipFiles: context.skipFiles,
    })
    this.variableDefaults.apply(keys.children, config, origins)
    // After an error, a subsection may lack the values that a default depends on.
    if (diagnostics.list.length === errorCountBefore) {
      const defaults = section.options.defaults?.(config) ?? {}
      this.applyComputedDefaults(section, settingPath.path, { config, defaults })
    }
    const report = (results: Iterable<Diagnostic> = []): void => {
      for (const diagnostic of results) {
        const { location, text, origin } = this.locate(diagnostic, settingPath, matchedEntries)
        const code = typeof diagnostic === 'string' ? undefined : diagnostic.code
        if (!skippedNames.includes(location.at ?? ''))
          diagnostics.reportSection(location, text, origin, code)
      }
    }
    const isPresent = (name: string): boolean => {
      const path = [...settingPath.path, name]
      if (this.explicitPaths.has(path.join('.'))) return true
      const isInFile = [...matchedEntries.keys()].some((child) => child.name === name)
      return isInFile || this.getFlags(path).length > 0 || this.hasFlagsBelow(path)
    }
    if (diagnostics.list.length === errorCountBefore)
      report(section.options.check?.(config, isPresent))
    if (diagnostics.list.length === errorCountBefore && this.files === 'check') {
      report(section.options.checkFiles?.(config, context))
    }
    if (this.diagnostics.list.length === errorCountBefore) {
      const warnings = [...(section.options.getWarning?.(config, context) ?? [])]
      if (this.files === 'check')
        warnings.push(...(section.options.getFileWarnings?.(config, context) ?? []))
      for (const diagnostic of warnings) {
        const { location, text, origin } = this.locate(diagnostic, settingPath, matchedEntries)
        this.diagnostics.warnSection(location, text, origin)
      }
    }
    return config
  }

  /** Applies defaults that depend on other settings, except where a value is explicit. */
  private applyComputedDefaults(
    section: Section,
    path: readonly string[],
    { config, defaults }: Readonly<Record<'config' | 'defaults', Record<string, unknown>>>,
  ): void {
    for (const { key, name, setting } of getChildren(section)) {
      if (!(key in defaults)) continue
      if (setting.node === 'section') {
        this.applyComputedDefaults(setting, [...path, name], {
          config: config[key] as Record<string, unknown>,
          defaults: defaults[key] as Record<string, unknown>,
        })
      } else if (!this.explicitPaths.has([...path, name].join('.'))) config[key] = defaults[key]
    }
  }

  private createOrigins(
    { options: { printedKeys } }: Section,
    settingPath: SettingPath,
    matchedEntries: ReadonlyMap<ChildSetting, YamlEntry>,
  ): SectionOrigins {
    const names = new Set(Array.from(matchedEntries.values(), ({ name }) => name))
    const isConfigCheckOutput = printedKeys?.every((name) => names.has(name)) ?? false
    return {
      getSettingPath: (child) => {
        const entry = matchedEntries.get(child)
        const path = [...settingPath.path, child.name]
        return { path, key: entry?.key ?? settingPath.key, node: entry?.value, isConfigCheckOutput }
      },
      getFlag: ({ name }) => this.getFlags([...settingPath.path, name]).at(-1)?.rawName,
    }
  }

  private resolveSetting({ name, setting }: ChildSetting, settingPath: SettingPath): unknown {
    const flags = this.getFlags(settingPath.path)
    const fileSource = settingPath.node === undefined ? 'default' : 'file'
    if (!isInListItem(settingPath.path))
      this.valueSources.set(settingPath.path.join('.'), flags.length > 0 ? 'flag' : fileSource)
    if (flags.length > 0 || settingPath.node?.kind === 'text')
      this.explicitPaths.add(settingPath.path.join('.'))
    const { deprecated } = setting.options
    if (deprecated !== undefined && (settingPath.node !== undefined || flags.length > 0)) {
      const flag = flags.at(-1)?.rawName
      const origin = flag === undefined ? getKeyOrigin(settingPath) : { flag }
      this.diagnostics.warn(
        settingPath.path,
        `${toDisplayName(name)} is deprecated: ${deprecated}`,
        origin,
      )
    }
    switch (setting.node) {
      case 'section':
        if (!this.hasFlagsBelow(settingPath.path))
          this.emptyChecker.rejectEmptyNode(setting, settingPath)
        return this.resolveSection(setting, settingPath)
      case 'items':
        return this.resolveItems(setting, settingPath)
      case 'list':
        return this.valueReader.readList(setting, settingPath, flags)
      case 'field':
        return this.valueReader.readField(setting, settingPath, flags)
      default:
        return unreachable(setting)
    }
  }

  private resolveItems(items: Items, settingPath: SettingPath): readonly object[] {
    const { node, path } = settingPath
    if (this.emptyChecker.rejectEmptyNode(items, settingPath)) return []
    if (node === undefined || node.kind === 'null') {
      if (items.options.required === true) reportMissing(this.diagnostics, settingPath)
      return []
    }
    if (node.kind !== 'list') {
      const secret = containsSecrets(items.of)
      reportWrongShape(this.diagnostics, settingPath, {
        shape: 'a list',
        allowed: LIST_SYNTAX,
        secret,
      })
      return []
    }
    return node.items.map((item, index) => {
      const itemPath = [...path.slice(0, -1), `${path.at(-1)}[${index}]`]
      if (items.options.itemName !== undefined) {
        this.diagnostics.setItemName(itemPath, getItemName(items.options.itemName, item))
      }
      return this.resolveSection(items.of, {
        path: itemPath,
        key: getItemRange(item),
        node: item,
      })
    })
  }

  /** Matches the file's entries to this section's settings, and reports unknown keys. */
  private matchEntries(keys: KnownKeys, settingPath: SettingPath): Map<ChildSetting, YamlEntry> {
    const matchedEntries = new Map<ChildSetting, YamlEntry>()
    const { node } = settingPath
    if (node?.kind !== 'map') return matchedEntries
    for (const entry of node.entries) {
      const child = keys.find(entry.name)
      if (child === undefined) this.reportUnknownKey(entry, keys, settingPath)
      else if (!matchedEntries.has(child)) matchedEntries.set(child, entry)
      else this.reportDuplicateSetting(entry, matchedEntries.get(child)?.name ?? '', settingPath)
    }
    return matchedEntries
  }

  private reportUnknownKey(
    { name, key }: YamlEntry,
    keys: KnownKeys,
    settingPath: SettingPath,
  ): void {
    const suggestion = keys.suggestKey(name, this.root)
    const allowed = suggestion === undefined ? keys.names.join(', ') : undefined
    const origin = { range: key, hide: 'rest' } as const
    const details = { suggestion, allowed }
    this.diagnostics.report([...settingPath.path, name], `unknown key "${name}"`, origin, details)
  }

  /** Reports a setting that is set under both its current name and a legacy alias. */
  private reportDuplicateSetting(
    { name, key }: YamlEntry,
    otherName: string,
    settingPath: SettingPath,
  ): void {
    const text = `${otherName} and ${name} are aliases for the same setting; set only one of them`
    const origin = { range: key, hide: 'rest' } as const
    this.diagnostics.report([...settingPath.path, name], text, origin)
  }

  /** Finds the source location for a diagnostic from a section-level check. */
  private locate(
    diagnostic: Diagnostic,
    settingPath: SettingPath,
    matchedEntries: ReadonlyMap<ChildSetting, YamlEntry>,
  ): LocatedDiagnostic {
    const { at, text } =
      typeof diagnostic === 'string' ? { at: undefined, text: diagnostic } : diagnostic
    const findKey = (name?: string) =>
      [...matchedEntries].find(([child]) => child.name === name)?.[1].key
    const key = findKey(at) ?? findKey(`${at}_file`) ?? settingPath.key
    const flag = at === undefined ? undefined : this.getFlags([...settingPath.path, at]).at(-1)
    const origin =
      flag === undefined ? getKeyOrigin({ ...settingPath, key }) : { flag: flag.rawName }
    return { location: { section: settingPath.path, at }, text, origin }
  }

  private hasFlagsBelow(path: readonly string[]): boolean {
    return [...this.flags.keys()].some((name) => name.startsWith(`${flagName(path)}.`))
  }

  private getFlags(path: readonly string[]): readonly FlagOccurrence[] {
    return isInListItem(path) ? [] : (this.flags.get(flagName(path)) ?? [])
  }
}

/** Whether the path is below an item such as `listeners[0]`, whose settings have no flags. */
function isInListItem(path: readonly string[]): boolean {
  return path.some((name) => name.endsWith(']'))
}

/**
 * Returns the range to highlight when a list item lacks a required setting. This is the item's
 * first key, because its values may be secrets.
 */
function getItemRange(item: YamlNode): Range {
  return (item.kind === 'map' ? item.entries[0]?.key : undefined) ?? item
}

/**
 * Expands the shorthand `access_log: false` to `access_log: { disable: true }`. The `off` option
 * names the key, here `disable`.
 */
function expandBooleanShorthand(
  { options: { off: disableKey } }: Section,
  settingPath: SettingPath,
  env: Environment | undefined,
): SettingPath {
  const { node } = settingPath
  if (disableKey === undefined || node?.kind !== 'text') return settingPath
  const expansion = env === undefined ? node : expandVariables(node.text, env)
  const isEnabled = 'text' in expansion ? parseBoolean(expansion.text) : undefined
  if (isEnabled === undefined) return settingPath
  const value = { ...node, text: String(!isEnabled) }
  const entries = [{ name: disableKey, key: node, value }]
  return { ...settingPath, node: { kind: 'map', start: node.start, end: node.end, entries } }
}

/**
 * Returns a list item's display name, e.g. `listener: orders`, or just `listener` if it has no
 * name.
 */
function getItemName(
  { noun, by: nameKey }: { readonly noun: string; readonly by: string },
  item: YamlNode,
) {
  const entry = item.kind === 'map' ? item.entries.find(({ name }) => name === nameKey) : undefined
  return entry?.value.kind === 'text' ? `${noun}: ${maskUrls(entry.value.text)}` : noun
}
