/** The subset of JSON Schema (2020-12, as in OpenAPI 3.1) that the API uses. */
export interface JsonSchema {
  readonly title?: string
  readonly description?: string
  readonly type?: 'string' | 'integer' | 'number' | 'boolean' | 'array' | 'object'
  readonly format?: string
  readonly pattern?: string
  readonly enum?: readonly string[]
  readonly minimum?: number
  readonly maximum?: number
  /** If set, the string must contain at least one non-whitespace character. */
  readonly minLength?: 1
  readonly maxLength?: number
  readonly default?: string | number | boolean
  readonly items?: JsonSchema
  readonly minItems?: 1
  readonly maxItems?: number
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly minProperties?: 1
  readonly required?: readonly string[]
  readonly additionalProperties?: boolean | JsonSchema
}

declare const VALUE_TYPE: unique symbol

/**
 * A JSON Schema tagged with its TypeScript type, which keeps the code and the OpenAPI document in
 * sync.
 */
export interface Schema<out Value = unknown> {
  readonly json: JsonSchema
  readonly isOptional?: boolean
  readonly [VALUE_TYPE]?: Value
}

/**
 * A schema for request input. Every input schema must state whether empty values are allowed.
 * Numbers, booleans, enums and timestamps are never empty. Strings, lists and maps must be wrapped
 * in `nonEmpty` or `mayBeEmpty`.
 */
export interface InputSchema<out Value = unknown> extends Schema<Value> {
  readonly isInput: true
}

export type InputSchemas = Readonly<Record<string, InputSchema>>

/** Schema of an optional property. */
export interface OptionalSchema<out Value> extends Schema<Value> {
  readonly isOptional: true
}

export type InferValue<Type extends Schema> = Type extends Schema<infer Value> ? Value : never

export type PropertySchemas = Readonly<Record<string, Schema>>

type OptionalKeys<Schemas extends PropertySchemas> = {
  [Name in keyof Schemas]: Schemas[Name] extends OptionalSchema<unknown> ? Name : never
}[keyof Schemas]

/** The TypeScript type of an object with the given property schemas. */
export type InferProperties<Schemas extends PropertySchemas> = {
  readonly [Name in Exclude<keyof Schemas, OptionalKeys<Schemas>>]: InferValue<Schemas[Name]>
} & { readonly [Name in OptionalKeys<Schemas>]?: InferValue<Schemas[Name]> | undefined }

type Bounds = Pick<JsonSchema, 'minimum' | 'maximum' | 'default'>

export function text(
  description: string,
  limits: Pick<JsonSchema, 'pattern' | 'maxLength' | 'default'> = {},
): Schema<string> {
  return { json: { type: 'string', description, ...limits } }
}

/** Schema for an RFC 3339 timestamp. */
export function time(description: string): InputSchema<string> {
  return { isInput: true, json: { type: 'string', format: 'date-time', description } }
}

/**
 * The largest offset from the Unix epoch that a Date can hold. Timestamps in imported records may
 * exceed it.
 */
const DATE_MAX_MS = 8.64e15

/** Formats Unix time in ms as the value for a `time` schema. */
export function formatTimestamp(timeMs: number): string {
  return new Date(Math.max(-DATE_MAX_MS, Math.min(timeMs, DATE_MAX_MS))).toISOString()
}

export function integer(description: string, bounds: Bounds = {}): InputSchema<number> {
  return { isInput: true, json: { type: 'integer', description, ...bounds } }
}

export function number(description: string, bounds: Bounds = {}): InputSchema<number> {
  return { isInput: true, json: { type: 'number', description, ...bounds } }
}

export function flag(description: string): InputSchema<boolean> {
  return { isInput: true, json: { type: 'boolean', description } }
}

/** Schema for a string enum. */
export function stringEnum<const Values extends readonly string[]>(
  description: string,
  values: Values,
  defaultValue?: Values[number],
): InputSchema<Values[number]> {
  const defaults = defaultValue === undefined ? {} : { default: defaultValue }
  return { isInput: true, json: { type: 'string', description, enum: values, ...defaults } }
}

export function list<Item>(description: string, item: Schema<Item>): Schema<readonly Item[]> {
  return { json: { type: 'array', description, items: item.json } }
}

/** Schema for a map with arbitrary keys, such as labels. */
export function dictionary<Value>(
  description: string,
  value: Schema<Value>,
): Schema<Readonly<Record<string, Value>>> {
  return { json: { type: 'object', description, additionalProperties: value.json } }
}

/** Schema for an object with fixed properties. `title` is its name in the OpenAPI document. */
export function object<Schemas extends PropertySchemas>(
  title: string,
  description: string,
  properties: Schemas,
): Schemas extends InputSchemas
  ? InputSchema<InferProperties<Schemas>>
  : Schema<InferProperties<Schemas>> {
  const json = { ...(title !== '' && { title }), ...buildObjectSchema(properties), description }
  const isInput = Object.values(properties).every((property) => 'isInput' in property)
  return { json, ...(isInput && { isInput }) } as InputSchema<InferProperties<Schemas>> as never
}

/** Builds an untitled object schema, as used for parameters. */
export function buildObjectSchema(properties: PropertySchemas): JsonSchema {
  const entries = Object.entries(properties)
  const required = entries.filter(([, { isOptional }]) => isOptional !== true)
  return {
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, { json }]) => [name, json])),
    ...(required.length > 0 && { required: required.map(([name]) => name) }),
    additionalProperties: false,
  }
}

export function optional<Type extends Schema>(schema: Type): Type & { readonly isOptional: true } {
  return { ...schema, isOptional: true }
}

/**
 * Wraps a schema to reject empty values, including empty elements of a list or map. Scripts often
 * send an empty value by mistake when a variable is unset. Use this for any input that restricts
 * access or limits the scope of a write.
 */
export function nonEmpty<Value>({ json }: Schema<Value>): InputSchema<Value> {
  return { isInput: true, json: requireNonEmpty(json) }
}

/**
 * Wraps a schema to allow empty values. Use this only if an empty value cannot widen access, or if
 * the operation itself rejects empty values.
 */
export function mayBeEmpty<Value>({ json }: Schema<Value>): InputSchema<Value> {
  return { isInput: true, json }
}

function requireNonEmpty(json: JsonSchema): JsonSchema {
  const { type, items, additionalProperties: value } = json
  if (type === 'string') return { ...json, minLength: 1 }
  if (items !== undefined) return { ...json, items: requireNonEmpty(items), minItems: 1 }
  if (typeof value !== 'object') return json
  return { ...json, additionalProperties: requireNonEmpty(value), minProperties: 1 }
}
