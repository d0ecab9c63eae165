import type { ClusterDocument, NodeDocument } from '#server/features/nodes/cluster-operations.ts'
import type { ProblemsDocument } from '#server/features/problems/problems.ts'
import type { EndpointHealthDocument } from '#server/features/traffic/traffic-operations.ts'
import { WARNING_CODES } from '#server/base/problems/problem-list.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { pluralize } from '../parts/quantities.ts'
import { toSentence, type Tone } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import { formatEndpoint } from './access-parts.tsx'
import { assessEndpoint } from './endpoint-health.ts'

/** An issue that needs an operator's attention, with a link to the relevant page. */
export interface Problem {
  readonly tone: Tone
  readonly text: string
  /** The suggested fix or the cause. */
  readonly detail?: string
  /** When the problem started (RFC 3339). */
  readonly since?: string
  /** The dashboard page with more detail. */
  readonly href: string
}

export interface HealthInputs {
  readonly cluster: ClusterDocument
  readonly nodes?: readonly NodeDocument[] | undefined
  readonly endpoints: readonly EndpointHealthDocument[]
  readonly pendingAgentCount: number
  /** Undefined until it has loaded. */
  readonly reportedProblems: ProblemsDocument | undefined
  readonly nowMs: number
}

/** Lists everything that needs an operator's action. Endpoints come last, as they may be many. */
export function findProblems(inputs: HealthInputs): Problem[] {
  const { cluster, reportedProblems, nowMs } = inputs
  return [
    ...findApprovals(inputs.pendingAgentCount),
    ...(reportedProblems === undefined ? [] : mergeReportedProblems(reportedProblems)),
    ...findNodeProblems(cluster),
    ...findDrainedNodes(inputs.nodes),
    ...(reportedProblems === undefined ? [] : findMissingReports(reportedProblems, cluster)),
    ...findEndpointProblems(inputs.endpoints, nowMs),
  ]
}

function findApprovals(count: number): Problem[] {
  if (count === 0) return []
  const text = `${pluralize(count, 'agent is', 'agents are')} waiting for approval.`
  return [{ tone: 'warning', text, href: buildHref(['agents'], { state: 'pending' }) }]
}

function findEndpointProblems(
  endpoints: readonly EndpointHealthDocument[],
  nowMs: number,
): Problem[] {
  return endpoints.flatMap((health) => {
    const { endpoint_id: id, tenant_id: tenant } = health
    const { tone, text, cause } = assessEndpoint(health, nowMs)
    if (cause === undefined || health.share_error) return []
    const name = formatEndpoint(id, tenant)
    const href = buildHref(['endpoints', id], { tenant })
    return [{ tone, text: `${name}: ${text}.`, detail: cause, href }]
  })
}

function findNodeProblems({ nodes, agreeing_nodes: agreeingCount }: ClusterDocument): Problem[] {
  const problems: Problem[] = []
  if (nodes.unreachable > 0) {
    const verb = nodes.unreachable === 1 ? 'is' : 'are'
    const text = `${pluralize(nodes.unreachable, 'node')} ${verb} not responding.`
    problems.push({ tone: 'bad', text, href: buildHref(['nodes']) })
  }
  if (agreeingCount < nodes.active) {
    const text = `Only ${agreeingCount} of ${nodes.active} nodes agree on the cluster membership.`
    problems.push({ tone: 'warning', text, href: buildHref(['nodes']) })
  }
  return problems
}

function findDrainedNodes(nodes: readonly NodeDocument[] = []): Problem[] {
  return nodes
    .filter(({ report }) => report?.draining)
    .map(({ id }) => ({ tone: 'warning', text: `${id} is drained.`, href: buildHref(['nodes']) }))
}

/**
 * Converts the problems reported by nodes to dashboard problems. A problem reported by several
 * nodes is listed once, with the earliest start time.
 */
function mergeReportedProblems({ problems }: ProblemsDocument): Problem[] {
  return problems.flatMap((problem): Problem[] => {
    const { code, text, remedy } = problem
    const duplicates = problems.filter((other) => other.code === code && other.text === text)
    if (duplicates[0] !== problem) return []
    const nodes = [...new Set(duplicates.map(({ node_id: id }) => id))].toSorted(compareNaturally)
    return [
      {
        tone: WARNING_CODES.has(code) ? 'warning' : 'bad',
        text: `${nodes.join(', ')}: ${toSentence(text)}`,
        detail: toSentence(`Remedy: ${remedy}`),
        since: duplicates.map(({ since }) => since).toSorted()[0] ?? problem.since,
        href: buildHref([selectPage(code)]),
      },
    ]
  })
}

/**
 * Warns about nodes whose problem list could not be fetched. Warns only if more lists are missing
 * than nodes are unreachable, because `findNodeProblems` already reports unreachable nodes.
 */
function findMissingReports(
  { missing_nodes: missingNodes }: ProblemsDocument,
  { nodes }: ClusterDocument,
): Problem[] {
  if (missingNodes.length <= nodes.unreachable) return []
  const text = `Could not load problems from ${missingNodes.map(({ id }) => id).join(', ')}.`
  const detail = [...new Set(missingNodes.map(({ error }) => toSentence(error)))].join(' ')
  return [{ tone: 'warning', text, detail, href: buildHref(['nodes']) }]
}

function selectPage(problemCode: string): string {
  if (/rule|^users-file-|^port-/.test(problemCode)) return 'access'
  if (problemCode.startsWith('tenant-')) return 'tenants'
  return problemCode.startsWith('certificate-') ? 'security' : 'nodes'
}
