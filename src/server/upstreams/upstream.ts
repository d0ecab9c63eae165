import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { SpanContext } from '../../tracing/trace-context.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import type { PinnableTunnel, PinnedRequest } from './connection-pin.ts'

/** A target for requests: a tunnel to a listener, or a node that has such a tunnel. */
export interface Upstream {
  /** Whether it takes requests now. */
  readonly canOpen: boolean
  /**
   * Whether a stream of a TCP connection reports that its service was reached (`confirmed`).
   * Without it only the acceptance of the stream is known.
   */
  readonly confirms?: boolean | undefined
  /** Whether its agent reads which span a request belongs to, and returns its own spans. */
  readonly readsTrace?: boolean | undefined
  /** Whether it reads and sends trailers after a length (protocol/late-trailers.ts). */
  readonly readsLateTrailers?: boolean | undefined
  /** Whether each of its streams has to begin with a PROXY header. */
  readonly readsProxyHeader?: boolean | undefined
  /** Whether it takes connections with a target, and nothing else (protocol/target.ts). */
  readonly dialsTargets?: boolean | undefined
  /** The node that requests are relayed to; undefined for a tunnel of this node. */
  readonly nodeId?: string | undefined
  /** Where the tunnel comes from: an address and a port. */
  readonly remoteAddress?: string
  /** Whether its service ends each direction of a connection by itself; by default it does. */
  readonly halfCloses?: boolean | undefined
  /** Opens a stream for one request or connection; undefined when it takes no more. */
  open(handler: StreamHandler, kind?: StreamKind): Stream | undefined
}

/** An upstream that is connected to this node. */
export interface LocalUpstream extends Upstream, PinnableTunnel {
  /** The address and port of the tunnel's other end. */
  readonly remoteAddress: string
  /** The agent's announcement: the listener's id and the features of the agent. */
  readonly agent: AgentAnnouncement
  /**
   * The id by which nodes name the listener: 32 hexadecimal digits. It is the announced one; the
   * node makes one for each tunnel of an agent that announces none.
   */
  readonly listenerId: string
  /** Requests and connections in flight on it. */
  readonly streamCount: number
  open(handler: StreamHandler, kind?: StreamKind): Stream | undefined
  /** Its agent has declined a relayed stream, whose events it no longer sees. */
  declined?(): void
}

/** A request ends with its response. A TCP connection may be silent for hours. */
export type CarriedKind = 'request' | 'connection'

/** What a stream carries; by default a request. A message is the node's own, and is not counted. */
export type StreamKind = CarriedKind | 'message'

/** The properties of a request that decide which upstreams can have it. */
export interface UpstreamSearch {
  readonly routeKey: RouteKey
  /** That of the socket. */
  readonly clientAddress: string
  /** As trusted proxies name the client. Its unread bytes count for this address, on each node. */
  readonly namedAddress: string
  readonly kind: CarriedKind
  /** The client speaks HTTP/2, so that trailers may follow a body with a length. */
  readonly hasLateTrailers?: boolean
  /** Names the client of a TCP connection to services with the PROXY protocol. */
  readonly proxyHeader?: Uint8Array | undefined
  /** Begins the stream of a TCP connection that names a target (protocol/target-header.ts). */
  readonly targetHeader?: Uint8Array | undefined
  /** Nodes that have failed for this request, and listeners on a node: `<node>/<listener>`. */
  readonly triedNodes: Set<string>
  /** An upstream could not reach its service, so that others known to fail are left out. */
  healthyOnly?: boolean
  /** The request's part in a login that belongs to the client's connection. */
  readonly pinning?: PinnedRequest | undefined
  /** It is recorded; `attempt` is the span that an upstream's belong to. */
  trace?: { readonly attempt: SpanContext } | undefined
}
