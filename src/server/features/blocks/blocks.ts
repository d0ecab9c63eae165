import { asRouteKey } from '#core/routing-table/route-key.ts'
import { parseDuration, DAY_MS } from '#std/duration.ts'
import { shapeValidator } from '#std/shape.ts'
import {
  WRITE_RESULT_PROPERTIES,
  ENDPOINT_PARAMETERS,
  validateEndpoint,
} from '../../admin/api/property-schemas.ts'
import { ApiError, invalidDurationError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  text,
  time,
  formatTimestamp,
  type InferValue,
} from '../../admin/api/schema.ts'
import { checkTenantQuota, keepAccessible } from '../../admin/api/scoped-access.ts'
import type { RequestFilter } from '../../ingress/access/request-filter.ts'
import { defineRecordKind, recordHandler } from '../../state/records/record-kind.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { type NodeServices, defineFeature } from '../feature.ts'

/** An endpoint that an operator has taken out of service, keyed by route key. */
const BLOCK = defineRecordKind({
  name: 'block',
  auditedFields: ['reason'],
  parse: shapeValidator({ sinceMs: 'integer', reason: 'text?' }),
  budget: 250_000,
  revokesAccess: true,
  outlivesTenant: (key, tenantId) => splitRouteKey(asRouteKey(key)).tenantId === tenantId,
})

const BLOCK_DURATION_MS_MAX = 366 * DAY_MS

const blockSchema = object(
  'Block',
  'A temporary block that stops all nodes from serving an endpoint.',
  {
    endpoint_id: text('The endpoint ID.'),
    tenant_id: text("The endpoint's tenant; empty if it has none."),
    since: time('When the block started.'),
    until: time('When the block expires.'),
    reason: optional(text('The reason given by the operator.')),
  },
)

const blockResultSchema = object('Blocked', 'The result of blocking an endpoint.', {
  until: time('When the block expires.'),
  ...WRITE_RESULT_PROPERTIES,
})

const blockListSchema = object('Blocks', 'The blocked endpoints.', {
  blocks: list('The blocks.', blockSchema),
})

export type BlockDocument = InferValue<typeof blockSchema>
export type BlockedDocument = InferValue<typeof blockResultSchema>
export type BlocksDocument = InferValue<typeof blockListSchema>

type BlockServices = Pick<NodeServices, 'records' | 'tenants'>

const listBlocks = operation({
  id: 'listBlocks',
  method: 'GET',
  path: '/blocks',
  scope: 'read',
  resource: 'endpoint',
  confinedBy: 'handler',
  summary: 'Lists the blocked endpoints.',
  response: blockListSchema,
  respond: ({ records }: BlockServices, request) => {
    const documents = records
      .list(BLOCK)
      .map(({ key, value: { sinceMs, reason }, expiresAtMs = 0 }) => {
        const { endpointId, tenantId } = splitRouteKey(asRouteKey(key))
        const [since, until] = [formatTimestamp(sinceMs), formatTimestamp(expiresAtMs)]
        return { endpoint_id: endpointId, tenant_id: tenantId, since, until, reason }
      })
    return { blocks: keepAccessible(request, documents) }
  },
})

