// Written by `npm run docs` from the operations in src/server/admin/api.

/** What an agent or SDK program tells of itself. */
export interface Agent {
  /** Its name, by default that of its host; empty if it told none. */
  readonly name: string
  /** Its version. */
  readonly version: string
  /** Operating system and processor. */
  readonly platform: string
  /** The same for all tunnels of one listener, also after it connected anew. */
  readonly listener_id: string
  /** Labels from its configuration. */
  readonly labels: Readonly<Record<string, string>>
}

/** A name that requests ask for. */
export interface Endpoint {
  /** The name that requests ask for. */
  readonly id: string
  /** Its tenant; empty outside of tenants. */
  readonly tenant_id: string
  /** `online` with a tunnel to an active node. */
  readonly state: 'online' | 'gone'
  /** Its tunnels on all active nodes. */
  readonly tunnels: number
  /** The active nodes that they lead to. */
  readonly nodes: readonly string[]
  /** The labels of its agents, as `region=eu`; at most 32. Missing in 0.2.0. */
  readonly labels?: readonly string[]
  /** Marks a network, whose agents dial targets. */
  readonly network?: Network
  /** For a network service: the endpoint of its network. */
  readonly via?: string
  /** When the cluster first had a tunnel for it, as far as it remembers. */
  readonly first_seen: string
  /** Since when it has tunnels, or had them last. Gaps of less than 10 s do not count. */
  readonly online_since: string
  /** Since when it has none. */
  readonly gone_since?: string
}

/** An endpoint with its tunnels. */
export interface EndpointDetail {
  /** The name that requests ask for. */
  readonly id: string
  /** Its tenant; empty outside of tenants. */
  readonly tenant_id: string
  /** `online` with a tunnel to an active node. */
  readonly state: 'online' | 'gone'
  /** Its tunnels on all active nodes. */
  readonly tunnels: number
  /** The active nodes that they lead to. */
  readonly nodes: readonly string[]
  /** The labels of its agents, as `region=eu`; at most 32. Missing in 0.2.0. */
  readonly labels?: readonly string[]
  /** Marks a network, whose agents dial targets. */
  readonly network?: Network
  /** For a network service: the endpoint of its network. */
  readonly via?: string
  /** When the cluster first had a tunnel for it, as far as it remembers. */
  readonly first_seen: string
  /** Since when it has tunnels, or had them last. Gaps of less than 10 s do not count. */
  readonly online_since: string
  /** Since when it has none. */
  readonly gone_since?: string
  /** Its tunnels. */
  readonly connected: readonly Tunnel[]
  /** Nodes that did not respond: their tunnels are missing. */
  readonly missing_nodes: readonly MissingNode[]
}

/** A node whose part is missing in the response. */
export interface MissingNode {
  /** The node. */
  readonly id: string
  /** Why it did not respond. */
  readonly error: string
}

/** Marks a network, whose agents dial targets. */
export interface Network {
  /**
   * The entries of the allow-list, only in the detail of an endpoint. Missing if an agent withholds
   * them, does not respond, or is of 0.3.0.
   */
  readonly allow?: readonly string[]
}

/** A change in the cluster. */
export interface PikoEvent {
  /** The id of the event. The same event has it on every node, and in webhooks. */
  readonly id: string
  /** What happened. */
  readonly type:
    | 'node.joined'
    | 'node.unreachable'
    | 'node.returned'
    | 'node.draining'
    | 'node.uninformed'
    | 'node.left'
    | 'problem.raised'
    | 'problem.cleared'
    | 'endpoint.online'
    | 'endpoint.offline'
    | 'tunnel.connected'
    | 'tunnel.disconnected'
    | 'agent.enrolled'
    | 'agent.reenrolled'
    | 'agent.waiting'
    | 'agent.duplicated'
    | 'port.opened'
    | 'port.closed'
    | 'certificate.expiring'
    | 'certificate.issued'
    | 'certificate.failed'
    | 'config.reloaded'
    | 'config.rejected'
    | 'limit.exceeded'
    | 'token.revoked'
  /** When it was reported. */
  readonly timestamp: string
  /** What changed: the id of a node or an endpoint, a port, a limit, a token. */
  readonly subject: string
  /** The tenant of the endpoint; empty outside of tenants. */
  readonly tenant_id: string
  /** The node that reported it. */
  readonly node_id: string
  /** Further facts; they depend on the type. */
  readonly data: Readonly<Record<string, unknown>>
}

/** A connection of a listener to a node. */
export interface Tunnel {
  /** Names the tunnel in requests to the API, on every node. */
  readonly id: string
  /** The node that it leads to. */
  readonly node_id: string
  /** The endpoint that it serves. */
  readonly endpoint_id: string
  /** The tenant of the endpoint; empty outside of tenants. */
  readonly tenant_id: string
  /** The address that the agent connected from; behind a trusted proxy, with port 0. */
  readonly remote_addr: string
  /** What an agent or SDK program tells of itself. */
  readonly agent?: Agent
  /** Marks a network, whose agents dial targets. */
  readonly network?: Network
  /** Its service is no web server. Else missing. */
  readonly tcp_only?: boolean
  /** Since when it is connected. */
  readonly connected_at: string
  /** When it got its last request; missing before the first one. */
  readonly last_request_at?: string
  /** Round trip time between node and agent, smoothed; missing in the first second. */
  readonly rtt_ms?: number
  /** Requests and connections on it now. */
  readonly in_flight: number
  /** Requests and connections that it got so far. */
  readonly requests: number
  /** Those among them that the agent could not hand to its service. */
  readonly declined: number
  /** Bytes from the agent. */
  readonly received_bytes: number
  /** Bytes to the agent. */
  readonly sent_bytes: number
  /** When its token expires. The agent renews it before; missing without an end. */
  readonly token_expires_at?: string
  /** The agent replaces it, or was asked to, and finishes its requests here. */
  readonly moving: boolean
  /** The agent does not respond: it gets no requests, and those on it wait. Else missing. */
  readonly silent?: boolean
}
