import { isReloaded } from '../schema/reload.ts'
import type { ConfigOf, Section } from '../schema/section.ts'
import { settledValues, type ValueSource, type ValueSources } from '../schema/settled-values.ts'
import { plainValue } from './resolved-yaml.ts'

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
  /** Whether the most recently loaded configuration has a different value that needs a restart. */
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
  const atStart = settledValues(root, start.config)
  for (const latest of settledValues(root, last.config)) {
    const first = atStart.next().value ?? latest
    const name = latest.path.join('.')
    const reloads = isReloaded(latest.reload, hasWorkers)
    const [inForce, { valueSources }] = reloads ? [latest, last] : [first, start]
    const value = plainValue(inForce.setting, inForce.value)
    const isSame =
      JSON.stringify(value) === JSON.stringify(plainValue(latest.setting, latest.value))
    yield {
      name,
      value,
      source: valueSources.get(name) ?? 'default',
      reloads,
      needsRestart: !isSame,
    }
  }
}
