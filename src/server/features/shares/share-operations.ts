import { PRIORITY_MAX, WEIGHT_MAX } from '../../../announcement/listener-share.ts'
import { durable } from '../blocks/block-operations.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import {
  integer,
  list,
  object,
  optional,
  text,
  time,
  type ValueOf,
} from '../../admin/api/schema.ts'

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

const shares = object('Shares', 'The listeners whose shares operators set.', {
  shares: list('The shares.', share),
})

const setShare = object('SetShare', 'The share counts.', {
  until: time('When it ends.'),
  durable,
})

const clearedShare = object('ClearedShare', 'What the listener asks for counts again.', { durable })

export type ShareDocument = ValueOf<typeof share>
export type SharesDocument = ValueOf<typeof shares>
export type SetShareDocument = ValueOf<typeof setShare>
export type ClearedShareDocument = ValueOf<typeof clearedShare>

export interface ShareRequest {
  readonly weight?: number | undefined
  readonly priority?: number | undefined
}

export interface ShareSource {
  readonly shares: {
    list(): SharesDocument
    set(listenerId: string, request: ShareRequest): Promise<SetShareDocument | ApiError>
    /** Undefined when nothing was set for the listener. */
    clear(listenerId: string): Promise<ClearedShareDocument | ApiError | undefined>
  }
}

const params = {
  id: text('The `listener_id` of a tunnel.', { pattern: '^[0-9a-f]{32}$' }),
}

const listShares = operation({
  id: 'listShares',
  method: 'GET',
  path: '/shares',
  scope: 'read',
  summary: 'The listeners whose shares operators set.',
  response: shares,
  respond: ({ shares: source }: ShareSource) => source.list(),
})

const setListenerShare = operation({
  id: 'setListenerShare',
  method: 'PUT',
  path: '/listeners/{id}/share',
  scope: 'write',
  summary: 'Sets the weight or the priority of a listener.',
  description:
    'It goes before what the agent asks for, until the agent is restarted, at most for a year. ' +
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
  response: setShare,
  respond: async ({ shares: source }: ShareSource, { params: { id }, body }) => {
    if (body.weight === undefined && body.priority === undefined) {
      return new ApiError(400, 'the body has neither a weight nor a priority')
    }
    return source.set(id, body)
  },
})

const clearListenerShare = operation({
  id: 'clearListenerShare',
  method: 'DELETE',
  path: '/listeners/{id}/share',
  scope: 'write',
  summary: 'Lets the agent decide about its weight and priority again.',
  params,
  response: clearedShare,
  respond: async ({ shares: source }: ShareSource, { params: { id } }) =>
    (await source.clear(id)) ??
    new ApiError(404, `no share was set for ${JSON.stringify(id)}; GET /api/v1/shares lists all`),
})

export const SHARE_OPERATIONS = [listShares, setListenerShare, clearListenerShare] as const
