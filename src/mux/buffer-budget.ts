import { clientNetwork } from '../std/client-network.ts'
import {
  evictions,
  GROWN_SHARE,
  type HeldBudget,
  type Holder,
  type HolderSet,
  holdingsByClient,
} from '../std/held-budget.ts'

/** Above TIGHT_SHARE of the budget, a client that holds more than CLIENT_SHARE waits. */
const TIGHT_SHARE = 1 / 2
const CLIENT_SHARE = 1 / 4

/** Finding those clients visits every stream, so the result is kept for so long. */
export const CENSUS_MS = 100

/**
 * A node's limit on received bytes that their readers have not taken:
 *
 *     0 ─────────────── ½ ─────────────────────────── bytesMax
 *       all go on       │ a client that holds ¼ waits │ the client that holds most loses streams
 *
 * The budget only says who has to wait. The edge then holds back that client's next requests, or
 * stops reading its uploads.
 */
export class BufferBudget implements HeldBudget, HolderSet {
  private readonly bytesMax: number
  private readonly sets = new Set<HolderSet>()
  private held = 0
  private grown = 0
  private crowding = new Set<string>()
  private countedMs = Number.NEGATIVE_INFINITY

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get heldBytes(): number {
    return this.held
  }

  join(set: HolderSet): void {
    this.sets.add(set)
  }

  leave(set: HolderSet): void {
    this.sets.delete(set)
  }

  hold(byteCount: number, nowMs: number): void {
    this.held += byteCount
    if (byteCount <= 0 || this.held <= this.bytesMax) return
    for (const holder of evictions(this, this.bytesMax, nowMs)) holder.evict('budget')
  }

  /** Counts a holder that belongs to no session. The returned call, made once, ends that. */
  keep(holder: Holder): () => void {
    const { heldBytes, movedMs } = holder
    const set = { heldBytes, holders: () => [holder] }
    this.join(set)
    this.hold(heldBytes, movedMs)
    return () => {
      this.leave(set)
      this.hold(-heldBytes, movedMs)
    }
  }

  grow(byteCount: number): boolean {
    const isAfforded = this.held + this.grown + byteCount <= this.bytesMax * GROWN_SHARE
    if (byteCount > 0 && !isAfforded) return false
    this.grown += byteCount
    return true
  }

  /** Whether the client holds so much that it has to wait before it may add more. */
  isCrowding(client: string): boolean {
    if (this.held <= this.bytesMax * TIGHT_SHARE) return false
    const nowMs = performance.now()
    if (nowMs - this.countedMs >= CENSUS_MS) {
      this.countedMs = nowMs
      this.crowding = new Set()
      for (const [name, { heldBytes }] of holdingsByClient(this.holders())) {
        if (heldBytes > this.bytesMax * CLIENT_SHARE) this.crowding.add(name)
      }
    }
    return this.crowding.has(clientNetwork(client))
  }

  *holders(): Generator<Holder> {
    for (const set of this.sets) if (set.heldBytes > 0) yield* set.holders()
  }
}
