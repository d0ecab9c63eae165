import { endpointIdError } from '../../../net/endpoint-id.ts'
import type { TenantDirectory } from '../../tenants/tenant-directory.ts'
import { ApiError } from './operation.ts'
import { flag, integer, list, mayBeEmpty, object, optional, text } from './schema.ts'

/** Members of documents and parameters that the operations of several features have. */

export const missingNode = object('MissingNode', 'A node whose part is missing in the response.', {
  id: text('The node.'),
  error: text('Why it did not respond.'),
})

/** The members of the response to a write of a shared record. */
export const WRITTEN = {
  durable: flag('Whether it is in the database, or in the `state_dir` of the responding node.'),
  missing_nodes: optional(
    list(
      'Nodes that do not enforce it yet; missing when all do. They fetch it later.',
      missingNode,
    ),
  ),
  warnings: optional(
    list('Why it may have less effect than it should; mostly missing.', text('A reason.')),
  ),
}

export const pageLimit = integer('How many to return at most.', {
  minimum: 1,
  maximum: 1_000,
  default: 100,
})

export const pageCursor = optional(
  mayBeEmpty(text('`next` of the previous response.', { maxLength: 1_024 })),
)

/** An endpoint as requests to the API name it. */
export interface EndpointName {
  readonly id: string
  readonly tenant: string
}

/** The parameters of an operation on one endpoint: `/endpoints/{id}/…?tenant=`. */
export const ENDPOINT_PARAMETERS = {
  params: { id: text('The name of the endpoint.', { maxLength: 255 }) },
  query: { tenant: mayBeEmpty(text('Its tenant.', { default: '' })) },
}

export function unknownTenant(id: string): ApiError {
  return new ApiError(404, `no tenant ${JSON.stringify(id)}; GET /api/v1/tenants lists all`)
}

/** Why there can be no such endpoint; undefined when there can. */
export function endpointError(
  tenants: TenantDirectory,
  tenantId: string,
  endpointId: string,
): ApiError | undefined {
  if (tenantId !== '' && tenants.get(tenantId) === undefined) return unknownTenant(tenantId)
  const error = endpointIdError(endpointId, tenants.namespaceOf(tenantId))
  return error === undefined ? undefined : new ApiError(400, error)
}
