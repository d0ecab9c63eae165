import type { Field } from '../schema/field.ts'
import type { Leaf, List } from '../schema/section.ts'

/** Formats a setting's default value. Returns undefined if it has none. */
export function defaultText(setting: Leaf['setting']): string | undefined {
  if (setting.node === 'items') return undefined
  if (setting.node === 'list') return listText(setting)
  const { initial } = setting
  const plain = setting.isEmpty(initial) && !countsFromZero(setting)
  return plain ? undefined : String(setting.format(initial))
}

function listText({ of, initial }: List<unknown>): string | undefined {
  return initial.length === 0 ? undefined : initial.map((value) => of.format(value)).join(',')
}

/**
 * Whether the field's zero value is a meaningful default: the first choice, or 0 for an optional
 * number.
 */
function countsFromZero({ type, options }: Field<unknown>): boolean {
  const counts = ['choice', 'duration', 'bytes', 'integer', 'number'].includes(type)
  return counts && options.required !== true
}

/**
 * Returns the value placeholder for help, e.g. `<duration>` or `<http|tcp>`. Empty for a boolean.
 */
export function placeholder(setting: Leaf['setting']): string {
  if (setting.node === 'items') return '<items>'
  if (setting.node === 'list') return `${placeholder(setting.of)},...`
  if (setting.type === 'boolean') return ''
  return `<${setting.choices?.join('|') ?? setting.options.unit ?? setting.type}>`
}
