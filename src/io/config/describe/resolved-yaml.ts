import { Scalar, stringify } from 'yaml'
import { unreachable } from '#std/assert.ts'
import { getChildren, type ConfigOf, type Section, type Setting } from '../schema/section.ts'

/**
 * Serializes a configuration, including all defaults, as YAML that can be loaded again. Secrets are
 * masked.
 */
export function toResolvedYaml<Root extends Section>(root: Root, config: ConfigOf<Root>): string {
  return stringify(serializeSection(root, config), { lineWidth: 0 })
}

/** Serializes one section. `config` must have been loaded with this section's schema. */
function serializeSection(section: Section, config: unknown): object {
  const values = config as Readonly<Record<string, unknown>>
  return Object.fromEntries(
    getChildren(section)
      .filter(({ key }) => !isReadFromFile(section, values, key))
      .filter(({ key, setting }) => !isForbiddenEmpty(setting, values[key]))
      .map(({ key, name, setting }) => [name, serializeValue(setting, values[key])]),
  )
}

/**
 * Whether the value is empty and the setting rejects empty values. Such a setting must be omitted,
 * or the output could not be loaded again.
 */
function isForbiddenEmpty(setting: Setting, value: unknown): boolean {
  if (setting.node === 'section') return setting.options.isOmitted?.(value as never) === true
  if (setting.node === 'field' && setting.hasRuntimeDefault === true) return value === undefined
  if (setting.options.ifEmpty !== 'refused') return false
  return setting.node === 'field' ? setting.isEmpty(value) : (value as unknown[]).length === 0
}

/**
 * Whether the value was read from its `_file` setting. The value is then omitted from the output,
 * because a setting and its `_file` variant cannot both be set.
 */
function isReadFromFile(section: Section, values: Readonly<Record<string, unknown>>, key: string) {
  return Object.entries(section.fields).some(
    ([file, setting]) =>
      setting.node === 'field' && setting.contentOf === key && values[file] !== '',
  )
}

/** Converts a setting's value for YAML or JSON output, masking secrets. */
export function serializeValue(setting: Setting, value: unknown): unknown {
  switch (setting.node) {
    case 'section':
      return serializeSection(setting, value)
    case 'items':
      return (value as readonly unknown[]).map((item) => serializeSection(setting.of, item))
    case 'list':
      return (value as readonly unknown[]).map((item) => toScalar(setting.of.format(item)))
    case 'field':
      return toScalar(setting.format(value))
    default:
      return unreachable(setting)
  }
}

/**
 * Forces double quotes if a line has leading or trailing whitespace. Block scalars suit PEM keys,
 * but would lose that whitespace.
 */
function toScalar(value: string | number | boolean): unknown {
  if (typeof value !== 'string' || !/^[ \t]|[ \t]$/m.test(value)) return value
  const quotedScalar = new Scalar(value)
  quotedScalar.type = Scalar.QUOTE_DOUBLE
  return quotedScalar
}
