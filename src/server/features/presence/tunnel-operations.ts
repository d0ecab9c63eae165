import {
  missingNodeSchema,
  pageLimitSchema,
  pageCursorSchema,
} from '../../admin/api/property-schemas.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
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
import { canAccessTenant, type TenantBinding } from '../../admin/api/scoped-access.ts'

const agentSchema = object(
  'Agent',
  'The details that an agent or SDK program reports about itself.',
  {
    name: text(
      "The agent's name, which defaults to its host name. Empty if the agent did not report " +
        'a name.',
    ),
    version: text("The agent's version."),
    platform: text('The operating system and CPU architecture.'),
    listener_id: text(
      'The listener ID. It is shared by all tunnels of a listener and survives reconnects.',
    ),
    labels: dictionary("The labels from the agent's configuration.", text('')),
  },
)

export const networkSchema = object(
  'Network',
  'Present if the endpoint gives access to a network. The agents of such an endpoint forward ' +
    'connections to any host on their allowlist.',
  {
    allow: optional(
      list(
        'The targets that the agents allow connections to. Only returned when a single ' +
          'endpoint is requested. Omitted if an agent hides its allowlist or does not respond.',
        text(''),
      ),
    ),
  },
)

export const tunnel = object('Tunnel', 'A connection from a listener to a node.', {
  id: text('The tunnel ID, valid in API requests to any node.'),
  node_id: text('The node that the tunnel is connected to.'),
  endpoint_id: text('The endpoint that the tunnel serves.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  remote_addr: text(
    'The IP address and port that the agent connected from. The port is 0 if the agent ' +
      'connected through a trusted proxy.',
  ),
  agent: optional(agentSchema),
  network: optional(networkSchema),
  tcp_only: optional(flag('True if the service is not an HTTP server. Omitted otherwise.')),
  connected_at: time('When the tunnel connected.'),
  last_request_at: optional(
    time('When the tunnel received its last request. Omitted if it has had none.'),
  ),
  rtt_ms: optional(
    number(
      'The smoothed round-trip time between the node and the agent. Omitted during the first ' +
        'second after the tunnel connects.',
    ),
  ),
  in_flight: integer('The number of requests and connections in flight.'),
  requests: integer('The total number of requests and connections received.'),
  declined: integer(
    'The number of requests and connections that the agent could not forward to its service.',
  ),
  received_bytes: integer('Bytes received from the agent.'),
  sent_bytes: integer('Bytes sent to the agent.'),
  token_subject: optional(
    text(
      "The `sub` claim of the tunnel's token, or the name of an enrolled agent. After a " +
        'renewal, all `token_` properties describe the latest token. Long claims are truncated.',
    ),
  ),
  token_id: optional(text("The `jti` claim of the tunnel's token.")),
  token_issuer: optional(text('The entry of `auth.issuers` that admitted the token, if any.')),
  token_key_fingerprint: optional(
    text('The fingerprint of the key that verified the token. Omitted if the tunnel has no token.'),
  ),
  token_expires_at: optional(
    time(
      "When the tunnel's token expires. The agent renews the token before then. Omitted if " +
        'the token never expires.',
    ),
  ),
  moving: flag(
    'Whether the tunnel is draining: in-flight requests finish while the agent opens a ' +
      'replacement tunnel.',
  ),
  silent: optional(
    flag(
      'True if the agent is unresponsive: the tunnel gets no new requests, and in-flight ' +
        'requests are stalled. Omitted otherwise.',
    ),
  ),
})

const tunnelsSchema = object('Tunnels', "A page of the cluster's tunnels, sorted by endpoint.", {
  tunnels: list('The tunnels.', tunnel),
  total: integer('The number of matching tunnels on all nodes that responded.'),
  next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
  missing_nodes: list('Nodes that did not respond. Their tunnels are missing.', missingNodeSchema),
})

const disconnectResultSchema = object('Disconnected', 'The agent has been asked to reconnect.', {
  id: text('The tunnel ID.'),
  in_flight: integer('The number of in-flight requests, which finish before the tunnel closes.'),
})

