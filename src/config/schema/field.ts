import { assert } from '../../std/assert.ts'
import type { Reload } from './reload.ts'

/** A JSON Schema, or a part of one. */
export type JsonSchema = Readonly<Record<string, unknown>>

/** The parsed value, or the message why the text is invalid: `timeout is not a duration`. */
export type Parsed<Value> = { readonly value: Value } | { readonly refused: string }

/**
 * What becomes of a setting that is given, but empty. Scripts and templates produce such values
 * when a variable is not set, so ask what the program does without the value.
 *
 *                 without the value               "", [], null or ${VAR:}    any other empty value
 *                                                 in a file
 *     harmless    it permits no more              accepted                   accepted
 *     deliberate  it permits more                 accepted                   refused
 *     refused     a rule, a token or a write      refused                    refused
 *                 reaches further or elsewhere
 *
 * The other empty values are an empty flag or variable, blanks, and nothing after the colon. The
 * variable of a secret or of a path has to be set in any case.
 */
export type IfEmpty = 'harmless' | 'deliberate' | 'refused'

/** Options that say what an empty value means. There is no default: the compiler asks. */
export type Declared = { readonly ifEmpty: IfEmpty } | { readonly required: true }

export interface FieldOptions<Value = unknown> {
  /** A few sentences for operators, shown in help and on the reference page. */
  readonly help: string
  /** The YAML name, if it is not derived from the key. */
  readonly name?: string
  /** An empty value is an error: `missing bind addr`. */
  readonly required?: boolean
  /** Texts, lists and tables must have it (`Declared`). Other kinds keep their default. */
  readonly ifEmpty?: IfEmpty
  /** With `orFile`: the program reads the file again by itself, so a change needs no restart. */
  readonly followsFile?: boolean
  /**
   * A secret that is needed once, and that installers erase afterwards. A variable that is not set
   * and a file that cannot be used then mean that there is no value; the file causes a warning.
   */
  readonly mayBeWiped?: boolean
  /** The environment variable that gives the value when no flag and no file does. */
  readonly variable?: string
  /** For the variable of a token: the variable of the URL that it is for, an earlier setting. */
  readonly sentTo?: string
  /** The setting has no flag. */
  readonly yamlOnly?: boolean
  /** Accepted with a warning; the text names the replacement. */
  readonly deprecated?: string
  /** Earlier YAML names in the same section. */
  readonly aliases?: readonly string[]
  /** Shown in the short help. */
  readonly basic?: boolean
  /** The allowed values, if the kind alone does not tell. */
  readonly allowed?: string
  /** The unit of the number in help: `connections`. */
  readonly unit?: string
  /** When a changed value takes effect; false by default. */
  readonly reload?: Reload
  /** Refuses values that the kind allows: returns the message. */
  check?(value: Value): string | undefined
  /** Like `check`, for a value that names a file. `config check --skip-files` leaves it out. */
  checkFile?(value: Value): string | undefined
}

/** How one kind of value is parsed, formatted and described. */
export interface Kind<Value> {
  /** One word, shown in help: `duration`. */
  readonly type: string
  /** The allowed values, for error messages. */
  readonly allowed: string
  /** The empty value, which a field without a default has. */
  readonly empty: Value
  readonly json: JsonSchema
  /** The unit at the end of the key in the code, which YAML omits: `timeoutMs` is `timeout`. */
  readonly keySuffix?: string
  readonly choices?: readonly string[]
  readonly secret?: boolean
  /** The value is the path of a file; a change of the file is a change of the configuration. */
  readonly file?: boolean
  /** The key, in the same section, of the setting whose value the file holds. */
  readonly contentOf?: string
  /** `name` is the field's name in messages: `bind addr`. */
  parse(text: string, name: string): Parsed<Value>
  /** The YAML form; `parse` reads it back. */
  format(value: Value): string | number | boolean
  /** The value that follows its file (`followsFile`); `text` is the file's present content. */
  ofFile?(path: string, text: string): Value
  /** A text for this kind, valid or not, without the parts that are secret. */
  readonly mask?: (text: string) => string
  /** A warning about a valid text: the rest of a sentence about the setting. */
  advise?(text: string): string | undefined
}

/**
 * One setting with a single value. Every field is parsed from text, whether from a flag, a YAML
 * scalar or the environment.
 */
export interface Field<Value> extends Kind<Value> {
  readonly node: 'field'
  readonly options: FieldOptions
  readonly initial: Value
  isEmpty(value: Value): boolean
}

export function defineField<Value>(
  kind: Kind<Value>,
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
      const parsed = kind.parse(text, name)
      if ('refused' in parsed) return parsed
      if (options.required && isEmpty(parsed.value)) return { refused: `missing ${name}` }
      const refused = options.check?.(parsed.value)
      return refused === undefined ? parsed : { refused }
    },
  }
}

function initialValue<Value>(kind: Kind<Value>, text?: string | number | boolean): Value {
  if (text === undefined) return kind.empty
  const parsed = kind.parse(String(text), 'default')
  assert('value' in parsed, `${text} is a valid default for a ${kind.type}`)
  return parsed.value
}
