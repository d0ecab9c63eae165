import { missingNodeSchema } from '../../admin/api/property-schemas.ts'
import {
  flag,
  integer,
  list,
  object,
  optional,
  text,
  time,
  stringEnum,
  type InferValue,
} from '../../admin/api/schema.ts'

const port = stringEnum('The port.', ['proxy', 'upstream', 'admin'])

const quotaSchema = (description: string) =>
  object('', description, {
    used: integer('The current usage.'),
    limit: optional(integer('The limit. Omitted if unlimited.')),
  })

const nodeLimitsSchema = object('NodeLimits', "A node's rejection counts and quota usage.", {
  node_id: text('The node ID.'),
  ports: list(
    'Who can access each port.',
    object('', '', {
      port: stringEnum('The port.', ['proxy', 'upstream', 'admin', 'gossip']),
      access: text(
        'Who can access the port, in human-readable form, such as `every host with a token`.',
      ),
      open: flag('Whether the port is open to any client that can reach this machine.'),
    }),
  ),
  exceeded: list(
    'Limits that were exceeded since the node started.',
    object('', '', {
      limit: text("The limit's name. For a configurable limit, this is the name of its setting."),
      total: integer('How many times the limit was exceeded.'),
    }),
  ),
  refusals: list(
    'Requests and listeners that were rejected as unauthorized.',
    object('', '', {
      port,
      reason: text('The reason for the rejection.'),
      total: integer('The number of rejections.'),
    }),
  ),
  bans: list(
    'IP addresses that are temporarily banned for flooding a port. Connections from these ' +
      'addresses get no response.',
    object('', '', {
      port,
      address: text('The banned address.'),
      until: time('When the ban expires.'),
    }),
  ),
  tenants: list(
    'How much of its quotas each tenant is using on this node.',
    object('', '', {
      id: text('The tenant ID.'),
      endpoints: quotaSchema('Endpoints.'),
      connections: quotaSchema('Tunnels.'),
      requests: quotaSchema('Requests in flight.'),
    }),
  ),
  certificates: list(
    "The TLS certificate files that the node's ports use.",
    object('', '', {
      port,
      expires_at: time('When the certificate expires.'),
      renew_by: time('When the node starts reporting that the certificate is about to expire.'),
    }),
  ),
  key_sets: list(
    'The key sets (JWKS) used to verify tokens.',
    object('', '', {
      url: text('The URL of the key set.'),
      keys: integer('The number of keys in use.'),
      loaded: flag('Whether the last attempt to load the key set succeeded.'),
    }),
  ),
})

export const limitListSchema = object(
  'Limits',
  'The rejections, bans, quotas and certificates of all nodes.',
  {
    nodes: list('The nodes.', nodeLimitsSchema),
    missing_nodes: list('Nodes that did not respond.', missingNodeSchema),
  },
)

export const unbanResultSchema = object('Unbanned', 'The result of lifting a ban.', {
  address: text('The unbanned address.'),
  nodes: list('The nodes that had banned the address.', text('')),
  missing_nodes: list(
    'Nodes that did not respond. Any ban on those nodes stays in effect.',
    missingNodeSchema,
  ),
})

export type NodeLimitsDocument = InferValue<typeof nodeLimitsSchema>
export type LimitsDocument = InferValue<typeof limitListSchema>
export type UnbannedDocument = InferValue<typeof unbanResultSchema>
