import type { CommandEndpoint } from '#cli/api/client-commands.ts'
import { type ApiClient, ApiFailure } from './api-client.ts'

/**
 * Warns of a likely typo after a write. The API accepts the write, because the endpoint may have
 * yet to connect.
 */
export async function warnIfUnknownEndpoint(
  api: ApiClient,
  { id, tenantId = '' }: CommandEndpoint,
): Promise<void> {
  const path = `/endpoints/${encodeURIComponent(id)}?tenant=${encodeURIComponent(tenantId)}`
  const isUnknown = await api.call('GET', path).then(
    () => false,
    (error: unknown) => error instanceof ApiFailure && error.status === 404,
  )
  if (!isUnknown) return
  const advice = id.includes('*') ? 'patterns are not supported here' : 'check its ID and tenant'
  const warning = `endpoint ${JSON.stringify(id)} has never been seen; ${advice}`
  const { warnings = [], ...write } = api.lastWrite.value ?? { durable: true }
  api.lastWrite.value = { ...write, warnings: [...new Set([warning, ...warnings])] }
}
