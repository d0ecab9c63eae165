type Counts = Readonly<Record<string, number>>

/** How requests ended: Piko's failures by cause, and the responses of services by class. */
export interface Outcomes {
  readonly errors: Counts
  /** Missing when a load balancer has led the page's request to a node of 0.2.0. */
  readonly statuses?: Counts
}

export function serviceErrorsOf({ statuses }: Pick<Outcomes, 'statuses'>): number {
  return statuses?.['5xx'] ?? 0
}

/** Why requests failed. To a client, the 5xx of a service is a failure like those of Piko. */
export function causesOf(outcomes: Outcomes): Counts {
  return { ...outcomes.errors, service_5xx: serviceErrorsOf(outcomes) }
}
