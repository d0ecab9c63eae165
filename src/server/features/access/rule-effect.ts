import { CoverageIndex } from '../../ingress/access/rules/coverage-index.ts'
import {
  getRequestSets,
  intersect,
  type RequestSet,
} from '../../ingress/access/rules/rule-coverage.ts'
import { isStricter } from '../../ingress/access/rules/rule-strictness.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'

/** The creation, replacement or deletion of one rule. */
export interface RuleWrite {
  /** The rules that are evaluated before the written rule. */
  readonly earlier: readonly AccessRule[]
  readonly later: readonly AccessRule[]
  /** Undefined if the rule is created. */
  readonly oldRule: AccessRule | undefined
  /** Undefined if the rule is deleted. */
  readonly newRule: AccessRule | undefined
}

export interface RuleEffect {
  /** The rules that would decide some of the new rule's requests if it did not exist. */
  readonly overrides: ReadonlySet<AccessRule>
  /** The earlier rules that decide some of the requests that the new rule matches. */
  readonly overriddenBy: ReadonlySet<AccessRule>
  /** The rules that take over requests from the old rule. */
  readonly fallsBackTo: ReadonlySet<AccessRule>
  /** Whether some request that was denied may now be admitted. */
  readonly widens: boolean
}

/**
 * Computes the effect of a write. Wherever the written rule overlaps another, it compares which
 * rule decides with and without the write. `fallback` stands for `proxy.auth`.
 */
export function computeRuleEffect(write: RuleWrite, fallback: AccessRule): RuleEffect {
  const { earlier, later, oldRule, newRule } = write
  const [earlierIndex, laterIndex] = [new CoverageIndex(earlier), new CoverageIndex(later)]
  const oldIndex = new CoverageIndex(oldRule ? [oldRule] : [])
  const newIndex = new CoverageIndex(newRule ? [newRule] : [])
  const overrides = new Set<AccessRule>()
  const overriddenBy = new Set<AccessRule>()
  const fallsBackTo = new Set<AccessRule>()
  let widens = false
  for (const requests of listOverlaps(
    [...oldIndex.rules, ...newIndex.rules],
    [...earlier, ...later],
  )) {
    const earlierMatch = earlierIndex.find(requests)
    const newMatch = newIndex.find(requests)
    if (earlierMatch !== undefined) {
      if (newMatch !== undefined) overriddenBy.add(earlierMatch)
      continue
    }
    const laterMatch = laterIndex.find(requests) ?? fallback
    if (newMatch === undefined) fallsBackTo.add(laterMatch)
    else if (laterMatch !== fallback) overrides.add(laterMatch)
    widens ||= isStricter(oldIndex.find(requests) ?? laterMatch, newMatch ?? laterMatch)
  }
  return { overrides, overriddenBy, fallsBackTo, widens }
}

function listOverlaps(written: readonly AccessRule[], others: readonly AccessRule[]): RequestSet[] {
  const writtenSets = written.flatMap(getRequestSets)
  return [...others.flatMap(getRequestSets), ...writtenSets].flatMap((set) =>
    writtenSets.flatMap((writtenSet) => intersect(set, writtenSet)),
  )
}
