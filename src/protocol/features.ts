/**
 * Capabilities announced by the two ends of a tunnel, and between nodes. The side that *receives* a
 * new kind of message announces the feature, and the sender uses that message only with peers that
 * did. Each table maps a feature name to its meaning, which never changes.
 */

/** Features of agents and SDK listeners, announced in `x-piko-agent`. */
export const AGENT_FEATURES = {
  'moves-first':
    'Make-before-break: when a node sends GoAway 0, the listener opens a new tunnel before ' +
    'closing the old one, and keeps serving requests on the old one meanwhile. Builds ' +
    'without `x-piko-agent` announce this in `x-piko-client`.',
  'outlasts-outages':
    "Keeps a tunnel's streams open while its node is unresponsive. Sends GoAway 0 on that " +
    'tunnel, refuses new streams on it and opens another tunnel.',
  'connection-id':
    'Reads and removes the `x-piko-connection-id` request header. A service connection on ' +
    'which a user has authenticated (NTLM, Negotiate) is then used only for that client ' +
    'connection.',
  'connection-per-stream':
    'Opens a separate service connection for each stream, so an authenticated connection is ' +
    'never shared.',
  'confirms-connections':
    'Sends a zero-credit window update on a stream once it has connected to its service, ' +
    "before any data. The node waits for this, rather than for the stream's ACK, before it " +
    'responds to a TCP client.',
  'ends-in-order':
    'Treats RST with reason 2 (ended) after FIN as a clean close of both directions: ' +
    'delivers the bytes already received, then closes.',
  'failure-reasons': 'Reads and logs the reason string of an RST, such as a response timeout.',
  'returns-spans':
    'Reads and removes the `x-piko-trace` request header. Unless it has its own collector, ' +
    'sends its spans after the response as one line of at most 2 KiB, except for upgrade ' +
    'requests.',
  'renews-token':
    'Reads `x-piko-renew-in` in the handshake response, and sends its token on a tunnel ' +
    'stream at that time. The node does not ask it to reconnect before its token expires.',
  'serves-tls':
    "The service terminates TLS itself. Streams carry clients' TLS connections, which the " +
    'node routes by ClientHello and cannot decrypt.',
  'tcp-only':
    "The service is not a web server, so no client uses the endpoint's host name and nodes " +
    'obtain no certificate for it. This does not affect which streams the listener gets.',
  'proxy-header':
    'The service expects the PROXY protocol. Every stream starts with a v2 header, which ' +
    "carries the client's address for a TCP connection and leaves it unspecified for an HTTP " +
    'request.',
  'reset-codes':
    'Interprets an RST reason of 128 or more as 128 plus the error code with which an HTTP/2 ' +
    'client reset its request.',
  'late-trailers':
    'Reads and removes the Connection options `x-piko-trailers` and `x-piko-takes-trailers` ' +
    'in a request, and reads a trailer section after a body with a Content-Length.',
  notices: 'Reads `x-piko-notice` in the handshake response and logs it as a warning.',
  'dials-targets':
    'Serves a network: every stream starts with a target header (target-header.ts) and ' +
    'carries a TCP connection to that target. Declines the stream if the target is down, ' +
    'which implies nothing about other targets, and resets it with reason 3 (forbidden) if ' +
    'the target is not allowed.',
  'network-services':
    'Extends `dials-targets` with the stream headers in network-header.ts. Forwards network ' +
    'service requests to their targets like a listener with `connection-id`, and answers ' +
    'status queries about its allowlist and those targets.',
} as const satisfies Readonly<Record<string, string>>

/** Features of nodes, announced to agents in `x-piko-features` and to other nodes by gossip. */
export const NODE_FEATURES = {
  'avoid-node':
    'Reads `x-piko-avoid` in a tunnel handshake and responds 503 if its own ID is listed.',
  'connection-id':
    'Accepts relayed connection-bound authentication (preamble kinds 2 to 5), and pins such ' +
    'a client connection to one tunnel of an agent that announced `connection-id` or ' +
    '`connection-per-stream`.',
  'failure-reasons':
    'Reads why a service did not respond, from the reason string of an RST or from ' +
    "`x-piko-failure` in an agent's 502 or 504. The node removes that header.",
  'relays-traces':
    'Reads a trace ID and a span ID after the preamble of a relayed request whose kind has ' +
    'flag 16 set.',
  'proxy-headers':
    'Sends a PROXY protocol header on streams to agents that announced `proxy-header`. Reads ' +
    'that header after the preamble of a relayed connection whose kind has flag 64 set.',
  'listener-ids':
    "Reads the target listener's ID after the preamble of a relayed request whose kind has " +
    'flag 32 set.',
  'claimed-hosts':
    'Reads `x-piko-hosts` in a tunnel handshake: the custom domains to route to the ' +
    "listener's endpoint.",
  'outlasts-outages':
    'Keeps the streams of a tunnel or relay session open while the peer is unresponsive.',
  'ends-in-order': 'Same as the agent feature of this name, for relayed streams.',
  'reset-codes':
    'Interprets an RST reason of 128 or more as 128 plus an HTTP/2 error code, and forwards ' +
    'it. Code 7 (REFUSED_STREAM) means that no service has processed the request.',
  'late-trailers':
    'Accepts relayed requests whose kind has flag 128 set. They are encoded for a listener ' +
    'with `late-trailers`, and the node converts them to plain HTTP/1.1 for other listeners.',
  targets:
    'Sends a target header at the start of every stream to a `dials-targets` listener, and ' +
    'never sends that listener other streams. Accepts relayed connections that start with a ' +
    'target header (preamble kind 7).',
  services:
    'Supports network services with the `https` protocol or a `host` setting, and handles ' +
    'the `service-findings` RPC.',
  'node-calls':
    'Handles RPCs from other nodes: preamble kind 6, then a JSON value of at most 4 MiB in ' +
    'each direction.',
  'enrolls-agents': 'Handles the `agents.enroll` and `agents.sighted` RPCs.',
  'changes-agents':
    "Applies changes to an agent's labels and patterns, and the `shared` and `reenroll` " +
    'options of join keys. Handles the `agents.is-online` RPC.',
  copies:
    'Handles the `agents.machines` RPC. The oldest node with this feature emits ' +
    '`agent.duplicated`.',
  'takes-records':
    'Handles the `records.push` and `records.hand-over` RPCs, and splits buckets across the ' +
    'pages of `records.pull`.',
  'tells-time': 'Answers the `clock` RPC with its Unix time in milliseconds.',
  votes:
    'Takes part in consensus when `state_url` is unset: handles the `majority.poll`, ' +
    '`majority.accept` and `majority.review` RPCs, and reads `exclusion` in `records.read` ' +
    'and `records.swap`.',
  'tcp-ports':
    'Listens on the ports defined by `port` records. The oldest node with this feature emits ' +
    '`port.closed`.',
} as const satisfies Readonly<Record<string, string>>

export type AgentFeature = keyof typeof AGENT_FEATURES
export type NodeFeature = keyof typeof NODE_FEATURES

/** The features that a peer announced. Unknown names from later versions are kept but unused. */
export interface Features<Name extends string> extends Iterable<string> {
  readonly size: number
  has(name: Name): boolean
}

/** The feature set of a peer that announced nothing. */
export const NO_FEATURES: Features<never> = new Set()

/** Syntax of a feature name: a short Structured Field key (RFC 9651). */
export const FEATURE_NAME = /^[a-z][a-z0-9-]{0,31}$/

/** The features that this node announces. */
export const LOCAL_NODE_FEATURES = Object.keys(NODE_FEATURES) as readonly NodeFeature[]
