import { CodedError } from '#std/errors.ts'
import { isObject, shapeValidator } from '#std/shape.ts'

/**
 * The kinds of ACME failure:
 *
 * - `network`: the CA did not respond.
 * - `refused`: the CA rejected a request or failed an order; `type` says why.
 * - `account`: the account was deactivated or revoked, which is permanent (RFC 8555 §7.3.6).
 * - `validation`: the CA could not validate a challenge.
 * - `response`: the CA's response violates RFC 8555 or exceeds a limit.
 * - `undecided`: the CA neither validated a challenge in time nor reported an error.
 * - `timeout`: the CA did not issue the certificate in time.
 * - `solver`: the challenge type is not offered, or the challenge response could not be published.
 * - `certificate`: the CA issued a certificate that cannot be used.
 */
export type AcmeErrorCode =
  | 'network'
  | 'refused'
  | 'account'
  | 'validation'
  | 'response'
  | 'undecided'
  | 'timeout'
  | 'solver'
  | 'certificate'

interface AcmeErrorOptions extends ErrorOptions {
  readonly type?: string | undefined
  readonly detail?: string | undefined
  readonly status?: number | undefined
  readonly retryAfterMs?: number | undefined
}

/**
 * The maximum length of error text from the CA. Large enough for Let's Encrypt's message about a
 * paused host name, which ends in a URL of several hundred characters.
 */
const TEXT_LENGTH_MAX = 800
const TYPE_PREFIX = 'urn:ietf:params:acme:error:'

const parseProblem = shapeValidator({
  type: 'text?',
  detail: 'text?',
  instance: 'text?',
  subproblems: 'list?',
})

/** A failed exchange with the CA. The message is a single human-readable line. */
export class AcmeError extends CodedError<AcmeErrorCode> {
  override readonly name = 'AcmeError'
  /** The problem type (RFC 8555 §6.7) without its URN prefix, such as `rateLimited`. */
  readonly type: string | undefined
  /** The error detail as given by the CA. */
  readonly detail: string | undefined
  /** The HTTP status of a rejected request. */
  readonly status: number | undefined
  /** The delay that the CA requested with Retry-After, or 0. Not capped. */
  readonly retryAfterMs: number

  constructor(code: AcmeErrorCode, message: string, options: AcmeErrorOptions = {}) {
    super(code, message, options)
    this.type = options.type
    this.detail = options.detail
    this.status = options.status
    this.retryAfterMs = options.retryAfterMs ?? 0
  }

  get isRateLimitError(): boolean {
    return this.status === 429 || this.type === 'rateLimited'
  }
}

export function hasType(error: unknown, type: string): error is AcmeError {
  return error instanceof AcmeError && error.type === type
}

/**
 * Whether the error is a permanent rejection by the CA: its HTTP status is between 400 and
 * `statusMax`, and a retry will not help.
 */
export function isPermanent(error: unknown, statusMax = 499): boolean {
  if (!(error instanceof AcmeError) || error.status === undefined) return false
  const { status, type, retryAfterMs, isRateLimitError } = error
  const isTemporary = isRateLimitError || status === 408 || type === 'badNonce' || retryAfterMs > 0
  return status >= 400 && status <= statusMax && !isTemporary
}

/** Converts a problem document (RFC 7807) to an AcmeError. `summary` says what failed. */
export function toAcmeError(
  summary: string,
  body: unknown,
  { code = 'refused', ...options }: AcmeErrorOptions & { readonly code?: AcmeErrorCode } = {},
): AcmeError {
  const problem = parseProblem(body)
  const type = sanitizeLine(problem?.type?.replace(TYPE_PREFIX, '') ?? '') || undefined
  const details = [problem, ...(problem?.subproblems ?? [])].flatMap((entry) =>
    isObject(entry) && typeof entry['detail'] === 'string' ? [entry['detail']] : [],
  )
  // RFC 8555 §7.3.3: a human must visit this page, for example to accept new terms of service.
  if (type === 'userActionRequired' && problem?.instance) details.push(`visit ${problem.instance}`)
  const detail = sanitizeLine(details.join('; ')) || undefined
  const message = [summary, type, detail].filter((part) => part !== undefined).join(': ')
  return new AcmeError(code, message, { ...options, type, detail })
}

/**
 * Sanitizes external text for logs and terminals: one line, limited length, no control characters.
 */
export function sanitizeLine(text: string): string {
  return text
    .replaceAll(/[\p{C}\s]+/gu, ' ')
    .trim()
    .slice(0, TEXT_LENGTH_MAX)
}
