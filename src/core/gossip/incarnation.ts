/**
 * Identifies one incarnation of a node ID: a process (`generation`) and its refutation counter
 * (`refutationCount`).
 *
 *     generation 1700000000000            generation 1700000360000
 *     ├─ count 0 ┬─ count 1 ─── crash     ├─ count 0 ──────────────▶
 *                │                        restart: a new process with empty state
 *                wrongly declared dead (network failure): same state, refutationCount + 1
 *
 * An incarnation that was declared dead stays dead. A process that was wrongly declared dead starts
 * a new incarnation by incrementing `refutationCount`. Peers keep any replica of its state that
 * they still have.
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
 * A terminated incarnation. `hasLeft` means that the process left gracefully, which terminates all
 * incarnations of its generation.
 */
export interface TerminatedIncarnation extends Incarnation {
  readonly hasLeft: boolean
}

/**
 * Whether `incarnation` is known to be dead because the same or a newer incarnation has terminated,
 * or because its process has left the cluster.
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
