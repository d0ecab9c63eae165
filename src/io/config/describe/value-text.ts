import type { Field } from '../schema/field.ts'
import type { LeafSetting, List } from '../schema/section.ts'

/** Formats a setting's default value. Returns undefined if it has none. */
export function formatDefaultValue(setting: LeafSetting['setting']): string | undefined {
  if (setting.node === 'items') return undefined
  if (setting.node === 'list') return formatListDefault(setting)
  if (setting.hasRuntimeDefault === true) return undefined
  const { initial: defaultValue } = setting
  const hasNoDefault = setting.isEmpty(defaultValue) && !hasImplicitDefault(setting)
  return hasNoDefault ? undefined : String(setting.format(defaultValue))
}

function formatListDefault({
  of: itemField,
  initial: defaultItems,
}: List<unknown>): string | undefined {
  return defaultItems.length === 0
    ? undefined
    : defaultItems.map((value) => itemField.format(value)).join(',')
}

/**
 * Whether the field has a default to display even if none was declared. An optional choice defaults
 * to its first option, and an optional number to 0.
 */
function hasImplicitDefault({ type, options }: Field<unknown>): boolean {
  const isNumericOrChoice = ['choice', 'duration', 'bytes', 'integer', 'number'].includes(type)
  return isNumericOrChoice && options.required !== true
}

/**
 * Returns the value placeholder for help, e.g. `<duration>` or `<http|tcp>`. Empty for a boolean.
 */
export function formatPlaceholder(setting: LeafSetting['setting']): string {
  if (setting.node === 'items') return '<items>'
  if (setting.node === 'list') return `${formatPlaceholder(setting.of)},...`
  if (setting.type === 'boolean') return ''
  return `<${setting.choices?.join('|') ?? setting.options.unit ?? setting.type}>`
}
