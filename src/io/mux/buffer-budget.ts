import { clientNetwork } from '#std/client-network.ts'
import {
  selectEvictions,
  WINDOW_GROWTH_FRACTION,
  type ReceiveBudget,
  type BufferHolder,
  type BufferHolderSet,
  groupByClient,
} from '#std/receive-budget.ts'

/**
 * Throttling thresholds, as fractions of the memory budget. Once total usage exceeds
 * THROTTLE_THRESHOLD_FRACTION, any client that uses more than CLIENT_QUOTA_FRACTION is throttled.
 */
const THROTTLE_THRESHOLD_FRACTION = 1 / 2
const CLIENT_QUOTA_FRACTION = 1 / 4

/** How long the set of throttled clients is cached, since computing it visits every stream. */
export const THROTTLE_CACHE_MS = 100

/**
 * A node's memory budget for bytes that were received but not yet read:
 *
 *     0 ─────────────── ½ ─────────────────────────────── bytesMax
 *       no limits       │ clients holding ¼ are throttled │ the largest client's streams are reset
 *
 * This class only decides which clients are throttled. The proxy enforces the decision by pausing
 * a client's HTTP/2 uploads, and a resumable stream by retaining less for a replay.
 */
export class BufferBudget implements ReceiveBudget, BufferHolderSet {
  readonly bytesMax: number
  private readonly holderSets = new Set<BufferHolderSet>()
  private usedBytes = 0
  private windowGrowthBytes = 0
  private throttledClients = new Set<string>()
  private scannedAtMs = Number.NEGATIVE_INFINITY

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get bufferedBytes(): number {
    return this.usedBytes
  }

  register(holderSet: BufferHolderSet): void {
    this.holderSets.add(holderSet)
  }

  unregister(holderSet: BufferHolderSet): void {
    this.holderSets.delete(holderSet)
  }

  adjustBufferedBytes(byteCount: number, nowMs: number): void {
    this.usedBytes += byteCount
    if (byteCount <= 0 || this.usedBytes <= this.bytesMax) return
    for (const holder of selectEvictions(this, this.bytesMax, nowMs)) holder.evict('budget')
  }

  /**
   * Charges buffered bytes that belong to no session to the budget. Returns a function that
   * releases them, which must be called once.
   */
  reserve(holder: BufferHolder): () => void {
    const { bufferedBytes, lastProgressAtMs } = holder
    const holderSet = { bufferedBytes, holders: () => [holder] }
    this.register(holderSet)
    this.adjustBufferedBytes(bufferedBytes, lastProgressAtMs)
    return () => {
      this.unregister(holderSet)
      this.adjustBufferedBytes(-bufferedBytes, lastProgressAtMs)
    }
  }

  grow(byteCount: number): boolean {
    const fitsBudget =
      this.usedBytes + this.windowGrowthBytes + byteCount <= this.bytesMax * WINDOW_GROWTH_FRACTION
    if (byteCount > 0 && !fitsBudget) return false
    this.windowGrowthBytes += byteCount
    return true
  }

  /** Returns true if the client has buffered more than its share and must be throttled. */
  isThrottled(client: string): boolean {
    if (this.usedBytes <= this.bytesMax * THROTTLE_THRESHOLD_FRACTION) return false
    const nowMs = performance.now()
    if (nowMs - this.scannedAtMs >= THROTTLE_CACHE_MS) {
      this.scannedAtMs = nowMs
      this.throttledClients = new Set()
      for (const [name, { bufferedBytes }] of groupByClient(this.holders())) {
        if (bufferedBytes > this.bytesMax * CLIENT_QUOTA_FRACTION) this.throttledClients.add(name)
      }
    }
    return this.throttledClients.has(clientNetwork(client))
  }

  *holders(): Generator<BufferHolder> {
    for (const holderSet of this.holderSets)
      if (holderSet.bufferedBytes > 0) yield* holderSet.holders()
  }
}
