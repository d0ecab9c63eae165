import { text } from './text-fields.ts'
import type { EmptyPolicy, Field, FieldOptions, IfEmpty } from './field.ts'
import { flagName, yamlName } from './names.ts'
import { combineReloadModes, type ReloadMode } from './reload.ts'

/** A list of values of one kind: a YAML list, or a repeated or comma-separated flag. */
export interface List<Value> {
  readonly node: 'list'
  readonly of: Field<Value>
  readonly options: FieldOptions
  readonly initial: readonly Value[]
  /**
   * Whether the items are `name: value` pairs. They are not split on commas, and may be a map in
   * YAML.
   */
  readonly isPairs: boolean
  /**
   * For a list of pairs written as a YAML map: whether a key may have a list of values. Each value
   * becomes its own pair.
   */
  readonly hasLists: boolean
}

/** A YAML list of sections. It has no flags. */
export interface Items<Fields extends Shape = Shape> {
  readonly node: 'items'
  readonly of: Section<Fields>
  readonly options: ItemsOptions
}

interface ItemsOptions<Value = unknown> extends FieldOptions<Value> {
  /**
   * How to name an item in messages: `noun` plus the value of its `by` key, as in
   * `listener: orders`.
   */
  readonly itemName?: { readonly noun: string; readonly by: string }
}

/** A group of settings. A whole configuration is a section of nested sections. */
export interface Section<Fields extends Shape = Shape> {
  readonly node: 'section'
  readonly fields: Fields
  readonly options: SectionOptions<Fields>
}

export type Setting = Field<unknown> | List<unknown> | Items | Section
export type Shape = { readonly [key: string]: Setting }

/** The type of the configuration that a section describes, as plain readonly values. */
export type ConfigOf<Node> =
  Node extends Section<infer Fields>
    ? { readonly [Key in keyof Fields]: ConfigOf<Fields[Key]> }
    : Node extends Items<infer Fields>
      ? readonly ConfigOf<Section<Fields>>[]
      : Node extends List<infer Value>
        ? readonly Value[]
        : Node extends Field<infer Value>
          ? Value
          : never

/**
 * An error or warning from a section-level check. `at` is the YAML name of the field to point to.
 */
export type Diagnostic =
  | string
  | { readonly at?: string; readonly text: string; readonly code?: string }

/** How the configuration is being loaded, for checks that read files. */
export interface LoadContext {
  readonly env: Readonly<Record<string, string | undefined>>
  /** Whether `--config.expand-env` is set. */
  readonly expandEnv: boolean
  /** Whether `config check --skip-files` forbids opening files. */
  readonly skipFiles: boolean
}

export interface SectionOptions<Fields extends Shape = Shape> {
  readonly help?: string
  readonly name?: string
  readonly aliases?: readonly string[]
  readonly yamlOnly?: boolean
  readonly deprecated?: string
  /**
   * How to treat the section if it is present but empty. Set on sections that protect a whole port,
   * such as `auth`.
   */
  readonly ifEmpty?: IfEmpty
  /**
   * The keys that an earlier release's `piko config check` printed for this section, including
   * empty ones. A file with all of these keys is assumed to be a copy of that output, so its `""`
   * and `[]` values are accepted.
   */
  readonly printedKeys?: readonly string[]
  /**
   * Allows `true` or `false` as a shorthand for the whole section. The value names the boolean
   * setting that disables the section, such as `disable`.
   */
  readonly off?: string
  /** When changes to any setting in this section take effect. */
  readonly reload?: ReloadMode
  /** Whether `config check` must omit the section, because it would be invalid if present. */
  isOmitted?(config: ConfigOf<Section<Fields>>): boolean
  /**
   * Returns computed defaults by key, for settings that depend on others in the section. Those of
   * a subsection go in a nested object.
   */
  defaults?(config: ConfigOf<Section<Fields>>): Readonly<Record<string, unknown>>
  /**
   * Cross-field validation. Only called if every field is individually valid. `isPresent` returns
   * whether the file or a flag mentions the setting with this YAML name, even with an empty value.
   * For a dotted path into a subsection, it returns whether that setting is given a value.
   */
  check?(
    config: ConfigOf<Section<Fields>>,
    isPresent: (name: string) => boolean,
  ): Iterable<Diagnostic>
  /** For `config check`: loads the files that a valid section refers to, with startup's code. */
  checkFiles?(config: ConfigOf<Section<Fields>>, context: LoadContext): Iterable<Diagnostic>
  /** For `config check`: returns warnings about files that passed `checkFiles`. */
  getFileWarnings?(config: ConfigOf<Section<Fields>>, context: LoadContext): Iterable<Diagnostic>
  /** Returns warnings for a valid section, such as settings that have no effect. */
  getWarning?(config: ConfigOf<Section<Fields>>, context: LoadContext): Iterable<Diagnostic>
}

