/**
 * Token bucket arithmetic in the form of the generic cell rate algorithm (GCRA). The whole state of
 * a bucket is one number, `fullAtMs`: the time at which it will be full again. Tokens are measured
 * in the time that it takes to refill them, so a bucket needs no timer, and one that is full (or
 * `undefined`) needs no memory.
 *
 *                 nowMs                 fullAtMs
 *     ──────────────┼────── debt ──────────┼──── cost ────┼──▶ time
 *                                                    after the charge
 *
 * A bucket with a burst size of `burstMs` is empty when its debt reaches `burstMs`. Callers decide
 * what happens then (wait or reject), how buckets are keyed, and when they are evicted.
 */

/** Returns the time until the bucket is full again, or 0 if it is full. */
export function bucketDebtMs(fullAtMs: number | undefined, nowMs: number): number {
  return Math.max(0, (fullAtMs ?? nowMs) - nowMs)
}

/**
 * Takes tokens worth `costMs` and returns the bucket's new `fullAtMs`. The bucket may be overdrawn.
 * A negative cost is a refund.
 */
export function chargeBucket(fullAtMs: number | undefined, costMs: number, nowMs: number): number {
  return Math.max(fullAtMs ?? nowMs, nowMs) + costMs
}
