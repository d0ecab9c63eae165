import type { JsonSchema } from '#io/config/schema/field.ts'

const VARIABLE_PATTERN = String.raw`\$[{A-Za-z_]`
const NUMBER_PATTERN = String.raw`^[+-]?[0-9_.]+([eE][+-]?[0-9]+)?$`
const BOOLEAN_WORDS = ['true', 'yes', 'on', '1', 't', 'false', 'no', 'off', '0', 'f']
const SCALARS = ['string', 'number', 'boolean']

/**
 * Widens a settings schema to accept every form that is valid in a config file. Values are parsed
 * from strings, so the file may use quoted numbers, `yes` for true, any letter case,
 * comma-separated lists, null for the default, and `${VARIABLE}`.
 */
export function widenSchema(schema: JsonSchema): JsonSchema {
  const { anyOf, properties, items, type } = schema as {
    anyOf?: JsonSchema[]
    properties?: Record<string, JsonSchema>
    items?: JsonSchema
    type?: string | string[]
  }
  const types = [type ?? []].flat()
  if (anyOf !== undefined) return { ...schema, anyOf: anyOf.map(widenSchema) }
  if (properties !== undefined) {
    const children = Object.entries(properties).map(([name, child]) => [name, widenSchema(child)])
    const booleanForms = types.includes('boolean')
      ? widenScalar({ type: 'boolean' }, ['boolean'])
      : {}
    const widenedTypes = mergeTypesWithNull(
      types,
      [booleanForms['type'] ?? 'null'].flat() as string[],
    )
    return {
      ...schema,
      ...booleanForms,
      type: widenedTypes,
      properties: Object.fromEntries(children),
    }
  }
  if (items === undefined) return widenScalar(schema, types)
  const scalarTypes = 'properties' in items ? [] : SCALARS
  return { ...schema, type: mergeTypesWithNull(types, scalarTypes), items: widenSchema(items) }
}

/**
 * Widens a scalar's schema. In JSON Schema, `pattern` constrains only strings and `minimum` only
 * numbers, so one schema can have both.
 */
function widenScalar(schema: JsonSchema, types: readonly string[]): JsonSchema {
  const { enum: choices, const: constValue, ...rest } = schema
  const allowedValues = constValue === undefined ? (choices as unknown[] | undefined) : [constValue]
  const withPattern = (type: readonly string[], pattern: string) => ({
    ...rest,
    type: mergeTypesWithNull(type),
    pattern: `${pattern}|${VARIABLE_PATTERN}`,
  })
  if (allowedValues !== undefined) {
    const valueTypes = new Set(allowedValues.map((allowedValue) => typeof allowedValue))
    return withPattern(
      ['string', ...valueTypes],
      toCaseInsensitivePattern(allowedValues.map(String)),
    )
  }
  const { pattern } = schema
  const isNumber = types.includes('integer') || types.includes('number')
  if (typeof pattern === 'string') {
    const widenedSchema = withPattern([...types, 'integer'], `${pattern}|^$`)
    // The only bare number that is a valid duration is 0.
    return isNumber ? widenedSchema : { ...widenedSchema, minimum: 0, maximum: 0 }
  }
  if (types.includes('string')) return { ...rest, type: mergeTypesWithNull(SCALARS) }
  if (isNumber) return withPattern([...types, 'string'], NUMBER_PATTERN)
  return {
    ...withPattern(['boolean', 'string', 'integer'], toCaseInsensitivePattern(BOOLEAN_WORDS)),
    minimum: 0,
    maximum: 1,
  }
}

function mergeTypesWithNull(...lists: readonly (readonly string[])[]): string[] {
  return [...new Set([...lists.flat(), 'null'])]
}

/** Builds a case-insensitive pattern by hand, since JSON Schema patterns have no flags. */
function toCaseInsensitivePattern(words: readonly string[]): string {
  const toBothCases = (letter: string): string => `[${letter.toLowerCase()}${letter.toUpperCase()}]`
  return `^(${words.map((enumValue) => enumValue.replaceAll(/[a-z]/gi, toBothCases)).join('|')})$`
}
