import { assert } from '#std/assert.ts'
import type { ReloadMode } from './reload.ts'

/** A JSON Schema, or a part of one. */
export type JsonSchema = Readonly<Record<string, unknown>>

/** The parsed value, or an error message such as `timeout is not a duration`. */
export type ParseResult<Value> = { readonly value: Value } | { readonly refused: string }

/**
 * How to treat a setting that is present but empty. Scripts and templates produce empty values when
 * a variable is unset, so choose the policy by what omitting the value would do.
 *
 *     policy      effect of omitting the value     explicitly empty    implicitly empty
 *     harmless    grants no extra access           accepted            accepted
 *     deliberate  grants extra access              accepted            rejected
 *     refused     widens or changes the scope      rejected            rejected
 *                 of a rule, token or write
 *
 * Explicitly empty means `""`, `[]`, `null` or `${VAR:}` in a file. Implicitly empty means an empty
 * flag or variable, only whitespace, or nothing after the colon. Variables in a secret or a path
 * must always be set.
 */
export type IfEmpty = 'harmless' | 'deliberate' | 'refused'

/**
 * Requires a field to state how empty values are treated. There is deliberately no default, so that
 * the compiler forces the choice.
 */
export type EmptyPolicy = { readonly ifEmpty: IfEmpty } | { readonly required: true }

export interface FieldOptions<Value = unknown> {
  /** A few sentences for operators, shown in the help and the configuration reference. */
  readonly help: string
  /** Overrides the YAML name, which is otherwise derived from the key. */
  readonly name?: string
  /** If true, an empty value is an error such as `missing bind addr`. */
  readonly required?: boolean
  /**
   * How to treat an empty value. Must be given for strings, lists and lists of sections (see
   * `EmptyPolicy`). Other types fall back to their default.
   */
  readonly ifEmpty?: IfEmpty
  /**
   * For settings with a `_file` variant: whether the program re-reads the file itself, so that a
   * change needs no restart.
   */
  readonly followsFile?: boolean
  /**
   * Marks a one-time secret that installers erase after use. An unset variable or unusable file is
   * then treated as no value rather than as an error. An unusable file still causes a warning.
   */
  readonly mayBeErased?: boolean
  /** The environment variable to read if no flag or file sets the value. */
  readonly variable?: string
  /**
   * For a token read from an environment variable: the name of the matching URL variable, such as
   * PIKO_URL. The token is meant only for that URL. The URL setting must be declared first.
   */
  readonly sentTo?: string
  /** If true, the setting has no flag. */
  readonly yamlOnly?: boolean
  /** Marks the setting as deprecated. The text, shown in a warning, names the replacement. */
  readonly deprecated?: string
  /** Legacy YAML names for the setting, in the same section. */
  readonly aliases?: readonly string[]
  /** Whether the setting appears in the short help. */
  readonly basic?: boolean
  /** Overrides the description of the allowed values that error messages show. */
  readonly allowed?: string
  /** The number's unit as shown in help, e.g. `connections`. */
  readonly unit?: string
  /** When a changed value takes effect. Defaults to false, i.e. after a restart. */
  readonly reload?: ReloadMode
  /** Extra validation. Returns an error message if the value is invalid. */
  check?(value: Value): string | undefined
  /**
   * Validates the file that the value refers to, returning an error message if it is unusable.
   * Skipped by `config check --skip-files`.
   */
  checkFile?(value: Value): string | undefined
}

/** How one kind of value is parsed, formatted and described. */
export interface FieldKind<Value> {
  /** The type name shown in help, e.g. `duration`. */
  readonly type: string
  /** Describes the allowed values in error messages. */
  readonly allowed: string
  /** A number's limits for the reference, as a suffix such as ` from 1 to 10`. */
  readonly range?: string
  /** The value of a field that is unset and has no default. */
  readonly empty: Value
  readonly json: JsonSchema
  /** A unit suffix that the key has in code but not in YAML: `timeoutMs` becomes `timeout`. */
  readonly keySuffix?: string
  readonly choices?: readonly string[]
  readonly secret?: boolean
  /** Whether the value is a file path. A change to the file counts as a configuration change. */
  readonly file?: boolean
  /** For a `_file` setting: the key of the sibling setting whose value the file holds. */
  readonly contentOf?: string
  /** Parses a value. `name` is the field's name in error messages, e.g. `bind addr`. */
  parse(text: string, name: string): ParseResult<Value>
  /** Formats a value for YAML, in a form that `parse` accepts. */
  format(value: Value): string | number | boolean
  /**
   * Creates a value that re-reads its file on each use (`followsFile`). `text` is the file's
   * current content.
   */
  fromFile?(path: string, text: string): Value
  /** Masks the secret parts of an unparsed, possibly invalid value. */
  readonly mask?: (text: string) => string
  /** Returns a warning about a valid value, as a phrase to append to the setting's name. */
  getWarning?(text: string): string | undefined
}

/**
 * A setting with a single value. Every field is parsed from a string, whether it comes from a flag,
 * a YAML scalar or the environment.
 */
export interface Field<Value> extends FieldKind<Value> {
  readonly node: 'field'
  readonly options: FieldOptions
  readonly initial: Value
  /** See `withRuntimeDefault`. */
  readonly hasRuntimeDefault?: true
  isEmpty(value: Value): boolean
}

/**
 * Makes a field undefined while it is unset, because its default can change at run time. Its help
 * must describe that default. A printed configuration omits the unset field, so that loading the
 * output does not fix the value.
 */
export function withRuntimeDefault<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    ...field,
    hasRuntimeDefault: true,
    empty: undefined,
    initial: undefined,
    isEmpty: (value) => value === undefined,
    format: (value) => (value === undefined ? '' : field.format(value)),
  }
}

export function defineField<Value>(
  kind: FieldKind<Value>,
  options: FieldOptions<Value> & { readonly default?: string | number | boolean },
): Field<Value> {
  const isEmpty = (value: Value) => kind.format(value) === kind.format(kind.empty)
  return {
    ...kind,
    node: 'field',
    allowed: options.allowed ?? kind.allowed,
    options,
    initial: initialValue(kind, options.default),
    isEmpty,
    parse(text, name) {
      const parseResult = kind.parse(text, name)
      if ('refused' in parseResult) return parseResult
      if (options.required && isEmpty(parseResult.value)) return { refused: `missing ${name}` }
      const refused = options.check?.(parseResult.value)
      return refused === undefined ? parseResult : { refused }
    },
  }
}

function initialValue<Value>(kind: FieldKind<Value>, text?: string | number | boolean): Value {
  if (text === undefined) return kind.empty
  const parseResult = kind.parse(String(text), 'default')
  assert(
    'value' in parseResult,
    `the default of a ${kind.type} setting must be valid, but is ${text}`,
  )
  return parseResult.value
}
