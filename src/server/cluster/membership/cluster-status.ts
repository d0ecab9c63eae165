import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { getReportedStatus, type ClusterNode } from '#core/routing-table/node.ts'
import { ADDRESS_KEY } from '#core/gossip/entry.ts'
import { displayName } from '../../base/tenants/route-key.ts'
import type { Membership } from './membership.ts'

/**
 * A node's status as reported by the status API, which uses the same values as the original Go
 * implementation.
 */
type ApiNodeStatus = 'active' | 'unreachable' | 'left'

export interface NodeIdentity {
  readonly id: string
  readonly status: ApiNodeStatus
  readonly proxy_addr: string
  readonly admin_addr: string
}

/** How to connect to a node's admin port. */
export interface AdminClient {
  readonly address: string
  readonly tls: boolean
}

interface GossipNode {
  readonly id: string
  readonly addr: string
  readonly version: number
  readonly left: boolean
  readonly unreachable: boolean
  /** When the node will be removed (RFC 3339), or NO_EXPIRY while it is active. */
  readonly expiry: string
}

export interface GossipEntry {
  readonly key: string
  readonly value: string
  readonly version: number
  readonly internal: boolean
  readonly deleted: boolean
}

/** The number of gossip entries stored locally for one node. */
export interface EntryCount {
  readonly id: string
  /** Keys that the node has published and not deleted. */
  readonly live: number
  /** Keys reserved for the gossip protocol. */
  readonly internal: number
  readonly deleted: number
}

/**
 * Go's zero `time.Time`, which the original Go implementation reports for a node that does not
 * expire.
 */
const NO_EXPIRY = '0001-01-01T00:00:00Z'

/** The local view of the cluster, formatted for the status API. */
export class ClusterStatus {
  private readonly table: ClusterTable
  private readonly membership: Membership

  constructor(table: ClusterTable, membership: Membership) {
    this.table = table
    this.membership = membership
  }

  get nodeId(): string {
    return this.table.localNode.id
  }

  /** The number of distinct endpoints in the cluster. */
  get endpointCount(): number {
    return this.table.endpointCount
  }

  /** Lists every known node with its endpoint and upstream counts, starting with the local node. */
  nodes(): (NodeIdentity & { endpoints: number; upstreams: number })[] {
    return Array.from(this.table.nodes(), (node) => ({
      ...toNodeIdentity(node),
      endpoints: node.endpoints.size,
      upstreams: sum(node.endpoints.values()),
    }))
  }

  /**
   * Returns a node with its upstream count per endpoint. `endpoints` is null if there are none. The
   * ID `local` means the local node.
   */
  node(id: string): (NodeIdentity & { endpoints: ReadonlyMap<string, number> | null }) | undefined {
    const node = id === 'local' ? this.table.localNode : this.table.node(id)
    if (node === undefined) return undefined
    const endpoints = new Map(
      Array.from(node.endpoints, ([name, count]) => [displayName(name), count]),
    )
    return { ...toNodeIdentity(node), endpoints: endpoints.size > 0 ? endpoints : null }
  }

  /** Returns a node's admin port, or undefined if the node or its address is unknown. */
  adminPort(id: string): AdminClient | undefined {
    const { adminAddress: address = '', adminTls: tls = false } = this.table.node(id) ?? {}
    return address === '' ? undefined : { address, tls }
  }

  /** Returns the number of nodes in each status. */
  counts(): ReadonlyMap<ApiNodeStatus, number> {
    const counts = new Map<ApiNodeStatus, number>([
      ['active', 0],
      ['unreachable', 0],
      ['left', 0],
    ])
    for (const node of this.table.nodes()) {
      const status = toApiStatus(node)
      counts.set(status, (counts.get(status) as number) + 1)
    }
    return counts
  }

  /** Returns the gossip state of every node, sorted by ID. */
  gossipNodes(): GossipNode[] {
    return Array.from(this.table.nodes(), (node) => ({
      id: node.id,
      addr: node.gossipAddress,
      version: this.getNodeState(node.id)?.version ?? 0,
      left: getReportedStatus(node) === 'left',
      unreachable: getReportedStatus(node) === 'unreachable',
      expiry: this.formatExpiry(node.id),
    })).sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** Returns the gossip state of one node, including its entries. */
  gossipNode(id: string): (GossipNode & { Entries: GossipEntry[] }) | undefined {
    const node = this.gossipNodes().find((candidate) => candidate.id === id)
    if (node === undefined) return undefined
    const entries = Array.from(this.getNodeState(id)?.entries() ?? [], (entry) => ({
      key: displayName(entry.key),
      value: entry.value,
      version: entry.version,
      internal: entry.key === ADDRESS_KEY,
      deleted: entry.deleted,
    }))
    return { ...node, Entries: entries }
  }

  /** Yields the live, internal and deleted entry counts for each node. */
  *entryCounts(): Generator<EntryCount> {
    for (const { id } of this.table.nodes()) {
      const state = this.getNodeState(id)
      if (state === undefined) continue
      const internal = state.get(ADDRESS_KEY) === undefined ? 0 : 1
      yield { id, live: state.liveSize - internal, internal, deleted: state.size - state.liveSize }
    }
  }

  private formatExpiry(id: string): string {
    const atMs = this.membership.activeGossiper?.getExpiryTime(id)
    return atMs === undefined ? NO_EXPIRY : new Date(performance.timeOrigin + atMs).toISOString()
  }

  private getNodeState(id: string) {
    return this.membership.activeGossiper?.cluster.node(id)?.state
  }
}

function toNodeIdentity(node: ClusterNode): NodeIdentity {
  const { id, proxyAddress, adminAddress } = node
  return { id, status: toApiStatus(node), proxy_addr: proxyAddress, admin_addr: adminAddress }
}

/** Maps a node's status to the API value, in which `reachable` is called `active`. */
export function toApiStatus(node: ClusterNode): ApiNodeStatus {
  const status = getReportedStatus(node)
  return status === 'reachable' ? 'active' : status
}

function sum(values: Iterable<number>): number {
  let total = 0
  for (const value of values) total += value
  return total
}
