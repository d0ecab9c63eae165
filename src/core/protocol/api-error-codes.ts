/**
 * The `code` of each admin API error, with its HTTP status and meaning. Programs depend on these
 * codes, so never rename one or change its status.
 */
export const API_ERROR_CODES = {
  'invalid-request': [400, 'A parameter or the body is invalid. The message names the field.'],
  'missing-authorization': [401, 'The request has no token.'],
  'invalid-authorization': [401, 'The authorization header is not `Bearer <token>`.'],
  'invalid-token': [401, 'The token is malformed, is not valid yet, or has an untrusted signer.'],
  'expired-token': [401, 'The token has expired.'],
  'revoked-token': [401, 'The token has been revoked.'],
  'unmapped-token': [401, 'No mapping in `auth.issuers` matches the claims of the token.'],
  'unknown-tenant': [
    401,
    'The request or the token names a tenant that this port does not accept.',
  ],
  'login-required': [401, 'The port accepts only dashboard logins, and the request has none.'],
  'insufficient-scope': [403, 'The token or login does not permit this operation.'],
  'cross-origin': [403, 'A web page of another origin sent the request.'],
  'host-not-allowed': [403, 'The port has no `admin.auth`, and `Host` is not in `admin.hosts`.'],
  'local-only': [403, 'Without `admin.auth`, only direct loopback requests may do this.'],
  'not-found': [404, 'The object does not exist.'],
  'tenant-not-found': [404, 'The tenant does not exist.'],
  'unknown-operation': [404, 'The node has no operation at this path.'],
  'method-not-allowed': [405, 'The path has no operation with this method. See `Allow`.'],
  'already-exists': [409, 'The name is in use.'],
  'concurrent-change': [409, 'Another request changed the object at the same time. Retry.'],
  'defined-in-config': [409, 'The object comes from the config file, so the API cannot change it.'],
  'not-configured': [409, 'The operation needs a setting that the node does not have.'],
  'node-too-old': [409, 'A node in the cluster must be upgraded first.'],
  'limit-reached': [409, 'No more objects of this kind can be created now.'],
  'rule-shadowed': [409, 'The access rule would never apply, because an earlier rule covers it.'],
  conflict: [409, 'The current state of the object or cluster prevents the operation.'],
  'too-large': [413, 'The body or a stored object exceeds its size limit.'],
  'unsupported-media-type': [415, 'The body is not declared as `application/json`.'],
  'misdirected-request': [421, 'The request was forwarded to the wrong node.'],
  'internal-error': [500, "This is a bug. The node's log has the details."],
  'node-unreachable': [502, 'Another node that the operation needs did not respond.'],
  'ca-error': [502, 'The certificate authority rejected the request.'],
  unavailable: [503, 'The node cannot serve the request now. Retry, or use another node.'],
  'no-quorum': [503, 'The write needs a quorum of nodes, and was not applied.'],
  'not-confirmed': [503, 'The write may or may not have been applied. Check, then retry.'],
  'not-saved': [503, 'The write is in effect, but no node has saved it to disk yet.'],
  'clock-skew': [503, "The write depends on the time, and the node's clock is wrong."],
  timeout: [504, 'What the operation waited for did not happen in time.'],
  'storage-full': [507, 'The cluster stores the maximum number of records of this kind.'],
} as const satisfies Record<string, readonly [status: number, meaning: string]>

export type ApiErrorCode = keyof typeof API_ERROR_CODES
