import type { ProblemReport } from '../base/problems/problem-list.ts'

/** Provides the JSON-serializable data for the admin port's status pages. */
export interface StatusSource {
  /** Returns this node's version, clock and security settings. */
  nodeReport(): NodeReport | Promise<NodeReport>
  /**
   * Fetches a node's view of the cluster over its gossip port. Resolves to undefined if the node
   * does not respond.
   */
  fetchNodeView(id: string): Promise<NodeView | undefined>
  /** Returns the number of upstreams connected to this node, by endpoint. */
  upstreamEndpoints(): ReadonlyMap<string, number>
  /** Returns the details of each upstream, by endpoint. */
  upstreamDetails(): Promise<ReadonlyMap<string, readonly UpstreamDetail[]>>
  readonly cluster: {
    nodes(): readonly object[]
    /**
     * Returns a node's status, or undefined if the id is unknown. The id `local` refers to this
     * node.
     */
    node(id: string): object | undefined
    gossipNodes(): readonly object[]
    gossipNode(id: string): object | undefined
    /** Returns the admin address of a node, or undefined if it is unknown. */
    adminPort(id: string): { readonly address: string; readonly tls: boolean } | undefined
  }
}

/** The information that `piko server doctor` compares across nodes. Contains no secrets. */
export interface NodeReport {
  readonly version: string
  /** The node's current time (RFC 3339). */
  readonly time: string
  /** Ports that remote hosts can use without authentication, each with advice on securing it. */
  readonly open_ports: readonly { readonly port: string; readonly text: string }[]
  /** Ports that accept tokens from remote hosts without TLS. */
  readonly plain_token_ports: readonly string[]
  /**
   * Private networks, exposed by `piko agent network`, that any client can reach without
   * authentication. Omitted if the node's workers do not respond.
   */
  readonly open_networks?: readonly string[] | undefined
  /** Warnings about access rules that allow more than they appear to. */
  readonly rule_warnings: readonly string[]
  /** Ways in which clients can forge identity headers. */
  readonly identity_warnings: readonly string[]
  /** Ways in which clients can choose a virtual host. */
  readonly host_warnings: readonly string[]
  /** The effective `sharing` settings. */
  readonly sharing: {
    readonly enabled: boolean
    readonly http_only: boolean
    /** Whether any share is connected to this node. */
    readonly has_shares: boolean
    /** Empty if the node enforces no share domain. */
    readonly domain: string
    /** Why the domain does not isolate shares. */
    readonly warning?: string | undefined
  }
  /** The node's current problems. */
  readonly problems: readonly ProblemReport[]
  /** The problems in ADVISORY_CODES, which `problems` omits. */
  readonly advisories: readonly ProblemReport[]
  /** The length of each HMAC key, along with the setting that configures it. */
  readonly hmac_keys: readonly { readonly auth: string; readonly bytes: number }[]
  /**
   * Certificates loaded from files. `file` is set for entries of the `tls.certs` setting. Automatic
   * certificates are not listed here, but their issues appear in `problems`.
   */
  readonly certificates: readonly {
    readonly port: string
    readonly file?: string | undefined
    readonly expires: string
  }[]
  /** Whether the node persists the shared records. */
  readonly durable: boolean
}

/** A node's view of itself and its peers: its `/status/node` and `/status/cluster/nodes`. */
export interface NodeView {
  readonly report: NodeReport
  readonly nodes: readonly object[]
}

/** An upstream as listed by the status API. */
export interface UpstreamDetail {
  readonly remote_addr: string
  /** The session affinity of the upstream's endpoint. */
  readonly affinity: string
  /**
   * The fraction (0 to 1) of this node's requests for the endpoint that this upstream receives. See
   * balancing/upstream-shares.ts.
   */
  readonly share: number
}

/**
 * Serializes `value` to JSON, writing maps as objects. Maps are used because an endpoint id can be
 * any string, including `__proto__`.
 */
export function serializeStatus(value: unknown): string {
  return JSON.stringify(value, (_key, nestedValue: unknown) =>
    nestedValue instanceof Map ? Object.fromEntries(nestedValue) : nestedValue,
  )
}

/**
 * Returns the data for a status page (possibly as a promise), or undefined if the item does not
 * exist.
 */
type StatusPage = (status: StatusSource, params: StatusPageParams) => unknown

interface StatusPageParams {
  readonly id: string
  /** Set by `?verbose`, which adds details that the Go implementation of Piko does not return. */
  readonly verbose: boolean
}

/** Status page routes. A capture group, if present, is the node id. */
const STATUS_PAGES: readonly (readonly [RegExp, StatusPage])[] = [
  [
    /^\/status\/upstream\/endpoints$/,
    (status, { verbose }) => (verbose ? status.upstreamDetails() : status.upstreamEndpoints()),
  ],
  [/^\/status\/node$/, (status) => status.nodeReport()],
  [/^\/status\/node\/([^/]+)$/, async (status, { id }) => status.fetchNodeView(id)],
  [/^\/status\/cluster\/nodes$/, ({ cluster }) => cluster.nodes()],
  [/^\/status\/cluster\/nodes\/([^/]+)$/, ({ cluster }, { id }) => cluster.node(id)],
  [/^\/status\/gossip\/nodes$/, ({ cluster }) => cluster.gossipNodes()],
  [/^\/status\/gossip\/nodes\/([^/]+)$/, ({ cluster }, { id }) => cluster.gossipNode(id)],
]

/** Returns the data for the status page at `url`, or undefined if there is no such page. */
export function getStatusPage(status: StatusSource, url: URL): unknown {
  for (const [pattern, page] of STATUS_PAGES) {
    const match = pattern.exec(url.pathname)
    const id = match === null ? undefined : decodeSegment(match[1] ?? '')
    if (id !== undefined) return page(status, { id, verbose: url.searchParams.has('verbose') })
  }
  return undefined
}

/** Percent-decodes a path segment. Returns undefined if the encoding is malformed. */
function decodeSegment(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment)
  } catch {
    return undefined
  }
}
