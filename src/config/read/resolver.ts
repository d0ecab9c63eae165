import { unreachable } from '../../std/assert.ts'
import { maskUrls } from '../../std/mask-url.ts'
import { EmptyValues } from './empty-values.ts'
import type { Environment } from './expand-env.ts'
import { settleContents, type SectionOrigins } from './file-contents.ts'
import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import type { FlagText, FlagTexts } from './flags.ts'
import { holdsSecrets, KnownKeys } from './known-keys.ts'
import { flagName, spokenName } from '../schema/names.ts'
import type { Range } from '../diagnostics/source-file.ts'
import type { ValueSource } from '../schema/settled-values.ts'
import type { Child, Diagnostic, Items, Section } from '../schema/section.ts'
import { originOfKey, reportMissing, reportShape, type SettingPath } from './setting-path.ts'
import { LIST_SYNTAX, ValueReader } from './value-reader.ts'
import { VariableDefaults } from './variable-defaults.ts'
import type { YamlEntry, YamlNode } from './yaml-tree.ts'

interface LocatedDiagnostic {
  readonly place: { readonly section: readonly string[]; readonly at: string | undefined }
  readonly text: string
  readonly origin: Origin
}

/**
 * How to treat files that settings refer to.
 *
 * - `read`: read the files that hold a value (`orFile`), and leave the rest to the program.
 * - `check`: also check that the other files are usable.
 * - `skip`: open no files.
 */
export type FileUse = 'read' | 'check' | 'skip'

export interface ResolverSources {
  readonly files?: FileUse
  readonly flags: FlagTexts
  readonly env?: Environment
  /** Whether variables in the file's values are expanded. */
  readonly expandEnv?: boolean
  /**
   * Whether the settings were already accepted and stored, in which case `ifEmpty` does not apply.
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
  private readonly flags: FlagTexts
  private readonly files: FileUse
  private readonly diagnostics: Diagnostics
  private readonly empties: EmptyValues
  private readonly values: ValueReader
  private readonly variables: VariableDefaults
  /** The source of each resolved value, by path. */
  readonly valueSources = new Map<string, ValueSource>()

  constructor(root: Section, sources: ResolverSources, diagnostics: Diagnostics) {
    const { flags, env = {}, expandEnv = false, files = 'read' } = sources
    this.files = files
    this.root = root
    this.flags = flags
    this.diagnostics = diagnostics
    this.empties = new EmptyValues(diagnostics, sources.isStored === true)
    this.values = new ValueReader(diagnostics, {
      env: expandEnv ? env : undefined,
      readsFiles: files !== 'skip',
      empties: this.empties,
    })
    this.variables = new VariableDefaults(env, diagnostics)
  }

  /**
   * Returns the configuration in the shape of `root`. It is only valid if there are no diagnostics.
   */
  resolve(node: YamlNode | undefined): object {
    return this.section(this.root, { path: [], node })
  }

  private section(section: Section, given: SettingPath): object {
    const settingPath = withSwitch(section, given)
    const before = this.diagnostics.list.length
    const keys = new KnownKeys(section)
    if (
      settingPath.node !== undefined &&
      settingPath.node.kind !== 'map' &&
      settingPath.node.kind !== 'null'
    ) {
      const switches = section.options.off === undefined ? [] : ['true', 'false']
      const allowed = [...switches, ...keys.names].join(', ')
      const secret = holdsSecrets(section)
      reportShape(this.diagnostics, settingPath, { shape: 'a section', allowed, secret })
      return {}
    }
    const entries = this.entries(keys, settingPath)
    const origins = this.origins(section, settingPath, entries)
    const values = keys.children.map(
      (child) => [child.key, this.setting(child, origins.settingPathOf(child))] as const,
    )
    const config: Record<string, unknown> = Object.fromEntries(values)
    const skips = this.files === 'skip'
    const { diagnostics } = this
    const unread = settleContents(keys.children, config, { diagnostics, origins, skips })
    this.variables.settle(keys.children, config, origins)
    settleDefaults(section.options.defaults?.(config) ?? {}, config, {
      children: keys.children,
      origins,
    })
    const report = (found: Iterable<Diagnostic> = []): void => {
      for (const diagnostic of found) {
        const { place, text, origin } = this.locate(diagnostic, settingPath, entries)
        if (!unread.includes(place.at ?? '')) diagnostics.reportSection(place, text, origin)
      }
    }
    if (diagnostics.list.length === before) report(section.options.check?.(config))
    if (diagnostics.list.length === before && this.files === 'check') {
      report(section.options.checkFiles?.(config))
    }
    if (this.diagnostics.list.length === before) {
      for (const diagnostic of section.options.advise?.(config) ?? []) {
        const { place, text, origin } = this.locate(diagnostic, settingPath, entries)
        this.diagnostics.warnOfSection(place, text, origin)
      }
    }
    return config
  }

