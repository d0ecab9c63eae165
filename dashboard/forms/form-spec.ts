import type { ComponentChildren } from 'preact'
import type { ApiClient } from '../api/api-client.ts'
import type { FormRequest, Values } from './form-operation.ts'

/** What a form adds to a field's schema. */
export interface FieldSpec {
  /** Makes this a primary field. Fields without a label appear under "Advanced". */
  readonly label?: string
  /** Replaces the schema's description. */
  readonly hint?: string
  /** Overrides the schema, typically because an empty field would widen access. */
  readonly isRequired?: boolean
  /** Labels for the values of an enum. */
  readonly choices?: Readonly<Record<string, string>>
  /** Lets an integer field take a size such as `20MiB`. */
  readonly isByteSize?: boolean
  /** For keys and certificates: the CLI flag that reads the value from a file, and a file name. */
  readonly file?: { readonly flag: string; readonly name: string }
}

/** The effect of a request that has not been sent yet. */
export interface Preview {
  readonly notices: readonly string[]
  readonly warnings: readonly string[]
}

/** Describes a form. Its fields and their types come from the node's OpenAPI document. */
export interface FormSpec {
  readonly title: string
  readonly submitLabel: string
  readonly note?: string
  /** The OpenAPI `operationId`. */
  readonly operation: string
  /** The CLI command, such as `rule set`. Fields map to the flags of the same name. */
  readonly command: string
  /** The field that is the command's positional argument, if it has one. */
  readonly argument?: string
  readonly fields?: Readonly<Record<string, FieldSpec>>
  readonly initial?: Values
  /** Values that are sent, but have no input. */
  readonly fixed?: Values
  /** Validates and completes the input. Throws an error for the form to show. */
  readonly prepare?: (values: Values) => Values
  /** Overrides the command for input that it cannot express. */
  readonly adaptCommand?: (values: Values) => { command: string; values: Values } | undefined
  /** Chooses the `argument` field if the user leaves it empty. */
  readonly chooseName?: (api: ApiClient, values: Values) => Promise<string>
  /** For an edit or a deletion: rejects if the object has changed since the form was opened. */
  readonly checkVersion?: (api: ApiClient) => Promise<void>
  /** Runs after the request has succeeded. Must not reject. */
  readonly after?: (api: ApiClient, values: Values) => Promise<void>
  /** Returns the effect, if the user must see it before the request is sent. */
  readonly preview?: (api: ApiClient, request: FormRequest) => Promise<Preview | undefined>
  /** The submit button's text before a preview, for a form that always has one. */
  readonly previewLabel?: string
  /** Replaces the form after it succeeds. By default, the dialog closes. */
  readonly renderResult?: (response: unknown, values: Values) => ComponentChildren
}
