import { isObject } from '#std/shape.ts'
import type { ApiErrorCode } from './api-error-codes.ts'

/** Identifies an error of any port. Only the admin API sends its codes; the rest are inferred. */
export type ServerErrorCode =
  | ApiErrorCode
  | 'endpoint-not-permitted'
  | 'host-not-permitted'
  | 'missing-endpoint'
  | 'no-upstream'
  | 'ambiguous-endpoint'
  | 'upstream-unreachable'
  | 'http-only-endpoint'
  | 'tls-required'
  | 'wrong-port'
  | 'approval-pending'
  | 'agent-removed'
  | 'enrolled-under-other-name'
  | 'acme-challenge-failed'

/** An error that a node reported. */
export interface ServerError {
  /** Undefined if the node sent none and the string is unknown. A newer node may send others. */
  readonly code: ServerErrorCode | undefined
  /** The text to show to people. */
  readonly message: string
  /** The value of the pattern's `subject` group, such as the port in a `wrong-port` error. */
  readonly subject?: string | undefined
}

/**
 * Maps `error` strings to codes. This is the only place that may inspect the text of a Piko error.
 * It serves the responses that have no `code`: those of the proxy and upstream ports, and of the Go
 * Piko. A node never looks up its own text. The first match wins.
 */
const ERROR_STRINGS: readonly (readonly [RegExp, ServerErrorCode])[] = [
  // Authentication, on every port.
  [/^missing authorization$/, 'missing-authorization'],
  [/^(?:invalid authorization|unsupported auth type)$/, 'invalid-authorization'],
  [/^invalid token$/, 'invalid-token'],
  [/^expired token$/, 'expired-token'],
  [/^revoked token$/, 'revoked-token'],
  [/^no mapping matches the token$/, 'unmapped-token'],
  [/^unknown tenant$/, 'unknown-tenant'],
  [/^endpoint not permitted$/, 'endpoint-not-permitted'],
  [/^host not permitted/, 'host-not-permitted'],

  // The proxy and upstream ports.
  [/^missing endpoint id$/, 'missing-endpoint'],
  [/^no available upstreams$/, 'no-upstream'],
  [/^ambiguous endpoint$/, 'ambiguous-endpoint'],
  [/^upstream unreachable(?:: (?<subject>.*))?$/s, 'upstream-unreachable'],
  [/^the endpoint serves HTTP: /, 'http-only-endpoint'],
  [/^this port speaks TLS: use https$/, 'tls-required'],
  [/^this is the (?<subject>proxy|upstream|admin|gossip) port;/, 'wrong-port'],
  [/^the agent waits for the approval of an operator/, 'approval-pending'],
  [/^an operator has removed the agent$/, 'agent-removed'],
  [/\bthis key pair is enrolled as (?<subject>[a-z\d-]+)/, 'enrolled-under-other-name'],

  // The `last_error` of an automatic certificate, which may quote the CA.
  [/\bvalidat(?:e|ions)\b|\bchallenge\b/, 'acme-challenge-failed'],
]

/** Longer strings are not looked up, which bounds the time that the patterns can take. */
const ERROR_LENGTH_MAX = 2_000

/** Looks up the code of an `error` string. */
export function identifyError(error: string): ServerError {
  if (error.length > ERROR_LENGTH_MAX) return { code: undefined, message: error }
  for (const [pattern, code] of ERROR_STRINGS) {
    const match = pattern.exec(error)
    if (match !== null) return { code, message: error, subject: match.groups?.['subject'] }
  }
  return { code: undefined, message: error }
}

/** Reads the parsed JSON body of an error response. Returns undefined if it is not Piko's. */
export function readServerError(body: unknown): ServerError | undefined {
  if (!isObject(body)) return undefined
  const { error, code, message } = body
  if (typeof error !== 'string') return undefined
  return typeof code === 'string' && typeof message === 'string'
    ? { code: code as ServerErrorCode, message }
    : identifyError(error)
}

/** The `error` of an agent's 503, and the text with which it resets a refused connection. */
export const AGENT_MEMORY_ERROR = 'the agent is low on memory'

/** Whether a request's failure reason is an agent's refusal for lack of memory. */
export function isAgentMemoryLow(reason: string | undefined): boolean {
  return reason?.endsWith(AGENT_MEMORY_ERROR) === true
}
