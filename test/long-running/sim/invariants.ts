import type { CheckerFactory } from './checker.ts'
import { tombstonesPreventRejoin } from './checkers/tombstones-prevent-rejoin.ts'
import { copiesFollowTheirOwners } from './checkers/copies.ts'
import { leaveIsFinal } from './checkers/leave-is-final.ts'
import { idsKeepTheirOwners } from './checkers/one-id.ts'
import { memoryIsBounded } from './checkers/memory.ts'
import { deadNodesAreRemoved } from './checkers/dead-nodes-are-removed.ts'
import { onlyProgramsChangeNodes } from './checkers/own-state.ts'
import { packetsKeepTheirBudget } from './checkers/packet-budget.ts'
import { routingMirrorsGossip } from './checkers/routing.ts'

/** The invariants that every run checks at every step. */
export const INVARIANTS: readonly CheckerFactory[] = [
  copiesFollowTheirOwners,
  onlyProgramsChangeNodes,
  deadNodesAreRemoved,
  tombstonesPreventRejoin,
  leaveIsFinal,
  idsKeepTheirOwners,
  routingMirrorsGossip,
  packetsKeepTheirBudget,
  memoryIsBounded,
]