const blockEndpoint = operation({
  id: 'blockEndpoint',
  method: 'POST',
  path: '/endpoints/{id}/block',
  scope: 'write',
  resource: 'endpoint',
  confinedBy: 'query',
  summary: 'Temporarily takes an endpoint out of service.',
  description:
    "Within 2 s, all nodes close the endpoint's tunnels and start responding to its clients " +
    "with 403. The endpoint's agents are rejected, but keep retrying. The endpoint does not " +
    'have to exist yet.',
  ...ENDPOINT_PARAMETERS,
  body: object('BlockRequest', 'The duration of the block and the reason for it.', {
    for: optional(
      nonEmpty(text('How long to block the endpoint, at most a year. Defaults to `1h`.')),
    ),
    reason: optional(mayBeEmpty(text('A note for other operators.', { maxLength: 1_000 }))),
  }),
  auditFields: ({ for: duration = '1h', reason }) => ({
    duration,
    ...(reason !== undefined && { 'block-reason': reason }),
  }),
  response: blockResultSchema,
  respond: async (
    { records, tenants }: BlockServices,
    { params: { id }, query: { tenant }, body, ...caller },
  ) => {
    const durationMs = parseDuration(body.for ?? '1h')
    if (durationMs === undefined || durationMs <= 0 || durationMs > BLOCK_DURATION_MS_MAX) {
      return invalidDurationError('for', 'above 0 and up to a year')
    }
    const error =
      validateEndpoint(tenants, tenant, id) ??
      checkTenantQuota(caller, 'blocks', () =>
        records.list(BLOCK).map(({ key }) => splitRouteKey(asRouteKey(key)).tenantId),
      )
    if (error !== undefined) return error
    const { earliestMs, latestMs } = await records.getClusterTime()
    const value = { sinceMs: earliestMs, reason: body.reason }
    const expiresAtMs = Math.ceil(latestMs + durationMs)
    const writeResult = await records.put(BLOCK, tenants.toRouteKey(tenant, id), value, expiresAtMs)
    return { until: formatTimestamp(expiresAtMs), ...writeResult }
  },
})

const unblockEndpoint = operation({
  id: 'unblockEndpoint',
  method: 'DELETE',
  path: '/endpoints/{id}/block',
  scope: 'write',
  resource: 'endpoint',
  confinedBy: 'query',
  summary: 'Unblocks an endpoint.',
  description: "The endpoint's agents reconnect on their next retry, within 10 s.",
  ...ENDPOINT_PARAMETERS,
  response: object('Unblocked', 'The endpoint is no longer blocked.', WRITE_RESULT_PROPERTIES),
  respond: async ({ records, tenants }: BlockServices, { params: { id }, query: { tenant } }) => {
    const routeKey = tenants.toRouteKey(tenant, id)
    if (records.get(BLOCK, routeKey) !== undefined) return records.delete(BLOCK, routeKey)
    return new ApiError('not-found', `endpoint ${JSON.stringify(id)} is not blocked`)
  },
})

/**
 * Lets operators block an endpoint through any node. Every node then rejects the endpoint's
 * requests and listeners.
 */
export const blocks = defineFeature({
  operations: [listBlocks, blockEndpoint, unblockEndpoint],
  build: ({ records, tenants, policies, closeRejectedTunnels }) => ({
    records,
    tenants,
    recordHandlers: [
      recordHandler(BLOCK, (routeKey, record) => {
        policies.invalidate(asRouteKey(routeKey))
        if (record !== undefined) closeRejectedTunnels()
      }),
    ],
    filterFor: (routeKey) => {
      const record = records.get(BLOCK, routeKey)
      return record && createBlockFilter(record.expiresAtMs ?? Number.POSITIVE_INFINITY)
    },
  }),
})

const BLOCKED_REPLY = { status: 403, error: 'endpoint is blocked', kind: 'request' } as const

/**
 * The response to a blocked endpoint's listeners. Agents retry after a 503, so they reconnect soon
 * after the block expires.
 */
const BLOCKED_LISTENER_REPLY = { ...BLOCKED_REPLY, status: 503 } as const

/** Returns a filter that rejects requests and listeners until `expiresAtMs` (Unix time in ms). */
export function createBlockFilter(expiresAtMs: number): RequestFilter {
  const expiresAt = Number.isFinite(expiresAtMs) ? new Date(expiresAtMs).toJSON() : undefined
  const json = { error: BLOCKED_REPLY.error, expires_at: expiresAt }
  return {
    isBlocked: () => Date.now() < expiresAtMs,
    request: () => (Date.now() < expiresAtMs ? BLOCKED_REPLY : undefined),
    listener: () => (Date.now() < expiresAtMs ? { ...BLOCKED_LISTENER_REPLY, json } : undefined),
  }
}
