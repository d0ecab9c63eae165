/** The part of JSON Schema (2020-12, as in OpenAPI 3.1) that the API uses. */
export interface JsonSchema {
  readonly title?: string
  readonly description?: string
  readonly type?: 'string' | 'integer' | 'number' | 'boolean' | 'array' | 'object'
  readonly format?: string
  readonly pattern?: string
  readonly enum?: readonly string[]
  readonly minimum?: number
  readonly maximum?: number
  readonly maxLength?: number
  readonly default?: string | number | boolean
  readonly items?: JsonSchema
  readonly maxItems?: number
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: boolean | JsonSchema
}

declare const VALUE: unique symbol

/** A JSON Schema that carries the type of its values, so that code and document cannot differ. */
export interface Schema<out Value = unknown> {
  readonly json: JsonSchema
  readonly isOptional?: boolean
  readonly [VALUE]?: Value
}

/** A member that may be missing. */
export interface Optional<out Value> extends Schema<Value> {
  readonly isOptional: true
}

export type ValueOf<Of extends Schema> = Of extends Schema<infer Value> ? Value : never

export type Members = Readonly<Record<string, Schema>>

type OptionalNames<Of extends Members> = {
  [Name in keyof Of]: Of[Name] extends Optional<unknown> ? Name : never
}[keyof Of]

/** The value of an object with these members. */
export type MembersOf<Of extends Members> = {
  readonly [Name in Exclude<keyof Of, OptionalNames<Of>>]: ValueOf<Of[Name]>
} & { readonly [Name in OptionalNames<Of>]?: ValueOf<Of[Name]> | undefined }

type Bounds = Pick<JsonSchema, 'minimum' | 'maximum' | 'default'>

export function text(
  description: string,
  limits: Pick<JsonSchema, 'pattern' | 'maxLength' | 'default'> = {},
): Schema<string> {
  return { json: { type: 'string', description, ...limits } }
}

/** A time as text (RFC 3339). */
export function time(description: string): Schema<string> {
  return { json: { type: 'string', format: 'date-time', description } }
}

/** The value of a `time`, from milliseconds since 1970. */
export function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString()
}

export function integer(description: string, bounds: Bounds = {}): Schema<number> {
  return { json: { type: 'integer', description, ...bounds } }
}

export function number(description: string, bounds: Bounds = {}): Schema<number> {
  return { json: { type: 'number', description, ...bounds } }
}

export function flag(description: string): Schema<boolean> {
  return { json: { type: 'boolean', description } }
}

/** One of several words. */
export function word<const Words extends readonly string[]>(
  description: string,
  words: Words,
  initial?: Words[number],
): Schema<Words[number]> {
  const initialOf = initial === undefined ? {} : { default: initial }
  return { json: { type: 'string', description, enum: words, ...initialOf } }
}

export function list<Item>(description: string, item: Schema<Item>): Schema<readonly Item[]> {
  return { json: { type: 'array', description, items: item.json } }
}

/** An object whose names are data, such as labels. */
export function table<Value>(
  description: string,
  value: Schema<Value>,
): Schema<Readonly<Record<string, Value>>> {
  return { json: { type: 'object', description, additionalProperties: value.json } }
}

/** An object with known members. `title` names it in the OpenAPI document. */
export function object<Of extends Members>(
  title: string,
  description: string,
  members: Of,
): Schema<MembersOf<Of>> {
  return { json: { ...(title !== '' && { title }), ...membersJson(members), description } }
}

/** An object without a title, for parameters. */
export function membersJson(members: Members): JsonSchema {
  const entries = Object.entries(members)
  const required = entries.filter(([, { isOptional }]) => isOptional !== true)
  return {
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, { json }]) => [name, json])),
    ...(required.length > 0 && { required: required.map(([name]) => name) }),
    additionalProperties: false,
  }
}

export function optional<Value>(schema: Schema<Value>): Optional<Value> {
  return { ...schema, isOptional: true }
}
