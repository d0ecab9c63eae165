import { bucketDebtMs, chargeBucket } from '../../../std/token-bucket.ts'

/** The time that checks of wrong passwords may take for one client before it has to pause. */
export const SAVED_MS = 1_000
/** Beyond that, a client pauses ten times as long as each check took. */
const PAUSE_FACTOR = 10
/** A slower check counts as this, so that a user may mistype twice whatever the hash costs. */
const CHARGE_MAX_MS = SAVED_MS / 2

export const CLIENTS_MAX = 10_000

/**
 * Limits the time that each client's wrong passwords take on the thread that all clients share. A
 * client's token bucket is one number: the time at which it is full again.
 */
export class GuessBudget {
  /** By client, in the order of their last wrong password. */
  private readonly buckets = new Map<string, number>()

  isSpent(client: string, nowMs: number): boolean {
    return bucketDebtMs(this.buckets.get(client), nowMs) > SAVED_MS * PAUSE_FACTOR
  }

  /** A password of the client was wrong. */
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
