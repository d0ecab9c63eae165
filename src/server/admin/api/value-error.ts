import { parseTime, TIME_FORM } from './parse-time.ts'
import type { JsonSchema } from './schema.ts'

/**
 * Validates a client-supplied value against a schema. Returns an error message that says where the
 * problem is, or undefined if the value is valid. `location` names the value in the message.
 */
export function valueError(schema: JsonSchema, value: unknown, at: string): string | undefined {
  if (isRefusedEmpty(schema, value)) return `${at} has no value: it must not be empty`
  switch (schema.type) {
    case 'string':
      return typeof value === 'string' ? textError(schema, value, at) : `${at} must be text`
    case 'integer':
    case 'number':
      return numberError(schema, value, at)
    case 'boolean':
      return typeof value === 'boolean' ? undefined : `${at} must be true or false`
    case 'array':
      return listError(schema, value, at)
    case 'object':
      return objectError(schema, value, at)
    default:
      return undefined
  }
}

function isRefusedEmpty(schema: JsonSchema, value: unknown): boolean {
  if (typeof value === 'string') return schema.minLength === 1 && value.trim() === ''
  if (typeof value !== 'object' || value === null) return false
  return (schema.minItems ?? schema.minProperties) === 1 && Object.keys(value).length === 0
}

function textError(schema: JsonSchema, value: string, at: string): string | undefined {
  const { enum: words, pattern, maxLength = Number.POSITIVE_INFINITY } = schema
  if (words !== undefined && !words.includes(value)) return `${at} must be ${choiceOf(words)}`
  if (value.length > maxLength) return `${at} is longer than ${maxLength} characters`
  if (schema.format === 'date-time' && parseTime(value) === undefined) {
    return `${at} must be ${TIME_FORM}`
  }
  if (pattern !== undefined && !new RegExp(pattern, 'u').test(value)) {
    return `${at} must match ${pattern}`
  }
  return undefined
}

function choiceOf(words: readonly string[]): string {
  return words.length === 1 ? `${words[0]}` : `${words.slice(0, -1).join(', ')} or ${words.at(-1)}`
}

function numberError(schema: JsonSchema, value: unknown, at: string): string | undefined {
  const isWhole = schema.type === 'integer'
  const isFit = isWhole ? Number.isSafeInteger(value) : Number.isFinite(value)
  if (!isFit) return `${at} must be a ${isWhole ? 'whole number' : 'number'}`
  const { minimum = Number.NEGATIVE_INFINITY, maximum = Number.POSITIVE_INFINITY } = schema
  if ((value as number) < minimum) return `${at} must be at least ${minimum}`
  return (value as number) > maximum ? `${at} must be at most ${maximum}` : undefined
}

function listError(schema: JsonSchema, value: unknown, at: string): string | undefined {
  if (!Array.isArray(value)) return `${at} must be a list`
  const { items = {}, maxItems = Number.POSITIVE_INFINITY } = schema
  if (value.length > maxItems) return `${at} has more than ${maxItems} items`
  return firstError(value.entries(), ([index, item]) => valueError(items, item, `${at}[${index}]`))
}

function objectError(schema: JsonSchema, value: unknown, at: string): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return `${at} must be an object`
  }
  const { properties = {}, required = [], additionalProperties = true } = schema
  const missing = required.find((name) => !Object.hasOwn(value, name))
  if (missing !== undefined) return `${at} needs ${missing}`
  return firstError(Object.entries(value), ([name, member]) => {
    const known = Object.hasOwn(properties, name) ? properties[name] : additionalProperties
    if (known === false) return unknownError(name, at, Object.keys(properties))
    return typeof known === 'object' ? valueError(known, member, name) : undefined
  })
}

function unknownError(name: string, at: string, known: readonly string[]): string {
  const allowed = known.length === 0 ? 'it has no members' : `known: ${known.join(', ')}`
  return `${at} has no ${JSON.stringify(name.slice(0, 100))}; ${allowed}`
}

function firstError<Item>(
  items: Iterable<Item>,
  errorOf: (item: Item) => string | undefined,
): string | undefined {
  for (const item of items) {
    const error = errorOf(item)
    if (error !== undefined) return error
  }
  return undefined
}
