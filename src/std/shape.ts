interface Types {
  readonly text: string
  readonly integer: number
  readonly boolean: boolean
  readonly list: readonly unknown[]
  readonly object: Readonly<Record<string, unknown>>
}

const CHECKS = {
  text: (value) => typeof value === 'string',
  integer: Number.isSafeInteger,
  boolean: (value) => typeof value === 'boolean',
  list: Array.isArray,
  object: isObject,
} as const satisfies Record<keyof Types, (value: unknown) => boolean>

/** A schema that maps each property to its type. A `?` suffix makes the property optional. */
type Shape = Readonly<Record<string, keyof Types | `${keyof Types}?`>>

type Shaped<Schema extends Shape> = {
  readonly [
    Name in keyof Schema as Schema[Name] extends keyof Types ? Name : never
  ]: Types[Schema[Name] & keyof Types]
} & {
  readonly [
    Name in keyof Schema as Schema[Name] extends keyof Types ? never : Name
  ]?: Schema[Name] extends `${infer Type extends keyof Types}?` ? Types[Type] | undefined : never
}

/**
 * Creates a validator for JSON from other nodes or from files. The validator returns the object if
 * it matches the shape, and undefined otherwise. Unknown properties are kept, for forward
 * compatibility.
 */
export function shapeValidator<const Schema extends Shape>(
  shape: Schema,
): (value: unknown) => Shaped<Schema> | undefined {
  const checks = Object.entries(shape).map(([name, type]) => {
    const hasType = CHECKS[type.replace('?', '') as keyof Types]
    const isOptional = type.endsWith('?')
    return (value: Types['object']) =>
      hasType(value[name]) || (isOptional && value[name] === undefined)
  })
  return (value) =>
    isObject(value) && checks.every((check) => check(value)) ? (value as Shaped<Schema>) : undefined
}

export function isObject(value: unknown): value is Types['object'] {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/**
 * Parses JSON, returning undefined if it is invalid. The parse error is dropped because it quotes
 * the input, which may be secret.
 */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
