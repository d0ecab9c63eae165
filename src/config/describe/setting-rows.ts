import { isReloadable } from '../schema/reload.ts'
import type { ConfigOf, Section } from '../schema/section.ts'
import { walkSettingValues, type ValueSource, type ValueSources } from '../schema/setting-values.ts'
import { serializeValue } from './resolved-yaml.ts'

/** A configuration with the source of each value. */
export interface SourcedConfig<Root extends Section> {
  readonly config: ConfigOf<Root>
  readonly valueSources: ValueSources
}

/** A setting as displayed to operators. */
export interface SettingRow {
  /** The dotted YAML path, e.g. `proxy.timeout`. */
  readonly name: string
  /** The value as it would appear in the file, with secrets masked. */
  readonly value: unknown
  readonly source: ValueSource
  readonly reloads: boolean
  /**
   * Whether the setting has changed since startup, but the new value only takes effect after a
   * restart.
   */
  readonly needsRestart: boolean
}

/**
 * Yields the effective value of each setting: from the latest configuration if the setting is
 * reloadable, otherwise from the startup configuration.
 */
export function* settingRows<Root extends Section>(
  root: Root,
  start: SourcedConfig<Root>,
  last: SourcedConfig<Root>,
  hasWorkers = false,
): Generator<SettingRow> {
  const startupValues = walkSettingValues(root, start.config)
  for (const latest of walkSettingValues(root, last.config)) {
    const startupValue = startupValues.next().value ?? latest
    const name = latest.path.join('.')
    const reloads = isReloadable(latest.reload, hasWorkers)
    const [effective, { valueSources }] = reloads ? [latest, last] : [startupValue, start]
    const value = serializeValue(effective.setting, effective.value)
    const isSame =
      JSON.stringify(value) === JSON.stringify(serializeValue(latest.setting, latest.value))
    yield {
      name,
      value,
      source: valueSources.get(name) ?? 'default',
      reloads,
      needsRestart: !isSame,
    }
  }
}