export function section<const Fields extends Shape>(
  fields: Fields,
  options: SectionOptions<Fields> = {},
): Section<Fields> {
  return { node: 'section', fields, options }
}

/** Defines a list of strings, or of the field type given by `of`. */
export function list(options: ListOptions<string>): List<string>
export function list<Value>(options: ListOptions<Value> & { of: Field<Value> }): List<Value>
export function list(options: ListOptions<unknown>): List<unknown> {
  const {
    of: itemField = text({ ifEmpty: 'harmless', help: options.help }),
    default: defaultItems = [],
    isPairs = false,
  } = options
  return {
    node: 'list',
    of: itemField,
    options,
    initial: defaultItems,
    isPairs,
    hasLists: options.hasLists === true,
  }
}

type ListOptions<Value> = FieldOptions<readonly Value[]> &
  EmptyPolicy & {
    readonly default?: readonly Value[]
    /**
     * The type of the list's items. Give it `ifEmpty: 'refused'` if dropping an empty item would
     * make the list more permissive.
     */
    readonly of?: Field<Value>
    readonly isPairs?: boolean
    readonly hasLists?: boolean
  }

export function items<Fields extends Shape>(
  itemSection: Section<Fields>,
  options: ItemsOptions<readonly ConfigOf<Section<Fields>>[]> & EmptyPolicy,
): Items<Fields> {
  return { node: 'items', of: itemSection, options }
}

/** A setting in a section, with its key in code and its YAML name. */
export interface ChildSetting {
  readonly key: string
  readonly name: string
  readonly setting: Setting
}

/** Cached, because a list may repeat a section thousands of times. */
const CHILDREN = new WeakMap<Section, readonly ChildSetting[]>()

export function getChildren(parent: Section): readonly ChildSetting[] {
  const cachedChildren = CHILDREN.get(parent)
  if (cachedChildren !== undefined) return cachedChildren
  const children = Object.entries(parent.fields).map(([key, setting]) => ({
    key,
    name: setting.options.name ?? yamlName(withoutUnit(key, setting)),
    setting,
  }))
  CHILDREN.set(parent, children)
  return children
}

function withoutUnit(key: string, setting: Setting): string {
  const suffix = setting.node === 'field' ? (setting.keySuffix ?? '') : ''
  return suffix !== '' && key.endsWith(suffix) ? key.slice(0, -suffix.length) : key
}

/** A setting that is not a section, with its YAML path from the root. */
export interface LeafSetting {
  readonly path: readonly string[]
  /** The flag name without leading dashes. Undefined if the setting has no flag. */
  readonly flag: string | undefined
  readonly setting: Field<unknown> | List<unknown> | Items
  readonly reload: ReloadMode
}

/** Yields all leaf settings under `root`, in declaration order. */
export function* walkLeaves(
  root: Section,
  { path = [], yamlOnly = false, reload = false }: InheritedOptions = {},
): Generator<LeafSetting> {
  for (const { name, setting } of getChildren(root)) {
    const inheritedOptions = {
      path: [...path, name],
      yamlOnly: yamlOnly || setting.options.yamlOnly === true || setting.node === 'items',
      reload: combineReloadModes(reload, setting.options.reload),
    }
    if (setting.node === 'section') yield* walkLeaves(setting, inheritedOptions)
    else {
      const flag = inheritedOptions.yamlOnly ? undefined : flagName(inheritedOptions.path)
      yield { path: inheritedOptions.path, flag, setting, reload: inheritedOptions.reload }
    }
  }
}

/** Options that a setting inherits from its enclosing sections. */
interface InheritedOptions {
  readonly path?: readonly string[]
  readonly yamlOnly?: boolean
  readonly reload?: ReloadMode
}
