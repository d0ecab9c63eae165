import { parseDuration } from '../../../std/duration.ts'
import { missingNode, type EndpointName, pageLimit, pageCursor } from '../../admin/api/members.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import {
  integer,
  list,
  mayBeEmpty,
  object,
  optional,
  text,
  time,
  type ValueOf,
  word,
} from '../../admin/api/schema.ts'
import { network, tunnel } from './tunnel-operations.ts'

const summary = {
  id: text('The name that requests ask for.'),
  tenant_id: text('Its tenant; empty outside of tenants.'),
  state: word('`online` with a tunnel to an active node.', ['online', 'gone']),
  tunnels: integer('Its tunnels on all active nodes.'),
  nodes: list('The active nodes that they lead to.', text('')),
  labels: optional(
    list('The labels of its agents, as `region=eu`; at most 32. Missing in 0.2.0.', text('')),
  ),
  network: optional(network),
  via: optional(text('For a network service: the endpoint of its network.')),
  first_seen: time('When the cluster first had a tunnel for it, as far as it remembers.'),
  online_since: time(
    'Since when it has tunnels, or had them last. Gaps of less than 10 s do not count.',
  ),
  gone_since: optional(time('Since when it has none.')),
}

const endpoint = object('Endpoint', 'A name that requests ask for.', summary)

const endpoints = object('Endpoints', 'Some of the endpoints of the cluster.', {
  endpoints: list('The endpoints.', endpoint),
  total: integer('How many endpoints match.'),
  next: optional(text('The `cursor` of the following endpoints; missing at the end.')),
})

const endpointDetail = object('EndpointDetail', 'An endpoint with its tunnels.', {
  ...summary,
  connected: list('Its tunnels.', tunnel),
  missing_nodes: list('Nodes that did not respond: their tunnels are missing.', missingNode),
})

export type EndpointDocument = ValueOf<typeof endpoint>
export type EndpointsDocument = ValueOf<typeof endpoints>
export type EndpointDetailDocument = ValueOf<typeof endpointDetail>

const STATES = ['online', 'gone', 'all'] as const
const ORDERS = ['name', 'tunnels', 'recent'] as const

/** Which endpoints are asked for. */
export interface EndpointSearch {
  readonly q?: string | undefined
  readonly tenant?: string | undefined
  readonly node?: string | undefined
  readonly state: (typeof STATES)[number]
  readonly sort: (typeof ORDERS)[number]
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface EndpointSource {
  search(search: EndpointSearch): Promise<EndpointsDocument>
  /** Undefined for an endpoint that has no tunnel and had none lately. */
  get(name: EndpointName): Promise<EndpointDetailDocument | undefined>
  /** Resolves with true when the endpoint is online, with false when `signal` ends before. */
  online(name: EndpointName, signal: AbortSignal): Promise<boolean>
}

const listEndpoints = operation({
  id: 'listEndpoints',
  method: 'GET',
  path: '/endpoints',
  scope: 'read',
  summary: 'The endpoints of the cluster: those that are online, and those that went.',
  query: {
    q: optional(mayBeEmpty(text('Part of the name or of a label (`region=eu`), in any case.'))),
    tenant: optional(mayBeEmpty(text('Only endpoints of this tenant.'))),
    node: optional(mayBeEmpty(text('Only endpoints with a tunnel to this node.'))),
    state: word('Only endpoints in this state.', STATES, 'online'),
    sort: word('`tunnels`: most tunnels first; `recent`: last come or gone first.', ORDERS, 'name'),
    limit: pageLimit,
    cursor: pageCursor,
  },
  response: endpoints,
  respond: async (source: EndpointSource, { query }) => source.search(query),
})

const WAIT_MAX_MS = 600_000

const getEndpoint = operation({
  id: 'getEndpoint',
  method: 'GET',
  path: '/endpoints/{id}',
  scope: 'read',
  summary: 'One endpoint with all of its tunnels.',
  description:
    'With `wait=online` the response comes when the endpoint has a tunnel, for scripts that ' +
    'start an agent; after `timeout` it is 504.',
  params: { id: text('The name of the endpoint.') },
  query: {
    tenant: mayBeEmpty(text('Its tenant.', { default: '' })),
    wait: optional(word('What to wait for.', ['online'])),
    timeout: mayBeEmpty(text('How long to wait, at most 10m.', { default: '30s' })),
  },
  response: endpointDetail,
  respond: async (source: EndpointSource, { params, query, signal }) => {
    const name = { ...params, tenant: query.tenant }
    if (query.wait !== undefined) {
      const timeoutMs = parseDuration(query.timeout)
      if (timeoutMs === undefined || timeoutMs > WAIT_MAX_MS) {
        return new ApiError(400, 'timeout must be a duration of at most 10m: 30s')
      }
      const ends = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)])
      if (!(await source.online(name, ends))) {
        return new ApiError(504, `${shownId(params.id)} is not online after ${query.timeout}`)
      }
    }
    const found = await source.get(name)
    const advice = 'GET /api/v1/endpoints lists those that are'
    return found ?? new ApiError(404, `${shownId(params.id)} is not connected; ${advice}`)
  },
})

function shownId(id: string): string {
  return `endpoint ${JSON.stringify(id.slice(0, 100))}`
}

export const ENDPOINT_OPERATIONS = [listEndpoints, getEndpoint] as const
