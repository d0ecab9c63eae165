import type { EventStream } from '../../admin/api/event-stream.ts'
import { missingNodeSchema } from '../../admin/api/property-schemas.ts'
import { eventOperation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  number,
  object,
  optional,
  dictionary,
  stringEnum,
  text,
  time,
  type InferValue,
} from '../../admin/api/schema.ts'
import { REQUEST_OUTCOMES } from '../../proxy/request-outcome.ts'

const headers = dictionary(
  'A subset of the headers. Values that look like credentials are `[redacted]`.',
  list('', text('')),
)

/** The properties shared by all request schemas. */
export const requestProperties = {
  time: time('When the request completed.'),
  node_id: text('The node that the client was connected to.'),
  endpoint_id: optional(text('The requested endpoint.')),
  tenant_id: optional(text("The endpoint's tenant, if it has one.")),
  client: optional(text('The client IP address.')),
  method: text('The HTTP method.'),
  host: text('The `Host` header.'),
  path: text('The request path. The query string is omitted because it may contain secrets.'),
  protocol: text('`HTTP/1.0`, `HTTP/1.1`, `HTTP/2.0`, `TCP` or `TLS`.'),
  status: integer(
    'The response status, or 499 if the client disconnected first. An established TCP or ' +
      'TLS connection has 101.',
  ),
  outcome: optional(stringEnum('How the request ended.', REQUEST_OUTCOMES)),
  duration_ms: number('The request duration, in milliseconds.'),
  request_bytes: integer('The size of the request body, in bytes.'),
  response_bytes: integer('The size of the response body, in bytes.'),
  attempts: integer('The number of upstreams that were tried.'),
  upstream: optional(
    text(
      "The last upstream that the request was sent to, given as a node ID or an agent's address.",
    ),
  ),
  cause: optional(text('Why the client did not receive a complete response from the service.')),
  reason: optional(text('A detailed description of the failure named in `cause`.')),
  request_id: optional(text('The request ID, as it appears in logs.')),
  trace_id: optional(text('The trace ID, if the request was traced.')),
  request_headers: headers,
  response_headers: headers,
}

const request = object('Request', 'A completed request.', requestProperties)

const requestsSchema = object(
  'Requests',
  'The requests completed since the previous event, oldest first.',
  {
    requests: list('The requests.', request),
    skipped: integer(
      'The number of matching requests omitted because of the limit of 50 per second.',
    ),
    missing_nodes: list(
      'Nodes that did not respond. Their requests are missing.',
      missingNodeSchema,
    ),
  },
)

export type RequestDocument = InferValue<typeof request>
export type RequestsDocument = InferValue<typeof requestsSchema>

/** Selects the requests to show. */
export interface RequestFilter {
  readonly endpoint?: string | undefined
  readonly tenant?: string | undefined
  readonly method?: string | undefined
  readonly status?: string | undefined
  readonly outcome?: readonly string[] | undefined
}

export interface WatchQuery extends RequestFilter {
  /** Whether to send the sample of recent requests first. */
  readonly recent?: boolean | undefined
}

export interface RequestStreamer {
  /** Sends requests as they complete, until the stream closes. */
  watch(query: WatchQuery, events: EventStream<RequestsDocument>): void
}

const watchRequests = eventOperation({
  id: 'watchRequests',
  method: 'GET',
  path: '/requests',
  scope: 'local',
  resource: 'request',
  confinedBy: 'query',
  summary: 'Streams the requests of all nodes as they complete.',
  description:
    'Sends up to 50 requests per second, without bodies. Each process also keeps a sample of ' +
    'the last 15 minutes: up to 20 requests per endpoint and outcome, with long values truncated.',
  query: {
    endpoint: optional(mayBeEmpty(text('Only requests for this endpoint.'))),
    tenant: optional(mayBeEmpty(text('Only requests for endpoints of this tenant.'))),
    method: optional(mayBeEmpty(text('Only requests with this method.'))),
    status: optional(
      mayBeEmpty(
        text('Only responses with this status or status class, such as `404` or `5xx`.', {
          pattern: '^[1-5](\\d\\d|xx)$',
        }),
      ),
    ),
    outcome: optional(
      mayBeEmpty(list('Only requests with these outcomes.', stringEnum('', REQUEST_OUTCOMES))),
    ),
    recent: optional(
      flag(
        'Whether the first event holds up to 200 sampled requests from the last 15 minutes. ' +
          'It is sent even if empty.',
      ),
    ),
  },
  event: requestsSchema,
  stream: (feed: RequestStreamer, { query }, events) => {
    feed.watch(query, events)
    return undefined
  },
})

export const REQUEST_OPERATIONS = [watchRequests] as const
