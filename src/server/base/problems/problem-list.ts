import { truncate } from '#std/truncate.ts'

/** All problem codes and their descriptions. Alerts and programs depend on the codes. */
export const PROBLEM_CODES = {
  uninformed: "The node is serving traffic, but has not yet synced the cluster's records.",
  isolated:
    'The node is not ready: other nodes are alive, but no UDP packets are reaching its ' +
    'gossip port.',
  'secret-mismatch': 'The node is not ready, because its peers reject its `cluster.secret`.',
  'secret-split': 'The node is serving, but a peer in `cluster.join` has another `cluster.secret`.',
  'node-too-old': 'A peer runs a version older than 1.2.0, and is excluded from the cluster.',
  'node-lost':
    'A node vanished in the last hour without leaving the cluster, and may still be serving.',
  'invalid-rule': 'A stored access rule is invalid and denies all requests.',
  'rule-unreachable':
    'An access rule can never match, and what applies instead is more permissive.',
  'rule-path-stripped':
    "An access rule's `path` includes a prefix that `strip_path` removes, so the rule does " +
    'not apply to that URL.',
  'users-file-unusable': "An access rule's `users_file` cannot be read or has no valid users.",
  'port-allowlist-bypassed':
    'A TCP port has `networks`, but a rule opens its endpoint to anyone on the proxy port.',
  'port-unavailable':
    'The node cannot listen on a TCP port, or a TCP port defined in the config file is ' +
    'rejecting all clients.',
  'reserved-name-in-use':
    'A network service, or a listener on a node without `sharing.enabled`, has a name that is ' +
    'reserved for accounts.',
  'config-not-reloaded': 'A changed configuration, key or certificate file has not been applied.',
  'memory-low':
    'In the last minute, the node closed idle connections for lack of memory, or the node or an ' +
    'agent refused work for that reason.',
  overloaded:
    'In the last minute, clients gave up or were refused because the node or one of its agents ' +
    'could not keep up.',
  'disk-unwritable': 'The node cannot write to its `state_dir`.',
  'database-unwritable': 'The `state_url` database is unavailable or is rejecting writes.',
  'clock-skew': "The node's clock is skewed relative to the other nodes or the database.",
  minority: 'Writes that need a quorum fail, such as enrolling an agent or opening a TCP port.',
  'quorum-at-risk': 'A voter has failed, and one more failure would lose the quorum.',
  'certificate-expiring': 'A certificate expires soon and has not been renewed.',
  'certificate-expired': 'A certificate has expired or been revoked, and has not been replaced.',
  'certificate-missing': 'Piko failed to obtain the first ACME certificate for a host name.',
  'token-expiring': 'A long-lived admin, agent or client token is in use and expires soon.',
  'keys-revoked': 'Every key of a port is revoked, for example because an old key file is back.',
  'update-failed': 'Devices failed to install the version of a rollout.',
  'update-silent': 'Devices went offline soon after they installed the version of a rollout.',
  'update-build-mismatch': 'Devices run the version of a rollout, but not the signed build.',
  'update-check-failing': 'Connected devices cannot check for updates.',
  'rollback-blocked': 'Devices run a build that was taken back, and cannot return from it.',
  'rollout-stalled':
    'An unfinished rollout cannot continue, because a node does not serve its build, or its ' +
    'signatures have expired or were withdrawn.',
  'tenant-domain-conflict': 'Several tenants have the same domain, and only one gets its traffic.',
  'tenant-key-shared':
    'A tenant shares a key with another tenant or a port, so they accept the same tokens.',
  'memory-only':
    'Revocations, blocks or access rules exist only in memory, because no node has a ' +
    '`state_dir` or `state_url`.',
} as const satisfies Readonly<Record<string, string>>

export type ProblemCode = keyof typeof PROBLEM_CODES

/**
 * Warnings about a setup that works, but is less safe than it could be. Deployed alert rules fire
 * on any unknown code in `piko_problem`, and a doctor fails on any unknown code in a
 * node's `problems`. Advisories therefore have their own metric and their own list in that report.
 */
export const ADVISORY_CODES: ReadonlySet<string> = new Set<ProblemCode>([
  'tenant-key-shared',
  'memory-only',
  'node-lost',
])

/** Problems that are shown as warnings, because they are not urgent or may be intended. */
export const WARNING_CODES: ReadonlySet<string> = new Set([
  ...ADVISORY_CODES,
  ...([
    'certificate-expiring',
    'token-expiring',
    'quorum-at-risk',
    'memory-low',
    'overloaded',
    'rule-path-stripped',
    'port-allowlist-bypassed',
    'update-failed',
    'update-silent',
    'update-build-mismatch',
    'update-check-failing',
    'rollback-blocked',
    'rollout-stalled',
  ] satisfies ProblemCode[]),
])

