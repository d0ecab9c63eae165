import { operation } from '../../admin/api/operation.ts'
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
import { missingNode } from '../presence/tunnel-operations.ts'

const port = word('The port.', ['proxy', 'upstream', 'admin'])

const quota = (what: string) =>
  object('', what, {
    used: integer('In use now.'),
    limit: optional(integer('The most that is allowed; missing without a limit.')),
  })

const nodeLimits = object('NodeLimits', 'What a node refuses, and what it has left.', {
  node_id: text('The node.'),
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
    'The certificates of the ports.',
    object('', '', { port, expires_at: time('When it expires.') }),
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

const limits = object('Limits', 'Refusals, bans, quotas and certificates of all nodes.', {
  nodes: list('The nodes.', nodeLimits),
  missing_nodes: list('Nodes that did not respond.', missingNode),
})

const unbanned = object('Unbanned', 'A ban is lifted.', {
  address: text('The address.'),
  nodes: list('The nodes that had banned it.', text('')),
  missing_nodes: list('Nodes that did not respond: there a ban goes on.', missingNode),
})

export type NodeLimitsDocument = ValueOf<typeof nodeLimits>
export type LimitsDocument = ValueOf<typeof limits>
export type UnbannedDocument = ValueOf<typeof unbanned>

export interface LimitSource {
  readonly limits: {
    all(): Promise<LimitsDocument>
    unban(address: string): Promise<UnbannedDocument>
  }
}

const getLimits = operation({
  id: 'getLimits',
  method: 'GET',
  path: '/limits',
  scope: 'read',
  summary: 'What the nodes refuse: limits, tokens, bans; quotas of tenants, certificates, keys.',
  response: limits,
  respond: async ({ limits: source }: LimitSource) => source.all(),
})

const liftBan = operation({
  id: 'liftBan',
  method: 'DELETE',
  path: '/bans/{address}',
  scope: 'write',
  summary: 'Lifts the bans of an address on all nodes and ports.',
  params: { address: text('The address that was banned.') },
  response: unbanned,
  respond: async ({ limits: source }: LimitSource, { params }) => source.unban(params.address),
})

export const LIMIT_OPERATIONS = [getLimits, liftBan] as const
