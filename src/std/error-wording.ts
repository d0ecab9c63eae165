import { CodedError, describeError } from './errors.ts'

/** The two texts of an error that can end up in a response. */
export interface ErrorWording {
  /** Says what went wrong and how to fix it. It may be reworded at any time. */
  readonly message: string
  /** The `error` string of the response. Programs match on it, so it never changes. */
  readonly error: string
}

/** A plain string serves as both texts. To reword one that was released, keep it as `error`. */
export type ErrorText = string | ErrorWording

export function toWording(text: ErrorText): ErrorWording {
  return typeof text === 'string' ? { message: text, error: text } : text
}

/** A thrown error that can end up in a response. */
export class WordedError<Code extends string> extends CodedError<Code> implements ErrorWording {
  readonly error: string

  constructor(code: Code, text: ErrorText, options?: ErrorOptions) {
    const { message, error } = toWording(text)
    super(code, message, options)
    this.error = error
  }
}

/** Like `describeError`, but also returns the released `error` string. */
export function describeWording(thrown: unknown): ErrorWording {
  const message = describeError(thrown)
  const isReworded = thrown instanceof WordedError && thrown.error !== thrown.message
  return { message, error: isReworded ? thrown.error : message }
}
