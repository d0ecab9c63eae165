/** An error that callers identify by `code`, never by its message, which may change. */
export class CodedError<Code extends string = string> extends Error {
  override readonly name: string = 'CodedError'
  readonly code: Code

  constructor(code: Code, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/**
 * An error for a routine network event. It has no stack trace, which would show only the socket's
 * callbacks and is costly when thousands of connections close at once.
 */
export class StacklessError<Code extends string> extends CodedError<Code> {
  constructor(code: Code, message: string, options?: ErrorOptions) {
    // Unlike an assignment, Reflect.set does not throw if an application has frozen Error.
    const limit: unknown = Reflect.get(Error, 'stackTraceLimit')
    Reflect.set(Error, 'stackTraceLimit', 0)
    super(code, message, options)
    Reflect.set(Error, 'stackTraceLimit', limit)
  }
}

/** Converts any thrown value to an Error. */
export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** Returns the string `code` of a CodedError or system error (such as `ECONNREFUSED`), if any. */
export function errorCode(error: unknown): string | undefined {
  if (typeof error !== 'object' || error === null || !('code' in error)) return undefined
  return typeof error.code === 'string' ? error.code : undefined
}

/** Formats an error and its chain of causes as one line, outermost first. */
export function describeError(thrown: unknown): string {
  const parts: string[] = []
  let error: unknown = thrown
  while (error !== undefined && error !== null && parts.length < 5) {
    parts.push(getMessage(error))
    error = error instanceof Error ? error.cause : undefined
    // Some libraries put a plain object in `cause`, which has no useful string form.
    if (typeof error === 'object' && !(error instanceof Error)) break
  }
  return parts.join(': ')
}

/**
 * Returns an error's message. An AggregateError from a dual-stack dial has none, so its inner
 * messages are joined.
 */
function getMessage(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') {
    return error.errors.map(getMessage).join(', ')
  }
  return toError(error).message
}
