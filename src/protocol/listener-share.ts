/** Which part of the requests of its endpoint a listener wants, beside other listeners. */
export interface ListenerShare {
  /** Relative to the others: 0 to 100. 0: none, unless all others are out of reach. */
  readonly weight: number
  /** 1 to 100. Listeners with a higher number get requests only while the others are gone. */
  readonly priority: number
}

export const WEIGHT_MAX = 100
export const PRIORITY_MAX = 100

export const DEFAULT_SHARE: ListenerShare = { weight: WEIGHT_MAX, priority: 1 }

export function isWeight(value: unknown): value is number {
  return isWithin(value, 0, WEIGHT_MAX)
}

export function isPriority(value: unknown): value is number {
  return isWithin(value, 1, PRIORITY_MAX)
}

function isWithin(value: unknown, min: number, max: number): value is number {
  return Number.isInteger(value) && (value as number) >= min && (value as number) <= max
}
