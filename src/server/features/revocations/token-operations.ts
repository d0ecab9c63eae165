import { durable } from '../blocks/block-operations.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import { list, object, optional, text, time, type ValueOf } from '../../admin/api/schema.ts'

const revocation = object('Revocation', 'Tokens that no node accepts any more.', {
  id: text('Names the revocation: `sub:device-1`, or `acme/sub:device-1` for a tenant.'),
  since: time('Since when they are revoked. Tokens of a subject that were issued later are valid.'),
  expires_at: optional(time('When the revocation ends; missing without an end.')),
})

const revocations = object('Revocations', 'The revoked tokens.', {
  revocations: list('The revocations.', revocation),
})

const revoked = object('Revoked', 'The tokens are revoked.', {
  id: text('Names the revocation, to take it back.'),
  durable,
})

const restored = object('Restored', 'The tokens are valid again.', { durable })

const request = object('RevokeRequest', 'Which tokens: either `jti` or `sub`.', {
  jti: optional(text('The id of one token (claim `jti`).', { maxLength: 255 })),
  sub: optional(
    text('All tokens of this subject (claim `sub`) that were issued until now.', {
      maxLength: 255,
    }),
  ),
  tenant: optional(text('Only tokens of this tenant; by default of all.', { maxLength: 64 })),
  expires_at: optional(
    time('When the last of the tokens expires: the revocation is forgotten then.'),
  ),
})

export type RevocationDocument = ValueOf<typeof revocation>
export type RevocationsDocument = ValueOf<typeof revocations>
export type RevokedDocument = ValueOf<typeof revoked>
export type RestoredDocument = ValueOf<typeof restored>

export interface RevokeRequest {
  readonly claim: 'jti' | 'sub'
  readonly value: string
  readonly tenantId: string
  /** In milliseconds since 1970; undefined without an end. */
  readonly expiresAtMs: number | undefined
}

export interface TokenSource {
  readonly revocations: {
    list(): RevocationsDocument
    revoke(request: RevokeRequest): Promise<RevokedDocument | ApiError>
    /** Undefined for an unknown id. */
    restore(id: string): Promise<RestoredDocument | ApiError | undefined>
  }
}

const listRevocations = operation({
  id: 'listRevocations',
  method: 'GET',
  path: '/tokens/revocations',
  scope: 'read',
  summary: 'The revoked tokens.',
  response: revocations,
  respond: ({ revocations: source }: TokenSource) => source.list(),
})

const revokeTokens = operation({
  id: 'revokeTokens',
  method: 'POST',
  path: '/tokens/revoke',
  scope: 'write',
  summary: 'Revokes a token, or all tokens of a subject.',
  description:
    'Within 2 s all nodes refuse them at every port, and close the tunnels that were opened with ' +
    'them. Requests in flight of clients finish.',
  body: request,
  auditFields: ({ jti, sub, tenant }) => ({
    ...(jti !== undefined && { 'revoked-jti': jti }),
    ...(sub !== undefined && { 'revoked-sub': sub }),
    ...(tenant !== undefined && { 'revoked-tenant': tenant }),
  }),
  response: revoked,
  respond: async ({ revocations: source }: TokenSource, { body }) => {
    const { jti, sub, tenant: tenantId = '', expires_at: end } = body
    const value = jti ?? sub ?? ''
    if ((jti === undefined) === (sub === undefined) || value === '') {
      return new ApiError(400, 'the body needs either jti or sub')
    }
    const expiresAtMs = end === undefined ? undefined : Date.parse(end)
    if (expiresAtMs !== undefined && !(expiresAtMs > Date.now())) {
      return new ApiError(400, 'expires_at must be a time to come: such tokens have expired')
    }
    const claim = jti === undefined ? 'sub' : 'jti'
    return source.revoke({ claim, value, tenantId, expiresAtMs })
  },
})

const restoreTokens = operation({
  id: 'restoreTokens',
  method: 'DELETE',
  path: '/tokens/revocations/{id}',
  scope: 'write',
  summary: 'Takes back a revocation.',
  params: { id: text('The id of the revocation.') },
  response: restored,
  respond: async ({ revocations: source }: TokenSource, { params: { id } }) =>
    (await source.restore(id)) ??
    new ApiError(404, 'no such revocation; GET /api/v1/tokens/revocations lists all'),
})

export const TOKEN_OPERATIONS = [listRevocations, revokeTokens, restoreTokens] as const