/** An ongoing error condition that an operator needs to fix, as reported by a component. */
export interface ProblemDetails {
  readonly code: ProblemCode
  /** Distinguishes problems with the same code, for example by certificate name. */
  readonly subject?: string
  /** A one-sentence description. It may change while the problem is active. */
  readonly text: string
  /** What the operator can do to fix the problem. */
  readonly remedy: string
}

/** An active problem and the time it was first seen (Unix time in ms). */
export interface Problem extends ProblemDetails {
  readonly sinceMs: number
}

/** The serialized form of a problem, used by peers, the doctor, logs and events. */
export interface ProblemReport {
  /**
   * The problem code. Typed as a string because a newer node may report codes that this version
   * does not know.
   */
  readonly code: string
  readonly subject: string
  readonly text: string
  readonly remedy: string
  /** RFC 3339 timestamp. */
  readonly since: string
}

export function toProblemReport({
  code,
  subject = '',
  text,
  remedy,
  sinceMs,
}: Problem): ProblemReport {
  return { code, subject, text, remedy, since: new Date(sinceMs).toISOString() }
}

export function splitAdvisories(
  reports: readonly ProblemReport[],
): Record<'problems' | 'advisories', ProblemReport[]> {
  return {
    problems: reports.filter(({ code }) => !ADVISORY_CODES.has(code)),
    advisories: reports.filter(({ code }) => ADVISORY_CODES.has(code)),
  }
}

/** Returns a component's current problems. It is called often, so it must not do I/O. */
export type ProblemSource = () => readonly ProblemDetails[]

/**
 * Maximum number of problems listed per code. This keeps a flood of one kind of problem from hiding
 * the others.
 */
export const PROBLEMS_PER_CODE_MAX = 20
/** Maximum length of a problem description, which may quote errors from other programs. */
export const TEXT_LENGTH_MAX = 1_000

/**
 * The node's current problems, collected by polling its components. A problem is active for as long
 * as its component returns it, so components never need to clear problems explicitly.
 */
export class ProblemList {
  private readonly sources: ProblemSource[] = []
  private readonly wallClockMs: () => number
  /** Current problems, keyed by code and subject. */
  private problems = new Map<string, Problem>()
  /** Snapshot of `problems` at the last call to `takeChanges`. */
  private reportedProblems = this.problems

  constructor(wallClockMs: () => number) {
    this.wallClockMs = wallClockMs
  }

  watch(source: ProblemSource): void {
    this.sources.push(source)
  }

  listActive(): readonly Problem[] {
    const previousProblems = this.problems
    this.problems = new Map()
    for (const problem of limitPerCode(this.sources.flatMap((source) => source()))) {
      const id = `${problem.code} ${problem.subject ?? ''}`
      this.problems.set(id, {
        ...problem,
        text: truncate(problem.text, TEXT_LENGTH_MAX),
        remedy: truncate(problem.remedy, TEXT_LENGTH_MAX),
        sinceMs: previousProblems.get(id)?.sinceMs ?? this.wallClockMs(),
      })
    }
    return [...this.problems.values()]
  }

  /** Returns the problems raised and cleared since the last call. */
  takeChanges(): { readonly raised: readonly Problem[]; readonly cleared: readonly Problem[] } {
    this.listActive()
    const { reportedProblems, problems } = this
    this.reportedProblems = problems
    return {
      raised: difference(problems, reportedProblems),
      cleared: difference(reportedProblems, problems),
    }
  }
}

/**
 * Keeps up to PROBLEMS_PER_CODE_MAX problems per code, and replaces the rest with one entry that
 * counts them.
 */
function limitPerCode(problems: readonly ProblemDetails[]): ProblemDetails[] {
  return [...new Set(problems.map(({ code }) => code))].flatMap((code) => {
    const problemsWithCode = problems.filter((problem) => problem.code === code)
    const firstOmitted = problemsWithCode[PROBLEMS_PER_CODE_MAX]
    if (firstOmitted === undefined) return problemsWithCode
    const text = `${problemsWithCode.length - PROBLEMS_PER_CODE_MAX} more of this kind`
    return problemsWithCode
      .slice(0, PROBLEMS_PER_CODE_MAX)
      .concat({ code, subject: '…', text, remedy: firstOmitted.remedy })
  })
}

function difference(problems: Map<string, Problem>, excluded: Map<string, Problem>): Problem[] {
  return [...problems].filter(([id]) => !excluded.has(id)).map(([, problem]) => problem)
}
