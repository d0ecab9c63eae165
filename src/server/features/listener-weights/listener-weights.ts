import {
  WEIGHT_MAX,
  PRIORITY_MAX,
  type ListenerBalancingOptions,
  isWeight,
  isPriority,
} from '#core/protocol/listener-balancing.ts'
import { DAY_MS } from '#std/duration.ts'
import { shapeValidator } from '#std/shape.ts'
import { WRITE_RESULT_PROPERTIES } from '../../admin/api/property-schemas.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  text,
  list,
  integer,
  object,
  optional,
  time,
  formatTimestamp,
} from '../../admin/api/schema.ts'
import { defineRecordKind, recordHandler } from '../../state/records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'

/**
 * An operator's override of a listener's load-balancing weight and priority, keyed by listener ID.
 */
const WEIGHT_OVERRIDE = defineRecordKind({
  name: 'share',
  isTransient: true,
  auditedFields: ['weight', 'priority'],
  parse: shapeValidator({ sinceMs: 'integer', weight: 'integer?', priority: 'integer?' }),
  budget: 100_000,
})

/**
 * The TTL of an override. Listeners get new IDs when they restart, so old records would otherwise
 * accumulate forever.
 */
const OVERRIDE_TTL_MS = 365 * DAY_MS

const weightSchema = integer(
  "The load-balancing weight, relative to the endpoint's other listeners. A listener with " +
    'weight 0 gets no new requests.',
  {
    minimum: 0,
    maximum: WEIGHT_MAX,
  },
)

const prioritySchema = integer(
  'The failover priority. Lower numbers are preferred; listeners with higher numbers are ' +
    'standbys.',
  {
    minimum: 1,
    maximum: PRIORITY_MAX,
  },
)

const overrideSchema = object(
  'Share',
  "An operator's override of a listener's weight or priority.",
  {
    listener_id: text('The listener ID.'),
    weight: optional(weightSchema),
    priority: optional(prioritySchema),
    since: time('When the override was set.'),
    until: time('When the override expires.'),
  },
)

type OverrideServices = Pick<NodeServices, 'records'>

const params = {
  id: text('The `listener_id` of a tunnel.', { pattern: '^[0-9a-f]{32}$' }),
}

const listShares = operation({
  id: 'listShares',
  method: 'GET',
  path: '/shares',
  scope: 'read',
  resource: 'listener',
  summary: 'Lists the weight and priority overrides of listeners.',
  response: object('Shares', 'The weight and priority overrides.', {
    shares: list('The overrides.', overrideSchema),
  }),
  respond: ({ records }: OverrideServices) => ({
    shares: records.list(WEIGHT_OVERRIDE).map(({ key, value, expiresAtMs = 0 }) => {
      const timestamps = {
        since: formatTimestamp(value.sinceMs),
        until: formatTimestamp(expiresAtMs),
      }
      return Object.assign({ listener_id: key }, toWeightAndPriority(value), timestamps)
    }),
  }),
})

const setListenerShare = operation({
  id: 'setListenerShare',
  method: 'PUT',
  path: '/listeners/{id}/share',
  scope: 'write',
  resource: 'listener',
  summary: 'Sets the weight or the priority of a listener.',
  description:
    "Overrides the values in the agent's configuration. The override lasts until the agent " +
    'restarts, or for one year at most. A listener with weight 0 gets no new requests but ' +
    'keeps its sticky sessions.',
  params,
  body: object('ShareRequest', 'The override. At least one property is required.', {
    weight: optional(weightSchema),
    priority: optional(prioritySchema),
  }),
  auditFields: (body) => ({
    ...(body.weight !== undefined && { weight: String(body.weight) }),
    ...(body.priority !== undefined && { priority: String(body.priority) }),
  }),
  response: object('SetShare', 'The override is in effect.', {
    until: time('When the override expires.'),
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async ({ records }: OverrideServices, { params: { id }, body }) => {
    if (body.weight === undefined && body.priority === undefined) {
      return new ApiError('invalid-request', 'nothing to change: give a weight, a priority or both')
    }
    const sinceMs = Date.now()
    const writeResult = await records.put(
      WEIGHT_OVERRIDE,
      id,
      { sinceMs, ...body },
      sinceMs + OVERRIDE_TTL_MS,
    )
    return { until: formatTimestamp(sinceMs + OVERRIDE_TTL_MS), ...writeResult }
  },
})

const clearListenerShare = operation({
  id: 'clearListenerShare',
  method: 'DELETE',
  path: '/listeners/{id}/share',
  scope: 'write',
  resource: 'listener',
  summary: "Removes the override of a listener's weight and priority.",
  params,
  response: object(
    'ClearedShare',
    "The override is removed, and the listener's configured values apply again.",
    WRITE_RESULT_PROPERTIES,
  ),
  respond: async ({ records }: OverrideServices, { params: { id } }) => {
    if (records.get(WEIGHT_OVERRIDE, id) !== undefined) return records.delete(WEIGHT_OVERRIDE, id)
    return new ApiError(
      'not-found',
      `no weight or priority override is set for the listener ${JSON.stringify(id)}`,
    )
  },
})

/**
 * Lets operators override listener weights and priorities through any node. Every node enforces
 * them.
 */
export const shares = defineFeature({
  operations: [listShares, setListenerShare, clearListenerShare],
  build: ({ records, listenerAdvertiser }) => ({
    records,
    recordHandlers: [
      recordHandler(WEIGHT_OVERRIDE, (id, record) =>
        listenerAdvertiser.setOverride(id, record && toWeightAndPriority(record.value)),
      ),
    ],
  }),
})

/**
 * Extracts the weight and priority from a record. Ignores out-of-range values, which a newer
 * release may have written.
 */
function toWeightAndPriority(value: {
  readonly weight?: unknown
  readonly priority?: unknown
}): Partial<ListenerBalancingOptions> {
  return {
    ...(isWeight(value.weight) && { weight: value.weight }),
    ...(isPriority(value.priority) && { priority: value.priority }),
  }
}
