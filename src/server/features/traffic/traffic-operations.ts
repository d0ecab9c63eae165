import { missingNodeSchema } from '../../admin/api/property-schemas.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  stringEnum,
  flag,
  integer,
  list,
  mayBeEmpty,
  number,
  object,
  optional,
  dictionary,
  text,
  time,
  type InferValue,
} from '../../admin/api/schema.ts'
import { outsideTenant, type TenantBinding } from '../../admin/api/scoped-access.ts'
import { REQUEST_OUTCOMES } from '../../proxy/request-outcome.ts'

export const WINDOW_MINUTES_MAX = 15

const outcomeSchema = stringEnum('How the request ended.', REQUEST_OUTCOMES)

const outcomesSchema = dictionary(
  'The number of completed requests and opened connections, by outcome: ' +
    `\`${REQUEST_OUTCOMES.join('`, `')}\`. Zeros are omitted.`,
  integer(''),
)

const statusesSchema = dictionary(
  'The number of complete responses from services, by status class such as `5xx`.',
  integer(''),
)

const pointSchema = object('TrafficPoint', 'The traffic in one 10-second interval.', {
  time: time('The start of the interval.'),
  requests: integer('The number of completed requests.'),
  errors: integer('The number of requests that did not get a complete response from a service.'),
  statuses: statusesSchema,
  outcomes: outcomesSchema,
  p50_ms: optional(number('The median latency. Omitted if there were no requests.')),
  p99_ms: optional(number('The 99th percentile latency.')),
  retries: integer('The number of requests retried on another upstream. Not tracked per endpoint.'),
  limited: integer('The number of times that a limit was exceeded. Not tracked per endpoint.'),
})

const failingEndpointSchema = object('FailingEndpoint', 'An endpoint with failed requests.', {
  endpoint_id: text('The endpoint ID.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  requests: integer(
    'The number of requests to the endpoint in the last minute. Nodes on which none of these ' +
      'requests failed are not counted.',
  ),
  errors: dictionary('The number of errors, by reason.', integer('')),
  statuses: statusesSchema,
})

