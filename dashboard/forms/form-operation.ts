import type { Method } from '../api/api-client.ts'

/** The subset of JSON Schema that forms use. */
export interface Schema {
  readonly $ref?: string
  readonly type?: string
  readonly description?: string
  readonly pattern?: string
  readonly enum?: readonly string[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
}

interface OpenApiOperation {
  readonly operationId: string
  readonly parameters?: readonly {
    readonly name: string
    readonly in: 'path' | 'query'
    readonly required: boolean
    readonly description?: string
    readonly schema: Schema
  }[]
  readonly requestBody?: { readonly content: Readonly<Record<string, { schema: Schema }>> }
}

export interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, OpenApiOperation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

export interface FormField {
  /** The parameter or property name. Nested properties are dotted, as in `limits.endpoints`. */
  readonly name: string
  readonly location: 'path' | 'query' | 'body'
  readonly schema: Schema
  readonly isRequired: boolean
}

/** An API operation, with its parameters and body flattened into a list of fields. */
export interface FormOperation {
  readonly method: Method
  readonly path: string
  readonly fields: readonly FormField[]
}

export type Value =
  | string
  | number
  | boolean
  | readonly string[]
  | Readonly<Record<string, readonly string[]>>

/** Values by field name. For a PATCH, `unset` lists the fields to remove. */
export type Values = Readonly<Record<string, Value | undefined>>

export interface FormRequest {
  readonly method: Method
  /** The path and the query. It always contains a `?`. */
  readonly url: string
  readonly body: object
}

/** Finds an operation. The body of a PATCH must have the form `{set, unset}`. */
export function findOperation(document: OpenApiDocument, id: string): FormOperation {
  const resolve = (schema: Schema = {}): Schema =>
    document.components.schemas[schema.$ref?.split('/').at(-1) ?? ''] ?? schema
  const flatten = (parent: Schema, prefix: string): FormField[] =>
    Object.entries(parent.properties ?? {}).flatMap(([key, property]): FormField[] => {
      const schema = resolve(property)
      if (schema.properties !== undefined) return flatten(schema, `${prefix}${key}.`)
      // A list of objects has neither an input nor a CLI flag.
      if (resolve(schema.items).type === 'object') return []
      const isRequired = prefix === '' && parent.required?.includes(key) === true
      return [{ name: prefix + key, location: 'body', schema, isRequired }]
    })
  for (const [path, methods] of Object.entries(document.paths)) {
    for (const [method, { operationId, parameters = [], requestBody }] of Object.entries(methods)) {
      if (operationId !== id) continue
      const body = resolve(requestBody?.content['application/json']?.schema)
      const fields = parameters
        .filter(({ name }) => name !== 'dry_run')
        .map(({ name, in: location, required, description = '', schema }): FormField => {
          return { name, location, schema: { description, ...schema }, isRequired: required }
        })
        .concat(flatten(method === 'patch' ? resolve(body.properties?.['set']) : body, ''))
      return { method: method.toUpperCase() as Method, path, fields }
    }
  }
  throw new Error('the node is too old for this change')
}

export function buildRequest({ method, path, fields }: FormOperation, values: Values): FormRequest {
  const query = new URLSearchParams()
  const body: Record<string, unknown> = {}
  let url = path
  for (const { name, location } of fields) {
    const value = values[name]
    if (value === undefined) continue
    if (location === 'body') setNested(body, name.split('.'), value)
    else if (location === 'query') query.set(name, value as string)
    // The browser would resolve a dot segment, and so call another route.
    else if (value === '.' || value === '..') throw new Error(`"${value}" is not a usable name`)
    else url = url.replace(`{${name}}`, encodeURIComponent(value as string))
  }
  return {
    method,
    url: `${url}?${query}`,
    body: method === 'PATCH' ? { set: body, unset: values['unset'] } : body,
  }
}

function setNested(target: Record<string, unknown>, keys: readonly string[], value: Value): void {
  const [key = '', ...rest] = keys
  if (rest.length === 0) target[key] = value
  else setNested((target[key] ??= {}) as Record<string, unknown>, rest, value)
}
