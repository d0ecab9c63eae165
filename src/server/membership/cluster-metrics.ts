import type { Metrics } from '../../metrics/metrics.ts'
import type { GossipPort } from './gossip-port.ts'
import type { ClusterStatus, EntryCount } from './cluster-status.ts'
import type { Membership } from './membership.ts'

/** Registers the metrics of the cluster; their values are read when Prometheus scrapes. */
export function measureCluster(
  metrics: Metrics,
  parts: { status: ClusterStatus; membership: Membership; gossipPort: GossipPort },
): void {
  const { status, membership, gossipPort } = parts
  metrics.gauge('piko_cluster_nodes', 'Nodes by status, as this node sees them.', () =>
    Array.from(status.counts(), ([word, value]) => ({ labels: { status: word }, value })),
  )
  metrics.gauge('piko_node_info', 'Always 1; the label is the id of the node.', () => [
    { labels: { node_id: status.nodeId }, value: 1 },
  ])
  metrics.gauge(
    'piko_cluster_endpoints',
    'Endpoints that have an upstream on any node, as this node sees them.',
    () => status.endpointCount,
  )
  metrics.gauge(
    'piko_node_uninformed',
    'Whether the node serves without the records of the cluster: 1, else 0.',
    () => Number(membership.isUnsynced),
  )
  const counts = () => membership.core?.counts
  metrics.counterOf(
    'piko_gossip_packet_bytes_inbound_total',
    'Bytes of gossip datagrams received.',
    () => counts()?.bytesIn ?? 0,
  )
  metrics.counterOf(
    'piko_gossip_packet_bytes_outbound_total',
    'Bytes of gossip datagrams sent.',
    () => counts()?.bytesOut ?? 0,
  )
  metrics.counterOf(
    'piko_gossip_packets_dropped_total',
    'Gossip datagrams that were not messages of this cluster.',
    () => (counts()?.dropped ?? 0) + gossipPort.foreignPackets,
  )
  metrics.counterOf(
    'piko_gossip_packets_replayed_total',
    'Sealed gossip datagrams that were received a second time; among those dropped.',
    () => gossipPort.replayedPackets,
  )
  metrics.counterOf(
    'piko_gossip_syncs_total',
    'Reconciliations over a stream that this node asked for.',
    () => counts()?.syncs ?? 0,
  )
  measureItems(metrics, membership)
  measureStreams(metrics, membership)
  metrics.gauge('piko_gossip_entries', 'Entries that this node holds of each node.', () =>
    Array.from(status.entryCounts()).flatMap(entrySamples),
  )
}

/** Counts the entries in gossip messages, both in datagrams and on streams. */
function measureItems(metrics: Metrics, membership: Membership): void {
  const sent = () => membership.core?.sent
  const received = () => membership.core?.received
  metrics.counterOf(
    'piko_gossip_digest_entries_inbound_total',
    'Entries of digests received: one for each node.',
    () => received()?.digestEntries ?? 0,
  )
  metrics.counterOf(
    'piko_gossip_digest_entries_outbound_total',
    'Entries of digests sent: one for each node.',
    () => sent()?.digestEntries ?? 0,
  )
  metrics.counterOf(
    'piko_gossip_delta_entries_inbound_total',
    'Changed keys of nodes received.',
    () => received()?.entries ?? 0,
  )
  metrics.counterOf(
    'piko_gossip_delta_entries_outbound_total',
    'Changed keys of nodes sent.',
    () => sent()?.entries ?? 0,
  )
}

/** Counts the connections and bytes of reconciliations over TCP. */
function measureStreams(metrics: Metrics, { syncs }: Membership): void {
  metrics.counterOf(
    'piko_gossip_connections_inbound_total',
    'Streams that other nodes opened for a reconciliation.',
    () => syncs.connectionsIn,
  )
  metrics.counterOf(
    'piko_gossip_connections_outbound_total',
    'Streams that this node opened for a reconciliation.',
    () => syncs.connectionsOut,
  )
  metrics.counterOf(
    'piko_gossip_stream_bytes_inbound_total',
    'Bytes of reconciliations over streams received.',
    () => syncs.bytesIn,
  )
  metrics.counterOf(
    'piko_gossip_stream_bytes_outbound_total',
    'Bytes of reconciliations over streams sent.',
    () => syncs.bytesOut,
  )
}

function entrySamples({ id, live, internal, deleted }: EntryCount) {
  const sample = (isDeleted: boolean, isInternal: boolean, value: number) => ({
    labels: { node_id: id, deleted: String(isDeleted), internal: String(isInternal) },
    value,
  })
  return [sample(false, false, live), sample(false, true, internal), sample(true, false, deleted)]
}
