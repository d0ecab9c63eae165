import type { ClusterDocument } from '../../src/server/features/nodes/cluster-operations.ts'
import type { LimitsDocument } from '../../src/server/features/limits/limit-documents.ts'
import type { ProblemsDocument } from '../../src/server/features/problems/problems.ts'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { causesOf, serviceErrorsOf } from '../parts/outcomes.ts'
import { countOf, countText, shareText, spanText } from '../parts/quantities.ts'
import { sentence, type Tone } from '../parts/state.tsx'
import { certificatesOf } from './limit-totals.ts'

/** An issue that needs an operator's attention, with a link to the relevant page. */
export interface Problem {
  readonly tone: Tone
  readonly text: string
  /** The suggested fix or the cause. */
  readonly detail?: string
  /** When the problem started (RFC 3339). */
  readonly since?: string
  /** The page with more detail. `query` holds its filters. */
  readonly page: string
  readonly query?: Readonly<Record<string, string>>
}

export interface Health {
  /** A summary of the cluster's state in one or two sentences. */
  readonly summary: string
  readonly problems: readonly Problem[]
}

export interface HealthFacts {
  readonly cluster: ClusterDocument
  /** Undefined until loaded, as are `limits` and `reported`. */
  readonly traffic: TrafficDocument | undefined
  readonly limits: LimitsDocument | undefined
  readonly reported: ProblemsDocument | undefined
  readonly nowMs: number
}

/** The error rate at which failed requests are reported as a problem. */
const FAILED_SHARE = 0.01

/** The number of 10-second data points that count as recent: the last minute. */
const RECENT_POINTS = 6

export const EXPIRES_SOON_MS = 14 * 86_400_000

/** Error causes that are the client's fault and don't count as cluster failures. */
const NO_FAILURES: ReadonlySet<string> = new Set(['client_closed', 'client_timeout'])

/** Builds the health summary and the list of problems for the overview page. */
export function healthOf(facts: HealthFacts): Health {
  const { cluster, traffic, limits, reported, nowMs } = facts
  const requests = traffic?.points.reduce((sum, point) => sum + point.requests, 0) ?? 0
  const failed = traffic === undefined ? 0 : failedOf(causesOf(traffic))
  const problems = [
    ...(reported === undefined ? [] : reportedProblems(reported)),
    ...nodeProblems(cluster),
    ...(reported === undefined ? [] : unknownProblems(reported, cluster)),
    ...(traffic === undefined ? [] : failureProblems(traffic)),
    ...(limits === undefined ? [] : certificateProblems(limits, nowMs)),
  ]
  const { active } = cluster.nodes
  const summary = [
    `${countOf(active, 'node')} and ${countOf(cluster.endpoints, 'endpoint')} are online.`,
    ...(traffic === undefined ? [] : [trafficSentence(failed, requests)]),
  ]
  return { summary: summary.join(' '), problems }
}

export function failedOf(errors: Readonly<Record<string, number>>): number {
  return Object.entries(errors)
    .filter(([cause]) => !NO_FAILURES.has(cause))
    .reduce((sum, [, count]) => sum + count, 0)
}

/** An endpoint with a high error rate. */
export interface FailingEndpoint {
  readonly id: string
  readonly tenantId: string
  /** The most frequent failure cause. */
  readonly cause: string
  /** The number of failed requests in the last minute. */
  readonly failed: number
  readonly requests: number
}

/**
 * Returns the endpoints whose error rate in the last minute reached ERROR_RATE_THRESHOLD, most
 * failures first.
 */
export function failingEndpoints({
  failing,
}: Pick<TrafficDocument, 'failing'>): readonly FailingEndpoint[] {
  return failing.flatMap(({ endpoint_id: id, tenant_id: tenantId, requests, ...outcomes }) => {
    const causes = Object.entries(causesOf(outcomes))
      .filter(([cause, count]) => count > 0 && !NO_FAILURES.has(cause))
      .toSorted(([, a], [, b]) => b - a)
    const [most] = causes
    const failed = causes.reduce((sum, [, count]) => sum + count, 0)
    if (most === undefined || failed < requests * FAILED_SHARE) return []
    return [{ id, tenantId, cause: most[0], failed, requests }]
  })
}

