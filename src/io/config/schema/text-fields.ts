import { formatHostPort, type HostPort, parseHostPort } from '#std/host-port.ts'
import { normalizeToken, isQuoted } from '#std/key-text.ts'
import { maskUrl } from '#std/mask-url.ts'
import {
  type EmptyPolicy,
  defineField,
  type Field,
  type FieldOptions,
  type FieldKind,
} from './field.ts'
import { parseBoolean } from './number-fields.ts'
import { SecretFile, TokenFile } from './secret-file.ts'
import { SecretText } from './secret-text.ts'

type TextOptions = FieldOptions<string> & EmptyPolicy & { readonly default?: string }
type ChoiceOptions<Choice> = FieldOptions<Choice> & { readonly default?: Choice }
type AddressOptions = FieldOptions<HostPort> & EmptyPolicy & { readonly default?: string }

/** Defines a string setting, empty if unset. */
export function text(options: TextOptions): Field<string> {
  const kind: FieldKind<string> = {
    type: 'text',
    allowed: 'a string',
    empty: '',
    json: { type: 'string' },
    parse: (value) => ({ value }),
    format: (value) => value,
  }
  return defineField(kind, options)
}

/** Defines a setting of the form `keyword` or `keyword:argument`. The keyword is lowercased. */
export function keyword(options: TextOptions): Field<string> {
  const field = text(options)
  return {
    ...field,
    parse(input, name) {
      const normalized = input.replace(/^[^:]+/, (word) => word.toLowerCase())
      return field.parse(normalized, name)
    },
  }
}

const secretKind: FieldKind<SecretText> = {
  type: 'secret',
  allowed: 'a string',
  empty: new SecretText(''),
  json: { type: 'string' },
  secret: true,
  parse: (value) => ({ value: new SecretText(value) }),
  format: (value) => value.toString(),
  fromFile: (path, value) => new SecretFile(path, value),
}

/** Defines a setting for a password or private key, which is masked wherever it is printed. */
export function secret(options: FieldOptions<SecretText> & EmptyPolicy): Field<SecretText> {
  return defineField(secretKind, options)
}

/**
 * Defines a secret shared with other parties. It is used byte for byte, so stray whitespace or
 * quotes are kept, with a warning.
 */
export function sharedSecret(options: FieldOptions<SecretText>): Field<SecretText> {
  return defineField(
    { ...secretKind, getWarning: findSecretWarning },
    { ifEmpty: 'deliberate', ...options },
  )
}

const SUSPICIOUS_PATTERNS: readonly (readonly [isIn: (value: string) => boolean, what: string])[] =
  [
    [
      (value) => value.startsWith('\ufeff'),
      'begins with a byte order mark, which is stripped when a secret is read from a file',
    ],
    [
      (value) => /[\r\n]$/.test(value),
      'ends with a line break, which is stripped when a secret is read from a file',
    ],
    [(value) => value !== value.trim(), 'begins or ends with whitespace'],
    [(value) => /[\u00a0\u200b\u2060]/.test(value), 'contains a no-break or zero-width space'],
    [isQuoted, 'is wrapped in quotes'],
    [(value) => /[\r\n]/.test(value), 'has multiple lines'],
  ]

/** Describes characters that are probably in a secret by accident, e.g. `is wrapped in quotes`. */
export function describeStrayCharacters(value: string): string | undefined {
  return SUSPICIOUS_PATTERNS.find(([matches]) => matches(value))?.[1]
}

export function findSecretWarning(value: string): string | undefined {
  const description = describeStrayCharacters(value)
  return (
    description &&
    `${description}; this counts as part of the secret, so everyone who shares it must use ` +
      'exactly the same bytes'
  )
}

/**
 * Defines a bearer token setting. Surrounding whitespace, quotes and a `Bearer ` prefix are
 * stripped.
 */
