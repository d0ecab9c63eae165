import { isReloadable, combineReloadModes, type ReloadMode } from '../schema/reload.ts'
import { SecretText } from '../schema/secret-text.ts'
import { getChildren, type ConfigOf, type Section } from '../schema/section.ts'
import { walkSettingValues, type SettingValue } from '../schema/setting-values.ts'

/** Returns the settings that differ between two configurations of `root`, with their new values. */
export function findChangedSettings(
  root: Section,
  before: unknown,
  after: unknown,
): SettingValue[] {
  const oldValues = [...walkSettingValues(root, before)]
  const newValues = [...walkSettingValues(root, after)]
  return newValues.filter((entry, index) => {
    // The program re-reads the file of a `followsFile` setting itself, so new content is not a
    // configuration change. The file's path is the next entry (the `_file` setting), which is
    // compared separately.
    const isReadFromFile = oldValues[index + 1]?.value !== '' && newValues[index + 1]?.value !== ''
    if (entry.setting.options.followsFile === true && isReadFromFile) return false
    return !isSame(entry, oldValues[index]?.value, entry.value)
  })
}

/**
 * Returns the effective configuration after a reload: the startup configuration (`startupConfig`),
 * with reloadable settings taken from the latest one (`latestConfig`).
 */
export function getEffectiveSettings<Root extends Section>(
  root: Root,
  startupConfig: ConfigOf<Root>,
  latestConfig: ConfigOf<Root>,
  hasWorkers: boolean,
): ConfigOf<Root> {
  const isApplied = (reload: ReloadMode): boolean => isReloadable(reload, hasWorkers)
  return mergeConfigs(root, [startupConfig, latestConfig], isApplied) as ConfigOf<Root>
}

/**
 * Returns the first configuration, with the settings selected by `isApplied` taken from the second.
 */
function mergeConfigs(
  root: Section,
  [first, second]: readonly [unknown, unknown],
  isApplied: (reload: ReloadMode) => boolean,
  inheritedReload: ReloadMode = false,
): unknown {
  const [before, after] = [first as Values, second as Values]
  const entries = getChildren(root).map(({ key, setting }) => {
    const reload = combineReloadModes(inheritedReload, setting.options.reload)
    if (setting.node === 'section') {
      return [key, mergeConfigs(setting, [before[key], after[key]], isApplied, reload)]
    }
    return [key, isApplied(reload) ? after[key] : before[key]]
  })
  return Object.fromEntries(entries) as unknown
}

type Values = Readonly<Record<string, unknown>>

function isSame({ setting }: SettingValue, before: unknown, after: unknown): boolean {
  if (setting.node === 'field')
    return toComparable(before, setting) === toComparable(after, setting)
  const [oldItems, newItems] = [before as readonly unknown[], after as readonly unknown[]]
  if (oldItems.length !== newItems.length) return false
  return newItems.every((value, index) => {
    if (setting.node === 'items')
      return findChangedSettings(setting.of, oldItems[index], value).length === 0
    return toComparable(oldItems[index], setting.of) === toComparable(value, setting.of)
  })
}

/**
 * Returns a value suitable for comparison. Secrets and URLs use their raw content, because
 * formatting masks them.
 */
function toComparable(value: unknown, field: { format(value: unknown): unknown }): unknown {
  if (typeof value === 'string') return value
  return value instanceof SecretText ? value.reveal() : field.format(value)
}
