import type { EndpointDocument } from '#server/features/presence/endpoint-operations.ts'
import type {
  EndpointTrafficDocument,
  EndpointHealthDocument,
} from '#server/features/traffic/traffic-operations.ts'
import {
  formatOutcome,
  isDegraded,
  shortenReason,
  type OutcomeCounts,
  REQUEST_OUTCOMES,
} from '#server/proxy/request-outcome.ts'
import type { ApiSession } from '../api/api-session.ts'
import { formatAge } from '../api/terminal-table.ts'

type EndpointName = Pick<EndpointHealthDocument, 'endpoint_id' | 'tenant_id'>

/** Fetches the recent requests and errors of endpoints. */
export async function fetchHealth(api: ApiSession): Promise<readonly EndpointHealthDocument[]> {
  return (await api.call<EndpointTrafficDocument>('GET /traffic/endpoints')).health
}

/** Returns an entry such as `5 denied` for each outcome that occurred. */
export function formatOutcomes(counts: OutcomeCounts): string[] {
  return REQUEST_OUTCOMES.filter((outcome) => counts[outcome] !== undefined).map(
    (outcome) => `${counts[outcome]} ${formatOutcome(outcome)}`,
  )
}

/** Adds `health` to the endpoints that had requests. */
export async function withHealth<Endpoint extends EndpointDocument>(
  api: ApiSession,
  endpoints: readonly Endpoint[],
): Promise<(Endpoint & Health)[]> {
  const healthByName = new Map(
    (await fetchHealth(api)).map(({ endpoint_id: id, tenant_id: tenantId, ...health }) => [
      `${tenantId}/${id}`,
      health,
    ]),
  )
  return endpoints.map((endpoint) => ({
    ...endpoint,
    health: healthByName.get(`${endpoint.tenant_id}/${endpoint.id}`),
  }))
}

export interface Health {
  readonly health?: Omit<EndpointHealthDocument, keyof EndpointName> | undefined
}

export function formatHealth({ health }: Health): string | undefined {
  if (health === undefined || health.stopped_share === true) return undefined
  if (health.failing) return 'failing'
  if (isDegraded(health, Date.now())) return 'degraded'
  // Denied requests say nothing about the service.
  return health.outcomes['succeeded'] === undefined ? undefined : 'ok'
}

export function formatLastError({ health }: Health): string | undefined {
  const error = health?.last_error
  if (error === undefined) return undefined
  const outcome = error.outcome === undefined ? error.reason : formatOutcome(error.outcome)
  const reason = shortenReason(error.reason)
  const text = reason === outcome ? outcome : `${outcome}: ${reason}`
  return `${error.status} ${text} (${formatAge(error.time)})`
}

export function formatEndpointName({ endpoint_id: id, tenant_id: tenantId }: EndpointName): string {
  return tenantId === '' ? id : `${id} (tenant ${tenantId})`
}
