/** Every kind of problem with its meaning. Alerts and programs depend on the codes. */
export const PROBLEM_CODES = {
  uninformed: 'The node serves without the records of the cluster.',
  isolated: 'Other nodes live, but no datagram reaches the gossip port, so the node is not ready.',
  'invalid-rule': 'A stored rule of access is invalid, and admits nobody.',
  'port-unavailable': 'A TCP port cannot be bound, or a fixed one admits nobody.',
  'config-not-reloaded': 'A changed configuration, key or certificate file is not in force.',
  'disk-unwritable': 'The node cannot write to its `state_dir`.',
  'database-unwritable': 'The database of `state_url` is not available, or takes no writes.',
  'clock-skew': 'The clock of the node differs from those of the other nodes or the database.',
  minority: 'The node reaches no majority of the nodes, so it enrolls no agent.',
  'certificate-expiring': 'A certificate is near its end, and has not been renewed.',
  'certificate-expired': 'A certificate has expired, or was revoked and is not replaced.',
  'certificate-missing': 'A host name does not get its first automatic certificate.',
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

/** A problem as other nodes, the doctor, the log and events get it. */
export interface ProblemReport {
  /** A node of a later release has codes that this one lacks. */
  readonly code: string
  readonly subject: string
  readonly text: string
  readonly remedy: string
  /** RFC 3339. */
  readonly since: string
}

export function reportOf({ code, subject = '', text, remedy, sinceMs }: Problem): ProblemReport {
  return { code, subject, text, remedy, since: new Date(sinceMs).toISOString() }
}

/** Returns what is wrong with a part now. It is called often, so it only reads memory. */
export type FaultSource = () => readonly Fault[]

/** The limit is for each code, so that a flood of one kind hides no other. */
export const OF_CODE_MAX = 20
/** Texts quote the errors of other programs. */
export const TEXT_CHARACTERS_MAX = 1_000

/**
 * What is wrong with this node now. The list asks its sources, so a part raises a problem by
 * returning it and clears it by no longer doing so: no part can forget to clear one.
 */
export class ProblemList {
  private readonly sources: FaultSource[] = []
  private readonly dateMs: () => number
  /** By code and subject. */
  private problems = new Map<string, Problem>()
  /** The same at the last `takeChanges`. */
  private told = this.problems

  constructor(dateMs: () => number) {
    this.dateMs = dateMs
  }

  watch(source: FaultSource): void {
    this.sources.push(source)
  }

  current(): readonly Problem[] {
    const before = this.problems
    this.problems = new Map()
    for (const fault of bounded(this.sources.flatMap((source) => source()))) {
      const id = `${fault.code} ${fault.subject ?? ''}`
      this.problems.set(id, {
        ...fault,
        text: shortened(fault.text),
        remedy: shortened(fault.remedy),
        sinceMs: before.get(id)?.sinceMs ?? this.dateMs(),
      })
    }
    return [...this.problems.values()]
  }

  /** The problems that began or ended since the last call. */
  takeChanges(): { readonly raised: readonly Problem[]; readonly cleared: readonly Problem[] } {
    this.current()
    const { told, problems } = this
    this.told = problems
    return { raised: without(problems, told), cleared: without(told, problems) }
  }
}

/** The first faults of each code, and one entry that counts the rest. */
function bounded(faults: readonly Fault[]): Fault[] {
  return [...new Set(faults.map(({ code }) => code))].flatMap((code) => {
    const all = faults.filter((fault) => fault.code === code)
    const next = all[OF_CODE_MAX]
    if (next === undefined) return all
    const text = `${all.length - OF_CODE_MAX} more of this kind`
    return all.slice(0, OF_CODE_MAX).concat({ code, subject: '…', text, remedy: next.remedy })
  })
}

function shortened(text: string): string {
  return text.length <= TEXT_CHARACTERS_MAX ? text : `${text.slice(0, TEXT_CHARACTERS_MAX)}…`
}

function without(all: Map<string, Problem>, others: Map<string, Problem>): Problem[] {
  return [...all].filter(([id]) => !others.has(id)).map(([, problem]) => problem)
}
