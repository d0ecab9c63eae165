import { isReloaded, soonerReload, type Reload } from '../schema/reload.ts'
import { SecretText } from '../schema/secret-text.ts'
import { childrenOf, type ConfigOf, type Section } from '../schema/section.ts'
import { settledValues, type SettledValue } from '../schema/settled-values.ts'

/** Returns the settings that differ between two configurations of `root`, with their new values. */
export function changedSettings(root: Section, before: unknown, after: unknown): SettledValue[] {
  const old = [...settledValues(root, before)]
  const present = [...settledValues(root, after)]
  return present.filter((settled, index) => {
    // Ignore content changes in files that the program watches itself. `orFile` puts the path right
    // after the value, and a changed path is reported separately.
    const isInFile = old[index + 1]?.value !== '' && present[index + 1]?.value !== ''
    if (settled.setting.options.followsFile === true && isInFile) return false
    return !isSame(settled, old[index]?.value, settled.value)
  })
}

/**
 * Returns the effective configuration after a reload: `start`, with reloadable settings taken from
 * `last`.
 */
export function settingsInForce<Root extends Section>(
  root: Root,
  start: ConfigOf<Root>,
  last: ConfigOf<Root>,
  hasWorkers: boolean,
): ConfigOf<Root> {
  const isApplied = (reload: Reload): boolean => isReloaded(reload, hasWorkers)
  return merged(root, [start, last], isApplied) as ConfigOf<Root>
}

/**
 * Returns the first configuration, with the settings selected by `isApplied` taken from the second.
 */
function merged(
  root: Section,
  [first, second]: readonly [unknown, unknown],
  isApplied: (reload: Reload) => boolean,
  above: Reload = false,
): unknown {
  const [before, after] = [first as Values, second as Values]
  const entries = childrenOf(root).map(({ key, setting }) => {
    const reload = soonerReload(above, setting.options.reload)
    if (setting.node === 'section') {
      return [key, merged(setting, [before[key], after[key]], isApplied, reload)]
    }
    return [key, isApplied(reload) ? after[key] : before[key]]
  })
  return Object.fromEntries(entries) as unknown
}

type Values = Readonly<Record<string, unknown>>

function isSame({ setting }: SettledValue, before: unknown, after: unknown): boolean {
  if (setting.node === 'field') return comparable(before, setting) === comparable(after, setting)
  const [old, present] = [before as readonly unknown[], after as readonly unknown[]]
  if (old.length !== present.length) return false
  return present.every((value, index) => {
    if (setting.node === 'items') return changedSettings(setting.of, old[index], value).length === 0
    return comparable(old[index], setting.of) === comparable(value, setting.of)
  })
}

/**
 * Returns a value suitable for comparison. Secrets and URLs use their raw content, because
 * formatting masks them.
 */
function comparable(value: unknown, field: { format(value: unknown): unknown }): unknown {
  if (typeof value === 'string') return value
  return value instanceof SecretText ? value.reveal() : field.format(value)
}
