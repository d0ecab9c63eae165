import { SecretFile, TokenFile } from '../config/schema/secret-file.ts'
import { SecretText } from '../config/schema/secret-text.ts'

/** A secret on its way between two processes, which cannot send objects of a class. */
interface SentSecret {
  readonly secretText: string
  /** The file that is read for each use. */
  readonly secretFile?: string
  readonly isToken?: boolean
}

/** Settings in a form that can be sent to another process of the program. */
export function sendableSettings<Config extends object>(config: Config): Config {
  return converted(config, (value): SentSecret | undefined => {
    if (!(value instanceof SecretText)) return undefined
    const secretText = value.reveal()
    if (!(value instanceof SecretFile)) return { secretText }
    return { secretText, secretFile: value.path, isToken: value instanceof TokenFile }
  }) as Config
}

/** Undoes `sendableSettings`. */
export function receivedSettings<Config extends object>(config: Config): Config {
  return converted(config, (value) => {
    if (!('secretText' in value)) return undefined
    const { secretText, secretFile, isToken } = value as SentSecret
    return secretFile === undefined
      ? new SecretText(secretText)
      : new (isToken === true ? TokenFile : SecretFile)(secretFile, secretText)
  }) as Config
}

/** A copy of plain data in which `convert` replaces objects; undefined keeps an object. */
function converted(value: unknown, convert: (value: object) => unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map((item) => converted(item, convert))
  return (
    convert(value) ??
    Object.fromEntries(Object.entries(value).map(([key, item]) => [key, converted(item, convert)]))
  )
}
