import { missingNode } from '../../admin/api/members.ts'
import {
  flag,
  integer,
  list,
  object,
  optional,
  text,
  time,
  word,
  type ValueOf,
} from '../../admin/api/schema.ts'

const port = word('The port.', ['proxy', 'upstream', 'admin'])

const quota = (what: string) =>
  object('', what, {
    used: integer('In use now.'),
    limit: optional(integer('The most that is allowed; missing without a limit.')),
  })

const nodeLimits = object('NodeLimits', 'What a node refuses, and what it has left.', {
  node_id: text('The node.'),
  ports: optional(
    list(
      'Who may use each port. Missing for nodes of 0.2.0.',
      object('', '', {
        port: word('The port.', ['proxy', 'upstream', 'admin', 'gossip']),
        access: text('In words, as `every host with a token`.'),
        open: flag('Whether it takes anyone who reaches the machine.'),
      }),
    ),
  ),
  exceeded: list(
    'Limits that were exceeded since the node started.',
    object('', '', {
      limit: text('The setting of the limit, or its short name.'),
      total: integer('What was refused or ended because of it.'),
    }),
  ),
  refusals: list(
    'Requests and listeners that were refused for want of permission.',
    object('', '', { port, reason: text('Why.'), total: integer('How many.') }),
  ),
  bans: list(
    'Addresses whose connections get no response for a while, because they flooded the port.',
    object('', '', { port, address: text('The address.'), until: time('When the ban ends.') }),
  ),
  tenants: list(
    'What each tenant uses of this node.',
    object('', '', {
      id: text('The tenant.'),
      endpoints: quota('Endpoints.'),
      connections: quota('Tunnels.'),
      requests: quota('Requests in flight.'),
    }),
  ),
  certificates: list(
    'The certificate files of the ports.',
    object('', '', {
      port,
      expires_at: time('When it expires.'),
      renew_by: optional(time('From when it is a problem. Nodes before 0.4.0 do not say.')),
    }),
  ),
  key_sets: list(
    'The key sets (JWKS) that tokens are verified with.',
    object('', '', {
      url: text('Where the set comes from.'),
      keys: integer('Keys in use.'),
      loaded: flag('Whether the last attempt to load it succeeded.'),
    }),
  ),
})

export const limitList = object('Limits', 'Refusals, bans, quotas and certificates of all nodes.', {
  nodes: list('The nodes.', nodeLimits),
  missing_nodes: list('Nodes that did not respond.', missingNode),
})

export const unbanned = object('Unbanned', 'A ban is lifted.', {
  address: text('The address.'),
  nodes: list('The nodes that had banned it.', text('')),
  missing_nodes: list('Nodes that did not respond: there a ban goes on.', missingNode),
})

export type NodeLimitsDocument = ValueOf<typeof nodeLimits>
export type LimitsDocument = ValueOf<typeof limitList>
export type UnbannedDocument = ValueOf<typeof unbanned>
