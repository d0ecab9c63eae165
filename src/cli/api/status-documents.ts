import { compareNaturally } from '#std/natural-order.ts'
import { Timestamp } from './status-output.ts'
import type { StatusDocument } from './status-output.ts'

/** A node as returned by the status API. */
export interface ClusterNodeStatus {
  readonly id: string
  readonly status: string
  readonly proxy_addr: string
  readonly admin_addr: string
}

export interface ClusterNodeSummary extends ClusterNodeStatus {
  readonly endpoints: number
  readonly upstreams: number
}

export interface ClusterNodeDetail extends ClusterNodeStatus {
  readonly endpoints: Readonly<Record<string, number>> | null
}

export interface GossipNodeStatus {
  readonly id: string
  readonly addr: string
  readonly version: number
  readonly left: boolean
  readonly unreachable: boolean
  /** When the node's gossip state expires, as an RFC 3339 timestamp. */
  readonly expiry?: string
}

export interface GossipNodeDetail extends GossipNodeStatus {
  readonly Entries: readonly GossipEntry[] | null
}

interface GossipEntry {
  readonly key: string
  readonly value: string
  readonly version: number
  readonly internal: boolean
  readonly deleted: boolean
}

/** Upstream counts by endpoint. With `?verbose`, the API returns EndpointUpstreams instead. */
export type EndpointCounts = Readonly<Record<string, number>>
export type EndpointUpstreams = Readonly<Record<string, readonly UpstreamStatus[]>>

interface UpstreamStatus {
  readonly remote_addr: string
  /** The upstream's affinity. */
  readonly affinity?: string
  /** The upstream's fraction of the requests, from 0 to 1. */
  readonly share?: number
}

/** Go's zero time, which the Go Piko reports for a node that does not expire. */
const NO_EXPIRY = '0001-01-01T00:00:00Z'
/** Matches the RFC 3339 timestamps that nodes report. */
const RFC3339_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]\d\d:\d\d)$/

export function buildClusterNodesDocument(
  nodes: readonly ClusterNodeSummary[],
  status: string,
): StatusDocument {
  const sortedNodes = sortById(nodes.filter((node) => status === 'all' || node.status === status))
  return {
    value: { nodes: sortedNodes },
    headings: ['ID', 'STATUS', 'PROXY', 'ADMIN', 'ENDPOINTS', 'UPSTREAMS'],
    rows: sortedNodes.map((node) => [
      node.id,
      node.status,
      node.proxy_addr,
      node.admin_addr,
      node.endpoints,
      node.upstreams,
    ]),
  }
}

/** Builds the output for one node. The table lists its endpoints. */
export function buildClusterNodeDocument(node: ClusterNodeDetail): StatusDocument {
  const endpoints = sortedEntries(node.endpoints ?? {})
  const value = { ...node, endpoints: new Map(endpoints) }
  return { value, headings: ['ENDPOINT', 'UPSTREAMS'], rows: endpoints }
}

export function buildGossipNodesDocument(nodes: readonly GossipNodeStatus[]): StatusDocument {
  const sortedNodes = sortById(nodes)
  return {
    value: { nodes: sortedNodes.map(gossipMetadata) },
    endsWithEmptyLine: true,
    headings: ['ID', 'ADDRESS', 'VERSION', 'UNREACHABLE', 'LEFT', 'EXPIRY'],
    rows: sortedNodes.map(({ id, addr, version, unreachable, left, expiry = NO_EXPIRY }) => [
      id,
      addr,
      version,
      unreachable,
      left,
      expiry === NO_EXPIRY ? null : expiry,
    ]),
  }
}

/** Builds the output for one node's gossip state. The table lists its entries. */
export function buildGossipNodeDocument(node: GossipNodeDetail): StatusDocument {
  const entries = node.Entries ?? []
  return {
    // Use the same property names and order as the Go Piko.
    value: {
      nodemetadata: gossipMetadata(node),
      entries: entries.map(({ key, value, version, internal, deleted }) => ({
        key,
        value,
        version,
        internal,
        deleted,
      })),
    },
    endsWithEmptyLine: true,
    headings: ['KEY', 'VALUE', 'VERSION', 'DELETED'],
    rows: entries.map(({ key, value, version, deleted }) => [key, value, version, deleted]),
  }
}

function gossipMetadata({ id, addr, version, left, unreachable, expiry }: GossipNodeStatus) {
  const time = RFC3339_TIME.test(expiry ?? '') ? new Timestamp(expiry as string) : expiry
  return { id, addr, version, left, unreachable, expiry: time }
}

export function buildEndpointsDocument(counts: EndpointCounts): StatusDocument {
  const rows = sortedEntries(counts)
  return { value: new Map(rows), headings: ['ENDPOINT', 'UPSTREAMS'], rows }
}

/** Builds the verbose output, with one table row per upstream. */
export function buildUpstreamsDocument(upstreams: EndpointUpstreams): StatusDocument {
  const endpoints = sortedEntries(upstreams)
  return {
    value: new Map(endpoints),
    headings: ['ENDPOINT', 'UPSTREAM', 'AFFINITY', 'SHARE'],
    rows: endpoints.flatMap(([id, endpointUpstreams]) =>
      endpointUpstreams.map(({ remote_addr: address, affinity, share }) => [
        id,
        address,
        affinity ?? null,
        share === undefined ? null : `${Math.round(share * 1_000) / 10} %`,
      ]),
    ),
  }
}

/**
 * Builds the list of upstream addresses per endpoint, in the format shown in the project's earliest
 * documentation.
 */
export function buildProxyEndpointsDocument(upstreams: EndpointUpstreams): StatusDocument {
  const addresses = sortedEntries(upstreams).map(
    ([id, endpointUpstreams]) =>
      [id, endpointUpstreams.map(({ remote_addr: address }) => address)] as const,
  )
  return { ...buildUpstreamsDocument(upstreams), value: { endpoints: new Map(addresses) } }
}

function sortById<Node extends { readonly id: string }>(nodes: readonly Node[]): Node[] {
  return [...nodes].sort((a, b) => compareNaturally(a.id, b.id))
}

function sortedEntries<Value>(record: Readonly<Record<string, Value>>): [string, Value][] {
  return Object.entries(record).sort(([a], [b]) => compareNaturally(a, b))
}
