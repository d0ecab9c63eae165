import { SecretFile, TokenFile } from '../config/schema/secret-file.ts'
import { SecretText } from '../config/schema/secret-text.ts'

/** A secret serialized for IPC, which cannot transfer class instances. */
interface SerializedSecret {
  readonly secretText: string
  /** The file that the secret is read from on each use. */
  readonly secretFile?: string
  readonly isToken?: boolean
}

/** Converts settings to plain data that can be sent to a worker process. */
export function serializeSettings<Config extends object>(config: Config): Config {
  return deepMap(config, (value): SerializedSecret | undefined => {
    if (!(value instanceof SecretText)) return undefined
    const secretText = value.reveal()
    if (!(value instanceof SecretFile)) return { secretText }
    return { secretText, secretFile: value.path, isToken: value instanceof TokenFile }
  }) as Config
}

/** Restores the secrets in settings that `serializeSettings` converted to plain data. */
export function deserializeSettings<Config extends object>(config: Config): Config {
  return deepMap(config, (value) => {
    if (!('secretText' in value)) return undefined
    const { secretText, secretFile, isToken } = value as SerializedSecret
    return secretFile === undefined
      ? new SecretText(secretText)
      : new (isToken === true ? TokenFile : SecretFile)(secretFile, secretText)
  }) as Config
}

/** Deep-copies plain data, replacing each object for which `convert` returns a value. */
function deepMap(value: unknown, convert: (value: object) => unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map((item) => deepMap(item, convert))
  return (
    convert(value) ??
    Object.fromEntries(Object.entries(value).map(([key, item]) => [key, deepMap(item, convert)]))
  )
}
