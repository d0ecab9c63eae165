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
  startupConfig: SourcedConfig<Root>,
  latestConfig: SourcedConfig<Root>,
  hasWorkers = false,
): Generator<SettingRow> {
  const startupValues = walkSettingValues(root, startupConfig.config)
  for (const latestValue of walkSettingValues(root, latestConfig.config)) {
    const startupValue = startupValues.next().value ?? latestValue
    const name = latestValue.path.join('.')
    const reloads = isReloadable(latestValue.reload, hasWorkers)
    const [effectiveValue, { valueSources }] = reloads
      ? [latestValue, latestConfig]
      : [startupValue, startupConfig]
    const value = serializeValue(effectiveValue.setting, effectiveValue.value)
    const matchesLatestValue =
      JSON.stringify(value) ===
      JSON.stringify(serializeValue(latestValue.setting, latestValue.value))
    yield {
      name,
      value,
      source: valueSources.get(name) ?? 'default',
      reloads,
      needsRestart: !matchesLatestValue,
    }
  }
}
