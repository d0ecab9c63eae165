import { CodedError } from '../../../../std/errors.ts'
import { isObject, shaped } from '../../../../std/shape.ts'

/**
 * What went wrong:
 *
 * - `network`: the authority gave no response.
 * - `refused`: it refused a request, or failed an order; `type` says why.
 * - `account`: the account was deactivated or revoked, which is final (RFC 8555 §7.3.6).
 * - `validation`: it could not validate a challenge.
 * - `response`: its response breaks RFC 8555, or a limit.
 * - `undecided`: it did not decide on a challenge in time, and reported no error.
 * - `timeout`: it did not issue the certificate in time.
 * - `solver`: a challenge of this type is not offered, or its response could not be published.
 * - `certificate`: it issued a certificate that cannot be used.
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

interface AcmeErrorFacts extends ErrorOptions {
  readonly type?: string | undefined
  readonly detail?: string | undefined
  readonly status?: number | undefined
  readonly retryAfterMs?: number | undefined
}

/** Let's Encrypt's message about a paused name ends in a link of several hundred characters. */
const TEXT_LENGTH_MAX = 800
const TYPE_PREFIX = 'urn:ietf:params:acme:error:'

const parseProblem = shaped({
  type: 'text?',
  detail: 'text?',
  instance: 'text?',
  subproblems: 'list?',
})

/** Why an exchange with the certificate authority failed. The message is one line for people. */
export class AcmeError extends CodedError<AcmeErrorCode> {
  override readonly name = 'AcmeError'
  /** The type of the problem (RFC 8555 §6.7) without its prefix, such as `rateLimited`. */
  readonly type: string | undefined
  /** The authority's own words. */
  readonly detail: string | undefined
  /** The HTTP status of a refused request. */
  readonly status: number | undefined
  /** The wait that the authority asked for, or 0. It has no upper bound. */
  readonly retryAfterMs: number

  constructor(code: AcmeErrorCode, message: string, facts: AcmeErrorFacts = {}) {
    super(code, message, facts)
    this.type = facts.type
    this.detail = facts.detail
    this.status = facts.status
    this.retryAfterMs = facts.retryAfterMs ?? 0
  }

  get isRateLimit(): boolean {
    return this.status === 429 || this.type === 'rateLimited'
  }
}

export function hasType(error: unknown, type: string): error is AcmeError {
  return error instanceof AcmeError && error.type === type
}

/** Whether the authority refused with a status up to `statusMax`, and waiting will not help. */
export function isPermanent(error: unknown, statusMax = 499): boolean {
  if (!(error instanceof AcmeError) || error.status === undefined) return false
  const { status, type, retryAfterMs, isRateLimit } = error
  const isTemporary = isRateLimit || status === 408 || type === 'badNonce' || retryAfterMs > 0
  return status >= 400 && status <= statusMax && !isTemporary
}

/** The error for a problem document (RFC 7807). `what` says what failed. */
export function problemError(
  what: string,
  body: unknown,
  { code = 'refused', ...facts }: AcmeErrorFacts & { readonly code?: AcmeErrorCode } = {},
): AcmeError {
  const problem = parseProblem(body)
  const type = oneLine(problem?.type?.replace(TYPE_PREFIX, '') ?? '') || undefined
  const details = [problem, ...(problem?.subproblems ?? [])].flatMap((each) =>
    isObject(each) && typeof each['detail'] === 'string' ? [each['detail']] : [],
  )
  // RFC 8555 §7.3.3: a person must visit this page, for example to agree to new terms.
  if (type === 'userActionRequired' && problem?.instance) details.push(`visit ${problem.instance}`)
  const detail = oneLine(details.join('; ')) || undefined
  const message = [what, type, detail].filter((part) => part !== undefined).join(': ')
  return new AcmeError(code, message, { ...facts, type, detail })
}

/** Makes another program's text safe for logs and terminals: one short line, no control codes. */
export function oneLine(text: string): string {
  return text
    .replaceAll(/[\p{C}\s]+/gu, ' ')
    .trim()
    .slice(0, TEXT_LENGTH_MAX)
}
