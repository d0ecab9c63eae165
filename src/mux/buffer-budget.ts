import { clientNetwork } from '../std/client-network.ts'
import {
  evictions,
  GROWN_SHARE,
  type HeldBudget,
  type Holder,
  type HolderSet,
  holdingsByClient,
} from '../std/held-budget.ts'

/**
 * Once usage exceeds PRESSURE_FRACTION of the budget, clients above CLIENT_FRACTION are throttled.
 */
const TIGHT_SHARE = 1 / 2
const CLIENT_SHARE = 1 / 4

/** How long the set of throttled clients is cached, since computing it visits every stream. */
export const CENSUS_MS = 100

/**
 * A node's memory budget for bytes that were received but not yet read:
 *
 *     0 ─────────────── ½ ─────────────────────────────── bytesMax
 *       no limits       │ clients holding ¼ are throttled │ the largest client's streams are reset
 *
 * The budget only decides who is throttled. The proxy's edge then delays that client's next
 * requests or stops reading its uploads.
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

  /** Accounts for a holder outside any session. Call the returned function once to release it. */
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

  /** Returns true if the client holds so many bytes that it must wait before adding more. */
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
