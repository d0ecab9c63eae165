import type { Random } from '#std/prng.ts'
import type { ListenerTarget } from './listener-table.ts'
import { computeScore, hashToUnitInterval } from './rendezvous.ts'

export interface ListenerCriteria {
  /**
   * The hash of the request's session affinity key, or undefined if the request has no such key.
   */
  readonly keyHash: number | undefined
  readonly isUsable: (target: ListenerTarget) => boolean
}

/**
 * Selects the listener for a request. Among the usable listeners with the lowest priority number,
 * it uses rendezvous hashing if there is an affinity key and weighted random selection otherwise.
 * Listeners with weight 0 are a last resort, regardless of priority.
 */
export function chooseListener(
  targets: readonly ListenerTarget[],
  { keyHash, isUsable }: ListenerCriteria,
  random: Random,
): ListenerTarget | undefined {
  let bestTarget: ListenerTarget | undefined
  let bestRank = Number.POSITIVE_INFINITY
  let bestScore = 0
  for (const target of targets) {
    const { weight, hash } = target
    const rank = getRank(target)
    if (rank > bestRank) continue
    const unitValue =
      keyHash === undefined ? random() || Number.MIN_VALUE : hashToUnitInterval(keyHash, hash)
    const score = computeScore(unitValue, weight || 1)
    // `isUsable` is costly, so only the few targets that take the lead are checked.
    if ((rank === bestRank && score <= bestScore) || !isUsable(target)) continue
    bestTarget = target
    bestRank = rank
    bestScore = score
  }
  return bestTarget
}

/**
 * Returns each target's expected fraction of traffic (0 to 1), in the order of `targets`. Applies
 * to requests without a session affinity key.
 */
export function computeTrafficFractions(targets: readonly ListenerTarget[]): readonly number[] {
  const bestRank = Math.min(...targets.map(getRank))
  const weights = targets.map((target) => (getRank(target) === bestRank ? target.weight || 1 : 0))
  const sum = weights.reduce((total, weight) => total + weight, 0)
  return weights.map((weight) => weight / sum)
}

/** The rank of a zero-weight listener, which is selected only if no other listener is usable. */
const LAST_RESORT_RANK = Number.MAX_SAFE_INTEGER

function getRank({ weight, priority }: ListenerTarget): number {
  return weight === 0 ? LAST_RESORT_RANK : priority
}
