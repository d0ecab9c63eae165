import { ApiError } from './api-error.ts'
import { parseTime, TIME_FORMAT_HINT } from '#io/net/parse-time.ts'
import type { JsonSchema } from './schema.ts'

/**
 * Validates a client-supplied value against a schema. Returns an error that says where the problem
 * is, or undefined if the value is valid. `location` names the value in the message.
 */
export function validateValue(
  schema: JsonSchema,
  value: unknown,
  location: string,
): ApiError | undefined {
  if (isDisallowedEmpty(schema, value)) return invalid(location, 'must not be empty')
  switch (schema.type) {
    case 'string':
      return typeof value === 'string'
        ? validateString(schema, value, location)
        : invalid(location, 'must be a string')
    case 'integer':
    case 'number':
      return validateNumber(schema, value, location)
    case 'boolean':
      return typeof value === 'boolean' ? undefined : invalid(location, 'must be true or false')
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

function validateString(schema: JsonSchema, value: string, location: string): ApiError | undefined {
  const { enum: choices, pattern, maxLength = Number.POSITIVE_INFINITY } = schema
  if (choices !== undefined && !choices.includes(value))
    return invalid(location, `must be ${formatChoices(choices)}`)
  if (value.length > maxLength) return invalid(location, `is longer than ${maxLength} characters`)
  if (schema.format === 'date-time' && parseTime(value) === undefined) {
    return invalid(location, `must be ${TIME_FORMAT_HINT}`)
  }
  if (pattern !== undefined && !new RegExp(pattern, 'u').test(value)) {
    return invalid(location, `must match the regular expression ${pattern}`)
  }
  return undefined
}

function formatChoices(choices: readonly string[]): string {
  return choices.length === 1
    ? `${choices[0]}`
    : `${choices.slice(0, -1).join(', ')} or ${choices.at(-1)}`
}

function validateNumber(
  schema: JsonSchema,
  value: unknown,
  location: string,
): ApiError | undefined {
  const isInteger = schema.type === 'integer'
  const isValidType = isInteger ? Number.isSafeInteger(value) : Number.isFinite(value)
  if (!isValidType) return invalid(location, `must be a ${isInteger ? 'whole number' : 'number'}`)
  const { minimum = Number.NEGATIVE_INFINITY, maximum = Number.POSITIVE_INFINITY } = schema
  if ((value as number) < minimum) return invalid(location, `must be at least ${minimum}`)
  return (value as number) > maximum ? invalid(location, `must be at most ${maximum}`) : undefined
}

function validateArray(schema: JsonSchema, value: unknown, location: string): ApiError | undefined {
  if (!Array.isArray(value)) return invalid(location, 'must be a list')
  const { items = {}, maxItems = Number.POSITIVE_INFINITY } = schema
  if (value.length > maxItems) return invalid(location, `has more than ${maxItems} items`)
  return findFirstError(value.entries(), ([index, item]) =>
    validateValue(items, item, `${location}[${index}]`),
  )
}

function validateObject(
  schema: JsonSchema,
  value: unknown,
  location: string,
): ApiError | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return invalid(location, 'must be an object')
  }
  const { properties = {}, required = [], additionalProperties = true } = schema
  const missingName = required.find((name) => !Object.hasOwn(value, name))
  if (missingName !== undefined)
    return invalid(location, `lacks the required field "${missingName}"`)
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
): ApiError {
  const [quotedName, list] = [JSON.stringify(name.slice(0, 100)), knownNames.join(', ')]
  const hint = list === '' ? 'it takes no fields' : `the valid fields are ${list}`
  return invalid(location, `contains the unknown field ${quotedName}; ${hint}`)
}

/** `location` is a field's name, which the message quotes, or a phrase such as `the body`. */
function invalid(location: string, problem: string): ApiError {
  const subject = location.includes(' ') ? location : `"${location}"`
  return new ApiError('invalid-request', `${subject} ${problem}`)
}

function findFirstError<Item>(
  items: Iterable<Item>,
  validate: (item: Item) => ApiError | undefined,
): ApiError | undefined {
  for (const item of items) {
    const error = validate(item)
    if (error !== undefined) return error
  }
  return undefined
}
