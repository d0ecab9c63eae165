/**
 * Identifies one incarnation of a node ID: a process (`generation`) and its refutation counter
 * (`refutationCount`).
 *
 *     generation 1700000000000            generation 1700000360000
 *     ├─ life 0 ─┬─ life 1 ──── crash     ├─ life 0 ───────────────▶
 *                │                        restart: a new process with empty state
 *                wrongly declared dead (network failure): same state, next life
 *
 * An incarnation that was declared dead stays dead. A live process that learns that it was declared
 * dead refutes this by incrementing `refutationCount`, and peers that still have its state keep it.
 */
export interface Incarnation {
  /**
   * Identifies the process. This is its start time in milliseconds, or a higher value if another
   * process with the same ID had a higher generation.
   */
  readonly generation: number
  /** The SWIM incarnation number: how many times this process has refuted being declared dead. */
  readonly refutationCount: number
}

/** Comparator for `sort`. Returns a negative number if `left` is older. */
export function compareIncarnations(left: Incarnation, right: Incarnation): number {
  return left.generation - right.generation || left.refutationCount - right.refutationCount
}

/**
 * A terminated incarnation. `left` means that the process left gracefully, which covers all
 * incarnations of its generation.
 */
export interface TerminatedIncarnation extends Incarnation {
  readonly hasLeft: boolean
}

/**
 * Whether `incarnation` must be dead, given that `terminated` is. True if it is the same or an
 * older incarnation.
 */
export function isTerminatedBy(
  incarnation: Incarnation,
  terminatedIncarnation: TerminatedIncarnation,
): boolean {
  if (incarnation.generation !== terminatedIncarnation.generation) {
    return incarnation.generation < terminatedIncarnation.generation
  }
  return (
    terminatedIncarnation.hasLeft ||
    incarnation.refutationCount <= terminatedIncarnation.refutationCount
  )
}
