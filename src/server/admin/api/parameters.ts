import { ApiError } from './operation.ts'
import { membersJson, type JsonSchema, type Members } from './schema.ts'
import { valueError } from './value-error.ts'

type Values = Readonly<Record<string, unknown>>

/**
 * Parameters of a path or a query as values of their schemas, with defaults. Lists are separated by
 * commas.
 */
export function readParameters(
  members: Members,
  texts: Iterable<readonly [name: string, text: string]>,
  at: string,
): Values | ApiError {
  const values: Record<string, unknown> = {}
  for (const [name, { json }] of Object.entries(members)) {
    if (json.default !== undefined) values[name] = json.default
  }
  for (const [name, text] of texts) {
    const schema = Object.hasOwn(members, name) ? members[name] : undefined
    // A name that is unknown stays text, and is refused below.
    Object.defineProperty(values, name, {
      value: schema === undefined ? text : valueOf(schema.json, text),
      enumerable: true,
      configurable: true,
    })
  }
  const error = valueError(membersJson(members), values, at)
  return error === undefined ? values : new ApiError(400, error)
}

function valueOf({ type, items = {} }: JsonSchema, text: string): unknown {
  switch (type) {
    case 'integer':
    case 'number':
      return text.trim() === '' ? Number.NaN : Number(text)
    case 'boolean':
      // `?flag` alone means true.
      return text === '' || text === 'true' ? true : text === 'false' ? false : text
    case 'array':
      return text === '' ? [] : text.split(',').map((part) => valueOf(items, part))
    default:
      return text
  }
}
