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

/** The type of each member of an object; with `?` the member may be missing. */
type Shape = Readonly<Record<string, keyof Types | `${keyof Types}?`>>

type Shaped<Of extends Shape> = {
  readonly [Name in keyof Of as Of[Name] extends keyof Types ? Name : never]: Types[Of[Name] &
    keyof Types]
} & {
  readonly [
    Name in keyof Of as Of[Name] extends keyof Types ? never : Name
  ]?: Of[Name] extends `${infer Type extends keyof Types}?` ? Types[Type] | undefined : never
}

/**
 * A parser for JSON of other nodes and of files: it returns an object that has the shape, and
 * undefined for any other value. Further members stay, since later releases may add some.
 */
export function shaped<const Of extends Shape>(
  shape: Of,
): (value: unknown) => Shaped<Of> | undefined {
  const checks = Object.entries(shape).map(([name, type]) => {
    const fits = CHECKS[type.replace('?', '') as keyof Types]
    const isOptional = type.endsWith('?')
    return (value: Types['object']) =>
      fits(value[name]) || (isOptional && value[name] === undefined)
  })
  return (value) =>
    isObject(value) && checks.every((check) => check(value)) ? (value as Shaped<Of>) : undefined
}

export function isObject(value: unknown): value is Types['object'] {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Undefined for text that is not JSON. The parser's error would quote it, and it may be secret. */
export function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
