import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { reportedStatus, type ClusterNode } from '../../cluster/node.ts'
import { ADDRESS_KEY } from '../../gossip/entry.ts'
import { shownName } from '../tenants/route-key.ts'
import type { Membership } from './membership.ts'

/** A node's status in the words of the status API, which are those of the Go Piko. */
type StatusWord = 'active' | 'unreachable' | 'left'

export interface NodeIdentity {
  readonly id: string
  readonly status: StatusWord
  readonly proxy_addr: string
  readonly admin_addr: string
}

/** How the admin port of a node is reached. */
export interface AdminPort {
  readonly address: string
  readonly tls: boolean
}

interface GossipNode {
  readonly id: string
  readonly addr: string
  readonly version: number
  readonly left: boolean
  readonly unreachable: boolean
  /** When the node will be forgotten (RFC 3339); NO_EXPIRY while it is active. */
  readonly expiry: string
}

export interface GossipEntry {
  readonly key: string
  readonly value: string
  readonly version: number
  readonly internal: boolean
  readonly deleted: boolean
}

/** How many gossip entries this node holds of one node. */
export interface EntryCount {
  readonly id: string
  /** Keys that the node has published and not deleted. */
  readonly live: number
  /** Keys that the gossip protocol uses for itself. */
  readonly internal: number
  readonly deleted: number
}

/** Go's zero time, which the Go Piko shows for a node that does not expire. */
const NO_EXPIRY = '0001-01-01T00:00:00Z'

/** The cluster as this node sees it, for operators. */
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

  /** Lists every known node with its numbers of endpoints and upstreams, this node first. */
  nodes(): (NodeIdentity & { endpoints: number; upstreams: number })[] {
    return Array.from(this.table.nodes(), (node) => ({
      ...identityOf(node),
      endpoints: node.endpoints.size,
      upstreams: sum(node.endpoints.values()),
    }))
  }

  /**
   * Returns one node with the number of upstreams of each endpoint; `endpoints` is null if it has
   * none. The id `local` means this node.
   */
  node(id: string): (NodeIdentity & { endpoints: ReadonlyMap<string, number> | null }) | undefined {
    const node = id === 'local' ? this.table.localNode : this.table.node(id)
    if (node === undefined) return undefined
    const endpoints = new Map(
      Array.from(node.endpoints, ([name, count]) => [shownName(name), count]),
    )
    return { ...identityOf(node), endpoints: endpoints.size > 0 ? endpoints : null }
  }

  /** Returns how to reach a node's admin port; undefined if the node or its address is unknown. */
  adminPort(id: string): AdminPort | undefined {
    const { adminAddress: address = '', adminTls: tls = false } = this.table.node(id) ?? {}
    return address === '' ? undefined : { address, tls }
  }

  /** How many nodes have each status. */
  counts(): ReadonlyMap<StatusWord, number> {
    const counts = new Map<StatusWord, number>([
      ['active', 0],
      ['unreachable', 0],
      ['left', 0],
    ])
    for (const node of this.table.nodes()) {
      const word = statusWordOf(node)
      counts.set(word, (counts.get(word) as number) + 1)
    }
    return counts
  }

  /** Every node as gossip knows it, sorted by id. */
  gossipNodes(): GossipNode[] {
    return Array.from(this.table.nodes(), (node) => ({
      id: node.id,
      addr: node.gossipAddress,
      version: this.stateOf(node.id)?.version ?? 0,
      left: reportedStatus(node) === 'left',
      unreachable: reportedStatus(node) === 'unreachable',
      expiry: this.expiryOf(node.id),
    })).sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** Returns one node as gossip knows it, with its entries. */
  gossipNode(id: string): (GossipNode & { Entries: GossipEntry[] }) | undefined {
    const node = this.gossipNodes().find((known) => known.id === id)
    if (node === undefined) return undefined
    const entries = Array.from(this.stateOf(id)?.entries() ?? [], (entry) => ({
      key: shownName(entry.key),
      value: entry.value,
      version: entry.version,
      internal: entry.key === ADDRESS_KEY,
      deleted: entry.deleted,
    }))
    return { ...node, Entries: entries }
  }

  /** How many entries this node holds of each node, by kind. */
  *entryCounts(): Generator<EntryCount> {
    for (const { id } of this.table.nodes()) {
      const state = this.stateOf(id)
      if (state === undefined) continue
      const internal = state.get(ADDRESS_KEY) === undefined ? 0 : 1
      yield { id, live: state.liveSize - internal, internal, deleted: state.size - state.liveSize }
    }
  }

  private expiryOf(id: string): string {
    const atMs = this.membership.core?.forgottenAt(id)
    return atMs === undefined ? NO_EXPIRY : new Date(performance.timeOrigin + atMs).toISOString()
  }

  private stateOf(id: string) {
    return this.membership.core?.cluster.node(id)?.state
  }
}

function identityOf(node: ClusterNode): NodeIdentity {
  const { id, proxyAddress, adminAddress } = node
  return { id, status: statusWordOf(node), proxy_addr: proxyAddress, admin_addr: adminAddress }
}

/** The API calls a reachable node active. */
export function statusWordOf(node: ClusterNode): StatusWord {
  const status = reportedStatus(node)
  return status === 'reachable' ? 'active' : status
}

function sum(values: Iterable<number>): number {
  let total = 0
  for (const value of values) total += value
  return total
}
