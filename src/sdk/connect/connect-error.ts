import { DialError } from '#io/net/outbound/dial-error.ts'
import type { ServerErrorCode } from '#core/protocol/error-strings.ts'
import { toError } from '#std/errors.ts'
import { PIKO_ERRORS, PikoError } from './piko-error.ts'
import type { PikoErrorCode } from './piko-error.ts'
import { explainWrongPort } from './wrong-port.ts'

/**
 * Converts a failed connection attempt's error to a PikoError. `url` is the dialled URL, used to
 * detect a response from the wrong Piko port.
 */
export function toConnectError(caughtError: unknown, url?: URL): PikoError {
  const error = toError(caughtError)
  if (error instanceof PikoError) return error
  if (!(error instanceof DialError))
    return new PikoError('unreachable', undefined, { cause: error })
  const { status, message, cause } = error
  const code = classifyDialError(error)
  const options = { status, serverCode: error.error?.code, cause }
  const wrongPortHint = url && explainWrongPort(error, url)
  if (wrongPortHint !== undefined) {
    // A wrong port is normally a permanent error (`rejected`). But the URL may deliberately lead
    // through another Piko's proxy port. That Piko may require a token or still be waiting for its
    // upstream, so those errors keep their codes.
    const wrongPortCode = CODES_KEPT_ON_WRONG_PORT.has(code) ? code : 'rejected'
    return new PikoError(wrongPortCode, wrongPortHint, options)
  }
  const isNotPiko = code === 'not-piko'
  const text = isNotPiko ? `${message}; ${PIKO_ERRORS[code].text}` : message
  return new PikoError(code, text, options)
}

const CODES_KEPT_ON_WRONG_PORT: ReadonlySet<PikoErrorCode> = new Set([
  'no-upstream',
  'unavailable',
  'unauthorized',
])

/** Whether a node rejected the request with this error. */
export function hasServerCode(
  error: unknown,
  code: ServerErrorCode,
): error is PikoError & { readonly serverCode: ServerErrorCode } {
  return error instanceof PikoError && error.serverCode === code
}

function classifyDialError({
  code,
  status,
  isFromNode,
  isFromProxyPort,
  error,
}: DialError): PikoErrorCode {
  if (code !== 'status') return ERROR_CODES[code]
  const permanentCode = PERMANENT_STATUSES.get(status)
  const isFromPiko = isFromNode || isFromProxyPort || PIKO_ERROR_CODES.has(error?.code)
  if (permanentCode !== undefined && isFromPiko) return permanentCode
  return RETRYABLE_STATUSES.get(status) ?? (isFromPiko ? 'unavailable' : 'not-piko')
}

const ERROR_CODES = {
  aborted: 'aborted',
  proxy: 'proxy-refused',
  network: 'unreachable',
} as const

/** Piko response statuses that are not retryable. */
const PERMANENT_STATUSES: ReadonlyMap<number | undefined, PikoErrorCode> = new Map([
  [400, 'rejected'],
  [401, 'unauthorized'],
  [403, 'rejected'],
  [404, 'rejected'],
  [409, 'rejected'],
])

/**
 * Errors that identify a response as coming from Piko even without `x-piko-node`. The Go Piko
 * and TLS ports omit that header.
 */
const PIKO_ERROR_CODES: ReadonlySet<ServerErrorCode | undefined> = new Set([
  'missing-authorization',
  'invalid-authorization',
  'invalid-token',
  'expired-token',
  'revoked-token',
  'unknown-tenant',
  'endpoint-not-permitted',
  'missing-endpoint',
  'tls-required',
])

/** Retryable statuses, whether they come from a node or from a proxy in front of it. */
const RETRYABLE_STATUSES: ReadonlyMap<number | undefined, PikoErrorCode> = new Map([
  [502, 'no-upstream'],
  [408, 'unavailable'],
  [429, 'unavailable'],
  [500, 'unavailable'],
  [503, 'unavailable'],
  [504, 'unavailable'],
])
