import {
  WEIGHT_MAX,
  PRIORITY_MAX,
  type ListenerShare,
  isWeight,
  isPriority,
} from '../../../protocol/listener-share.ts'
import { DAY_MS } from '../../../std/duration.ts'
import { shaped } from '../../../std/shape.ts'
import { WRITTEN } from '../../admin/api/members.ts'
import { operation, ApiError } from '../../admin/api/operation.ts'
import { text, list, integer, object, optional, time, timeText } from '../../admin/api/schema.ts'
import { defineRecordKind, recordHandler } from '../../records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'

/** The weight and priority that an operator set for a listener, under its id. */
const SHARE = defineRecordKind({
  name: 'share',
  parse: shaped({ sinceMs: 'integer', weight: 'integer?', priority: 'integer?' }),
  budget: 100_000,
})

/** Listeners have new ids after a restart, so that old records would add up for ever. */
const KEPT_MS = 365 * DAY_MS

const weight = integer('Its part of the requests, relative to the others; 0 for none.', {
  minimum: 0,
  maximum: WEIGHT_MAX,
})

const priority = integer('Listeners with a higher number are standbys.', {
  minimum: 1,
  maximum: PRIORITY_MAX,
})

const share = object('Share', 'What an operator set for a listener.', {
  listener_id: text('The listener.'),
  weight: optional(weight),
  priority: optional(priority),
  since: time('Since when it counts.'),
  until: time('When it ends.'),
})

type Source = Pick<NodeServices, 'records'>

const params = {
  id: text('The `listener_id` of a tunnel.', { pattern: '^[0-9a-f]{32}$' }),
}

const listShares = operation({
  id: 'listShares',
  method: 'GET',
  path: '/shares',
  scope: 'read',
  summary: 'The listeners whose shares operators set.',
  response: object('Shares', 'The listeners whose shares operators set.', {
    shares: list('The shares.', share),
  }),
  respond: ({ records }: Source) => ({
    shares: records.list(SHARE).map(({ key, value, expiresAtMs = 0 }) => {
      const times = { since: timeText(value.sinceMs), until: timeText(expiresAtMs) }
      return Object.assign({ listener_id: key }, shareOf(value), times)
    }),
  }),
})

const setListenerShare = operation({
  id: 'setListenerShare',
  method: 'PUT',
  path: '/listeners/{id}/share',
  scope: 'write',
  summary: 'Sets the weight or the priority of a listener.',
  description:
    'It overrides what the agent asks for, until the agent is restarted, at most for a year. ' +
    'With the weight 0 the listener gets no new requests; its sessions stay with it.',
  params,
  body: object('ShareRequest', 'At least one of both.', {
    weight: optional(weight),
    priority: optional(priority),
  }),
  auditFields: (body) => ({
    ...(body.weight !== undefined && { weight: String(body.weight) }),
    ...(body.priority !== undefined && { priority: String(body.priority) }),
  }),
  response: object('SetShare', 'The share counts.', { until: time('When it ends.'), ...WRITTEN }),
  respond: async ({ records }: Source, { params: { id }, body }) => {
    if (body.weight === undefined && body.priority === undefined) {
      return new ApiError(400, 'the body has neither a weight nor a priority')
    }
    const sinceMs = Date.now()
    const written = await records.put(SHARE, id, { sinceMs, ...body }, sinceMs + KEPT_MS)
    return { until: timeText(sinceMs + KEPT_MS), ...written }
  },
})

const clearListenerShare = operation({
  id: 'clearListenerShare',
  method: 'DELETE',
  path: '/listeners/{id}/share',
  scope: 'write',
  summary: 'Lets the agent decide about its weight and priority again.',
  params,
  response: object('ClearedShare', 'What the listener asks for counts again.', WRITTEN),
  respond: async ({ records }: Source, { params: { id } }) => {
    if (records.get(SHARE, id) !== undefined) return records.delete(SHARE, id)
    const advice = 'GET /api/v1/shares lists all'
    return new ApiError(404, `no share was set for ${JSON.stringify(id)}; ${advice}`)
  },
})

/** Operators set the weights and priorities of listeners on any node; each node enforces them. */
export const shares = defineFeature({
  operations: [listShares, setListenerShare, clearListenerShare],
  build: ({ records, notices }) => ({
    records,
    recordHandlers: [
      recordHandler(SHARE, (id, record) => notices.setShare(id, record && shareOf(record.value))),
    ],
  }),
})

/** Later releases may have other ranges. */
function shareOf(value: {
  readonly weight?: unknown
  readonly priority?: unknown
}): Partial<ListenerShare> {
  return {
    ...(isWeight(value.weight) && { weight: value.weight }),
    ...(isPriority(value.priority) && { priority: value.priority }),
  }
}
