import type { JsonSchema } from '../../src/config/schema/field.ts'

const VARIABLE = String.raw`\$[{A-Za-z_]`
const NUMBER = String.raw`^[+-]?[0-9_.]+([eE][+-]?[0-9]+)?$`
const BOOLEAN_WORDS = ['true', 'yes', 'on', '1', 't', 'false', 'no', 'off', '0', 'f']
const SCALARS = ['string', 'number', 'boolean']

/**
 * Widens a settings schema to every form that a config file accepts, where each value is parsed
 * from a string: quoted numbers, `yes`, any letter case, lists as `a,b`, null for the default, and
 * `${VARIABLE}`.
 */
export function withFileForms(schema: JsonSchema): JsonSchema {
  const { anyOf, properties, items, type } = schema as {
    anyOf?: JsonSchema[]
    properties?: Record<string, JsonSchema>
    items?: JsonSchema
    type?: string | string[]
  }
  const types = [type ?? []].flat()
  if (anyOf !== undefined) return { ...schema, anyOf: anyOf.map(withFileForms) }
  if (properties !== undefined) {
    const children = Object.entries(properties).map(([name, of]) => [name, withFileForms(of)])
    const off = types.includes('boolean') ? scalarForms({ type: 'boolean' }, ['boolean']) : {}
    const widened = union(types, [off['type'] ?? 'null'].flat() as string[])
    return { ...schema, ...off, type: widened, properties: Object.fromEntries(children) }
  }
  if (items === undefined) return scalarForms(schema, types)
  const single = 'properties' in items ? [] : SCALARS
  return { ...schema, type: union(types, single), items: withFileForms(items) }
}

/**
 * Widens a scalar's schema. In JSON Schema, `pattern` constrains only strings and `minimum` only
 * numbers, so one schema can have both.
 */
function scalarForms(schema: JsonSchema, types: readonly string[]): JsonSchema {
  const { enum: choices, const: only, ...rest } = schema
  const words = only === undefined ? (choices as unknown[] | undefined) : [only]
  const forms = (type: readonly string[], pattern: string) => ({
    ...rest,
    type: union(type),
    pattern: `${pattern}|${VARIABLE}`,
  })
  if (words !== undefined) {
    const others = new Set(words.map((word) => typeof word))
    return forms(['string', ...others], anyCase(words.map(String)))
  }
  const { pattern } = schema
  const isNumber = types.includes('integer') || types.includes('number')
  if (typeof pattern === 'string') {
    const widened = forms([...types, 'integer'], `${pattern}|^$`)
    // The only bare number that is a valid duration is 0.
    return isNumber ? widened : { ...widened, minimum: 0, maximum: 0 }
  }
  if (types.includes('string')) return { ...rest, type: union(SCALARS) }
  if (isNumber) return forms([...types, 'string'], NUMBER)
  return {
    ...forms(['boolean', 'string', 'integer'], anyCase(BOOLEAN_WORDS)),
    minimum: 0,
    maximum: 1,
  }
}

function union(...lists: readonly (readonly string[])[]): string[] {
  return [...new Set([...lists.flat(), 'null'])]
}

/** Builds a case-insensitive pattern by hand, since JSON Schema patterns have no flags. */
function anyCase(words: readonly string[]): string {
  const either = (letter: string): string => `[${letter.toLowerCase()}${letter.toUpperCase()}]`
  return `^(${words.map((word) => word.replaceAll(/[a-z]/gi, either)).join('|')})$`
}
