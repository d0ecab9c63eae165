import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'

/**
 * The token bucket's burst size: the bcrypt time that one client's wrong passwords may consume
 * before the client is throttled.
 */
export const BURST_MS = 1_000
/**
 * Once the burst is used up, each wrong password delays the client by the hashing time multiplied
 * by this factor.
 */
const FAILURE_DELAY_FACTOR = 10
/**
 * The maximum cost of one failed check, so that a user can mistype a password twice even with a
 * slow hash.
 */
const CHARGE_MAX_MS = BURST_MS / 2

export const CLIENTS_MAX = 10_000

/**
 * Limits password guessing with a token bucket per client. The cost of a wrong password is the time
 * that it took on the shared bcrypt thread.
 */
export class GuessBudget {
  /** The token buckets by client, least recently used first. */
  private readonly buckets = new Map<string, number>()

  isExhausted(client: string, nowMs: number): boolean {
    return bucketDebtMs(this.buckets.get(client), nowMs) > BURST_MS * FAILURE_DELAY_FACTOR
  }

  /** Charges the client for a wrong password that took `checkMs` to check. */
  charge(client: string, checkMs: number, nowMs: number): void {
    const bucket = this.buckets.get(client)
    const costMs = Math.min(checkMs, CHARGE_MAX_MS) * FAILURE_DELAY_FACTOR
    this.buckets.delete(client)
    this.buckets.set(client, chargeBucket(bucket, costMs, nowMs))
    for (const [oldestClient, fullAtMs] of this.buckets) {
      if (fullAtMs > nowMs && this.buckets.size <= CLIENTS_MAX) return
      this.buckets.delete(oldestClient)
    }
  }
}
