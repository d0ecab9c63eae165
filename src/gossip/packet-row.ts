import { MessageWriter, type ItemTally, type Message } from './codec.ts'
import type { DigestEntry } from './digest.ts'
import type { NodeState } from './node-state.ts'

export interface RowBounds {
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
export class PacketRow {
  private readonly head: Pick<Message, 'kind' | 'proof' | 'echo'>
  private readonly bounds: RowBounds
  private readonly tally: ItemTally | undefined
  private readonly done: MessageWriter[] = []
  private open: MessageWriter
  private isSyncAdvised = false

  /** `counters` is incremented for each item written. */
  constructor(
    head: Pick<Message, 'kind' | 'proof' | 'echo'>,
    bounds: RowBounds,
    tally?: ItemTally,
  ) {
    this.head = head
    this.bounds = bounds
    this.tally = tally
    this.open = new MessageWriter(head, bounds.bytesMax, tally)
  }

  /** Writes a digest entry. Returns false if it did not fit. */
  digestEntry(digestEntry: DigestEntry): boolean {
    return (
      this.open.digestEntry(digestEntry) || (this.turnPage() && this.open.digestEntry(digestEntry))
    )
  }

  /**
   * Writes the changes that the reader is missing. Returns false if some did not fit. A snapshot is
   * written in full or not at all. If it does not fit, the reader is told to sync over a stream.
   */
  nodeDelta(digestEntry: DigestEntry, state: NodeState, readerVersion: number): boolean {
    let reached = readerVersion
    while (true) {
      reached = this.open.nodeDelta(digestEntry, state, reached)
      if (reached >= state.version) return true
      if (!this.open.isEmpty && this.turnPage()) continue
      if (reached < state.collected) this.adviseSync()
      return false
    }
  }

  /** Returns the encoded packets. There is always at least one, even if it has no items. */
  finish(): Uint8Array[] {
    return [...this.done, this.open].map((page) => page.finish())
  }

  /** Whether the batch has no items and does not ask the reader to sync over a stream. */
  get isEmpty(): boolean {
    return this.done.length === 0 && this.open.isEmpty && !this.isSyncAdvised
  }

  private adviseSync(): void {
    this.isSyncAdvised = true
    this.open.adviseSync()
  }

  private turnPage(): boolean {
    if (this.done.length + 1 >= this.bounds.packetsMax) return false
    this.done.push(this.open)
    this.open = new MessageWriter(this.head, this.bounds.bytesMax, this.tally)
    return true
  }
}
