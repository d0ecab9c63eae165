import type { JSX } from 'preact'
import type { ClusterDocument } from '#server/features/nodes/cluster-operations.ts'
import type { EndpointsDocument } from '#server/features/presence/endpoint-operations.ts'
import type { EndpointTrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import { useDocument } from '../app.ts'
import { EventList } from '../parts/event-list.tsx'
import { OutcomeLink } from '../parts/outcome-link.tsx'
import { TrafficSection } from '../parts/traffic-section.tsx'
import { EndpointLink } from './access-parts.tsx'
import { ExpiringSoon } from './expiring-soon.tsx'
import { GettingStarted } from './first-start.tsx'
import { HealthSummary } from './health-summary.tsx'

const DENIED_ENDPOINTS_MAX = 8

/** The overview page: what needs action, then recent traffic and events. */
export function OverviewPage(): JSX.Element {
  const { value: cluster } = useDocument<ClusterDocument>('/cluster', 2_000)
  const { value: endpoints } = useDocument<EndpointsDocument>('/endpoints?state=all&limit=1', 5_000)
  if (cluster === undefined) return <h1>Overview</h1>
  if (endpoints?.total === 0) {
    return (
      <GettingStarted>
        <HealthSummary cluster={cluster} isFirstStart />
      </GettingStarted>
    )
  }
  return (
    <>
      <h1 class="hidden">Overview</h1>
      <HealthSummary cluster={cluster} />
      <TrafficSection />
      <div class="columns">
        <ExpiringSoon />
        <MostDenied />
        <section>
          <h2>Recent events</h2>
          <EventList />
        </section>
      </div>
    </>
  )
}

function MostDenied(): JSX.Element | null {
  const { health = [] } =
    useDocument<EndpointTrafficDocument>('/traffic/endpoints', 5_000).value ?? {}
  const endpoints = health
    .map(({ endpoint_id: id, tenant_id: tenantId, outcomes }) => ({
      id,
      tenantId,
      count: outcomes?.['denied'] ?? 0,
    }))
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count)
  if (endpoints.length === 0) return null
  return (
    <section>
      <h2>Most denied, last 15 minutes</h2>
      <ul class="rows">
        {endpoints.slice(0, DENIED_ENDPOINTS_MAX).map(({ id, tenantId, count }) => (
          <li key={JSON.stringify([tenantId, id])}>
            <EndpointLink endpoint={{ endpoint_id: id, tenant_id: tenantId }} />
            <OutcomeLink count={count} outcomes={['denied']} endpoint={{ id, tenantId }} />
          </li>
        ))}
      </ul>
    </section>
  )
}
