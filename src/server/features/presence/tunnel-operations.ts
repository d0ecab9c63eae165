import { missingNode, pageLimit, pageCursor } from '../../admin/api/members.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  number,
  object,
  optional,
  table,
  text,
  time,
  type ValueOf,
} from '../../admin/api/schema.ts'

const agent = object('Agent', 'What an agent or SDK program tells of itself.', {
  name: text('Its name, by default that of its host; empty if it told none.'),
  version: text('Its version.'),
  platform: text('Operating system and processor.'),
  listener_id: text('The same for all tunnels of one listener, also after it connected anew.'),
  labels: table('Labels from its configuration.', text('')),
})

export const network = object('Network', 'Marks a network, whose agents dial targets.', {
  allow: optional(
    list(
      'The entries of the allow-list, only in the detail of an endpoint. Missing if an agent ' +
        'withholds them, does not respond, or is of 0.3.0.',
      text(''),
    ),
  ),
})

export const tunnel = object('Tunnel', 'A connection of a listener to a node.', {
  id: text('Names the tunnel in requests to the API, on every node.'),
  node_id: text('The node that it leads to.'),
  endpoint_id: text('The endpoint that it serves.'),
  tenant_id: text('The tenant of the endpoint; empty outside of tenants.'),
  remote_addr: text(
    'The address that the agent connected from; behind a trusted proxy, with port 0.',
  ),
  agent: optional(agent),
  network: optional(network),
  tcp_only: optional(flag('Its service is no web server. Else missing.')),
  connected_at: time('Since when it is connected.'),
  last_request_at: optional(time('When it got its last request; missing before the first one.')),
  rtt_ms: optional(
    number('Round trip time between node and agent, smoothed; missing in the first second.'),
  ),
  in_flight: integer('Requests and connections on it now.'),
  requests: integer('Requests and connections that it got so far.'),
  declined: integer('Those among them that the agent could not hand to its service.'),
  received_bytes: integer('Bytes from the agent.'),
  sent_bytes: integer('Bytes to the agent.'),
  token_expires_at: optional(
    time('When its token expires. The agent renews it before; missing without an end.'),
  ),
  moving: flag('The agent replaces it, or was asked to, and finishes its requests here.'),
  silent: optional(
    flag('The agent does not respond: it gets no requests, and those on it wait. Else missing.'),
  ),
})

const tunnels = object('Tunnels', 'Some of the tunnels of the cluster, sorted by endpoint.', {
  tunnels: list('The tunnels.', tunnel),
  total: integer('How many tunnels match, on all nodes that responded.'),
  next: optional(text('The `cursor` of the following tunnels; missing at the end.')),
  missing_nodes: list('Nodes that did not respond: their tunnels are missing.', missingNode),
})

const disconnected = object('Disconnected', 'The tunnel was asked to move.', {
  id: text('The tunnel.'),
  in_flight: integer('Requests on it, which finish before it closes.'),
})

export type AgentDocument = ValueOf<typeof agent>
export type TunnelDocument = ValueOf<typeof tunnel>
export type TunnelsDocument = ValueOf<typeof tunnels>
export type DisconnectedDocument = ValueOf<typeof disconnected>

/** Which tunnels are asked for. */
export interface TunnelSearch {
  readonly endpoint?: string | undefined
  readonly tenant?: string | undefined
  readonly node?: string | undefined
  readonly q?: string | undefined
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface TunnelSource {
  search(search: TunnelSearch): Promise<TunnelsDocument>
  /** Undefined when no node has the tunnel. */
  get(id: string): Promise<TunnelDocument | undefined>
  /** Asks the listener to open another tunnel, and closes this one when it is idle. */
  disconnect(id: string): Promise<DisconnectedDocument | undefined>
}

const listTunnels = operation({
  id: 'listTunnels',
  method: 'GET',
  path: '/tunnels',
  scope: 'read',
  summary: 'The tunnels of all nodes, with what is known of their agents.',
  query: {
    q: optional(
      mayBeEmpty(
        text('Part of the name, the address, a label (`region=eu`) or the endpoint; any case.'),
      ),
    ),
    endpoint: optional(mayBeEmpty(text('Only tunnels of this endpoint.'))),
    tenant: optional(mayBeEmpty(text('Only tunnels of this tenant.'))),
    node: optional(mayBeEmpty(text('Only tunnels to this node.'))),
    limit: pageLimit,
    cursor: pageCursor,
  },
  response: tunnels,
  respond: async (source: TunnelSource, { query }) => source.search(query),
})

const params = { id: text('The id of a tunnel.') }

const getTunnel = operation({
  id: 'getTunnel',
  method: 'GET',
  path: '/tunnels/{id}',
  scope: 'read',
  summary: 'One tunnel.',
  params,
  response: tunnel,
  respond: async (source: TunnelSource, { params: { id } }) =>
    (await source.get(id)) ?? unknownTunnel(id),
})

const disconnectTunnel = operation({
  id: 'disconnectTunnel',
  method: 'POST',
  path: '/tunnels/{id}/disconnect',
  scope: 'write',
  summary: 'Asks an agent to give up a tunnel.',
  description:
    'The agent opens its next tunnel first, to another node where there is one; requests in ' +
    'flight finish, and none fails. To keep an agent away, revoke its token or block its endpoint.',
  params,
  response: disconnected,
  respond: async (source: TunnelSource, { params: { id } }) =>
    (await source.disconnect(id)) ?? unknownTunnel(id),
})

function unknownTunnel(id: string): ApiError {
  const shown = JSON.stringify(id.slice(0, 100))
  return new ApiError(404, `no tunnel ${shown}: it has closed, or its node does not respond`)
}

export const TUNNEL_OPERATIONS = [listTunnels, getTunnel, disconnectTunnel] as const
