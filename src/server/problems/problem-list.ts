/** Every kind of problem with its meaning. Alerts and programs depend on the codes. */
export const PROBLEM_CODES = {
  'disk-unwritable': 'The node cannot write to its `state_dir`.',
  'database-unwritable': 'The database of `state_url` is not available, or takes no writes.',
  'clock-skew': 'The clock of the node differs from those of the other nodes or the database.',
  minority: 'The node reaches no majority of the nodes, so it enrolls no agent.',
} as const satisfies Readonly<Record<string, string>>

export type ProblemCode = keyof typeof PROBLEM_CODES

/** Something that is wrong now, and that an operator has to mend. */
export interface Fault {
  readonly code: ProblemCode
  /** Tells several faults of one code apart, such as the names of two certificates. */
  readonly subject?: string
  /** One sentence that says what is wrong. It may change while the fault lasts. */
  readonly text: string
  /** What the operator can do. */
  readonly remedy: string
}

/** A fault, and since when it lasts, in milliseconds since 1970. */
export interface Problem extends Fault {
  readonly sinceMs: number
}

/** Returns what is wrong with a part now. It is called often, so it only reads memory. */
export type FaultSource = () => readonly Fault[]

/**
 * What is wrong with this node now. The list asks its sources, so a part raises a problem by
 * returning it and clears it by no longer doing so: no part can forget to clear one.
 */
export class ProblemList {
  private readonly sources: FaultSource[] = []
  private readonly dateMs: () => number
  private problems = new Map<string, Problem>()

  constructor(dateMs: () => number) {
    this.dateMs = dateMs
  }

  watch(source: FaultSource): void {
    this.sources.push(source)
  }

  current(): readonly Problem[] {
    const before = this.problems
    this.problems = new Map()
    for (const fault of this.sources.flatMap((source) => source())) {
      const id = `${fault.code} ${fault.subject ?? ''}`
      this.problems.set(id, { ...fault, sinceMs: before.get(id)?.sinceMs ?? this.dateMs() })
    }
    return [...this.problems.values()]
  }
}
