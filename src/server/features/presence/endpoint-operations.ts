import { parseDuration } from '#std/duration.ts'
import { accessSummarySchema } from '../../admin/api/access-summary-schema.ts'
import {
  missingNodeSchema,
  type EndpointName,
  pageLimitSchema,
  pageCursorSchema,
} from '../../admin/api/property-schemas.ts'
import { ApiError, invalidDurationError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  integer,
  list,
  mayBeEmpty,
  object,
  optional,
  text,
  time,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'
import { networkSchema, tunnel } from './tunnel-operations.ts'

const endpointProperties = {
  id: text('The endpoint ID, which clients use to address the endpoint.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  state: stringEnum(
    '`online` if the endpoint has a tunnel to an active node, and `gone` if it is offline.',
    ['online', 'gone'],
  ),
  tunnels: integer('The number of tunnels across all active nodes.'),
  nodes: list('The active nodes that have a tunnel for the endpoint.', text('')),
  labels: optional(
    list("The labels of the endpoint's agents, such as `region=eu` (at most 32).", text('')),
  ),
  access: optional(accessSummarySchema),
  network: optional(networkSchema),
  via: optional(
    text(
      'The ID of the agent network through which this endpoint is reached. Only set for ' +
        'network services.',
    ),
  ),
  first_seen: time(
    'When the endpoint first came online, as far back as the cluster keeps history.',
  ),
  online_since: time('When the endpoint last came online. Outages shorter than 10 s are ignored.'),
  gone_since: optional(time('When the endpoint lost its last tunnel.')),
}

const endpointSchema = object(
  'Endpoint',
  'An endpoint: a name by which requests are routed to upstreams.',
  endpointProperties,
)

const endpointsSchema = object('Endpoints', "A page of the cluster's endpoints.", {
  endpoints: list('The endpoints.', endpointSchema),
  total: integer('The number of matching endpoints.'),
  next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
})

const endpointDetailSchema = object('EndpointDetail', 'An endpoint with its tunnels.', {
  ...endpointProperties,
  urls: list(
    "The endpoint's public URLs (at most 100), from `proxy.public_url`, tenant domains, " +
      '`proxy.hosts` and claimed hosts. A host may be a wildcard. The scheme and port are ' +
      'those of `proxy.public_url`, or the proxy port. Empty for a TCP endpoint.',
    text(''),
  ),
  connected: list("The endpoint's tunnels.", tunnel),
  missing_nodes: list('Nodes that did not respond. Their tunnels are missing.', missingNodeSchema),
})

export type EndpointDocument = InferValue<typeof endpointSchema>
export type EndpointsDocument = InferValue<typeof endpointsSchema>
export type EndpointDetailDocument = InferValue<typeof endpointDetailSchema>

const ENDPOINT_STATES = ['online', 'gone', 'all'] as const
const SORT_ORDERS = ['name', 'tunnels', 'recent'] as const

/** The filters and paging options of an endpoint search. */
export interface EndpointSearch {
  readonly q?: string | undefined
  readonly tenant?: string | undefined
  readonly node?: string | undefined
  readonly state: (typeof ENDPOINT_STATES)[number]
  readonly sort: (typeof SORT_ORDERS)[number]
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface EndpointLookup {
  search(search: EndpointSearch): Promise<EndpointsDocument>
  /** Returns undefined if the endpoint has no tunnel and has not had one recently. */
  get(name: EndpointName): Promise<EndpointDetailDocument | undefined>
  /** Resolves with true once the endpoint is online, or with false if `signal` aborts first. */
  waitUntilOnline(name: EndpointName, signal: AbortSignal): Promise<boolean>
}

const listEndpoints = operation({
  id: 'listEndpoints',
  method: 'GET',
  path: '/endpoints',
  scope: 'read',
  resource: 'endpoint',
  confinedBy: 'query',
  summary: "Lists the cluster's endpoints, including those that recently went offline.",
  query: {
    q: optional(
      mayBeEmpty(
        text(
          'A case-insensitive substring of the name or of a label. `region=eu` matches only ' +
            'that whole label.',
        ),
      ),
    ),
    tenant: optional(mayBeEmpty(text('Only endpoints of this tenant.'))),
    node: optional(mayBeEmpty(text('Only endpoints with a tunnel to this node.'))),
    state: stringEnum('Only endpoints in this state.', ENDPOINT_STATES, 'online'),
    sort: stringEnum(
      'The sort order. `tunnels`: most tunnels first; `recent`: most recent state change first.',
      SORT_ORDERS,
      'name',
    ),
    limit: pageLimitSchema,
    cursor: pageCursorSchema,
  },
  response: endpointsSchema,
  respond: async (view: EndpointLookup, { query }) => view.search(query),
})

const WAIT_MAX_MS = 600_000

const getEndpoint = operation({
  id: 'getEndpoint',
  method: 'GET',
  path: '/endpoints/{id}',
  scope: 'read',
  resource: 'endpoint',
  confinedBy: 'query',
  summary: 'Returns one endpoint with all of its tunnels.',
  description:
    'With `wait=online`, the response is delayed until the endpoint has a tunnel, which is ' +
    'useful in scripts that start an agent. Returns 504 after `timeout`.',
  params: { id: text('The endpoint ID.') },
  query: {
    tenant: mayBeEmpty(text("The endpoint's tenant.", { default: '' })),
    wait: optional(stringEnum('The endpoint state to wait for.', ['online'])),
    timeout: mayBeEmpty(text('How long to wait, at most 10m.', { default: '30s' })),
  },
  response: endpointDetailSchema,
  respond: async (view: EndpointLookup, { params, query, signal }) => {
    const name = { ...params, tenant: query.tenant }
    if (query.wait !== undefined) {
      const timeoutMs = parseDuration(query.timeout)
      if (timeoutMs === undefined || timeoutMs > WAIT_MAX_MS) {
        return invalidDurationError('timeout', 'of up to 10m')
      }
      const waitSignal = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)])
      if (!(await view.waitUntilOnline(name, waitSignal))) {
        return new ApiError(
          'timeout',
          `${describeEndpoint(params.id)} is not online after ${query.timeout}`,
        )
      }
    }
    const detail = await view.get(name)
    return detail ?? new ApiError('not-found', `${describeEndpoint(params.id)} is not connected`)
  },
})

function describeEndpoint(id: string): string {
  return `endpoint ${JSON.stringify(id.slice(0, 100))}`
}

export const ENDPOINT_OPERATIONS = [listEndpoints, getEndpoint] as const
