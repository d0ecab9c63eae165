import type { CheckerFactory } from './checker.ts'
import { buriedStaysBuried } from './checkers/buried-stays-buried.ts'
import { copiesFollowTheirOwners } from './checkers/copies.ts'
import { leftStaysLeft } from './checkers/left-stays-left.ts'
import { idsKeepTheirOwners } from './checkers/one-id.ts'
import { memoryIsBounded } from './checkers/memory.ts'
import { noZombies } from './checkers/no-zombies.ts'
import { onlyProgramsChangeNodes } from './checkers/own-state.ts'
import { packetsKeepTheirBudget } from './checkers/packet-budget.ts'
import { routingMirrorsGossip } from './checkers/routing.ts'

/** The invariants that every run checks at every step. */
export const INVARIANTS: readonly CheckerFactory[] = [
  copiesFollowTheirOwners,
  onlyProgramsChangeNodes,
  noZombies,
  buriedStaysBuried,
  leftStaysLeft,
  idsKeepTheirOwners,
  routingMirrorsGossip,
  packetsKeepTheirBudget,
  memoryIsBounded,
]
