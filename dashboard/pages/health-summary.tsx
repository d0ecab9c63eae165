import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type { AgentsDocument } from '#server/features/agents/directory/agent-operations.ts'
import type { ClusterDocument, NodeDocument } from '#server/features/nodes/cluster-operations.ts'
import type { ProblemsDocument } from '#server/features/problems/problems.ts'
import type { EndpointTrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { formatCount, pluralize } from '../parts/quantities.ts'
import { ErrorNotice, StatusIndicator } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { findProblems, type Problem } from './health.ts'

const INITIAL_PROBLEMS = 6

interface HealthSummaryProps {
  readonly cluster: ClusterDocument
  /** True while the cluster has no endpoints. In that case, only problems are shown. */
  readonly isFirstStart?: boolean
}

/** Lists what needs action. It reports a healthy cluster only once all sources have loaded. */
export function HealthSummary({ cluster, isFirstStart }: HealthSummaryProps): JSX.Element | null {
  const isExpanded = useSignal(false)
  const reported = useDocument<ProblemsDocument>('/problems', 5_000)
  const traffic = useDocument<EndpointTrafficDocument>('/traffic/endpoints', 5_000)
  const pending = useDocument<AgentsDocument>('/agents?state=pending&limit=1', 5_000)
  const nodes = useDocument<{ nodes: readonly NodeDocument[] }>('/nodes', 5_000)
  const problems = findProblems({
    cluster,
    nodes: nodes.value?.nodes,
    endpoints: traffic.value?.health ?? [],
    pendingAgentCount: pending.value?.total ?? 0,
    reportedProblems: reported.value,
    nowMs: useApp().nowMs.value,
  })
  const sources = [reported, traffic, pending, nodes]
  const failure = sources.find((source) => source.failure)?.failure
  const isQuiet = problems.length === 0 && failure === undefined
  if (isFirstStart && isQuiet) return null
  const shownProblems = isExpanded.value ? problems : problems.slice(0, INITIAL_PROBLEMS)
  return (
    <div class="health">
      <header class="row">
        {problems.length > 0 && <h2>Needs attention</h2>}
        {isQuiet && sources.every(({ value }) => value) && (
          <h2>
            <StatusIndicator tone="good">All is well.</StatusIndicator>
          </h2>
        )}
        <p>
          {`${pluralize(cluster.nodes.active, 'node')} and `}
          {pluralize(cluster.endpoints, 'endpoint')} are online.
        </p>
      </header>
      <ErrorNotice failure={failure} />
      {shownProblems.map((problem) => (
        <ProblemLine key={problem.text} problem={problem} />
      ))}
      {shownProblems.length < problems.length && (
        <button type="button" onClick={() => (isExpanded.value = true)}>
          Show all {formatCount(problems.length)}
        </button>
      )}
    </div>
  )
}

function ProblemLine({ problem }: { readonly problem: Problem }): JSX.Element {
  const { tone, text, detail, since, href } = problem
  return (
    <div>
      <a href={href}>
        <StatusIndicator tone={tone}>{text}</StatusIndicator>
      </a>
      {detail !== undefined && (
        <p class="remedy">
          {since !== undefined && (
            <>
              Started <Age since={since} /> ago.{' '}
            </>
          )}
          {detail}
        </p>
      )}
    </div>
  )
}