  private origins(
    { options: { printedKeys } }: Section,
    settingPath: SettingPath,
    entries: ReadonlyMap<Child, YamlEntry>,
  ): SectionOrigins {
    const names = new Set(Array.from(entries.values(), ({ name }) => name))
    const isPrinted = printedKeys?.every((name) => names.has(name)) ?? false
    return {
      settingPathOf: (child) => {
        const entry = entries.get(child)
        const path = [...settingPath.path, child.name]
        return { path, key: entry?.key ?? settingPath.key, node: entry?.value, isPrinted }
      },
      flagOf: ({ name }) => this.flagsOf([...settingPath.path, name]).at(-1)?.written,
    }
  }

  private setting({ name, setting }: Child, settingPath: SettingPath): unknown {
    const flags = this.flagsOf(settingPath.path)
    const fileSource = settingPath.node === undefined ? 'default' : 'file'
    this.valueSources.set(settingPath.path.join('.'), flags.length > 0 ? 'flag' : fileSource)
    const { deprecated } = setting.options
    if (deprecated !== undefined && (settingPath.node !== undefined || flags.length > 0)) {
      const flag = flags.at(-1)?.written
      const origin = flag === undefined ? originOfKey(settingPath) : { flag }
      this.diagnostics.warn(
        settingPath.path,
        `${spokenName(name)} is deprecated: ${deprecated}`,
        origin,
      )
    }
    switch (setting.node) {
      case 'section':
        if (!this.hasFlagsBelow(settingPath.path)) this.empties.refusesNode(setting, settingPath)
        return this.section(setting, settingPath)
      case 'items':
        return this.items(setting, settingPath)
      case 'list':
        return this.values.list(setting, settingPath, flags)
      case 'field':
        return this.values.field(setting, settingPath, flags)
      default:
        return unreachable(setting)
    }
  }

  private items(items: Items, settingPath: SettingPath): readonly object[] {
    const { node, path } = settingPath
    if (this.empties.refusesNode(items, settingPath)) return []
    if (node === undefined || node.kind === 'null') {
      if (items.options.required === true) reportMissing(this.diagnostics, settingPath)
      return []
    }
    if (node.kind !== 'list') {
      const secret = holdsSecrets(items.of)
      reportShape(this.diagnostics, settingPath, { shape: 'a list', allowed: LIST_SYNTAX, secret })
      return []
    }
    return node.items.map((item, index) => {
      const here = [...path.slice(0, -1), `${path.at(-1)}[${index}]`]
      if (items.options.called !== undefined) {
        this.diagnostics.call(here, calledBy(items.options.called, item))
      }
      return this.section(items.of, { path: here, key: startOf(item), node: item })
    })
  }

  /** Matches the file's entries to this section's settings, and reports unknown keys. */
  private entries(keys: KnownKeys, settingPath: SettingPath): Map<Child, YamlEntry> {
    const found = new Map<Child, YamlEntry>()
    const { node } = settingPath
    if (node?.kind !== 'map') return found
    for (const entry of node.entries) {
      const child = keys.find(entry.name)
      if (child === undefined) this.unknownKey(entry, keys, settingPath)
      else if (!found.has(child)) found.set(child, entry)
      else this.sameSetting(entry, found.get(child)?.name ?? '', settingPath)
    }
    return found
  }

