import { parseTime, TIME_FORMAT_HINT } from './parse-time.ts'
import type { JsonSchema } from './schema.ts'

/**
 * Validates a client-supplied value against a schema. Returns an error message that says where the
 * problem is, or undefined if the value is valid. `location` names the value in the message.
 */
export function validateValue(
  schema: JsonSchema,
  value: unknown,
  location: string,
): string | undefined {
  if (isDisallowedEmpty(schema, value)) return `${location} has no value: it must not be empty`
  switch (schema.type) {
    case 'string':
      return typeof value === 'string'
        ? validateString(schema, value, location)
        : `${location} must be text`
    case 'integer':
    case 'number':
      return validateNumber(schema, value, location)
    case 'boolean':
      return typeof value === 'boolean' ? undefined : `${location} must be true or false`
    case 'array':
      return validateArray(schema, value, location)
    case 'object':
      return validateObject(schema, value, location)
    default:
      return undefined
  }
}

function isDisallowedEmpty(schema: JsonSchema, value: unknown): boolean {
  if (typeof value === 'string') return schema.minLength === 1 && value.trim() === ''
  if (typeof value !== 'object' || value === null) return false
  return (schema.minItems ?? schema.minProperties) === 1 && Object.keys(value).length === 0
}

function validateString(schema: JsonSchema, value: string, location: string): string | undefined {
  const { enum: choices, pattern, maxLength = Number.POSITIVE_INFINITY } = schema
  if (choices !== undefined && !choices.includes(value))
    return `${location} must be ${formatChoices(choices)}`
  if (value.length > maxLength) return `${location} is longer than ${maxLength} characters`
  if (schema.format === 'date-time' && parseTime(value) === undefined) {
    return `${location} must be ${TIME_FORMAT_HINT}`
  }
  if (pattern !== undefined && !new RegExp(pattern, 'u').test(value)) {
    return `${location} must match ${pattern}`
  }
  return undefined
}

function formatChoices(choices: readonly string[]): string {
  return choices.length === 1
    ? `${choices[0]}`
    : `${choices.slice(0, -1).join(', ')} or ${choices.at(-1)}`
}

function validateNumber(schema: JsonSchema, value: unknown, location: string): string | undefined {
  const isInteger = schema.type === 'integer'
  const isValidType = isInteger ? Number.isSafeInteger(value) : Number.isFinite(value)
  if (!isValidType) return `${location} must be a ${isInteger ? 'whole number' : 'number'}`
  const { minimum = Number.NEGATIVE_INFINITY, maximum = Number.POSITIVE_INFINITY } = schema
  if ((value as number) < minimum) return `${location} must be at least ${minimum}`
  return (value as number) > maximum ? `${location} must be at most ${maximum}` : undefined
}

function validateArray(schema: JsonSchema, value: unknown, location: string): string | undefined {
  if (!Array.isArray(value)) return `${location} must be a list`
  const { items = {}, maxItems = Number.POSITIVE_INFINITY } = schema
  if (value.length > maxItems) return `${location} has more than ${maxItems} items`
  return findFirstError(value.entries(), ([index, item]) =>
    validateValue(items, item, `${location}[${index}]`),
  )
}

function validateObject(schema: JsonSchema, value: unknown, location: string): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return `${location} must be an object`
  }
  const { properties = {}, required = [], additionalProperties = true } = schema
  const missingName = required.find((name) => !Object.hasOwn(value, name))
  if (missingName !== undefined) return `${location} needs ${missingName}`
  return findFirstError(Object.entries(value), ([name, property]) => {
    const propertySchema = Object.hasOwn(properties, name) ? properties[name] : additionalProperties
    if (propertySchema === false)
      return unknownPropertyError(name, location, Object.keys(properties))
    return typeof propertySchema === 'object'
      ? validateValue(propertySchema, property, name)
      : undefined
  })
}

function unknownPropertyError(
  name: string,
  location: string,
  knownNames: readonly string[],
): string {
  const hint = knownNames.length === 0 ? 'it has no members' : `known: ${knownNames.join(', ')}`
  return `${location} has no ${JSON.stringify(name.slice(0, 100))}; ${hint}`
}

function findFirstError<Item>(
  items: Iterable<Item>,
  validate: (item: Item) => string | undefined,
): string | undefined {
  for (const item of items) {
    const error = validate(item)
    if (error !== undefined) return error
  }
  return undefined
}
