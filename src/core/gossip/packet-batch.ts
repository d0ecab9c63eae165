import { MessageWriter, type ItemCounters, type Message } from './codec.ts'
import type { DigestEntry } from './digest.ts'
import type { NodeState } from './node-state.ts'

export interface BatchLimits {
  readonly bytesMax: number
  readonly packetsMax: number
}

/**
 * Splits one message across several packets, each of which can be decoded independently:
 *
 *     [ header │ digest entries │ a·1 a·2 ] [ header │ a·3 a·4 b·1 ] [ header │ b·2 ]
 *
 * A node delta that does not fit continues in the next packet. If the first packet is lost, the
 * receiver ignores the continuation because of the version gap, and the changes are resent in the
 * next exchange.
 */
export class PacketBatch {
  private readonly header: Pick<Message, 'kind' | 'proof' | 'echoedProof'>
  private readonly limits: BatchLimits
  private readonly counters: ItemCounters | undefined
  private readonly fullPackets: MessageWriter[] = []
  private currentPacket: MessageWriter
  private shouldSync = false

  /** `counters` is incremented for each item written. */
  constructor(
    header: Pick<Message, 'kind' | 'proof' | 'echoedProof'>,
    limits: BatchLimits,
    counters?: ItemCounters,
  ) {
    this.header = header
    this.limits = limits
    this.counters = counters
    this.currentPacket = new MessageWriter(header, limits.bytesMax, counters)
  }

  /** Writes a digest entry. Returns false if it did not fit. */
  digestEntry(digestEntry: DigestEntry): boolean {
    return (
      this.currentPacket.digestEntry(digestEntry) ||
      (this.startNextPacket() && this.currentPacket.digestEntry(digestEntry))
    )
  }

  /**
   * Writes the changes that the receiver is missing. Returns false if some did not fit. A snapshot
   * is never truncated: if it does not fit, the receiver is told to sync over TCP instead.
   */
  writeNodeDelta(digestEntry: DigestEntry, state: NodeState, readerVersion: number): boolean {
    let reachedVersion = readerVersion
    while (true) {
      reachedVersion = this.currentPacket.writeNodeDelta(digestEntry, state, reachedVersion)
      if (reachedVersion >= state.version) return true
      if (!this.currentPacket.isEmpty && this.startNextPacket()) continue
      if (reachedVersion < state.gcWatermark) this.recommendSync()
      return false
    }
  }

  /** Returns the encoded packets. There is always at least one, even if it has no items. */
  finish(): Uint8Array[] {
    return [...this.fullPackets, this.currentPacket].map((packet) => packet.finish())
  }

  /** Whether the batch has nothing to send: no items, and no request to sync over TCP. */
  get isEmpty(): boolean {
    return this.fullPackets.length === 0 && this.currentPacket.isEmpty && !this.shouldSync
  }

  private recommendSync(): void {
    this.shouldSync = true
    this.currentPacket.recommendSync()
  }

  private startNextPacket(): boolean {
    if (this.fullPackets.length + 1 >= this.limits.packetsMax) return false
    this.fullPackets.push(this.currentPacket)
    this.currentPacket = new MessageWriter(this.header, this.limits.bytesMax, this.counters)
    return true
  }
}
