type Counts = Readonly<Record<string, number>>

/** Request outcomes: Piko's errors by cause, and service responses by status class. */
export interface Outcomes {
  readonly errors: Counts
  /**
   * Response counts by status class. Missing if the response came from a version 0.2.0 node in a
   * mixed-version cluster.
   */
  readonly statuses?: Counts
}

export function countServiceErrors({ statuses }: Pick<Outcomes, 'statuses'>): number {
  return statuses?.['5xx'] ?? 0
}

/**
 * Returns failure counts by cause. Service 5xx responses are included, because clients see them as
 * failures too.
 */
export function getFailureCounts(outcomes: Outcomes): Counts {
  return { ...outcomes.errors, service_5xx: countServiceErrors(outcomes) }
}
