import type { JSX } from 'preact'
import type { ClusterDocument } from '../../src/server/features/nodes/cluster-operations.ts'
import type { EndpointsDocument } from '../../src/server/features/presence/endpoint-operations.ts'
import type { LimitsDocument } from '../../src/server/features/limits/limit-documents.ts'
import type { ProblemsDocument } from '../../src/server/features/problems/problems.ts'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { EventList } from '../parts/event-list.tsx'
import { describeCause, FailureCauses } from '../parts/failure-causes.tsx'
import { Stats } from '../parts/stats.tsx'
import { formatCount } from '../parts/quantities.ts'
import { ErrorNotice, MissingNodes, toSentence, StatusIndicator } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { sumValues, TrafficCharts } from '../parts/traffic-charts.tsx'
import { buildHref } from '../router.ts'
import { GettingStarted } from './first-start.tsx'
import { findFailingEndpoints, assessHealth, type Problem } from './health.ts'

/** The overview page: a cluster health summary and the last 15 minutes of traffic. */
export function OverviewPage(): JSX.Element {
  const { value: cluster } = useDocument<ClusterDocument>('/cluster', 2_000)
  const { value: endpoints } = useDocument<EndpointsDocument>('/endpoints?state=all&limit=1', 5_000)
  const traffic = useDocument<TrafficDocument>('/traffic', 5_000)
  if (cluster === undefined) return <h1>Overview</h1>
  if (endpoints?.total === 0) {
    return (
      <GettingStarted>
        <HealthSummary cluster={cluster} traffic={undefined} isFirstStart />
      </GettingStarted>
    )
  }
  return (
    <>
      <h1 class="hidden">Overview</h1>
      <HealthSummary cluster={cluster} traffic={traffic.value} />
      <ErrorNotice failure={traffic.failure} />
      {traffic.value !== undefined && (
        <>
          <TrafficCharts traffic={traffic.value} />
          <ClusterStats cluster={cluster} traffic={traffic.value} />
          <MissingNodes nodes={traffic.value.missing_nodes} />
          <div class="columns">
            <FailingEndpoints traffic={traffic.value} />
            <section>
              <h2>Failure causes, last 15 min</h2>
              <FailureCauses outcomes={traffic.value} />
              <p>
                <a href={buildHref(['requests'], { status: '5xx' })}>View failing requests live</a>
              </p>
            </section>
            <section>
              <h2>Recent events</h2>
              <EventList />
            </section>
          </div>
        </>
      )}
    </>
  )
}

/**
 * The cluster health summary. It shows the cluster as healthy only after the nodes' problem lists
 * have loaded.
 */
function HealthSummary(props: {
  readonly cluster: ClusterDocument
  readonly traffic: TrafficDocument | undefined
  /** True while the cluster has no endpoints. In that case, only problems are shown. */
  readonly isFirstStart?: boolean
}): JSX.Element | null {
  const { cluster, traffic, isFirstStart = false } = props
  const nowMs = useApp().nowMs.value
  const { value: limits } = useDocument<LimitsDocument>('/limits', 30_000)
  const { value: reportedProblems, failure } = useDocument<ProblemsDocument>('/problems', 5_000)
  const { summary, problems } = assessHealth({ cluster, traffic, limits, reportedProblems, nowMs })
  if (isFirstStart && problems.length === 0 && failure === undefined) return null
  const isHealthy = problems.length === 0 && reportedProblems !== undefined && failure === undefined
  return (
    <div class="health">
      {isHealthy && <StatusIndicator tone="good">All is well.</StatusIndicator>}
      {problems.map((problem) => (
        <ProblemLine key={problem.text} problem={problem} />
      ))}
      {failure !== undefined && <ProblemLine problem={createLoadFailureProblem(failure.message)} />}
      {!isFirstStart && <p>{summary}</p>}
    </div>
  )
}

function createLoadFailureProblem(reason: string): Problem {
  const text = 'Could not load the list of node problems.'
  return { tone: 'warning', text, detail: toSentence(reason), page: 'nodes' }
}

function ProblemLine({ problem }: { readonly problem: Problem }): JSX.Element {
  const { tone, text, detail, since, page, query } = problem
  return (
    <div>
      <a href={buildHref([page], query)}>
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

function FailingEndpoints({ traffic }: { readonly traffic: TrafficDocument }): JSX.Element | null {
  const endpoints = findFailingEndpoints(traffic)
  if (endpoints.length === 0) return null
  return (
    <section>
      <h2>Failing in the last minute</h2>
      <ul class="rows">
        {endpoints.map(({ id, tenantId, cause, failedCount, requests }) => (
          <li key={JSON.stringify([tenantId, id])}>
            <span>
              <a href={buildHref(['endpoints', id], { tenant: tenantId })}>{id}</a>
              <span class="detail">{describeCause(cause)}</span>
            </span>
            <span class="number">
              {formatCount(failedCount)} of {formatCount(requests)}
            </span>
          </li>
        ))}
      </ul>
    </section>
  )
}

/** Shows cluster-wide counts of nodes, endpoints, tunnels and requests. */
function ClusterStats(props: {
  readonly cluster: ClusterDocument
  readonly traffic: TrafficDocument
}): JSX.Element {
  const { nodes, endpoints, tunnels, requests_in_flight: inFlight } = props.cluster
  const { points } = props.traffic
  return (
    <Stats
      stats={[
        { name: 'Nodes', value: formatCount(nodes.active), href: buildHref(['nodes']) },
        { name: 'Endpoints', value: formatCount(endpoints), href: buildHref(['endpoints']) },
        { name: 'Tunnels', value: formatCount(tunnels) },
        { name: 'Requests in flight', value: formatCount(inFlight) },
        {
          name: 'Retries, last 15 min',
          value: formatCount(sumValues(points.map(({ retries }) => retries))),
          title: 'Requests that were retried on another upstream after a failure',
        },
        {
          name: 'Limited, last 15 min',
          value: formatCount(sumValues(points.map(({ limited: limitedCount }) => limitedCount))),
          title: 'Requests and connections that were rejected or closed because of a limit',
        },
      ]}
    />
  )
}
