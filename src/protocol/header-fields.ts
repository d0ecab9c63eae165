/**
 * Every header field of Piko's own: who sends it to whom, and what it means. "Listener" stands for
 * agents and SDK programs. Builds of two releases always meet, so each end ignores the fields that
 * it does not know, and a field that the other end has to understand goes only to a peer that
 * announced its feature (features.ts). A name never changes its meaning. Two options of Connection
 * are in late-trailers.ts.
 */

// Client → node, in a request to the proxy port. Other ports read the token and the tenant, too.

/** The endpoint of the request. It goes before the one that the host names. */
export const ENDPOINT_FIELD = 'x-piko-endpoint'
/** The old spelling of ENDPOINT_FIELD, which nodes still read. */
export const OLD_ENDPOINT_FIELD = 'x-pico-endpoint'
/** `Bearer <token>` for Piko, which leaves `Authorization` to the service. */
export const TOKEN_FIELD = 'x-piko-authorization'
/** The tenant whose keys verify the token. */
export const TENANT_FIELD = 'x-piko-tenant-id'
/**
 * In the WebSocket handshake of a TCP connection, the client offers half-close, and the node grants
 * it in its 101. An empty message is then a FIN. The Go Piko does not know it.
 */
export const HALF_CLOSE_FIELD = 'x-piko-half-close'
/**
 * In that handshake, the target in the endpoint's network (target.ts). The node repeats it in its
 * 101. Older nodes ignore it, so the client ends a connection whose 101 lacks it.
 */
export const TARGET_FIELD = 'x-piko-target'

// Node → client, in a response of the proxy port.

/**
 * `proxy`, in refusals of a TCP connection, and of the token of a request for a route of another
 * port. Piko's programs learn from it who has refused them.
 */
export const PORT_FIELD = 'x-piko-port'

// Listener → node, in the handshake of a tunnel. The Go Piko sends none of them.

/**
 * Describes the listener: `id`, `name`, `version`, `platform`, `features`, `labels`, `affinity`,
 * `timeout` and more (agent-announcement.ts). A Structured Field Dictionary (RFC 9651) of at most
 * 1024 characters; a node ignores a malformed one as a whole. Members are strings, tokens,
 * integers, booleans, or lists of those: an older node ignores a field with any other type, and so
 * the id.
 */
export const AGENT_FIELD = 'x-piko-agent'
/** The member `labels` of AGENT_FIELD, where it has no room there. */
export const LABELS_FIELD = 'x-piko-labels'
/** `js`: the listener opens its next tunnel first. For nodes that do not read AGENT_FIELD. */
export const CLIENT_FIELD = 'x-piko-client'
/**
 * Hosts that lead to the endpoint: `app.customer.com, *.eu.customer.com`. The node refuses those
 * that the token does not permit; nodes without `claimed-hosts` ignore the field.
 */
export const HOSTS_FIELD = 'x-piko-hosts'
/** Nodes that the listener wants no tunnel to, percent-encoded. Such a node responds 503. */
export const AVOID_FIELD = 'x-piko-avoid'
/** The listener wants to be asked to dial again once the cluster has so many nodes; default 2. */
export const WANTS_NODES_FIELD = 'x-piko-wants-nodes'
/**
 * The listener takes a further tunnel to the same node on purpose, and holds so many already: a
 * load balancer by least connections leads nowhere else until that node has more.
 */
export const HOLDS_FIELD = 'x-piko-holds'
/** `1`: the tunnel replaces one that its node asked the listener to leave, so it is no event. */
export const MOVES_FIELD = 'x-piko-moves'
/**
 * `1`: `piko doctor` tests the link. The node responds to pings for a moment and registers no
 * upstream. Older nodes take it for a listener.
 */
export const PROBE_FIELD = 'x-piko-probe'

// Node → listener, in the response to that handshake.

/** The id of the node, percent-encoded; in refusals, too. The Go Piko does not send it. */
export const NODE_FIELD = 'x-piko-node'
/** How many live nodes the cluster has. */
export const CLUSTER_FIELD = 'x-piko-cluster'
/** In a 503 that sends the listener elsewhere: how many other live nodes may take its tunnel. */
export const OTHER_NODES_FIELD = 'x-piko-other-nodes'
/**
 * The features of the node, as the keys of a dictionary, so that a feature may get parameters. To
 * listeners that sent AGENT_FIELD.
 */
export const NODE_FEATURES_FIELD = 'x-piko-features'
/**
 * A warning for the listener's log, for example about an endpoint that differs by case only. `%`
 * and all but printable ASCII are percent-encoded. To listeners with `notices`.
 */
export const NOTICE_FIELD = 'x-piko-notice'
/** The URL at which clients reach the endpoint. Only nodes with `proxy.public_url` send it. */
export const PUBLIC_URL_FIELD = 'x-piko-public-url'
/** How many other machines serve the endpoint through this node; without any there is no field. */
export const OTHER_MACHINES_FIELD = 'x-piko-other-machines'
/**
 * After how many milliseconds to send a fresh token, on a stream that the listener opens
 * (token-renewal.ts). To listeners with `renews-token`.
 */
export const RENEW_IN_FIELD = 'x-piko-renew-in'

// Node → listener, in the head of a request. Clients cannot send them, services do not see them.

/**
 * Identifies the client's connection, once a login that belongs to it was attempted (NTLM,
 * Negotiate). To listeners with `connection-id`.
 */
export const CONNECTION_ID_FIELD = 'x-piko-connection-id'
/** With CONNECTION_ID_FIELD, in a head that is no request: the client's connection has closed. */
export const CONNECTION_OVER_FIELD = 'x-piko-connection-over'
/** The request is recorded, and this span caused it. To listeners with `returns-spans`. */
export const TRACE_FIELD = 'x-piko-trace'

// Listener → node, in the head of a response.

/**
 * In the agent's own 502 or 504: why the service gave no response, in at most 255 characters. To
 * nodes with `failure-reasons`. `Connection` names the field, so that any other proxy removes it:
 * clients must not see internal addresses.
 */
export const FAILURE_FIELD = 'x-piko-failure'

// Node → node, in a request that `?forward=` passes to the admin port of another node.

/**
 * The id of the node that is to respond, percent-encoded. Any other node responds 421 (RFC 9110
 * §15.5.20). Nodes before 0.4.0 respond all the same.
 */
export const FOR_NODE_FIELD = 'x-piko-for-node'
