/** A part of a JSON Schema or of an OpenAPI document, as far as Piko writes them. */
export interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema | boolean
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
}

interface Operation {
  readonly parameters?: readonly { name: string; in: string; schema: Schema }[]
  readonly requestBody?: Message
  readonly responses: Readonly<Record<string, Message>>
}

interface Message {
  readonly content?: Readonly<Record<string, { schema: Schema }>>
}

export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

/** The fields of a value with their types: `.nodes[].id string`. */
export function* valueFacts(value: unknown, path: string): Generator<string> {
  if (Array.isArray(value)) {
    for (const item of value) yield* valueFacts(item, `${path}[]`)
  } else if (typeof value === 'object' && value !== null) {
    for (const [name, field] of Object.entries(value)) yield* valueFacts(field, `${path}.${name}`)
  } else if (value !== null) yield `${path} ${typeof value}`
}

/** The fields that a schema describes, with their types and choices. */
export function* schemaFacts(given: Schema, path: string, api?: OpenApi): Generator<string> {
  const schema = api?.components.schemas[given.$ref?.split('/').at(-1) ?? ''] ?? given
  const { type = [], properties = {}, additionalProperties: others, items, anyOf = [] } = schema
  for (const name of [type].flat()) yield `${path} ${name}`
  for (const choice of schema.enum ?? []) yield `${path} takes ${String(choice)}`
  for (const [name, field] of Object.entries(properties)) {
    yield* schemaFacts(field, `${path}.${name}`, api)
  }
  if (typeof others === 'object') yield* schemaFacts(others, `${path}.*`, api)
  if (items !== undefined) yield* schemaFacts(items, `${path}[]`, api)
  for (const form of anyOf) yield* schemaFacts(form, path, api)
}

/** The operations of the API with their parameters, bodies and responses. */
export function* apiFacts(api: OpenApi): Generator<string> {
  for (const [path, operations] of Object.entries(api.paths)) {
    for (const [method, operation] of Object.entries(operations)) {
      const route = `api ${method.toUpperCase()} ${path}`
      yield route
      for (const { name, in: place, schema } of operation.parameters ?? []) {
        yield* schemaFacts(schema, `${route} ${place} ${name}`, api)
      }
      const messages = { body: operation.requestBody, ...operation.responses }
      for (const [name, message] of Object.entries(messages)) {
        for (const { schema } of Object.values(message?.content ?? {})) {
          yield* schemaFacts(schema, `${route} ${name} $`, api)
        }
      }
    }
  }
}
