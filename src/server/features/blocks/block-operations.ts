import { parseDuration } from '../../../std/duration.ts'
import type { EndpointName } from '../presence/endpoint-operations.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import { flag, list, object, optional, text, time, type ValueOf } from '../../admin/api/schema.ts'

/** Whether a change is on a disk, of the node that responds. */
export const durable = flag(
  'Whether it outlives a stop of all nodes: the node has a `state_dir`. All nodes have it anyway.',
)

const block = object('Block', 'An endpoint that no node serves for a while.', {
  endpoint_id: text('The endpoint.'),
  tenant_id: text('Its tenant; empty outside of tenants.'),
  since: time('Since when it is blocked.'),
  until: time('When the block ends.'),
  reason: optional(text('Why, in the words of the operator.')),
})

const blocked = object('Blocked', 'The endpoint is blocked.', {
  until: time('When the block ends.'),
  durable,
})

const blocks = object('Blocks', 'The blocked endpoints.', {
  blocks: list('The blocks.', block),
})

const unblocked = object('Unblocked', 'The endpoint is served again.', { durable })

export type BlockDocument = ValueOf<typeof block>
export type BlocksDocument = ValueOf<typeof blocks>
export type BlockedDocument = ValueOf<typeof blocked>
export type UnblockedDocument = ValueOf<typeof unblocked>

export interface BlockRequest {
  readonly durationMs: number
  readonly reason: string | undefined
}

export interface BlockSource {
  readonly blocks: {
    list(): BlocksDocument
    block(name: EndpointName, request: BlockRequest): Promise<BlockedDocument | ApiError>
    /** Undefined when the endpoint is not blocked. */
    unblock(name: EndpointName): Promise<UnblockedDocument | ApiError | undefined>
  }
}

const BLOCK_MAX_MS = 366 * 86_400_000

const params = { id: text('The name of the endpoint.', { maxLength: 255 }) }
const query = { tenant: text('Its tenant.', { default: '' }) }

const listBlocks = operation({
  id: 'listBlocks',
  method: 'GET',
  path: '/blocks',
  scope: 'read',
  summary: 'The blocked endpoints.',
  response: blocks,
  respond: ({ blocks: source }: BlockSource) => source.list(),
})

const blockEndpoint = operation({
  id: 'blockEndpoint',
  method: 'POST',
  path: '/endpoints/{id}/block',
  scope: 'write',
  summary: 'Takes an endpoint out of service for a while.',
  description:
    'Within 2 s all nodes close its tunnels, refuse its agents, which go on trying, and respond ' +
    '403 to its clients. It may be an endpoint that does not exist yet.',
  params,
  query,
  body: object('BlockRequest', 'For how long, and why.', {
    for: optional(text('For how long, at most a year; `1h` by default.')),
    reason: optional(text('For other operators.', { maxLength: 1_000 })),
  }),
  auditFields: ({ for: duration = '1h', reason }) => ({
    duration,
    ...(reason !== undefined && { 'block-reason': reason }),
  }),
  response: blocked,
  respond: async ({ blocks: source }: BlockSource, { params: { id }, query: { tenant }, body }) => {
    const durationMs = parseDuration(body.for ?? '1h')
    if (durationMs === undefined || durationMs <= 0 || durationMs > BLOCK_MAX_MS) {
      return new ApiError(400, 'for must be a duration above 0 of at most a year: 1h')
    }
    return source.block({ id, tenant }, { durationMs, reason: body.reason })
  },
})

const unblockEndpoint = operation({
  id: 'unblockEndpoint',
  method: 'DELETE',
  path: '/endpoints/{id}/block',
  scope: 'write',
  summary: 'Serves a blocked endpoint again.',
  description: 'Its agents are back within their next attempt to connect, at most 10 s.',
  params,
  query,
  response: unblocked,
  respond: async ({ blocks: source }: BlockSource, { params: { id }, query: { tenant } }) =>
    (await source.unblock({ id, tenant })) ??
    new ApiError(
      404,
      `endpoint ${JSON.stringify(id)} is not blocked; GET /api/v1/blocks lists all`,
    ),
})

export const BLOCK_OPERATIONS = [listBlocks, blockEndpoint, unblockEndpoint] as const
