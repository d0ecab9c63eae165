import type { ProblemReport } from '../problems/problem-list.ts'

/** The values that the admin port shows, ready for JSON. */
export interface StatusSource {
  /** This node's version, clock and protection. */
  nodeReport(): NodeReport | Promise<NodeReport>
  /** Asks a node at its gossip port; undefined if it does not answer there. */
  viewOf(id: string): Promise<NodeView | undefined>
  /** Upstreams connected to this node, by endpoint. */
  upstreamEndpoints(): ReadonlyMap<string, number>
  /** Upstreams by endpoint, with the details of each upstream. */
  upstreamDetails(): Promise<ReadonlyMap<string, readonly UpstreamDetail[]>>
  readonly cluster: {
    nodes(): readonly object[]
    /** `local` is this node; undefined for an unknown id. */
    node(id: string): object | undefined
    gossipNodes(): readonly object[]
    gossipNode(id: string): object | undefined
    /** The address of a known node's admin port. */
    adminPort(id: string): { readonly address: string; readonly tls: boolean } | undefined
  }
}

/** The facts that `piko server doctor` compares between nodes. None is secret. */
export interface NodeReport {
  readonly version: string
  /** The node's clock (RFC 3339). */
  readonly time: string
  /** Ports that ask other hosts for no key, with what to do about each. */
  readonly open_ports: readonly { readonly port: string; readonly text: string }[]
  /** Ports that take tokens from other hosts without TLS. Nodes of 0.2.0 do not report them. */
  readonly plain_token_ports?: readonly string[] | undefined
  /** Networks of its agents that anyone can connect into. Nodes of 0.2.0 have none. */
  readonly open_networks?: readonly string[] | undefined
  /** Rules that admit more than they seem to. Nodes before 0.4.0 do not report them. */
  readonly rule_warnings?: readonly string[] | undefined
  /** What is wrong with the node now. Nodes before 0.4.0 do not report it. */
  readonly problems?: readonly ProblemReport[] | undefined
  /** The lengths of the HMAC keys, by the setting that has them. */
  readonly hmac_keys: readonly { readonly auth: string; readonly bytes: number }[]
  /** Those in files; `file` is the path of one of `certs`. `problems` covers all certificates. */
  readonly certificates: readonly {
    readonly port: string
    readonly file?: string | undefined
    readonly expires: string
  }[]
  /** Whether the node saves the shared records. Nodes of 0.2.0 do not report it. */
  readonly durable?: boolean | undefined
}

/** What a node says of itself and of the others: its `/status/node` and `/status/cluster/nodes`. */
export interface NodeView {
  readonly report: NodeReport
  readonly nodes: readonly object[]
}

/** An upstream as the status API shows it. */
export interface UpstreamDetail {
  readonly remote_addr: string
  /** The affinity of its endpoint. */
  readonly affinity: string
  /** Its part of the endpoint's requests to this node, 0 to 1 (balancing/upstream-shares.ts). */
  readonly share: number
}

/** JSON of `value`, with maps as objects. A map can hold any endpoint id, `__proto__` too. */
export function statusJson(value: unknown): string {
  return JSON.stringify(value, (_key, nested: unknown) =>
    nested instanceof Map ? Object.fromEntries(nested) : nested,
  )
}

/** Creates the value of a status page, or a promise; undefined when the item does not exist. */
type StatusPage = (status: StatusSource, asked: Asked) => unknown

interface Asked {
  readonly id: string
  /** `?verbose` asks for more than the Go Piko shows. */
  readonly verbose: boolean
}

/** The paths of the pages; a group is an id. */
const PAGES: readonly (readonly [RegExp, StatusPage])[] = [
  [
    /^\/status\/upstream\/endpoints$/,
    (status, { verbose }) => (verbose ? status.upstreamDetails() : status.upstreamEndpoints()),
  ],
  [/^\/status\/node$/, (status) => status.nodeReport()],
  [/^\/status\/node\/([^/]+)$/, async (status, { id }) => status.viewOf(id)],
  [/^\/status\/cluster\/nodes$/, ({ cluster }) => cluster.nodes()],
  [/^\/status\/cluster\/nodes\/([^/]+)$/, ({ cluster }, { id }) => cluster.node(id)],
  [/^\/status\/gossip\/nodes$/, ({ cluster }) => cluster.gossipNodes()],
  [/^\/status\/gossip\/nodes\/([^/]+)$/, ({ cluster }, { id }) => cluster.gossipNode(id)],
]

/** The value of the status page at `url`; undefined when there is none. */
export function statusPage(status: StatusSource, url: URL): unknown {
  for (const [pattern, page] of PAGES) {
    const match = pattern.exec(url.pathname)
    const id = match === null ? undefined : decodeSegment(match[1] ?? '')
    if (id !== undefined) return page(status, { id, verbose: url.searchParams.has('verbose') })
  }
  return undefined
}

/** Undefined when the percent-encoding is malformed. */
function decodeSegment(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment)
  } catch {
    return undefined
  }
}
