import { bucketDebtMs, chargeBucket } from '../../../std/token-bucket.ts'

/**
 * The burst size: how much hashing time one client's wrong passwords may use before it is
 * throttled.
 */
export const BURST_MS = 1_000
/** After the burst, a client must pause ten times as long as each password check took. */
const PAUSE_FACTOR = 10
/** Caps the cost of one check, so that a user may mistype twice however slow the hash is. */
const CHARGE_MAX_MS = BURST_MS / 2

export const CLIENTS_MAX = 10_000

/**
 * Limits password guessing with a token bucket per client. The cost of a wrong password is the time
 * that it took on the shared bcrypt thread.
 */
export class GuessBudget {
  /** Keyed by client, least recently charged first. */
  private readonly buckets = new Map<string, number>()

  isExhausted(client: string, nowMs: number): boolean {
    return bucketDebtMs(this.buckets.get(client), nowMs) > BURST_MS * PAUSE_FACTOR
  }

  /** Charges the client for a wrong password that took `checkMs` to check. */
  charge(client: string, checkMs: number, nowMs: number): void {
    const bucket = this.buckets.get(client)
    const costMs = Math.min(checkMs, CHARGE_MAX_MS) * PAUSE_FACTOR
    this.buckets.delete(client)
    this.buckets.set(client, chargeBucket(bucket, costMs, nowMs))
    for (const [oldest, fullAtMs] of this.buckets) {
      if (fullAtMs > nowMs && this.buckets.size <= CLIENTS_MAX) return
      this.buckets.delete(oldest)
    }
  }
}
