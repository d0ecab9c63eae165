import { formatKeyFingerprint, isKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { NO_POSTDATING } from '#io/auth/tokens/postdated-tokens.ts'
import { revocationKey } from '#io/auth/tokens/revoked-tokens.ts'
import {
  WRITE_RESULT_PROPERTIES,
  unknownTenantError,
  withWarning,
} from '../../admin/api/property-schemas.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { type ApiRequest, operation } from '../../admin/api/operation.ts'
import {
  integer,
  list,
  nonEmpty,
  object,
  optional,
  text,
  time,
  formatTimestamp,
  type InferValue,
} from '../../admin/api/schema.ts'
import { recordHandler } from '../../state/records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import { parseTime } from '#io/net/parse-time.ts'
import {
  checkTenantQuota,
  resolveTenant,
  unscopedTokenRequired,
} from '../../admin/api/scoped-access.ts'
import {
  chooseCutoff,
  gatherPostdating,
  issuedBeforeSchema,
  POSTDATED_TOKENS_CALL,
  parseIssuedBefore,
  REVOCATION,
} from '../../admin/api/token-cutoffs.ts'
import { createCallHandler } from '../../cluster/rpc/call.ts'
import { RevokedConnections } from './revoked-connections.ts'

const revocationSchema = object(
  'Revocation',
  'A revocation of one or more tokens, enforced by all nodes.',
  {
    id: text(
      'The revocation ID: `sub:device-1`, `jti:…` or `key:…`. Within a tenant: `acme/sub:…`. ' +
        '`acme/deleted` is the later cutoff of a deleted tenant.',
    ),
    since: time(
      'When the tokens were revoked, or a later cutoff for tokens dated in the future. Tokens ' +
        'issued to the subject after this time are valid.',
    ),
    expires_at: optional(time('When the revocation expires. Omitted if it never does.')),
  },
)

const revocationListSchema = object('Revocations', 'The revoked tokens.', {
  revocations: list('The revocations.', revocationSchema),
})

const revokeResultSchema = object('Revoked', 'The tokens are revoked.', {
  id: text('The revocation ID, which is needed to undo the revocation.'),
  tunnels: integer('The number of tunnels closed.'),
  tcp_connections: integer('The number of client TCP connections closed.'),
  websockets: integer('The number of client WebSockets and other upgraded connections closed.'),
  streams: integer('The number of streaming responses and uploads aborted.'),
  ...WRITE_RESULT_PROPERTIES,
})

const restoreResultSchema = object(
  'Restored',
  'The tokens are valid again.',
  WRITE_RESULT_PROPERTIES,
)

const request = object(
  'RevokeRequest',
  'The tokens to revoke. Set one of `jti`, `sub` and `key`.',
  {
    jti: optional(
      nonEmpty(text('The ID of a single token (its `jti` claim).', { maxLength: 255 })),
    ),
    sub: optional(
      nonEmpty(
        text(
          'The subject (`sub` claim), email address or name of a user. All tokens and sessions ' +
            'issued to that user so far are revoked. An account name revokes the tokens of ' +
            "that account, and its user's sessions.",
          {
            maxLength: 255,
          },
        ),
      ),
    ),
    key: optional(
      nonEmpty(
        text(
          'The fingerprint of a signing key, as in `GET /keys`. All tokens that the key has ' +
            'signed or will sign are revoked. Requires an admin token without scopes, signed ' +
            'by another key.',
          { maxLength: 255 },
        ),
      ),
    ),
    tenant: optional(
      nonEmpty(
        text("Revoke only this tenant's tokens. Defaults to all tenants.", { maxLength: 64 }),
      ),
    ),
    issued_before: issuedBeforeSchema,
    expires_at: optional(
      time(
        'When the revocation is deleted. Set this to the latest expiry time of the tokens ' +
          'being revoked.',
      ),
    ),
  },
)

export type RevocationDocument = InferValue<typeof revocationSchema>
export type RevocationsDocument = InferValue<typeof revocationListSchema>

type RevocationContext = Pick<
  NodeServices,
  'records' | 'table' | 'calls' | 'tenants' | 'events' | 'authentication'
> & {
  readonly connections: RevokedConnections
}

const listRevocations = operation({
  id: 'listRevocations',
  method: 'GET',
  path: '/tokens/revocations',
  scope: 'read',
  resource: 'token',
  confinedBy: 'handler',
  summary: 'Lists the token revocations.',
  response: revocationListSchema,
  respond: ({ records }: RevocationContext, { boundTenantId }) => ({
    revocations: records
      .list(REVOCATION)
      .filter(({ key }) => boundTenantId === undefined || key.startsWith(`${boundTenantId}/`))
      .map(({ key, value, expiresAtMs }) => ({
        id: key,
        since: formatTimestamp(value.sinceMs),
        expires_at: expiresAtMs === undefined ? undefined : formatTimestamp(expiresAtMs),
      })),
  }),
})

const revokeTokens = operation({
  id: 'revokeTokens',
  method: 'POST',
  path: '/tokens/revoke',
  scope: 'write',
  resource: 'token',
  confinedBy: 'handler',
  summary: 'Revokes a token, or all tokens of a subject or a signing key.',
  description:
    'Within 2 s, all nodes reject the tokens on every port. They also close every tunnel, ' +
    'TCP connection, WebSocket and streaming response that was opened with a revoked token.',
  body: request,
  auditFields: ({ jti, sub, key, tenant, issued_before: issuedBefore }) => ({
    ...(issuedBefore !== undefined && { 'issued-before': issuedBefore }),
    ...(key !== undefined && { 'revoked-key': key }),
    ...(jti !== undefined && { 'revoked-jti': jti }),
    ...(sub !== undefined && { 'revoked-sub': sub }),
    ...(tenant !== undefined && { 'revoked-tenant': tenant }),
  }),
  response: revokeResultSchema,
  respond: async (context: RevocationContext, apiRequest) => {
    const { body, isScoped, boundTenantId } = apiRequest
    const { records, tenants, events, authentication, connections } = context
    const { jti, sub, key, expires_at: expiresAt } = body
    const tenantId = resolveTenant({ boundTenantId }, body.tenant)
    if (tenantId instanceof ApiError) return tenantId
    // The write replaces any revocation of the same tokens, so an early expiry would lift that one.
    if (isScoped && expiresAt !== undefined)
      return unscopedTokenRequired('a revocation with expires_at')
    const value = jti ?? sub ?? key ?? ''
    if ([jti, sub, key].filter((each) => each !== undefined).length !== 1 || value === '') {
      return new ApiError(
        'invalid-request',
        'give exactly one of "jti" (a token ID), "sub" (a subject) and "key" (a key fingerprint)',
      )
    }
    if (sub === undefined && body.issued_before !== undefined)
      return new ApiError('invalid-request', 'issued_before applies only to "sub"; omit it')
    const issuedBeforeMs = parseIssuedBefore(body.issued_before)
    if (issuedBeforeMs instanceof ApiError) return issuedBeforeMs
    const keyError = key && checkKeyRevocation(context, apiRequest, { key, tenantId })
    if (keyError) return keyError
    const expiresAtMs = expiresAt === undefined ? undefined : parseTime(expiresAt)
    const { earliestMs, latestMs } = await records.getClusterTime()
    if (expiresAtMs !== undefined && !(expiresAtMs > earliestMs)) {
      return new ApiError(
        'invalid-request',
        'expires_at must be in the future; a token that has already expired needs no revocation',
      )
    }
    const claim = key === undefined ? (jti === undefined ? 'sub' : 'jti') : 'key'
    if (tenantId !== '' && tenants.get(tenantId) === undefined) return unknownTenantError(tenantId)
    const quotaError = checkTenantQuota({ boundTenantId }, 'revocations', () =>
      records.list(REVOCATION).map((record) => record.key.split('/')[0]),
    )
    if (quotaError !== undefined) return quotaError
    const id = revocationKey({ claim, value, tenantId })
    // An expired token is still accepted within the clock skew leeway, so extend the revocation by
    // that leeway.
    const recordExpiresAtMs = expiresAtMs && expiresAtMs + Math.ceil(authentication.leewayMs)
    const postdating = claim === 'sub' ? await gatherPostdating(context, id) : NO_POSTDATING
    // Repeating a revocation must not move its cutoff back.
    const minimumMs = Math.max(latestMs, records.get(REVOCATION, id)?.value.sinceMs ?? 0)
    const cutoff = chooseCutoff(postdating, { id, minimumMs, issuedBeforeMs })
    const writeResult = await records.put(
      REVOCATION,
      id,
      { sinceMs: cutoff.cutoffMs },
      recordExpiresAtMs,
    )
    events.emit({ type: 'token.revoked', subject: value, tenantId, data: { claim } })
    const { ended: closedCounts, missing: missingNodes } = await connections.countClusterWide(
      id,
      writeResult.missing_nodes ?? [],
    )
    return {
      id,
      ...closedCounts,
      ...withWarning(writeResult, cutoff.warning),
      ...(missingNodes.length > 0 && { missing_nodes: missingNodes }),
    }
  },
})

function checkKeyRevocation(
  { authentication }: RevocationContext,
  { isScoped, keyFingerprint }: Pick<ApiRequest, 'isScoped' | 'keyFingerprint'>,
  { key, tenantId }: { readonly key: string; readonly tenantId: string },
): ApiError | undefined {
  if (isScoped) return unscopedTokenRequired('revoking a key')
  if (!isKeyFingerprint(key)) {
    const hint = 'as "piko key list" shows it'
    return new ApiError('invalid-request', `a key fingerprint is 16 hexadecimal digits, ${hint}`)
  }
  if (tenantId === '' && keyFingerprint && formatKeyFingerprint(keyFingerprint) === key) {
    return new ApiError(
      'conflict',
      'this key signed your own token, so revoking it would lock you out; add another key to ' +
        'admin.auth, and use a token signed with that key',
    )
  }
  const enrollmentKeyIds = authentication.listEnrollmentKeyIds?.() ?? []
  if (tenantId !== '' && enrollmentKeyIds.some((id) => formatKeyFingerprint(id) === key)) {
    return new ApiError(
      'conflict',
      "this key signs the tokens of all tenants' enrolled agents; revoke it without a tenant",
    )
  }
  return undefined
}

const restoreTokens = operation({
  id: 'restoreTokens',
  method: 'DELETE',
  path: '/tokens/revocations/{id}',
  scope: 'write',
  resource: 'unscoped',
  summary: 'Undoes a revocation.',
  params: { id: text('The revocation ID.') },
  response: restoreResultSchema,
  respond: async ({ records }: RevocationContext, { params: { id } }) =>
    records.get(REVOCATION, id) === undefined
      ? new ApiError('not-found', 'no such revocation')
      : records.delete(REVOCATION, id),
})

/**
 * Lets operators revoke tokens through any node. Every node then rejects them and closes the
 * connections that were opened with them.
 */
export const revocations = defineFeature({
  operations: [listRevocations, revokeTokens, restoreTokens],
  build: (node) => {
    const { records, table, calls, tenants, events, authentication } = node
    const connections = new RevokedConnections(node)
    tenants.deleted.watchDeletions((tenantId, atMs) =>
      connections.onRevoked(authentication.revokedTokens.setTenantCutoff(tenantId, atMs)),
    )
    return {
      records,
      table,
      calls,
      tenants,
      events,
      authentication,
      connections,
      handlers: [
        connections.handler,
        createCallHandler(POSTDATED_TOKENS_CALL, (id) => authentication.postdatedTokens.find(id)),
      ],
      recordHandlers: [
        recordHandler(REVOCATION, (id, record) => {
          if (record === undefined) return authentication.revokedTokens.delete(id)
          const { value, expiresAtMs = Number.POSITIVE_INFINITY } = record
          authentication.revokedTokens.set(id, { issuedAtCutoffMs: value.sinceMs, expiresAtMs })
          return connections.onRevoked(id)
        }),
      ],
    }
  },
})
