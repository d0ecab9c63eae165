import { CodedError } from '../../../../std/errors.ts'
import { isObject, shaped } from '../../../../std/shape.ts'

/**
 * What went wrong:
 *
 * - `network`: the authority gave no response.
 * - `refused`: it refused a request, or could not validate a challenge; `type` says why.
 * - `response`: its response breaks RFC 8555, or a limit.
 * - `timeout`: it did not decide in time.
 * - `solver`: the response to a challenge could not be published.
 * - `certificate`: it issued a certificate that cannot be used.
 */
type AcmeErrorCode = 'network' | 'refused' | 'response' | 'timeout' | 'solver' | 'certificate'

interface AcmeErrorFacts extends ErrorOptions {
  readonly type?: string | undefined
  readonly detail?: string | undefined
  readonly status?: number | undefined
  readonly retryAfterMs?: number | undefined
}

const TEXT_LENGTH_MAX = 500
const TYPE_PREFIX = 'urn:ietf:params:acme:error:'

const parseProblem = shaped({ type: 'text?', detail: 'text?', subproblems: 'list?' })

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
}

/** The error for a problem document (RFC 7807). `what` says what failed. */
export function problemError(what: string, body: unknown, facts: AcmeErrorFacts = {}): AcmeError {
  const problem = parseProblem(body)
  const type = oneLine(problem?.type?.replace(TYPE_PREFIX, '') ?? '') || undefined
  const details = [problem, ...(problem?.subproblems ?? [])].flatMap((each) =>
    isObject(each) && typeof each['detail'] === 'string' ? [each['detail']] : [],
  )
  const detail = oneLine(details.join('; ')) || undefined
  const message = [what, type, detail].filter((part) => part !== undefined).join(': ')
  return new AcmeError('refused', message, { ...facts, type, detail })
}

/** Makes another program's text safe for logs and terminals: one short line, no control codes. */
export function oneLine(text: string): string {
  return text
    .replaceAll(/[\p{C}\s]+/gu, ' ')
    .trim()
    .slice(0, TEXT_LENGTH_MAX)
}
