import type { Metrics } from '#io/metrics/metrics.ts'
import type { GossipPort } from './gossip-port.ts'
import type { ClusterStatus, EntryCount } from './cluster-status.ts'
import type { Membership } from './membership.ts'

/** Registers the cluster metrics. Their values are read at scrape time. */
export function registerClusterMetrics(
  metrics: Metrics,
  deps: { status: ClusterStatus; membership: Membership; gossipPort: GossipPort },
): void {
  const { status, membership, gossipPort } = deps
  metrics.gauge('piko_cluster_nodes', 'Number of nodes by status, as seen by this node.', () =>
    Array.from(status.counts(), ([nodeStatus, value]) => ({
      labels: { status: nodeStatus },
      value,
    })),
  )
  metrics.gauge('piko_node_info', 'Always 1. The node_id label holds the ID of this node.', () => [
    { labels: { node_id: status.nodeId }, value: 1 },
  ])
  metrics.gauge(
    'piko_cluster_endpoints',
    'Number of endpoints with an upstream on any node, as seen by this node.',
    () => status.endpointCount,
  )
  metrics.gauge(
    'piko_node_uninformed',
    "1 if the node is serving traffic but has not yet synced the cluster's records, else 0.",
    () => Number(membership.isUnsynced),
  )
  const counts = () => membership.activeGossiper?.counts
  metrics.counterFunc(
    'piko_gossip_packet_bytes_inbound_total',
    'Bytes of gossip datagrams received.',
    () => counts()?.bytesIn ?? 0,
  )
  metrics.counterFunc(
    'piko_gossip_packet_bytes_outbound_total',
    'Bytes of gossip datagrams sent.',
    () => counts()?.bytesOut ?? 0,
  )
  metrics.counterFunc(
    'piko_gossip_packets_dropped_total',
    'Gossip datagrams dropped because they were not valid messages from this cluster.',
    () => (counts()?.dropped ?? 0) + gossipPort.rejectedPackets,
  )
  metrics.counterFunc(
    'piko_gossip_packets_replayed_total',
    'Encrypted gossip datagrams rejected as replays. They are also included in the count of ' +
      'dropped datagrams.',
    () => gossipPort.replayedPackets,
  )
  metrics.counterFunc(
    'piko_gossip_syncs_total',
    'Gossip state syncs that this node started over TCP.',
    () => counts()?.syncs ?? 0,
  )
  registerEntryMetrics(metrics, membership)
  registerSyncMetrics(metrics, membership)
  metrics.gauge(
    'piko_gossip_entries',
    'Number of gossip entries stored on this node, by the node that they describe.',
    () => Array.from(status.entryCounts()).flatMap(toEntrySamples),
  )
}

/** Registers counters for the entries in gossip messages, over both UDP and TCP. */
function registerEntryMetrics(metrics: Metrics, membership: Membership): void {
  const getSent = () => membership.activeGossiper?.sent
  const getReceived = () => membership.activeGossiper?.receivedCounts
  metrics.counterFunc(
    'piko_gossip_digest_entries_inbound_total',
    'Gossip digest entries received. A digest has one entry per node.',
    () => getReceived()?.digestEntries ?? 0,
  )
  metrics.counterFunc(
    'piko_gossip_digest_entries_outbound_total',
    'Gossip digest entries sent. A digest has one entry per node.',
    () => getSent()?.digestEntries ?? 0,
  )
  metrics.counterFunc(
    'piko_gossip_delta_entries_inbound_total',
    'Gossip delta entries (changed keys) received.',
    () => getReceived()?.entries ?? 0,
  )
  metrics.counterFunc(
    'piko_gossip_delta_entries_outbound_total',
    'Gossip delta entries (changed keys) sent.',
    () => getSent()?.entries ?? 0,
  )
}

/** Registers connection and byte counters for gossip syncs over TCP. */
function registerSyncMetrics(metrics: Metrics, { syncs }: Membership): void {
  metrics.counterFunc(
    'piko_gossip_connections_inbound_total',
    'Inbound TCP connections for gossip state syncs.',
    () => syncs.connectionsIn,
  )
  metrics.counterFunc(
    'piko_gossip_connections_outbound_total',
    'Outbound TCP connections for gossip state syncs.',
    () => syncs.connectionsOut,
  )
  metrics.counterFunc(
    'piko_gossip_stream_bytes_inbound_total',
    'Bytes received in gossip state syncs over TCP.',
    () => syncs.bytesIn,
  )
  metrics.counterFunc(
    'piko_gossip_stream_bytes_outbound_total',
    'Bytes sent in gossip state syncs over TCP.',
    () => syncs.bytesOut,
  )
}

function toEntrySamples({ id, live, internal, deleted }: EntryCount) {
  const toSample = (isDeleted: boolean, isInternal: boolean, value: number) => ({
    labels: { node_id: id, deleted: String(isDeleted), internal: String(isInternal) },
    value,
  })
  return [
    toSample(false, false, live),
    toSample(false, true, internal),
    toSample(true, false, deleted),
  ]
}
