import { missingNodeSchema } from '../../admin/api/property-schemas.ts'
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
} from '../../admin/api/schema.ts'
import { parseTime } from '#io/net/parse-time.ts'
import type { UsageFilter } from './usage-sum.ts'

const countProperties = {
  requests: integer('The number of completed requests and connections.'),
  received_bytes: integer(
    'Bytes received from clients: request lines and headers, request bodies and connection data.',
  ),
  sent_bytes: integer('Bytes sent to clients: response bodies and connection data.'),
  connection_seconds: integer('The total duration of requests and connections.'),
  tunnel_seconds: integer('The total time that tunnels were connected.'),
}

const tenantUsageSchema = object('TenantUsage', "A tenant's usage.", {
  tenant_id: text(
    'The tenant ID; empty for usage that belongs to no tenant. Once a new tenant has the ID of a ' +
      'deleted one, the usage of the deleted tenant is under `<id>:deleted`.',
  ),
  ...countProperties,
})

const endpointUsageSchema = object('EndpointUsage', "An endpoint's usage.", {
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  endpoint_id: text('The endpoint ID.'),
  ...countProperties,
})

const gapSchema = object(
  'UsageGap',
  'Usage data that is missing because no reachable node has a copy.',
  {
    node_id: text('The node that recorded the missing data.'),
    since: time('When the gap starts. After a crash, up to a minute of data is missing.'),
  },
)

const usageSchema = object('Usage', 'The usage across all nodes.', {
  from: time('The start of the first hour included.'),
  to: time('The end of the last hour included, which may be in the future.'),
  counted_since: time(
    'When the oldest retained usage data was recorded. Usage before this time is unknown.',
  ),
  total: object('', 'The overall total.', countProperties),
  tenants: list('The tenants, sorted by request count in descending order.', tenantUsageSchema),
  endpoints: list('The endpoints with the most requests.', endpointUsageSchema),
  gaps: list(
    'Known gaps in the data, oldest first. Empty if no data is known to be missing.',
    gapSchema,
  ),
  missing_nodes: list(
    'Nodes that did not respond. Their most recent usage is missing.',
    missingNodeSchema,
  ),
})

export type UsageDocument = InferValue<typeof usageSchema>
export type UsageCountsDocument = UsageDocument['total']

export interface UsageSearch extends UsageFilter {
  /** Unix time in ms, or undefined for all available data. */
  readonly fromMs: number | undefined
  readonly toMs: number | undefined
  /** The maximum number of endpoints in the response. */
  readonly limit: number
}

export interface UsageReader {
  read(search: UsageSearch): Promise<UsageDocument>
}

const getUsage = operation({
  id: 'getUsage',
  method: 'GET',
  path: '/usage',
  scope: 'read',
  resource: 'usage',
  confinedBy: 'query',
  summary:
    'Returns the usage of tenants and endpoints, which is recorded per hour and kept for two ' +
    'weeks.',
  description:
    "The counts match the proxy port's access logs. The period is extended to whole UTC " +
    'hours: `from` is rounded down, and `to` is rounded up.',
  query: {
    from: optional(time('The start of the period. Defaults to two weeks ago.')),
    to: optional(time('The end of the period. Defaults to now.')),
    tenant: optional(
      mayBeEmpty(
        text(
          'Only the usage of this tenant. An empty value selects usage that belongs to no tenant.',
        ),
      ),
    ),
    endpoint: optional(mayBeEmpty(text('Only endpoints with this name.'))),
    limit: integer('The maximum number of endpoints to return.', {
      minimum: 0,
      maximum: 1_000,
      default: 100,
    }),
  },
  response: usageSchema,
  respond: async (reader: UsageReader, { query: { from, to, ...search } }) => {
    const [fromMs, toMs] = [from, to].map((timestamp) =>
      timestamp === undefined ? timestamp : parseTime(timestamp),
    )
    return reader.read({ ...search, fromMs, toMs })
  },
})

export const USAGE_OPERATIONS = [getUsage] as const
