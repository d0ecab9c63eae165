import type { Random } from '#std/prng.ts'
import { randomBelow } from '#std/prng.ts'
import type { ClusterState } from './cluster-state.ts'
import { MessageWriter, type ItemCounters, type Message, type MessageKind } from './codec.ts'
import type { GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import { compareIncarnations } from './incarnation.ts'
import type { LocalNode } from './local-node.ts'
import { PacketBatch, type BatchLimits } from './packet-batch.ts'
import type { Peer } from './peer.ts'
import type { Tombstone } from './tombstones.ts'

type Proofs = Pick<Message, 'proof' | 'echoedProof'>

/**
 * How long a node's death is broadcast to all peers. After that, the notice is sent only to peers
 * that still report the node as alive.
 */
const DEATH_NOTICE_TTL_MS = 15_000

/**
 * Builds the three messages of a Scuttlebutt anti-entropy exchange (van Renesse et al., 2008).
 * Received messages are applied by ClusterState.
 *
 *     A                                               B
 *       ── ask: A's digest (a version per node) ────▶    compares it with its own state
 *      ◀── answer: node deltas where B is ahead, ────    and digest entries where A is ahead
 *       ── push: node deltas where A is ahead ──────▶
 *
 * An answer lists only the nodes for which the two sides differ, which halves the message size.
 */
export class Exchange {
  /** Counts the items written to outgoing messages. */
  readonly sent: ItemCounters = { digestEntries: 0, entries: 0 }
  private readonly cluster: ClusterState
  private readonly config: GossipConfig
  private readonly random: Random

  constructor(cluster: ClusterState, config: GossipConfig, random: Random) {
    this.cluster = cluster
    this.config = config
    this.random = random
  }

  /**
   * Builds the digest message that starts an exchange. Until a peer has validated our address, its
   * response is no larger than our request. The first request to a peer is therefore padded to the
   * full packet size.
   */
  buildRequest(proofs: Proofs, isFirstContact: boolean): Uint8Array {
    const payloadBytes = this.getPayloadBytesMax()
    const writer = new MessageWriter({ kind: 'ask', ...proofs }, payloadBytes, this.sent)
    this.writeDigest(writer)
    if (isFirstContact) writer.pad(payloadBytes)
    return writer.finish()
  }

  /** Builds the full digest that starts a state sync over TCP. */
  buildSyncRequest(): Uint8Array {
    const writer = new MessageWriter(
      { kind: 'sync-ask', proof: 0, echoedProof: 0 },
      this.config.syncBytesMax,
      this.sent,
    )
    this.writeDigest(writer)
    for (const tombstone of this.cluster.tombstones.values()) {
      writer.digestEntry(buildDeathNotice(tombstone))
    }
    return writer.finish()
  }

  /**
   * Builds the response to a digest. `bytesMax` is the anti-amplification limit, which applies
   * until the sender's address is validated.
   */
  buildAnswer(proofs: Proofs, request: Message, nowMs: number, bytesMax: number): Uint8Array[] {
    const payloadBytes = this.getPayloadBytesMax()
    const isAmplificationLimited = bytesMax !== Infinity
    const batch = new PacketBatch(
      { kind: 'answer', ...proofs },
      {
        bytesMax: Math.min(payloadBytes, bytesMax),
        packetsMax: isAmplificationLimited ? 1 : this.config.packetsPerAnswerMax,
      },
      this.sent,
    )
    this.reconcile(batch, request, nowMs)
    return batch.finish()
  }

  /** Builds the packets with the changes that the responder is missing, if any. */
  buildPush(proofs: Proofs, answer: Message): Uint8Array[] {
    const batch = new PacketBatch({ kind: 'push', ...proofs }, this.getAnswerLimits(), this.sent)
    for (const digestEntry of answer.digestEntries) this.writeMissingChanges(batch, digestEntry)
    return batch.isEmpty ? [] : batch.finish()
  }

  buildSyncAnswer(request: Message, nowMs: number): Uint8Array | undefined {
    const batch = this.createStreamBatch('sync-answer')
    this.reconcile(batch, request, nowMs)
    return batch.finish()[0]
  }

  buildSyncPush(answer: Message): Uint8Array | undefined {
    const batch = this.createStreamBatch('sync-push')
    for (const digestEntry of answer.digestEntries) this.writeMissingChanges(batch, digestEntry)
    return batch.isEmpty ? undefined : batch.finish()[0]
  }

  /**
   * Writes the local digest. It starts at a random peer because a large cluster does not fit in one
   * packet, and successive digests must cover all nodes.
   */
  private writeDigest(writer: MessageWriter): void {
    const { self } = this.cluster
    writer.digestEntry(self.digestEntry())
    // A node that has not claimed its ID yet only checks for an ID conflict, so it sends a partial
    // digest.
    if (!self.isClaimed) return
    const peers = [...this.cluster.peers()]
    const start = randomBelow(this.random, Math.max(1, peers.length))
    let isComplete = true
    for (let i = 0; i < peers.length && isComplete; i++) {
      const peer = peers[(start + i) % peers.length] as Peer
      isComplete = writer.digestEntry(peer.digestEntry())
    }
    if (isComplete) writer.markComplete()
  }

  private reconcile(batch: PacketBatch, request: Message, nowMs: number): void {
    const remoteDigest = indexLatestById(request.digestEntries)
    this.writeDigestEntries(batch, remoteDigest, nowMs)
    for (const digestEntry of remoteDigest.values()) this.writeMissingChanges(batch, digestEntry)
    if (!request.complete) return
    for (const node of this.nodes()) {
      if (!remoteDigest.has(node.id) && node.digestEntry().heartbeat > 0) {
        batch.writeNodeDelta(node.digestEntry(), node.state, 0)
      }
    }
  }

  private writeDigestEntries(
    batch: PacketBatch,
    remoteDigest: ReadonlyMap<string, DigestEntry>,
    nowMs: number,
  ): void {
    for (const node of this.nodes()) {
      const remoteEntry = remoteDigest.get(node.id)
      if (remoteEntry === undefined || shouldSendDigestEntry(node.digestEntry(), remoteEntry))
        batch.digestEntry(node.digestEntry())
    }
    for (const remoteEntry of remoteDigest.values()) {
      const tombstone = this.cluster.tombstones.get(remoteEntry.id)
      if (this.cluster.isNewPeer(remoteEntry, nowMs))
        batch.digestEntry({ ...remoteEntry, version: 0, heartbeat: 0 })
      else if (
        tombstone !== undefined &&
        this.cluster.tombstones.covers(remoteEntry.id, remoteEntry)
      ) {
        if (remoteEntry.liveness === 'alive') batch.digestEntry(buildDeathNotice(tombstone))
      }
    }
    for (const tombstone of this.cluster.tombstones.values()) {
      const isRecent = nowMs - tombstone.since < DEATH_NOTICE_TTL_MS
      if (isRecent && !remoteDigest.has(tombstone.id))
        batch.digestEntry(buildDeathNotice(tombstone))
    }
  }

  private writeMissingChanges(batch: PacketBatch, remoteEntry: DigestEntry): void {
    const node = this.cluster.node(remoteEntry.id)
    if (node === undefined) return
    const digestEntry = node.digestEntry()
    if (digestEntry.liveness !== 'alive' || compareIncarnations(remoteEntry, digestEntry) > 0)
      return
    const hasReplica =
      remoteEntry.liveness === 'alive' && remoteEntry.generation === digestEntry.generation
    if (!hasReplica && digestEntry.heartbeat === 0) return
    const readerVersion = hasReplica ? remoteEntry.version : 0
    if (readerVersion < digestEntry.version)
      batch.writeNodeDelta(digestEntry, node.state, readerVersion)
  }

  private *nodes(): Generator<LocalNode | Peer> {
    yield this.cluster.self
    yield* this.cluster.peers()
  }

  private getPayloadBytesMax(): number {
    return this.config.packetBytesMax - this.config.packetOverheadBytes
  }

  private getAnswerLimits(): BatchLimits {
    return { bytesMax: this.getPayloadBytesMax(), packetsMax: this.config.packetsPerAnswerMax }
  }

  private createStreamBatch(kind: MessageKind): PacketBatch {
    const limits = { bytesMax: this.config.syncBytesMax, packetsMax: 1 }
    return new PacketBatch({ kind, proof: 0, echoedProof: 0 }, limits, this.sent)
  }
}

/**
 * Indexes digest entries by node ID. A message may contain both a dead incarnation and the current
 * one, in which case the newer wins.
 */
function indexLatestById(digestEntries: readonly DigestEntry[]): ReadonlyMap<string, DigestEntry> {
  const latestById = new Map<string, DigestEntry>()
  for (const digestEntry of digestEntries) {
    const existingEntry = latestById.get(digestEntry.id)
    if (existingEntry === undefined || compareIncarnations(digestEntry, existingEntry) > 0) {
      latestById.set(digestEntry.id, digestEntry)
    }
  }
  return latestById
}

/**
 * Whether to send the local digest entry to a peer. True if the entry is newer than the peer's, or
 * if the local replica is missing changes.
 */
function shouldSendDigestEntry(localEntry: DigestEntry, remoteEntry: DigestEntry): boolean {
  if (localEntry.generation !== remoteEntry.generation)
    return localEntry.generation > remoteEntry.generation
  return (
    localEntry.heartbeat > remoteEntry.heartbeat ||
    localEntry.version < remoteEntry.version ||
    localEntry.refutationCount > remoteEntry.refutationCount ||
    // Echoing `left` back to a leaving node acknowledges its leave message.
    localEntry.liveness === 'left'
  )
}

/** Builds the digest entry that announces that a node is dead or has left. */
function buildDeathNotice({ id, generation, refutationCount, hasLeft }: Tombstone): DigestEntry {
  return {
    id,
    generation,
    refutationCount,
    liveness: hasLeft ? 'left' : 'dead',
    version: 0,
    heartbeat: 0,
  }
}
