import { revocationKey } from '../../../auth/revoked-tokens.ts'
import { shaped } from '../../../std/shape.ts'
import { WRITTEN, unknownTenant } from '../../admin/api/members.ts'
import { operation, ApiError } from '../../admin/api/operation.ts'
import {
  integer,
  list,
  nonEmpty,
  object,
  optional,
  text,
  time,
  timeText,
  type ValueOf,
} from '../../admin/api/schema.ts'
import { defineRecordKind, recordHandler } from '../../records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import { parseTime } from '../../admin/api/parse-time.ts'
import { RevokedConnections } from './revoked-connections.ts'

/** Tokens that were issued until `sinceMs` are refused; the key is that of `revocationKey`. */
const REVOCATION = defineRecordKind({
  name: 'revocation',
  parse: shaped({ sinceMs: 'integer' }),
  budget: 250_000,
  takesAccessAway: true,
})

const revocation = object('Revocation', 'Tokens that no node accepts any more.', {
  id: text('Names the revocation: `sub:device-1`, or `acme/sub:device-1` for a tenant.'),
  since: time('Since when they are revoked. Tokens of a subject that were issued later are valid.'),
  expires_at: optional(time('When the revocation ends; missing without an end.')),
})

const revocationList = object('Revocations', 'The revoked tokens.', {
  revocations: list('The revocations.', revocation),
})

const revoked = object('Revoked', 'The tokens are revoked.', {
  id: text('Names the revocation, to take it back.'),
  tunnels: integer('How many tunnels it has ended.'),
  tcp_connections: integer('How many TCP connections of clients it has ended.'),
  websockets: integer('How many WebSockets and other upgrades of clients it has ended.'),
  streams: integer('How many streamed responses and uploads of clients it has ended.'),
  ...WRITTEN,
})

const restored = object('Restored', 'The tokens are valid again.', WRITTEN)

const request = object('RevokeRequest', 'Which tokens: either `jti` or `sub`.', {
  jti: optional(nonEmpty(text('The id of one token (claim `jti`).', { maxLength: 255 }))),
  sub: optional(
    nonEmpty(
      text('All tokens and sessions of this subject (claim `sub`), address or name until now.', {
        maxLength: 255,
      }),
    ),
  ),
  tenant: optional(
    nonEmpty(text('Only tokens of this tenant; by default of all.', { maxLength: 64 })),
  ),
  expires_at: optional(
    time('When the last of the tokens expires: the revocation is forgotten then.'),
  ),
})

export type RevocationDocument = ValueOf<typeof revocation>
export type RevocationsDocument = ValueOf<typeof revocationList>

type Source = Pick<NodeServices, 'records' | 'tenants' | 'events' | 'authentication'> & {
  readonly connections: RevokedConnections
}

const listRevocations = operation({
  id: 'listRevocations',
  method: 'GET',
  path: '/tokens/revocations',
  scope: 'read',
  summary: 'The revoked tokens.',
  response: revocationList,
  respond: ({ records }: Source) => ({
    revocations: records.list(REVOCATION).map(({ key, value, expiresAtMs }) => ({
      id: key,
      since: timeText(value.sinceMs),
      expires_at: expiresAtMs === undefined ? undefined : timeText(expiresAtMs),
    })),
  }),
})

const revokeTokens = operation({
  id: 'revokeTokens',
  method: 'POST',
  path: '/tokens/revoke',
  scope: 'write',
  summary: 'Revokes a token, or all tokens of a subject.',
  description:
    'Within 2 s all nodes refuse them at every port, and end the tunnels, TCP connections, ' +
    'WebSockets and streamed responses that were opened with them.',
  body: request,
  auditFields: ({ jti, sub, tenant }) => ({
    ...(jti !== undefined && { 'revoked-jti': jti }),
    ...(sub !== undefined && { 'revoked-sub': sub }),
    ...(tenant !== undefined && { 'revoked-tenant': tenant }),
  }),
  response: revoked,
  respond: async (source: Source, { body }) => {
    const { records, tenants, events, authentication, connections } = source
    const { jti, sub, tenant: tenantId = '', expires_at: end } = body
    const value = jti ?? sub ?? ''
    if ((jti === undefined) === (sub === undefined) || value === '') {
      return new ApiError(400, 'the body needs either jti or sub')
    }
    const expiresAtMs = end === undefined ? undefined : parseTime(end)
    const { earliestMs, latestMs } = await records.time()
    if (expiresAtMs !== undefined && !(expiresAtMs > earliestMs)) {
      return new ApiError(400, 'expires_at must be a time to come: such tokens have expired')
    }
    const claim = jti === undefined ? 'sub' : 'jti'
    if (tenantId !== '' && tenants.get(tenantId) === undefined) return unknownTenant(tenantId)
    const id = revocationKey({ claim, value, tenantId })
    // An expired token is valid for the leeway, so its revocation has to last for that, too.
    const untilMs = expiresAtMs && expiresAtMs + Math.ceil(authentication.leewayMs)
    const written = await records.put(REVOCATION, id, { sinceMs: latestMs }, untilMs)
    events.emit({ type: 'token.revoked', subject: value, tenantId, data: { claim } })
    const { ended, missing } = await connections.ofCluster(id, written.missing_nodes ?? [])
    return { id, ...ended, ...written, ...(missing.length > 0 && { missing_nodes: missing }) }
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
  respond: async ({ records }: Source, { params: { id } }) =>
    records.get(REVOCATION, id) === undefined
      ? new ApiError(404, 'no such revocation; GET /api/v1/tokens/revocations lists all')
      : records.delete(REVOCATION, id),
})

/** Operators revoke tokens on any node; each node then refuses them, and ends what they opened. */
export const revocations = defineFeature({
  operations: [listRevocations, revokeTokens, restoreTokens],
  build: (node) => {
    const { records, tenants, events, authentication } = node
    const connections = new RevokedConnections(node)
    return {
      records,
      tenants,
      events,
      authentication,
      connections,
      handlers: [connections.handler],
      recordHandlers: [
        recordHandler(REVOCATION, (id, record) => {
          if (record === undefined) return authentication.revoked.delete(id)
          const { value, expiresAtMs = Number.POSITIVE_INFINITY } = record
          authentication.revoked.set(id, { issuedUntilMs: value.sinceMs, expiresAtMs })
          return connections.revoked(id)
        }),
      ],
    }
  },
})
