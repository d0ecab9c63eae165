import type { ErrorResponse } from '../net/http/error-response.ts'

/** Why a request or listener is refused; the label of `piko_auth_refusals_total`. */
export type RefusalReason =
  | 'missing-authorization'
  | 'invalid-authorization'
  | 'unsupported-auth-type'
  | 'invalid-token'
  | 'expired-token'
  | 'revoked-token'
  | 'unknown-tenant'
  | 'no-tenants-yet'
  | 'endpoint-not-permitted'
  | 'admin-read-required'
  | 'admin-write-required'
  | 'unavailable'
  | 'busy'

/** The response to each; status and text are a contract (compatibility, §1.3). */
export const DENIALS = {
  'missing-authorization': unauthorized('missing authorization'),
  'invalid-authorization': unauthorized('invalid authorization'),
  'unsupported-auth-type': unauthorized('unsupported auth type'),
  'invalid-token': unauthorized('invalid token'),
  'expired-token': unauthorized('expired token'),
  'revoked-token': unauthorized('revoked token'),
  'unknown-tenant': unauthorized('unknown tenant'),
  'endpoint-not-permitted': unauthorized('endpoint not permitted'),
  // The token is valid, but its scope does not suffice (RFC 6750 §3.1).
  'admin-read-required': forbidden('admin scope required: piko.admin must be read or write'),
  'admin-write-required': forbidden('admin scope required: piko.admin must be write'),
  // The token may be valid: listeners retry after a 503 and give up after a 401.
  unavailable: unavailable('verification keys unavailable', 5),
  'no-tenants-yet': unavailable('unknown tenant: this node has no tenants yet', 1),
  busy: unavailable('too many tokens to verify', 1),
} as const satisfies Record<RefusalReason, ErrorResponse>

function unauthorized(error: string) {
  return { status: 401, error, kind: 'request' } as const
}

function unavailable(error: string, retryAfterS: number) {
  const fields = { 'Retry-After': String(retryAfterS) }
  return { status: 503, error, kind: 'request', fields } as const
}

function forbidden(error: string) {
  return { status: 403, error, kind: 'request' } as const
}

/** The outcome of a refusal. */
export interface Denied {
  readonly refused: RefusalReason
}

/** Whether a response refuses an invalid token; a client that is not abusive sends few of them. */
export function refusesBadToken(response: object | undefined): boolean {
  return response === DENIALS['invalid-token']
}
