import { combineReloadModes, type ReloadMode } from './reload.ts'
import { getChildren, type Section, type Setting } from './section.ts'

/** A setting and its value in a configuration. */
export interface SettingValue {
  /** The YAML keys from the root. */
  readonly path: readonly string[]
  readonly setting: Exclude<Setting, Section>
  readonly value: unknown
  readonly reload: ReloadMode
}

/** Where a value comes from. */
export type ValueSource = 'flag' | 'file' | 'default'

/** The source of each value, keyed by dotted YAML path such as `proxy.timeout`. */
export type ValueSources = ReadonlyMap<string, ValueSource>

/**
 * Yields every value in a configuration loaded with `root`. A list of sections counts as one value.
 */
export function* walkSettingValues(
  root: Section,
  config: unknown,
  { path = [], reload = false }: { path?: readonly string[]; reload?: ReloadMode } = {},
): Generator<SettingValue> {
  const values = config as Readonly<Record<string, unknown>>
  for (const { key, name, setting } of getChildren(root)) {
    const inheritedOptions = {
      path: [...path, name],
      reload: combineReloadModes(reload, setting.options.reload),
    }
    if (setting.node === 'section') yield* walkSettingValues(setting, values[key], inheritedOptions)
    else yield { ...inheritedOptions, setting, value: values[key] }
  }
}

/**
 * Returns the paths of all files that settings refer to (`path`, `withFileVariant`), including in
 * list items.
 */
export function getReferencedFiles(root: Section, config: unknown): string[] {
  return getChildren(root).flatMap(({ key, setting }) => {
    const value = (config as Readonly<Record<string, unknown>>)[key]
    if (setting.node === 'section') return getReferencedFiles(setting, value)
    if (setting.node === 'items') {
      return (value as readonly unknown[]).flatMap((item) => getReferencedFiles(setting.of, item))
    }
    const { file = false } = setting.node === 'list' ? setting.of : setting
    const values = setting.node === 'list' ? (value as readonly unknown[]) : [value]
    return file ? values.filter((path) => typeof path === 'string' && path !== '').map(String) : []
  })
}
