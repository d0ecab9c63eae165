import type { LocalReply } from '../../net/http/local-reply.ts'
import type { Grant, Scope } from '../tokens/grant.ts'
import type { Revocable } from '../tokens/revoked-tokens.ts'

/**
 * Why a request or listener was rejected. Used as the `reason` label of `piko_auth_refusals_total`.
 */
export type RefusalReason =
  | 'missing-authorization'
  | 'invalid-authorization'
  | 'unsupported-auth-type'
  | 'invalid-token'
  | 'expired-token'
  | 'early-token'
  | 'revoked-token'
  | 'unmapped-token'
  | 'unknown-tenant'
  | 'no-tenants-yet'
  | 'endpoint-not-permitted'
  | 'admin-read-required'
  | 'admin-write-required'
  | 'unavailable'
  | 'unknown-key'
  | 'busy'

/**
 * The property that marks a response as rejecting an invalid token. Responses are copied when
 * headers are added, so comparing them with `===` would not work.
 */
const BAD_TOKEN_MARKER = 'isBadToken'

/**
 * The HTTP error response for each rejection reason. Status codes and error strings are part of the
 * public contract (compatibility, §1.3).
 */
export const DENIALS = {
  'missing-authorization': unauthorized('missing authorization'),
  'invalid-authorization': unauthorized('invalid authorization'),
  'unsupported-auth-type': unauthorized('unsupported auth type'),
  'invalid-token': { ...unauthorized('invalid token'), [BAD_TOKEN_MARKER]: true },
  'expired-token': unauthorized('expired token'),
  // The token's `nbf` is slightly in the future. Listeners retry a 401 that has Retry-After.
  'early-token': { ...unauthorized('invalid token'), headers: { 'Retry-After': '1' } },
  'revoked-token': unauthorized('revoked token'),
  'unmapped-token': unauthorized('no mapping matches the token'),
  'unknown-tenant': unauthorized('unknown tenant'),
  'endpoint-not-permitted': unauthorized('endpoint not permitted'),
  // The token is valid but has insufficient scope (RFC 6750 §3.1).
  'admin-read-required': forbidden('admin scope required: piko.admin must be read or write'),
  'admin-write-required': forbidden('admin scope required: piko.admin must be write'),
  // Use 503 when the token might be valid, because listeners retry after a 503 but give up after a
  // 401.
  unavailable: {
    ...unavailable('verification keys unavailable', 5),
    outcome: 'service_unreachable',
  },
  'unknown-key': unavailable('unknown key', 1),
  'no-tenants-yet': unavailable('unknown tenant: this node has no tenants yet', 1),
  busy: unavailable('too many tokens to verify', 1),
} as const satisfies Record<RefusalReason, LocalReply & { [BAD_TOKEN_MARKER]?: true }>

function unauthorized(error: string) {
  return { status: 401, error, kind: 'request' } as const
}

function unavailable(error: string, retryAfterS: number) {
  const headers = { 'Retry-After': String(retryAfterS) }
  return { status: 503, error, kind: 'request', headers } as const
}

function forbidden(error: string) {
  return { status: 403, error, kind: 'request' } as const
}

/** A failed authentication or authorization. */
export interface Denied {
  readonly refused: RefusalReason
  /** Details for the node's log. A client gets at most the claim's name. */
  readonly failed?: FailedClaim
  /** Identifies a third-party issuer's token that is correctly signed but has expired. */
  readonly expiredToken?: Revocable
}

/** The claim or JWT header parameter that caused a token to be rejected. */
export interface FailedClaim {
  readonly claim: string
  /** The value in the token, or undefined if it is missing. */
  readonly found: unknown
  /** The value that the node expected. */
  readonly expected: unknown
  readonly subject?: unknown
}

/**
 * Returns the response for a denial, with the name of the failed claim if the error does not imply
 * it. Only correctly signed tokens have a `subject`, so other clients learn nothing.
 */
export function toReplyWithClaim({ refused, failed }: Denied): LocalReply {
  const reply = DENIALS[refused]
  const isVague = ['unmapped-token', 'invalid-token', 'early-token'].includes(refused)
  if (!isVague || failed?.subject === undefined) return reply
  return { ...reply, json: { error: reply.error, claim: failed.claim } }
}

/** Builds the denial for a token whose tenant claim differs from `expected`. */
export function denyWrongTenant({ tenantId: found, subject }: Grant, expected: string): Denied {
  return {
    refused: 'unknown-tenant',
    failed: { claim: 'piko.tenant_id', found, expected, subject },
  }
}

/**
 * Builds the denial for a share link token used in the wrong place, or for an ordinary token used
 * as a share link.
 */
export function denyMisusedShareLink({ link: found, subject }: Grant, expected: string): Denied {
  return { refused: 'invalid-token', failed: { claim: 'piko.link', found, expected, subject } }
}

/** Builds the denial for a token whose grant does not cover the endpoint. */
export function denyEndpoint(grant: Grant, scope: Scope, expected: string): Denied {
  const claim = `piko.${scope} or piko.endpoints`
  const failedClaim = { claim, found: grant[scope], expected, subject: grant.subject }
  return { refused: 'endpoint-not-permitted', failed: failedClaim }
}

/** Whether the response is the 401 for an invalid token, which well-behaved clients rarely get. */
export function isBadTokenResponse(response: object | undefined): boolean {
  return response !== undefined && BAD_TOKEN_MARKER in response
}
