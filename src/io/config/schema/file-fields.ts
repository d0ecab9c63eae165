import { MASK } from '#std/mask-url.ts'
import {
  type EmptyPolicy,
  defineField,
  type Field,
  type FieldOptions,
  type FieldKind,
} from './field.ts'
import { toDisplayName, yamlName } from './names.ts'
import type { List } from './section.ts'

/**
 * Defines a file path setting, empty if unset. A change to the file triggers a reload
 * (`Reloadable`), during which the program re-reads it.
 */
export function path(options: FieldOptions<string> & EmptyPolicy): Field<string> {
  return defineField(pathKind, options)
}

/** Defines a path that the program reads on every use, so the file need not exist yet. */
export function unwatchedPath(options: FieldOptions<string> & EmptyPolicy): Field<string> {
  return defineField({ ...pathKind, file: false }, options)
}

/** Matches PEM, base64-encoded PEM, or a JWT. */
const KEY_MATERIAL = /-----BEGIN |^LS0tLS1CRUdJT|^eyJ[\w-]+\.eyJ/

const pathKind: FieldKind<string> = {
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

/** A setting and its `_file` variant, as defined by `withFileVariant`: `<key>` and `<key>File`. */
type WithFile<Key extends string, Content> = Readonly<Record<Key, Content>> &
  Readonly<Record<`${Key}File`, Field<string>>>

/**
 * Defines a setting whose value can also come from a separate file, as is usual for keys and tokens
 * in Kubernetes:
 *
 *     section({ ...withFileVariant('token', secret({ help: 'Token to authenticate with.' })), … })
 *
 *     token: abc                    config.token holds the value either way; trailing line
 *     token_file: /run/token        breaks in the file are removed
 *
 * Setting both is an error, unless one comes from a flag and the other from the configuration file.
 * The flag then wins. The referenced file is read at startup and on every reload, and changing that
 * file triggers a reload. With `followsFile`, a secret's `reveal()` reads the file on every call,
 * so each new connection uses the current token. The file of a list has one item per line, and may
 * be empty.
 */
export function withFileVariant<
  const Key extends string,
  Content extends Field<unknown> | List<unknown>,
>(key: Key, field: Content): WithFile<Key, Content> {
  const displayName = toDisplayName(yamlName(key)) + (field.node === 'list' ? ', one per line' : '')
  const {
    reload = false,
    basic = false,
    ifEmpty = 'harmless',
    mayBeErased: isOneTimeSecret = false,
  } = field.options
  const options = {
    reload,
    basic,
    ifEmpty,
    mayBeErased: isOneTimeSecret,
    help: `File containing the ${displayName}. An alternative to setting it inline.`,
  }
  const pair: Record<string, Content | Field<string>> = {
    [key]: field,
    [`${key}File`]: defineField({ ...pathKind, contentOf: key }, options),
  }
  return pair as WithFile<Key, Content>
}
