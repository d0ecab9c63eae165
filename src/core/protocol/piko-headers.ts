/**
 * All of Piko's own HTTP headers, with their direction and meaning. "Listener" covers both agents
 * and SDK programs. Peers often run different releases, so each side ignores unknown headers, and a
 * header that must be understood is sent only to a peer that announced the matching feature
 * (features.ts). A header's meaning never changes. Two Connection options are defined in
 * late-trailers.ts.
 */

// Client → node, in a request to the proxy port. Other ports also read the token and tenant.

/** The endpoint to route to. Takes precedence over the endpoint in the host name. */
export const ENDPOINT_HEADER = 'x-piko-endpoint'
/** The legacy spelling of ENDPOINT_HEADER, which nodes still accept. */
export const LEGACY_ENDPOINT_HEADER = 'x-pico-endpoint'
/** `Bearer <token>` for Piko, which leaves `Authorization` free for the service. */
export const TOKEN_HEADER = 'x-piko-authorization'
/** The tenant whose keys verify the token. */
export const TENANT_HEADER = 'x-piko-tenant-id'
/**
 * Negotiates half-close in the WebSocket handshake of a TCP connection: the client offers it, and
 * the node accepts in its 101. An empty message then means FIN. The Go Piko does not support it.
 */
export const HALF_CLOSE_HEADER = 'x-piko-half-close'
/**
 * In the WebSocket handshake of a TCP connection: the target in the endpoint's network (target.ts).
 * The node echoes it in its 101. The Go Piko ignores it, so the client closes the connection if the
 * echo is missing.
 */
export const TARGET_HEADER = 'x-piko-target'
/**
 * In the WebSocket handshake of a TCP connection. `true` offers resumption, and in the 101 says
 * that the WebSocket is a path (src/core/resume). In the error response to a resume, it is a
 * ResumeRefusal kind.
 */
export const RESUME_HEADER = 'x-piko-resume'
/** `<listener address>.<secret>.<attempt>`: resumes a connection instead of opening one. */
export const RESUME_TICKET_HEADER = 'x-piko-resume-token'
/**
 * Follows the endpoint in the URL of a resume. A node that ignores RESUME_TICKET_HEADER therefore
 * finds no such endpoint, instead of opening a second connection to the service.
 */
export const RESUME_ENDPOINT_SUFFIX = '~resume'

// Node → client, in a response from the proxy port.

/**
 * Tells Piko's own clients which port rejected them, so that they can detect a URL with the wrong
 * port. Set to `proxy` when the proxy port rejects a TCP connection, or rejects the token of a
 * request meant for another port.
 */
export const PORT_HEADER = 'x-piko-port'

// Listener → node, in a tunnel handshake. The Go Piko sends none of these.

/**
 * Describes the listener: `id`, `name`, `version`, `platform`, `features`, `labels`, `affinity`,
 * `timeout` and more (agent-announcement.ts). A Structured Field Dictionary (RFC 9651) of at most
 * 1024 characters. A node ignores the whole header if it is malformed. Members must be strings,
 * tokens, integers, booleans or lists of those: any other type makes a node ignore the whole
 * header, and so lose the listener's ID.
 */
export const AGENT_HEADER = 'x-piko-agent'
/**
 * Announces that the listener resumes connections. The value is a random key that nodes never
 * reveal. Clients find the listener by the key's hash, so no other agent can pose as it.
 */
export const RESUME_KEY_HEADER = 'x-piko-resume-secret'
/** Carries the `labels` member when it does not fit in AGENT_HEADER. */
export const LABELS_HEADER = 'x-piko-labels'
/**
 * Capability header that counts even if AGENT_HEADER is rejected. The value `js` means that the
 * listener supports make-before-break: it opens a new tunnel before closing the old one.
 */
export const CLIENT_HEADER = 'x-piko-client'
/**
 * Custom domains for the endpoint: `app.customer.com, *.eu.customer.com`. The node rejects hosts
 * that the token does not allow. Nodes without `claimed-hosts` ignore the header.
 */
export const HOSTS_HEADER = 'x-piko-hosts'
/** An idle tunnel's ping interval, as requested and as granted (idle-keep-alive.ts). */
export const KEEP_ALIVE_HEADER = 'x-piko-keep-alive'
/** Percent-encoded IDs of nodes that the listener wants to avoid. A listed node responds 503. */
export const AVOID_HEADER = 'x-piko-avoid'
/**
 * A cluster size. The node asks the listener to reconnect once the cluster has this many nodes, so
 * that the listener can spread its tunnels. Defaults to 2.
 */