const healthSchema = object('EndpointHealth', "An endpoint's health in the last 15 minutes.", {
  endpoint_id: text('The endpoint ID.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  requests: integer('The number of completed requests and opened connections.'),
  errors: integer(
    'The sum of the outcomes `service_error`, `service_unreachable`, `no_agent` and `overloaded`.',
  ),
  outcomes: outcomesSchema,
  failing: flag(
    'True if the last three requests were errors, or if the last one was and errors are at ' +
      'least as frequent as successes. Denied, rate-limited and cancelled requests are ignored. ' +
      'False once an agent connects, if the last error was `no_agent`.',
  ),
  stopped_share: optional(
    flag('True for an offline share of `piko http` or `piko tcp`, which is never `failing`.'),
  ),
  share_error: optional(
    flag("True if `last_error` comes from a share's service or machine, and not from Piko."),
  ),
  last_error: optional(
    object('EndpointError', 'The most recent error.', {
      time: time('When the request ended.'),
      status: integer('The HTTP status, or its equivalent for a TCP connection.'),
      outcome: optional(outcomeSchema),
      reason: text(
        'The most specific known cause. Callers who may not watch requests get only the ' +
          'category, such as `service unreachable`.',
      ),
    }),
  ),
})

const reasonSchema = object('OutcomeReason', 'Requests that did not succeed for one reason.', {
  outcome: outcomeSchema,
  reason: text(
    'The most specific known cause. Callers who may not watch requests get only the category.',
  ),
  count: integer('The number of requests.'),
})

const trafficSchema = object('Traffic', 'The traffic in the requested window, on all nodes.', {
  points: list('One data point per 10-second interval, oldest first, with no gaps.', pointSchema),
  outcomes: outcomesSchema,
  reasons: list(
    'Why requests did not succeed, most frequent first. Each outcome has up to 10 reasons, ' +
      'and the rest of its requests appear as `other reasons`.',
    reasonSchema,
  ),
  health: optional(healthSchema),
  errors: dictionary(
    'The number of errors in the data points, by reason. The reasons are the same as in ' +
      'the metrics.',
    integer(''),
  ),
  statuses: statusesSchema,
  failing: list(
    'The 20 endpoints with the most errors and 5xx responses in the last minute, not ' +
      'counting `refused`. Empty when filtering by endpoint.',
    failingEndpointSchema,
  ),
  history_since: optional(
    time('When the oldest running node started, if in the window. Earlier traffic is unknown.'),
  ),
  missing_history: list(
    'Nodes that stopped, restarted or became unreachable during the window, oldest first. ' +
      'Their earlier traffic is not counted.',
    object('MissingHistory', 'A node whose earlier traffic is missing.', {
      node_id: text('The node ID.'),
      until: time('When the other nodes noticed that the node was gone.'),
    }),
  ),
  missing_nodes: list('Nodes that did not respond. Their traffic is missing.', missingNodeSchema),
})

const endpointTrafficSchema = object(
  'EndpointTraffic',
  "Each endpoint's traffic in the last minute.",
  {
    endpoints: list(
      'The 1,000 busiest endpoints.',
      object('EndpointMinute', "An endpoint's requests in the last minute.", {
        endpoint_id: text('The endpoint ID.'),
        tenant_id: text("The endpoint's tenant; empty if it has none."),
        requests: integer('The number of completed requests.'),
        errors: dictionary('The number of errors, by reason.', integer('')),
        statuses: statusesSchema,
      }),
    ),
    health: list(
      'Up to 1,000 endpoints with recent requests. Failing endpoints come first.',
      healthSchema,
    ),
    missing_nodes: list('Nodes that did not respond. Their traffic is missing.', missingNodeSchema),
  },
)

export type ReasonDocument = InferValue<typeof reasonSchema>
export type EndpointHealthDocument = InferValue<typeof healthSchema>
export type EndpointTrafficDocument = InferValue<typeof endpointTrafficSchema>
export type TrafficPointDocument = InferValue<typeof pointSchema>
export type TrafficDocument = InferValue<typeof trafficSchema>

export interface TrafficSearch {
  readonly endpoint?: string | undefined
  readonly tenant: string
  readonly minutes?: number | undefined
  readonly node?: string | undefined
}

export interface TrafficReader {
  read(search: TrafficSearch, canReadPrivate: boolean): Promise<TrafficDocument>
  readByEndpoint(
    caller: TenantBinding & { readonly canReadPrivate: boolean },
  ): Promise<EndpointTrafficDocument>
}

const getTraffic = operation({
  id: 'getTraffic',
  method: 'GET',
  path: '/traffic',
  scope: 'read',
  resource: 'endpoint',
  confinedBy: 'handler',
  summary: 'Returns the requests, outcomes and latency of the last 15 minutes.',
  description:
    'Each data point covers the requests that completed in a 10-second interval, and appears ' +
    'one second after the interval ends. `outcomes`, `reasons` and `health` also include ' +
    'the interval in progress. `health` is present when filtering by an endpoint that had ' +
    'requests, and always covers 15 minutes.',
  query: {
    endpoint: optional(mayBeEmpty(text('Only the traffic of this endpoint.'))),
    tenant: mayBeEmpty(text("The endpoint's tenant.", { default: '' })),
    node: optional(mayBeEmpty(text('Only requests that clients sent to this node.'))),
    minutes: integer('The length of the window.', {
      minimum: 1,
      maximum: WINDOW_MINUTES_MAX,
      default: WINDOW_MINUTES_MAX,
    }),
  },
  response: trafficSchema,
  respond: async (view: TrafficReader, { query, canReadPrivate, boundTenantId }) =>
    boundTenantId !== undefined && query.endpoint === undefined
      ? outsideTenant(
          boundTenantId,
          'traffic is totalled only per endpoint or cluster; name an endpoint',
        )
      : view.read(query, canReadPrivate),
})

const getEndpointTraffic = operation({
  id: 'getEndpointTraffic',
  method: 'GET',
  path: '/traffic/endpoints',
  scope: 'read',
  resource: 'endpoint',
  confinedBy: 'handler',
  summary: "Returns each endpoint's requests and errors in the last minute, and its health.",
  response: endpointTrafficSchema,
  respond: async (view: TrafficReader, request) => view.readByEndpoint(request),
})

export const TRAFFIC_OPERATIONS = [getTraffic, getEndpointTraffic] as const
