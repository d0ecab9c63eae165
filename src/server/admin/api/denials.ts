import { DENIALS, type RefusalReason } from '#io/auth/gates/denial.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { ApiErrorCode } from '#core/protocol/api-error-codes.ts'
import { ApiError } from './api-error.ts'

const NEW_TOKEN_HINT = 'create one with "piko token create --key-file <admin key> --admin <access>"'
const BEARER_HINT = 'send the token as "Authorization: Bearer <token>"'
const INVALID_TOKEN_MESSAGE =
  'invalid token: it is malformed, is not signed with a key in admin.auth, or has the wrong ' +
  "issuer or audience; the node's log has the reason"

/** The code and message that each authentication failure has in the API. */
const API_DENIALS: Record<RefusalReason, readonly [ApiErrorCode, message: string]> = {
  'missing-authorization': ['missing-authorization', 'missing authorization'],
  'invalid-authorization': ['invalid-authorization', `invalid authorization: ${BEARER_HINT}`],
  'unsupported-auth-type': ['invalid-authorization', `unsupported auth type: ${BEARER_HINT}`],
  'invalid-token': ['invalid-token', INVALID_TOKEN_MESSAGE],
  'early-token': ['invalid-token', 'invalid token: its nbf time is in the future; try again'],
  'expired-token': ['expired-token', `expired token: ${NEW_TOKEN_HINT}`],
  'revoked-token': ['revoked-token', 'revoked token: an operator has revoked it; use another one'],
  'unmapped-token': [
    'unmapped-token',
    'no mapping matches the token: add a mapping for its claims to admin.auth.issuers',
  ],
  'unknown-tenant': [
    'unknown-tenant',
    "unknown tenant: the admin port does not accept a tenant's tokens or the tenant header",
  ],
  'endpoint-not-permitted': ['insufficient-scope', 'the token does not permit this endpoint'],
  'admin-read-required': [
    'insufficient-scope',
    `this is not an admin token: it has no piko.admin claim; ${NEW_TOKEN_HINT}`,
  ],
  'admin-write-required': [
    'insufficient-scope',
    'this token is read-only or not an admin token; changes need a token from ' +
      '"piko token create --admin write"',
  ],
  unavailable: [
    'unavailable',
    "the node cannot verify tokens, because it could not fetch the JWKS; see the node's log",
  ],
  'unknown-key': [
    'unavailable',
    "the token's signing key is not in the JWKS that the node last fetched; try again shortly",
  ],
  'no-tenants-yet': ['unavailable', 'the node has not loaded its tenants yet; try again shortly'],
  busy: ['unavailable', 'the node has too many tokens to verify; try again shortly'],
}

/** Returns the API's response to a request that failed authentication. */
export function toApiDenial(reason: RefusalReason): LocalReply {
  const denial = DENIALS[reason]
  return { ...new ApiError(...API_DENIALS[reason]).toReply(), ...denial }
}
