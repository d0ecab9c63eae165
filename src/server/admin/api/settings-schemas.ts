import type { Field } from '#io/config/schema/field.ts'
import type { YamlName } from '#io/config/schema/names.ts'
import { getChildren, type ConfigOf, type Section, type Shape } from '#io/config/schema/section.ts'
import {
  type InputSchema,
  mayBeEmpty,
  nonEmpty,
  flag,
  integer,
  list,
  type OptionalSchema,
  optional,
  type Schema,
  text,
  stringEnum,
} from './schema.ts'

type SettingsSchemas<Settings, Excluded> = {
  readonly [
    Key in keyof Settings as Settings[Key] extends { readonly node: 'field' | 'list' }
      ? Exclude<YamlName<Key>, Excluded>
      : never
  ]: OptionalSchema<ConfigOf<Settings[Key]>> & InputSchema<ConfigOf<Settings[Key]>>
}

/**
 * Converts the scalar and list settings of a config section to API property schemas, reusing their
 * names and help text. The schemas only check types. `loadValue` does the remaining validation, as
 * it does for config files. An empty value in an API request is usually a client bug, so it is
 * accepted only if the setting's `ifEmpty` is 'harmless' or unset.
 *
 * A new setting appears in the API automatically, unless it is listed in `excluded` or is a file
 * path. File paths are omitted because API clients must not be able to make a node read its local
 * files. Nested sections are skipped and must be converted separately.
 */
export function settingsToSchemas<
  Settings extends Shape,
  Excluded extends YamlName<keyof Settings> = never,
>(
  section: Section<Settings>,
  excluded: readonly Excluded[] = [],
): SettingsSchemas<Settings, Excluded> {
  const schemas: Record<string, Schema> = {}
  for (const { name, setting } of getChildren(section)) {
    if (setting.node === 'section' || setting.node === 'items') continue
    const field = setting.node === 'list' ? setting.of : setting
    if (field.file === true || excluded.some((excludedName) => excludedName === name)) continue
    const { help, required = false, ifEmpty = 'harmless' } = setting.options
    const schema = field === setting ? valueSchema(field, help) : list(help, valueSchema(field, ''))
    const inputSchema = ifEmpty === 'harmless' ? mayBeEmpty(schema) : nonEmpty(schema)
    schemas[name] = required ? inputSchema : optional(inputSchema)
  }
  return schemas as SettingsSchemas<Settings, Excluded>
}

function valueSchema(field: Field<unknown>, help: string): Schema {
  if (field.choices !== undefined) return stringEnum(help, field.choices)
  if (typeof field.empty === 'boolean') return flag(help)
  if (field.type === 'duration') return text(`${help} A duration, such as \`30s\`.`)
  return typeof field.empty === 'number' ? integer(help, { minimum: 0 }) : text(help)
}
