import type { Random } from '../std/prng.ts'
import { randomBelow } from '../std/prng.ts'
import type { ClusterState } from './cluster-state.ts'
import { MessageWriter, type ItemTally, type Message, type MessageKind } from './codec.ts'
import type { GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import { compareIncarnations } from './incarnation.ts'
import type { LocalNode } from './local-node.ts'
import { PacketRow, type RowBounds } from './packet-row.ts'
import type { Peer } from './peer.ts'
import type { Tombstone } from './tombstones.ts'

type Proofs = Pick<Message, 'proof' | 'echo'>

/**
 * How long a node's death is broadcast to all peers. After that, the notice is sent only to peers
 * that still report the node as alive.
 */
const DEATH_NOTICE_MS = 15_000

/**
 * Builds the three messages of a Scuttlebutt anti-entropy exchange (van Renesse et al., 2008).
 * Received messages are applied by ClusterState.
 *
 *     A                                               B
 *       ── ask: A's digest (a version per node) ────▶    compares it with its own state
 *      ◀── answer: node deltas where B is ahead, ────    and digest entries where A is ahead
 *       ── push: node deltas where A is ahead ──────▶
 *
 * An answer lists only the nodes for which the two sides differ, which halves its size.
 */
export class Exchange {
  /** Counts the items written to outgoing messages. */
  readonly sent: ItemTally = { digestEntries: 0, entries: 0 }
  private readonly cluster: ClusterState
  private readonly config: GossipConfig
  private readonly random: Random

  constructor(cluster: ClusterState, config: GossipConfig, random: Random) {
    this.cluster = cluster
    this.config = config
    this.random = random
  }

  /**
   * Builds the digest message that starts an exchange. On first contact it is padded to the full
   * packet size, because the peer limits its answer to the size of the request until it has
   * validated our address.
   */
  ask(proofs: Proofs, isStranger: boolean): Uint8Array {
    const room = this.packetRoom()
    const writer = new MessageWriter({ kind: 'ask', ...proofs }, room, this.sent)
    this.writeDigest(writer)
    if (isStranger) writer.pad(room)
    return writer.finish()
  }

  /** Builds the full digest that starts a sync over a stream. */
  syncAsk(): Uint8Array {
    const writer = new MessageWriter(
      { kind: 'sync-ask', proof: 0, echo: 0 },
      this.config.syncBytesMax,
      this.sent,
    )
    this.writeDigest(writer)
    for (const tombstone of this.cluster.tombstones.values()) {
      writer.digestEntry(deathNotice(tombstone))
    }
    return writer.finish()
  }

  /**
   * Builds the answer to a digest. `bytesMax` limits its size until the sender's address is
   * validated.
   */
  answer(proofs: Proofs, ask: Message, nowMs: number, bytesMax: number): Uint8Array[] {
    const room = this.packetRoom()
    const isBounded = bytesMax !== Infinity
    const row = new PacketRow(
      { kind: 'answer', ...proofs },
      {
        bytesMax: Math.min(room, bytesMax),
        packetsMax: isBounded ? 1 : this.config.packetsPerAnswerMax,
      },
      this.sent,
    )
    this.reconcile(row, ask, nowMs)
    return row.finish()
  }

  /** Builds the packets with the changes that the responder is missing, if any. */
  push(proofs: Proofs, answer: Message): Uint8Array[] {
    const row = new PacketRow({ kind: 'push', ...proofs }, this.answerBounds(), this.sent)
    for (const digestEntry of answer.digestEntries) this.writeMissing(row, digestEntry)
    return row.isEmpty ? [] : row.finish()
  }

  syncAnswer(ask: Message, nowMs: number): Uint8Array | undefined {
    const row = this.streamRow('sync-answer')
    this.reconcile(row, ask, nowMs)
    return row.finish()[0]
  }

  syncPush(answer: Message): Uint8Array | undefined {
    const row = this.streamRow('sync-push')
    for (const digestEntry of answer.digestEntries) this.writeMissing(row, digestEntry)
    return row.isEmpty ? undefined : row.finish()[0]
  }

  /**
   * Starts at a random peer, so that successive digests cover a cluster too large for one packet.
   */
  private writeDigest(writer: MessageWriter): void {
    const { self } = this.cluster
    writer.digestEntry(self.digestEntry())
    // Until its ID is claimed, the node asks only about that ID, so the digest is not marked
    // complete.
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

  private reconcile(row: PacketRow, ask: Message, nowMs: number): void {
    const asked = latestById(ask.digestEntries)
    this.writeDigestEntries(row, asked, nowMs)
    for (const digestEntry of asked.values()) this.writeMissing(row, digestEntry)
    if (!ask.complete) return
    for (const node of this.nodes()) {
      if (!asked.has(node.id) && node.digestEntry().heartbeat > 0) {
        row.nodeDelta(node.digestEntry(), node.state, 0)
      }
    }
  }

  private writeDigestEntries(
    row: PacketRow,
    asked: ReadonlyMap<string, DigestEntry>,
    nowMs: number,
  ): void {
    for (const node of this.nodes()) {
      const theirs = asked.get(node.id)
      if (theirs === undefined || isWorthTelling(node.digestEntry(), theirs))
        row.digestEntry(node.digestEntry())
    }
    for (const theirs of asked.values()) {
      const tombstone = this.cluster.tombstones.get(theirs.id)
      if (this.cluster.isNewcomer(theirs, nowMs))
        row.digestEntry({ ...theirs, version: 0, heartbeat: 0 })
      else if (tombstone !== undefined && this.cluster.tombstones.covers(theirs.id, theirs)) {
        if (theirs.liveness === 'alive') row.digestEntry(deathNotice(tombstone))
      }
    }
    for (const tombstone of this.cluster.tombstones.values()) {
      const isNews = nowMs - tombstone.since < DEATH_NOTICE_MS
      if (isNews && !asked.has(tombstone.id)) row.digestEntry(deathNotice(tombstone))
    }
  }

  private writeMissing(row: PacketRow, theirs: DigestEntry): void {
    const ours = this.cluster.node(theirs.id)
    if (ours === undefined) return
    const digestEntry = ours.digestEntry()
    if (digestEntry.liveness !== 'alive' || compareIncarnations(theirs, digestEntry) > 0) return
    const isCopy = theirs.liveness === 'alive' && theirs.generation === digestEntry.generation
    if (!isCopy && digestEntry.heartbeat === 0) return
    const readerVersion = isCopy ? theirs.version : 0
    if (readerVersion < digestEntry.version) row.nodeDelta(digestEntry, ours.state, readerVersion)
  }

  private *nodes(): Generator<LocalNode | Peer> {
    yield this.cluster.self
    yield* this.cluster.peers()
  }

  private packetRoom(): number {
    return this.config.packetBytesMax - this.config.packetOverheadBytes
  }

  private answerBounds(): RowBounds {
    return { bytesMax: this.packetRoom(), packetsMax: this.config.packetsPerAnswerMax }
  }

  private streamRow(kind: MessageKind): PacketRow {
    const bounds = { bytesMax: this.config.syncBytesMax, packetsMax: 1 }
    return new PacketRow({ kind, proof: 0, echo: 0 }, bounds, this.sent)
  }
}

/**
 * Indexes digest entries by node ID. A message may contain both a dead incarnation and the current
 * one, in which case the newer wins.
 */
function latestById(digestEntries: readonly DigestEntry[]): ReadonlyMap<string, DigestEntry> {
  const latest = new Map<string, DigestEntry>()
  for (const digestEntry of digestEntries) {
    const other = latest.get(digestEntry.id)
    if (other === undefined || compareIncarnations(digestEntry, other) > 0) {
      latest.set(digestEntry.id, digestEntry)
    }
  }
  return latest
}

/**
 * Whether to send our digest entry: it is newer than the peer's, or shows that we are missing
 * changes.
 */
function isWorthTelling(ours: DigestEntry, theirs: DigestEntry): boolean {
  if (ours.generation !== theirs.generation) return ours.generation > theirs.generation
  return (
    ours.heartbeat > theirs.heartbeat ||
    ours.version < theirs.version ||
    ours.life > theirs.life ||
    // This also acknowledges a leaving node's leave notice.
    ours.liveness === 'left'
  )
}

/** Builds the digest entry that announces that a node is dead or has left. */
function deathNotice({ id, generation, life, left }: Tombstone): DigestEntry {
  return { id, generation, life, liveness: left ? 'left' : 'dead', version: 0, heartbeat: 0 }
}