  private unknownKey({ name, key }: YamlEntry, keys: KnownKeys, settingPath: SettingPath): void {
    const suggestion = keys.suggestion(name, this.root)
    const allowed = suggestion === undefined ? keys.names.join(', ') : undefined
    const origin = { range: key, hide: 'rest' } as const
    const details = { suggestion, allowed }
    this.diagnostics.report([...settingPath.path, name], `unknown key "${name}"`, origin, details)
  }

  /** Reports a setting that is set under both its current name and a legacy alias. */
  private sameSetting({ name, key }: YamlEntry, other: string, settingPath: SettingPath): void {
    const text = `${other} and ${name} are two names of one setting`
    const origin = { range: key, hide: 'rest' } as const
    this.diagnostics.report([...settingPath.path, name], text, origin)
  }

  /** Finds the source location for a diagnostic from a section-level check. */
  private locate(
    diagnostic: Diagnostic,
    settingPath: SettingPath,
    entries: ReadonlyMap<Child, YamlEntry>,
  ): LocatedDiagnostic {
    const { at, text } =
      typeof diagnostic === 'string' ? { at: undefined, text: diagnostic } : diagnostic
    const keyOf = (name?: string) => [...entries].find(([child]) => child.name === name)?.[1].key
    const key = keyOf(at) ?? keyOf(`${at}_file`) ?? settingPath.key
    const flag = at === undefined ? undefined : this.flagsOf([...settingPath.path, at]).at(-1)
    const origin =
      flag === undefined ? originOfKey({ ...settingPath, key }) : { flag: flag.written }
    return { place: { section: settingPath.path, at }, text, origin }
  }

  private hasFlagsBelow(path: readonly string[]): boolean {
    return [...this.flags.keys()].some((name) => name.startsWith(`${flagName(path)}.`))
  }

  private flagsOf(path: readonly string[]): readonly FlagText[] {
    return this.flags.get(flagName(path)) ?? []
  }
}

/**
 * Applies computed defaults, which depend on other settings, to settings not set by a flag or the
 * file.
 */
function settleDefaults(
  defaults: Readonly<Record<string, unknown>>,
  config: Record<string, unknown>,
  { children, origins }: { children: readonly Child[]; origins: SectionOrigins },
): void {
  for (const child of children.filter(({ key }) => key in defaults)) {
    const isWritten = origins.settingPathOf(child).node?.kind === 'text'
    if (!isWritten && origins.flagOf(child) === undefined) config[child.key] = defaults[child.key]
  }
}

/**
 * Returns the range to highlight for a setting missing from a list item. Uses its first key,
 * because values may be secrets.
 */
function startOf(item: YamlNode): Range {
  return (item.kind === 'map' ? item.entries[0]?.key : undefined) ?? item
}

/**
 * Expands the shorthand `access_log: false` to `access_log: { disable: true }`. The `off` option
 * names the key, here `disable`.
 */
function withSwitch({ options: { off } }: Section, settingPath: SettingPath): SettingPath {
  const { node } = settingPath
  if (off === undefined || node?.kind !== 'text' || !/^(true|false)$/.test(node.text))
    return settingPath
  const value = { ...node, text: String(node.text === 'false') }
  const entries = [{ name: off, key: node, value }]
  return { ...settingPath, node: { kind: 'map', start: node.start, end: node.end, entries } }
}

/**
 * Returns a list item's display name, e.g. `listener: orders`, or just `listener` if it has no
 * name.
 */
function calledBy({ noun, by }: { readonly noun: string; readonly by: string }, item: YamlNode) {
  const entry = item.kind === 'map' ? item.entries.find(({ name }) => name === by) : undefined
  return entry?.value.kind === 'text' ? `${noun}: ${maskUrls(entry.value.text)}` : noun
}
