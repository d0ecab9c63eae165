/** A listener's load-balancing weight and failover priority within its endpoint. */
export interface ListenerBalancingOptions {
  /**
   * Relative weight, 0 to 100. A listener with weight 0 gets requests only if no other listener is
   * reachable.
   */
  readonly weight: number
  /**
   * Failover priority, 1 to 100. A listener gets requests only while no listener with a lower
   * number is available.
   */
  readonly priority: number
}

export const WEIGHT_MAX = 100
export const PRIORITY_MAX = 100

export const DEFAULT_BALANCING: ListenerBalancingOptions = { weight: WEIGHT_MAX, priority: 1 }

export function isWeight(value: unknown): value is number {
  return isIntegerInRange(value, 0, WEIGHT_MAX)
}

export function isPriority(value: unknown): value is number {
  return isIntegerInRange(value, 1, PRIORITY_MAX)
}

function isIntegerInRange(value: unknown, min: number, max: number): value is number {
  return Number.isInteger(value) && (value as number) >= min && (value as number) <= max
}
