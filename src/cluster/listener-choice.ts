import type { Random } from '../std/prng.ts'
import type { ListenerTarget } from './listener-table.ts'
import { scoreOf, unitOf } from './rendezvous.ts'

export interface ListenerSearch {
  /** The hash of what the requests that stay together have in common; undefined: any listener. */
  readonly keyHash: number | undefined
  readonly isUsable: (target: ListenerTarget) => boolean
}

/**
 * The listener for a request: among those that are usable the one with the lowest priority, and
 * among equals the one that the key belongs to, or one at random by weight. Listeners of weight 0
 * come last, after every priority.
 */
export function chooseListener(
  targets: readonly ListenerTarget[],
  { keyHash, isUsable }: ListenerSearch,
  random: Random,
): ListenerTarget | undefined {
  let best: ListenerTarget | undefined
  let bestRank = Number.POSITIVE_INFINITY
  let bestScore = 0
  for (const target of targets) {
    const { weight, hash } = target
    const rank = rankOf(target)
    if (rank > bestRank || !isUsable(target)) continue
    const unit = keyHash === undefined ? random() || Number.MIN_VALUE : unitOf(keyHash, hash)
    const score = scoreOf(unit, weight || 1)
    if (rank === bestRank && score <= bestScore) continue
    best = target
    bestRank = rank
    bestScore = score
  }
  return best
}

/**
 * The part of the requests without a key that chooseListener gives to each target, in the order of
 * the targets; 0 to 1.
 */
export function sharesOf(targets: readonly ListenerTarget[]): readonly number[] {
  const best = Math.min(...targets.map(rankOf))
  const weights = targets.map((target) => (rankOf(target) === best ? target.weight || 1 : 0))
  const sum = weights.reduce((total, weight) => total + weight, 0)
  return weights.map((weight) => weight / sum)
}

/** Above every priority. */
const LAST_RANK = Number.MAX_SAFE_INTEGER

function rankOf({ weight, priority }: ListenerTarget): number {
  return weight === 0 ? LAST_RANK : priority
}
