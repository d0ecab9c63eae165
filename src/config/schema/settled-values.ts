import { soonerReload, type Reload } from './reload.ts'
import { childrenOf, type Section, type Setting } from './section.ts'

/** A setting and its value in a configuration. */
export interface SettledValue {
  /** The YAML keys from the root. */
  readonly path: readonly string[]
  readonly setting: Exclude<Setting, Section>
  readonly value: unknown
  readonly reload: Reload
}

/** Where a value comes from. */
export type ValueSource = 'flag' | 'file' | 'default'

/** The source of each value, keyed by dotted YAML path such as `proxy.timeout`. */
export type ValueSources = ReadonlyMap<string, ValueSource>

/**
 * Yields every value in a configuration loaded with `root`. A list of sections counts as one value.
 */
export function* settledValues(
  root: Section,
  config: unknown,
  { path = [], reload = false }: { path?: readonly string[]; reload?: Reload } = {},
): Generator<SettledValue> {
  const values = config as Readonly<Record<string, unknown>>
  for (const { key, name, setting } of childrenOf(root)) {
    const here = { path: [...path, name], reload: soonerReload(reload, setting.options.reload) }
    if (setting.node === 'section') yield* settledValues(setting, values[key], here)
    else yield { ...here, setting, value: values[key] }
  }
}

/**
 * Returns the paths of all files that settings refer to (`path`, `orFile`), including in list
 * items.
 */
export function namedFiles(root: Section, config: unknown): string[] {
  return [...settledValues(root, config)].flatMap(({ setting, value }) => {
    if (setting.node === 'items') {
      return (value as readonly unknown[]).flatMap((item) => namedFiles(setting.of, item))
    }
    const { file = false } = setting.node === 'list' ? setting.of : setting
    const values = setting.node === 'list' ? (value as readonly unknown[]) : [value]
    return file ? values.filter((path) => typeof path === 'string' && path !== '').map(String) : []
  })
}
