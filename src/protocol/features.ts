/**
 * Capabilities that the ends of a tunnel, and nodes among each other, announce. The side that
 * *reads* a new message announces the feature; the other side sends the message only to peers that
 * did. Each table maps a name to its meaning, which never changes.
 */

/** Features of agents and SDK listeners, announced in `x-piko-agent`. */
export const AGENT_FEATURES = {
  'moves-first':
    'Opens its next tunnel before it closes one whose node sent GoAway 0, and serves requests ' +
    'on the old one meanwhile. Builds without `x-piko-agent` announce this in `x-piko-client`.',
  'outlasts-outages':
    'Keeps the streams of a tunnel whose node does not respond. It sends GoAway 0 there, refuses ' +
    'further streams and opens another tunnel.',
  'connection-id':
    'Reads and removes `x-piko-connection-id` in the head of a request. A connection to the ' +
    'service on which a user logged in (NTLM, Negotiate) then serves that client connection only.',
  'connection-per-stream':
    'Opens one connection to the service for each stream, so that a login is never shared.',
  'confirms-connections':
    'Sends a window update without credit on a stream when it has connected to its service, ' +
    'before any byte. The node then responds to the client of a TCP connection, not already when ' +
    'the agent accepts the stream.',
  'ends-in-order':
    'Treats RST with the reason 2 (ended) after FIN as the orderly end of both directions: ' +
    'delivers the bytes that arrived, then closes.',
  'failure-reasons':
    'Reads the text of an RST, such as that the response did not begin in time, and logs it.',
  'returns-spans':
    'Reads and removes `x-piko-trace` in the head of a request. Without a collector of its own, ' +
    'it sends its spans after the response, as a line of at most 2 KiB, except after a ' +
    'request for another protocol.',
  'renews-token':
    'Reads `x-piko-renew-in` in the response to a handshake, and sends its token on a stream of ' +
    'the tunnel at that time. The node does not ask it to dial again before its token ends.',
  'serves-tls':
    'Its service has a certificate of its own: its streams are TLS connections of clients, which ' +
    'the node chooses by their ClientHello and cannot read.',
  'tcp-only':
    'Its service is no web server, so no client asks for the host name of its endpoint, and ' +
    'nodes order no certificate for it. The listener gets the same streams as without it.',
  'proxy-header':
    'Its service reads the PROXY protocol: every stream begins with a header of version 2, which ' +
    'names the client of a TCP connection and leaves that of a request open.',
  'reset-codes':
    'Reads a reason of RST from 128 on as 128 plus the code with which an HTTP/2 client reset ' +
    'its request.',
  'late-trailers':
    'Reads and removes the options `x-piko-trailers` and `x-piko-takes-trailers` of Connection ' +
    'in the head of a request, and a trailer section behind a body with a Content-Length.',
  notices: 'Reads `x-piko-notice` in the response to a handshake and logs it as a warning.',
  'dials-targets':
    'Serves a network: every stream begins with the header of target-header.ts, and is a TCP ' +
    'connection to that target. It declines a target that is down, which says nothing about the ' +
    'others, and resets one that it does not allow with the reason 3 (forbidden).',
  'network-services':
    'With `dials-targets`, reads the headers of network-header.ts: it takes the requests of ' +
    'network services to their targets as a listener with `connection-id` does, and answers ' +
    'questions about its list and these targets.',
} as const satisfies Readonly<Record<string, string>>

/** Features of nodes, announced to agents in `x-piko-features` and to other nodes by gossip. */
export const NODE_FEATURES = {
  'avoid-node':
    'Reads `x-piko-avoid` in the handshake of a tunnel and responds 503 if it is named there.',
  'connection-id':
    'Reads relayed logins (preamble kinds 2 to 5) and routes the login of a client connection to ' +
    'one tunnel of an agent that announced `connection-id` or `connection-per-stream`.',
  'failure-reasons':
    'Reads why a service gave no response: the text of an RST, and `x-piko-failure` in a 502 or ' +
    '504 of the agent, which the node removes.',
  'relays-traces':
    'Reads the ids of a trace and of a span after the preamble of a relayed request whose kind ' +
    'has the bit 16.',
  'proxy-headers':
    'Begins the streams of agents that announced `proxy-header` with it. Reads the header of a ' +
    'relayed connection after the preamble whose kind has the bit 64.',
  'listener-ids':
    'Reads which listener a relayed request is for, after the preamble whose kind has the bit 32.',
  'claimed-hosts':
    'Reads `x-piko-hosts` in the handshake of a tunnel: hosts that lead to the endpoint of the ' +
    'listener.',
  'outlasts-outages': 'Keeps the streams of a tunnel or relay session whose peer does not respond.',
  'ends-in-order': 'The same as the feature of agents with that name, on relayed streams.',
  'reset-codes':
    'Reads a reason of RST from 128 on as 128 plus the code of an HTTP/2 reset, and passes it ' +
    'on. With 7 (REFUSED_STREAM) no service has processed the request.',
  'late-trailers':
    'Reads relayed requests whose kind has the bit 128: they are written for a listener with ' +
    '`late-trailers`, and the node makes them plain for others.',
  targets:
    'Begins each stream of a listener with `dials-targets` with its header, and gives it no ' +
    'other. Reads relayed connections that begin with this header (preamble kind 7).',
  services:
    'Serves network services with `https` or a `host`, and responds to the call ' +
    '`service-findings`.',
  'node-calls':
    'Responds to calls of other nodes: preamble kind 6, then a JSON value of at most 4 MiB in ' +
    'either direction.',
  'enrolls-agents': 'Responds to the calls `agents.enroll` and `agents.sighted`.',
  'changes-agents':
    'Applies changed labels and patterns of agents, and `shared` and `reenroll` of join keys. ' +
    'Responds to the call `agents.is-online`.',
  copies: 'Responds to the call `agents.machines`. The oldest such node emits `agent.duplicated`.',
  'takes-records':
    'Responds to the calls `records.push` and `records.hand-over`, and divides buckets among the ' +
    'pages of `records.pull`.',
  'tells-time': 'Responds to the call `clock` with its time in milliseconds since 1970.',
  votes:
    'Without `state_url`, responds to the calls `majority.poll`, `majority.accept` and ' +
    '`majority.review`, and reads `exclusion` in `records.read` and `records.swap`.',
  'tcp-ports': 'Listens on the ports of the records `port`. The oldest emits `port.closed`.',
} as const satisfies Readonly<Record<string, string>>

export type AgentFeature = keyof typeof AGENT_FEATURES
export type NodeFeature = keyof typeof NODE_FEATURES

/** The features that a peer announced. Names of later versions are included and have no effect. */
export interface Features<Name extends string> extends Iterable<string> {
  readonly size: number
  has(name: Name): boolean
}

/** For peers that announced nothing. */
export const NO_FEATURES: Features<never> = new Set()

/** The form of a feature's name: a short key of structured fields. */
export const FEATURE_NAME = /^[a-z][a-z0-9-]{0,31}$/

/** The features that this node announces. */
export const OWN_NODE_FEATURES = Object.keys(NODE_FEATURES) as readonly NodeFeature[]
