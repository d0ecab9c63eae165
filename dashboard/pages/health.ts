import type { ClusterDocument } from '../../src/server/features/nodes/cluster-operations.ts'
import type { LimitsDocument } from '../../src/server/features/limits/limit-documents.ts'
import type { ProblemsDocument } from '../../src/server/features/problems/problems.ts'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { causesOf, serviceErrorsOf } from '../parts/outcomes.ts'
import { countOf, countText, shareText, spanText } from '../parts/quantities.ts'
import { sentence, type Tone } from '../parts/state.tsx'
import { certificatesOf } from './limit-totals.ts'

/** Something that an operator should look at, and where. */
export interface Problem {
  readonly tone: Tone
  readonly text: string
  /** What to do, or why it is so. */
  readonly detail?: string
  /** RFC 3339. */
  readonly since?: string
  /** The page that shows more, and its filters. */
  readonly page: string
  readonly query?: Readonly<Record<string, string>>
}

export interface Health {
  /** The cluster in a sentence or two. */
  readonly summary: string
  readonly problems: readonly Problem[]
}

export interface HealthFacts {
  readonly cluster: ClusterDocument
  /** Undefined until it is known; so are the limits and the problems. */
  readonly traffic: TrafficDocument | undefined
  readonly limits: LimitsDocument | undefined
  readonly reported: ProblemsDocument | undefined
  readonly nowMs: number
}

/** From this share of failed requests on, failures are a problem. */
const FAILED_SHARE = 0.01

/** Failures are a problem of now while they are in the last minute: six points of ten seconds. */
const RECENT_POINTS = 6

export const EXPIRES_SOON_MS = 14 * 86_400_000

/** Clients that leave early are no failure of the cluster. */
const NO_FAILURES: ReadonlySet<string> = new Set(['client_closed', 'client_timeout'])

/** Whether the cluster works, in words. */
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

/** An endpoint whose requests fail. */
export interface FailingEndpoint {
  readonly id: string
  readonly tenantId: string
  /** The most frequent one. */
  readonly cause: string
  /** Of the last minute. */
  readonly failed: number
  readonly requests: number
}

/** The endpoints where at least FAILED_SHARE failed in the last minute, most failures first. */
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
  if (requests === 0) return 'No request came in the last 15 minutes.'
  if (failed === 0) return `None of ${countOf(requests, 'request')} failed in the last 15 minutes.`
  return `${countText(failed)} of ${countOf(requests, 'request')} failed in the last 15 minutes.`
}

function nodeProblems({ nodes, agreeing_nodes: agreeing }: ClusterDocument): Problem[] {
  const problems: Problem[] = []
  if (nodes.unreachable > 0) {
    const verb = nodes.unreachable === 1 ? 'does' : 'do'
    const text = `${countOf(nodes.unreachable, 'node')} ${verb} not respond.`
    problems.push({ tone: 'bad', text, page: 'nodes' })
  }
  if (agreeing < nodes.active) {
    const text = `Only ${agreeing} of ${nodes.active} nodes see the same cluster.`
    problems.push({ tone: 'warning', text, page: 'nodes' })
  }
  return problems
}

/** What the nodes report. One that several have is one problem, since the first had it. */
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

/** Unreachable nodes are always missing, and `nodeProblems` tells of them. */
function unknownProblems(
  { missing_nodes: missing }: ProblemsDocument,
  { nodes }: ClusterDocument,
): Problem[] {
  if (missing.length <= nodes.unreachable) return []
  const text = `The problems of ${missing.map(({ id }) => id).join(', ')} are not known.`
  const detail = [...new Set(missing.map(({ error }) => sentence(error)))].join(' ')
  return [{ tone: 'warning', text, detail, page: 'nodes' }]
}

function failureProblems(traffic: TrafficDocument): Problem[] {
  const share = recentFailures(traffic)
  if (share === 0) return []
  const text = `${shareText(share)} of the requests of the last minute failed or got a 5xx.`
  return [{ tone: 'warning', text, page: 'requests', query: { status: '5xx' } }]
}

/** The share of requests that failed in the last minute; 0 if it is no reason to worry. */
export function recentFailures(traffic: TrafficDocument): number {
  const recent = traffic.points.slice(-RECENT_POINTS)
  const requests = recent.reduce((sum, point) => sum + point.requests, 0)
  const errors = recent.reduce((sum, point) => sum + point.errors, 0)
  // Among the errors of the last minute may be clients that left.
  const failed =
    Math.min(errors, failedOf(traffic.errors)) +
    recent.reduce((sum, point) => sum + serviceErrorsOf(point), 0)
  const share = requests === 0 ? 0 : failed / requests
  return share < FAILED_SHARE ? 0 : share
}

/** For nodes before 0.4.0, which list no problems. A certificate that several have is one. */
function certificateProblems(limits: LimitsDocument, nowMs: number): Problem[] {
  const older = certificatesOf(limits).filter(({ renew_by: renewBy }) => renewBy === undefined)
  return older.flatMap(({ port, expires_at: expiresAt, nodes }): Problem[] => {
    const expiresMs = Date.parse(expiresAt)
    if (expiresMs - nowMs > EXPIRES_SOON_MS) return []
    const whose = `The certificate of the ${port} port of ${nodes.join(', ')}`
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
