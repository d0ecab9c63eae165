import { unreachable } from '#std/assert.ts'
import type { Field, JsonSchema } from '../schema/field.ts'
import { getChildren, type Section, type Setting } from '../schema/section.ts'
import { formatDefaultValue } from './value-text.ts'

const SCALAR = { type: ['string', 'number', 'boolean'] }

/** Generates the JSON Schema (2020-12) of a configuration file, for editors and validators. */
export function jsonSchema(root: Section, title: string): JsonSchema {
  return {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    title,
    ...sectionSchema(root),
  }
}

function sectionSchema(section: Section): JsonSchema {
  const children = getChildren(section)
  const properties = new Map<string, JsonSchema>()
  for (const { name, setting } of children) {
    const schema = { ...settingSchema(setting), ...annotations(setting) }
    properties.set(name, schema)
    for (const alias of setting.options.aliases ?? []) {
      properties.set(alias, { ...schema, deprecated: true })
    }
  }
  const required = children.filter(({ setting }) => isRequired(setting)).map(({ name }) => name)
  return {
    type: section.options.off === undefined ? 'object' : ['object', 'boolean'],
    properties: Object.fromEntries(properties),
    additionalProperties: false,
    ...(required.length > 0 ? { required } : {}),
  }
}

function settingSchema(setting: Setting): JsonSchema {
  switch (setting.node) {
    case 'section':
      return sectionSchema(setting)
    case 'items':
      return { type: 'array', items: sectionSchema(setting.of) }
    case 'list':
      return setting.isPairs
        ? {
            type: ['array', 'object'],
            items: setting.of.json,
            additionalProperties: setting.hasLists
              ? { anyOf: [SCALAR, { type: 'array', items: SCALAR }] }
              : SCALAR,
          }
        : { type: 'array', items: setting.of.json }
    case 'field':
      return { ...setting.json, ...defaultKeyword(setting) }
    default:
      return unreachable(setting)
  }
}

function defaultKeyword(field: Field<unknown>): JsonSchema {
  return formatDefaultValue(field) === undefined ? {} : { default: field.format(field.initial) }
}

function annotations({ options }: Setting): JsonSchema {
  return {
    ...(options.help === undefined ? {} : { description: options.help }),
    ...(options.deprecated === undefined ? {} : { deprecated: true }),
  }
}

/**
 * Whether the schema marks a key as required. This only applies to keys of list items, since other
 * settings may come from flags instead of the file.
 */
function isRequired(setting: Setting): boolean {
  return (
    setting.node === 'field' &&
    setting.options.required === true &&
    setting.isEmpty(setting.initial)
  )
}
