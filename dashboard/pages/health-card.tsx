import type { JSX } from 'preact'
import type { EndpointDetailDocument } from '#server/features/presence/endpoint-operations.ts'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import type { EndpointHealthDocument } from '#server/features/traffic/traffic-operations.ts'
import { useApp } from '../app.ts'
import { formatNames } from '../parts/format-names.ts'
import { formatDuration } from '../parts/quantities.ts'
import { StatusIndicator, toSentence } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { assessEndpoint, type HealthStatus } from './endpoint-health.ts'

interface HealthCardProps {
  /** Undefined if no agent has registered the endpoint recently. */
  readonly detail: EndpointDetailDocument | undefined
  readonly health: EndpointHealthDocument | undefined
  readonly service: ServiceDocument | undefined
}

/** Shows an endpoint's health and its cause. */
export function HealthCard(props: HealthCardProps): JSX.Element {
  const { detail, health } = props
  const nowMs = useApp().nowMs.value
  const { tone, text, cause } = findOutage(props, nowMs) ?? assessEndpoint(health, nowMs)
  const agents = [...new Set(detail?.connected.flatMap(({ agent }) => agent?.name || []))]
  return (
    <section class="card">
      <h2>Health</h2>
      <p class="verdict">
        <StatusIndicator tone={tone}>{text}</StatusIndicator>
      </p>
      {cause !== undefined && <p>{cause}</p>}
      {tone === 'idle' && <p>No request has reached the service in the last 15 minutes.</p>}
      <p class="label">
        {health?.last_error && (
          <>
            Last failure <Age since={health.last_error.time} /> ago.{' '}
          </>
        )}
        {detail?.state === 'online' && (
          <>
            {agents.length > 0 && `Served by ${formatNames(agents)}. `}
            Connected for <Age since={detail.online_since} />.
          </>
        )}
      </p>
    </section>
  )
}

/** Finds an outage that is known without any request having failed. */
function findOutage({ detail, service }: HealthCardProps, nowMs: number): HealthStatus | undefined {
  const isConnected = detail?.state === 'online'
  if (service?.cause !== undefined) {
    const cause = toSentence(service.cause)
    if (service.state === 'online')
      return { tone: 'warning', text: 'One replica is failing', cause }
    return { tone: 'bad', text: isConnected ? 'Service unreachable' : 'No agent', cause }
  }
  if (isConnected) return undefined
  const cause = detail?.gone_since
    ? `The last agent disconnected ${formatDuration(nowMs - Date.parse(detail.gone_since))} ago.`
    : 'No agent has registered this endpoint recently.'
  return { tone: 'bad', text: 'No agent', cause }
}