export function bearerToken(options: FieldOptions<SecretText>): Field<SecretText> {
  const kind: FieldKind<SecretText> = {
    ...secretKind,
    parse(value, name) {
      const token = normalizeToken(value)
      const isBlank = token === '' && value !== '' && options.mayBeErased !== true
      if (isBlank) return { refused: `${name} contains only whitespace or quotes` }
      if (/[\r\n]/.test(token))
        return { refused: `${name} has multiple lines, but a token must be a single line` }
      return { value: new SecretText(token) }
    },
    fromFile: (path, value) => new TokenFile(path, value),
  }
  return defineField(kind, { followsFile: true, ifEmpty: 'harmless', ...options })
}

/** Defines an address to listen on or dial. With a default or `required`, it is never undefined. */
export function address(
  options: AddressOptions & ({ readonly default: string } | { readonly required: true }),
): Field<HostPort>
export function address(options: AddressOptions): Field<HostPort | undefined>
export function address(options: AddressOptions): Field<HostPort | undefined> {
  const mayBeEmpty = options.default === undefined
  const kind: FieldKind<HostPort | undefined> = {
    type: 'address',
    allowed: 'host:port, as in 10.0.0.1:8000, or :port for all interfaces',
    empty: undefined,
    json: { type: 'string', pattern: String.raw`^(\[[0-9a-fA-F:.]+\]|[^:\[\]\s/]*):\d{1,5}$` },
    parse(value, name) {
      if (value === '') return mayBeEmpty ? { value: undefined } : { refused: `missing ${name}` }
      const hostPort = parseHostPort(value)
      return hostPort === undefined ? { refused: `${name} is not an address` } : { value: hostPort }
    },
    format: (value) => (value === undefined ? '' : formatHostPort(value)),
  }
  return defineField(kind, options as FieldOptions<HostPort | undefined>)
}

const PASSWORD_HINT = '; in a password, write / as %2F, ? as %3F and # as %23'

/** Defines a URL setting restricted to `schemes`. The value is a string, empty if unset. */
export function url(
  options: TextOptions & { readonly schemes?: readonly string[] },
): Field<string> {
  const { schemes = ['http', 'https'] } = options
  const kind: FieldKind<string> = {
    type: 'url',
    allowed: `a URL that begins with ${schemes.map((scheme) => `${scheme}://`).join(' or ')}`,
    empty: '',
    json: { type: 'string' },
    parse(value, name) {
      if (value === '') return { value }
      const scheme = /^([a-z][a-z0-9+.-]*):\/\//i.exec(value)?.[1]?.toLowerCase()
      if (scheme === undefined || !URL.canParse(value)) {
        const hint = /^\w+:\/\/[^/?#]*[/?#].*@/.test(value) ? PASSWORD_HINT : ''
        return { refused: `${name} is not a URL${hint}` }
      }
      return schemes.includes(scheme) ? { value } : { refused: `unsupported scheme: ${scheme}` }
    },
    format: maskUrl,
    mask: maskUrl,
  }
  return defineField(kind, options)
}

/**
 * The boolean equivalents of the choices `on` and `off`. Helm parses YAML 1.1, where these words
 * are booleans, and renders them as `true` and `false`.
 */
const BOOLEANS: Readonly<Record<string, boolean>> = { on: true, off: false }

/**
 * Defines a setting with a fixed set of choices. The first is the default unless another is given.
 */
export function choice<const Choice extends string>(
  choices: readonly [Choice, ...Choice[]],
  options: ChoiceOptions<Choice>,
): Field<Choice> {
  const booleans = choices.flatMap((candidate) => BOOLEANS[candidate] ?? [])
  const type = booleans.length === 0 ? 'string' : ['string', 'boolean']
  const kind: FieldKind<Choice> = {
    type: 'choice',
    allowed: choices.join(', '),
    empty: choices[0],
    choices,
    json: { type, enum: [...choices, ...booleans] },
    parse(input, name) {
      if (input === '') return { refused: `missing ${name}` }
      const word = input.toLowerCase()
      const value = choices.find(
        (candidate) =>
          candidate.toLowerCase() === word ||
          (candidate in BOOLEANS && BOOLEANS[candidate] === parseBoolean(word)),
      )
      if (value !== undefined) return { value }
      return { refused: `unsupported ${name}: ${input}` }
    },
    format: (value) => value,
  }
  return defineField(kind, options)
}
