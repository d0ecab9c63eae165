import { MASK } from '../../std/mask-url.ts'
import { type Declared, defineField, type Field, type FieldOptions, type Kind } from './field.ts'
import { spokenName, yamlName } from './names.ts'

/**
 * The path of a file; '' when none is configured. A change of the file causes a reload
 * (`Reloadable`), in which the program reads the file again.
 */
export function path(options: FieldOptions<string> & Declared): Field<string> {
  return defineField(pathKind, options)
}

/** PEM, PEM in base64, or a token. */
const KEY_MATERIAL = /-----BEGIN |^LS0tLS1CRUdJT|^eyJ[\w-]+\.eyJ/

const pathKind: Kind<string> = {
  type: 'path',
  allowed: 'the path of a file',
  empty: '',
  json: { type: 'string' },
  file: true,
  parse: (value, name) =>
    KEY_MATERIAL.test(value)
      ? { refused: `${name} must be the path of a file, not its content` }
      : { value },
  mask: (value) => (KEY_MATERIAL.test(value) ? MASK : value),
  format: (value) => value,
}

/** `field` under its own key, and the path of a file that may hold its value. */
type WithFile<Key extends string, Value> = Readonly<Record<Key, Field<Value>>> &
  Readonly<Record<`${Key}File`, Field<string>>>

/**
 * A setting whose value may be in a file of its own, as keys and tokens in Kubernetes are:
 *
 *     section({ ...orFile('token', secret({ help: 'Token to authenticate with.' })), … })
 *
 *     token: abc                    config.token is the value either way; line breaks at the end
 *     token_file: /run/token        of the file are removed
 *
 * Setting both is an error, except that a flag for one wins over the other in the configuration
 * file. The value is read with the configuration and again at each reload, which a change of the
 * file causes. With `followsFile`, a secret's `reveal()` reads the file at each call, so that each
 * connect uses the current token.
 */
export function orFile<const Key extends string, Value>(
  key: Key,
  field: Field<Value>,
): WithFile<Key, Value> {
  const spoken = spokenName(yamlName(key))
  const { reload = false, basic = false, ifEmpty = 'harmless', mayBeWiped = false } = field.options
  const options = {
    reload,
    basic,
    ifEmpty,
    mayBeWiped,
    help: `File that holds the ${spoken}, instead of the setting itself.`,
  }
  const pair: Record<string, Field<Value> | Field<string>> = {
    [key]: field,
    [`${key}File`]: defineField({ ...pathKind, contentOf: key }, options),
  }
  return pair as WithFile<Key, Value>
}