export type AgentDocument = InferValue<typeof agentSchema>
export type TunnelDocument = InferValue<typeof tunnel>
export type TunnelsDocument = InferValue<typeof tunnelsSchema>
export type DisconnectedDocument = InferValue<typeof disconnectResultSchema>

/** The filters and paging options of a tunnel search. */
export interface TunnelSearch {
  readonly endpoint?: string | undefined
  readonly tenant?: string | undefined
  readonly node?: string | undefined
  readonly q?: string | undefined
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface TunnelLookup {
  search(search: TunnelSearch): Promise<TunnelsDocument>
  /** Returns undefined if no node has the tunnel. */
  get(id: string): Promise<TunnelDocument | undefined>
  /**
   * Drains a tunnel: asks its listener to open a replacement, then closes the old tunnel once it is
   * idle.
   */
  disconnect(id: string): Promise<DisconnectedDocument | undefined>
}

const listTunnels = operation({
  id: 'listTunnels',
  method: 'GET',
  path: '/tunnels',
  scope: 'read',
  resource: 'tunnel',
  confinedBy: 'query',
  summary: 'Lists the tunnels of all nodes, with details of their agents.',
  query: {
    q: optional(
      mayBeEmpty(
        text(
          "Case-insensitive text to search for in the agent's name, address and labels, " +
            'in the endpoint ID, and in the subject and ID of the token. `region=eu` matches ' +
            'only that whole label. A complete ' +
            'key fingerprint matches the tunnels that the key admitted.',
        ),
      ),
    ),
    endpoint: optional(mayBeEmpty(text('Only tunnels of this endpoint.'))),
    tenant: optional(mayBeEmpty(text('Only tunnels of this tenant.'))),
    node: optional(mayBeEmpty(text('Only tunnels to this node.'))),
    limit: pageLimitSchema,
    cursor: pageCursorSchema,
  },
  response: tunnelsSchema,
  respond: async (view: TunnelLookup, { query }) => view.search(query),
})

const params = { id: text('The tunnel ID.') }

const getTunnel = operation({
  id: 'getTunnel',
  method: 'GET',
  path: '/tunnels/{id}',
  scope: 'read',
  resource: 'tunnel',
  confinedBy: 'handler',
  summary: 'Returns one tunnel.',
  params,
  response: tunnel,
  respond: async (view: TunnelLookup, request) =>
    (await findAccessibleTunnel(view, request)) ?? createUnknownTunnelError(request.params.id),
})

const disconnectTunnel = operation({
  id: 'disconnectTunnel',
  method: 'POST',
  path: '/tunnels/{id}/disconnect',
  scope: 'write',
  resource: 'tunnel',
  confinedBy: 'handler',
  summary: 'Asks an agent to reconnect a tunnel.',
  description:
    'The agent first opens a new tunnel, to a different node if possible. In-flight requests ' +
    'finish normally. To keep an agent from reconnecting, revoke its token or block its ' +
    'endpoint.',
  params,
  response: disconnectResultSchema,
  respond: async (view: TunnelLookup, request) => {
    const { id } = request.params
    const isAllowed =
      request.boundTenantId === undefined ||
      (await findAccessibleTunnel(view, request)) !== undefined
    return (isAllowed ? await view.disconnect(id) : undefined) ?? createUnknownTunnelError(id)
  },
})

async function findAccessibleTunnel(
  view: TunnelLookup,
  request: TenantBinding & { readonly params: { readonly id: string } },
): Promise<TunnelDocument | undefined> {
  const document = await view.get(request.params.id)
  return document && canAccessTenant(request, document.tenant_id) ? document : undefined
}

function createUnknownTunnelError(id: string): ApiError {
  const quotedId = JSON.stringify(id.slice(0, 100))
  return new ApiError(
    'not-found',
    `no tunnel ${quotedId}: it has closed, or its node does not respond`,
  )
}

export const TUNNEL_OPERATIONS = [listTunnels, getTunnel, disconnectTunnel] as const
