import { validateEndpointId } from '#io/net/endpoint-id.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { ApiError } from './api-error.ts'
import { flag, integer, list, mayBeEmpty, object, optional, text } from './schema.ts'

/** Response properties and parameters shared by the operations of several features. */

export const missingNodeSchema = object(
  'MissingNode',
  'A node whose data is missing from the response.',
  {
    id: text('The node id.'),
    error: text('Why the node did not respond.'),
  },
)

/** Response properties common to all writes of a shared record. */
export const WRITE_RESULT_PROPERTIES = {
  durable: flag(
    "Whether the change was persisted to the database or to the responding node's `state_dir`.",
  ),
  missing_nodes: optional(
    list(
      'Nodes that have not applied the change yet. They will fetch it later. Omitted if all ' +
        'nodes have applied it.',
      missingNodeSchema,
    ),
  ),
  warnings: optional(
    list(
      'Reasons why the change may not take full effect. Omitted if there are none.',
      text('A warning.'),
    ),
  ),
}

/** Puts a warning, if there is one, before the other warnings of a write. */
export function withWarning<Result extends { readonly warnings?: readonly string[] | undefined }>(
  result: Result,
  warning: string | undefined,
): Result {
  if (warning === undefined) return result
  return { ...result, warnings: [warning, ...(result.warnings ?? [])] }
}

export const pageLimitSchema = integer('Maximum number of items to return.', {
  minimum: 1,
  maximum: 1_000,
  default: 100,
})

export const pageCursorSchema = optional(
  mayBeEmpty(
    text('Pagination cursor: the `next` value from the previous response.', { maxLength: 1_024 }),
  ),
)

/** Identifies an endpoint in an API request. */
export interface EndpointName {
  readonly id: string
  readonly tenant: string
}

/** Parameters for an operation on a single endpoint: `/endpoints/{id}/…?tenant=`. */
export const ENDPOINT_PARAMETERS = {
  params: { id: text('The endpoint name.', { maxLength: 255 }) },
  query: { tenant: mayBeEmpty(text("The endpoint's tenant.", { default: '' })) },
}

export function unknownTenantError(id: string): ApiError {
  return new ApiError('tenant-not-found', `no tenant ${JSON.stringify(id)} exists`)
}

/** Returns an error if the tenant is unknown or the endpoint id is invalid, otherwise undefined. */
export function validateEndpoint(
  tenants: TenantDirectory,
  tenantId: string,
  endpointId: string,
): ApiError | undefined {
  if (tenantId !== '' && tenants.get(tenantId) === undefined) return unknownTenantError(tenantId)
  const error = validateEndpointId(endpointId, tenants.getNamespace(tenantId))
  return error === undefined ? undefined : new ApiError('invalid-request', error)
}

/** Rejects the names that a URL cannot have as a path segment, since no route could reach them. */
export function validateNewName(name: string): ApiError | undefined {
  if (name !== '.' && name !== '..') return undefined
  return new ApiError('invalid-request', `"${name}" is not a usable name`)
}