export const WANTS_NODES_HEADER = 'x-piko-wants-nodes'
/**
 * The number of extra tunnels that the listener already has, sent when it deliberately opens
 * another. Extra tunnels make a least-connections load balancer pick a different node next time.
 */
export const TUNNEL_COUNT_HEADER = 'x-piko-holds'
/**
 * `1` if this tunnel replaces one whose node asked the listener to reconnect elsewhere, or one that
 * is nearing its maximum age. No event is emitted for the replacement.
 */
export const REPLACES_TUNNEL_HEADER = 'x-piko-moves'
/**
 * `1` marks a `piko doctor` connectivity test. The node answers pings briefly and registers no
 * upstream. The Go Piko treats it as a normal listener.
 */
export const PROBE_HEADER = 'x-piko-probe'
/** Earlier tunnels that the listener has lost, for their nodes to close (lost-tunnels.ts). */
export const LOST_TUNNELS_HEADER = 'x-piko-lost'
/** The status of an agent's automatic updates (update-status.ts). */
export const UPDATE_STATUS_HEADER = 'x-piko-update-status'

// Node → listener, in the tunnel handshake response.

/** The secret with which the listener can later report this tunnel in `x-piko-lost`. */
export const TUNNEL_KEY_HEADER = 'x-piko-tunnel-key'
/** The listener's IP address as the node sees it. */
export const OBSERVED_IP_HEADER = 'x-piko-observed-ip'
/** The node's ID, percent-encoded. Also sent in rejections. The Go Piko does not send it. */
export const NODE_HEADER = 'x-piko-node'
/** The number of live nodes in the cluster. */
export const CLUSTER_HEADER = 'x-piko-cluster'
/**
 * Sent with a 503 rejection: the number of other live nodes that could accept the listener's
 * tunnel.
 */
export const OTHER_NODES_HEADER = 'x-piko-other-nodes'
/**
 * The node's features, encoded as dictionary keys so that a feature can gain parameters later. Sent
 * to listeners that sent AGENT_HEADER.
 */
export const NODE_FEATURES_HEADER = 'x-piko-features'
/**
 * A warning for the listener to log, for example about an endpoint that differs only in case. `%`
 * and anything but printable ASCII are percent-encoded. Sent to listeners with `notices`.
 */
export const NOTICE_HEADER = 'x-piko-notice'
/** The URL that clients use to reach the endpoint. Sent only if `proxy.public_url` is set. */
export const PUBLIC_URL_HEADER = 'x-piko-public-url'
/** The number of other machines that serve the endpoint through this node. Omitted if zero. */
export const OTHER_MACHINES_HEADER = 'x-piko-other-machines'
/**
 * Milliseconds until the listener should send a fresh token on a stream that it opens
 * (token-renewal.ts). Sent to listeners with `renews-token`.
 */
export const RENEW_IN_HEADER = 'x-piko-renew-in'

// Node → listener, in a request. Clients cannot send these, and services never see them.

/**
 * Identifies the client's connection once it has attempted connection-bound authentication (NTLM,
 * Negotiate). Sent to listeners with `connection-id`.
 */
export const CONNECTION_ID_HEADER = 'x-piko-connection-id'
/**
 * Notifies the listener that the client connection in CONNECTION_ID_HEADER has closed. A request
 * with this header is only a notification.
 */
export const CONNECTION_CLOSED_HEADER = 'x-piko-connection-over'
/**
 * Marks the request as traced and gives the parent span. Sent to listeners with `returns-spans`.
 */
export const TRACE_HEADER = 'x-piko-trace'

// Listener → node, in a response.

/**
 * In a 502 or 504 generated by the agent: why the service did not respond, in at most 255
 * characters. Sent to nodes with `failure-reasons`. The header is listed in `Connection` so that
 * any other proxy strips it, because clients must not see internal addresses.
 */
export const FAILURE_HEADER = 'x-piko-failure'

// Node → node, in a request that `?forward=` proxies to another node's admin port.

/**
 * The percent-encoded ID of the node that should respond. Any other node responds 421 (RFC 9110
 * §15.5.20).
 */
export const TARGET_NODE_HEADER = 'x-piko-for-node'