function trafficSentence(failed: number, requests: number): string {
  if (requests === 0) return 'No requests in the last 15 minutes.'
  if (failed === 0) return `None of ${countOf(requests, 'request')} failed in the last 15 minutes.`
  return `${countText(failed)} of ${countOf(requests, 'request')} failed in the last 15 minutes.`
}

function nodeProblems({ nodes, agreeing_nodes: agreeing }: ClusterDocument): Problem[] {
  const problems: Problem[] = []
  if (nodes.unreachable > 0) {
    const verb = nodes.unreachable === 1 ? 'is' : 'are'
    const text = `${countOf(nodes.unreachable, 'node')} ${verb} not responding.`
    problems.push({ tone: 'bad', text, page: 'nodes' })
  }
  if (agreeing < nodes.active) {
    const text = `Only ${agreeing} of ${nodes.active} nodes agree on the cluster membership.`
    problems.push({ tone: 'warning', text, page: 'nodes' })
  }
  return problems
}

/**
 * Converts the problems that nodes report. A problem reported by several nodes is listed once, with
 * the earliest start time.
 */
function reportedProblems({ problems }: ProblemsDocument): Problem[] {
  return problems.flatMap((problem): Problem[] => {
    const { code, text, remedy } = problem
    const same = problems.filter((other) => other.code === code && other.text === text)
    if (same[0] !== problem) return []
    const nodes = [...new Set(same.map(({ node_id: id }) => id))].toSorted(compareNaturally)
    return [
      {
        tone: code === 'certificate-expiring' ? 'warning' : 'bad',
        text: `${nodes.join(', ')}: ${sentence(text)}`,
        detail: sentence(`Remedy: ${remedy}`),
        since: same.map(({ since }) => since).toSorted()[0] ?? problem.since,
        page: code === 'invalid-rule' || code.startsWith('certificate-') ? 'security' : 'nodes',
      },
    ]
  })
}

/**
 * Warns about nodes that didn't report their problems. Unreachable nodes never do, and
 * `findNodeProblems` already covers them.
 */
function unknownProblems(
  { missing_nodes: missing }: ProblemsDocument,
  { nodes }: ClusterDocument,
): Problem[] {
  if (missing.length <= nodes.unreachable) return []
  const text = `Could not load problems from ${missing.map(({ id }) => id).join(', ')}.`
  const detail = [...new Set(missing.map(({ error }) => sentence(error)))].join(' ')
  return [{ tone: 'warning', text, detail, page: 'nodes' }]
}

function failureProblems(traffic: TrafficDocument): Problem[] {
  const share = recentFailures(traffic)
  if (share === 0) return []
  const text = `${shareText(share)} of requests in the last minute failed or returned a 5xx.`
  return [{ tone: 'warning', text, page: 'requests', query: { status: '5xx' } }]
}

/** Returns the error rate over the last minute, or 0 if it is below the threshold. */
export function recentFailures(traffic: TrafficDocument): number {
  const recent = traffic.points.slice(-RECENT_POINTS)
  const requests = recent.reduce((sum, point) => sum + point.requests, 0)
  const errors = recent.reduce((sum, point) => sum + point.errors, 0)
  // The per-point error counts include client-side errors, so cap them at the total without those.
  const failed =
    Math.min(errors, failedOf(traffic.errors)) +
    recent.reduce((sum, point) => sum + serviceErrorsOf(point), 0)
  const share = requests === 0 ? 0 : failed / requests
  return share < FAILED_SHARE ? 0 : share
}

/**
 * Checks certificate expiry for nodes older than 0.4.0, which don't report problems. A certificate
 * shared by several nodes is listed once.
 */
function certificateProblems(limits: LimitsDocument, nowMs: number): Problem[] {
  const older = certificatesOf(limits).filter(({ renew_by: renewBy }) => renewBy === undefined)
  return older.flatMap(({ port, expires_at: expiresAt, nodes }): Problem[] => {
    const expiresMs = Date.parse(expiresAt)
    if (expiresMs - nowMs > EXPIRES_SOON_MS) return []
    const whose = `The ${port} port certificate on ${nodes.join(', ')}`
    const day = new Date(expiresMs).toLocaleDateString()
    return expiresMs <= nowMs
      ? [{ tone: 'bad', text: `${whose} expired on ${day}.`, page: 'security' }]
      : [
          {
            tone: 'warning',
            text: `${whose} expires in ${spanText(expiresMs - nowMs)}, on ${day}.`,
            page: 'security',
          },
        ]
  })
}
