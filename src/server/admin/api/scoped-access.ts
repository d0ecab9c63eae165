import { type AdminResource, hasAdminScope } from '#io/auth/tokens/admin-scopes.ts'
import type { Grant } from '#io/auth/tokens/grant.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { ApiError } from './api-error.ts'

/** Declares which scoped admin tokens may use an operation or route. */
export interface ScopeRequirement {
  /**
   * The resource that a scoped token must name. `unscoped` admits no scoped token, and `any` admits
   * all of them.
   */
  readonly resource: AdminResource | 'unscoped' | 'any'
  /**
   * How the operation is confined for a token that is bound to a tenant. If omitted, such tokens
   * are rejected.
   *
   * - `query`: the `tenant` query parameter is set to the token's tenant, and that is enough.
   * - `handler`: the operation also confines itself, using `ApiRequest.boundTenantId`.
   */
  readonly confinedBy?: 'query' | 'handler' | undefined
}

/** The part of an ApiRequest that limits it to one tenant. */
export interface TenantBinding {
  readonly boundTenantId: string | undefined
}

export type TenantLookup = Pick<TenantDirectory, 'get' | 'getNamespace' | 'getIncarnation'>

/** Returns the tenant that a scoped admin token is bound to, if any. */
export function getBoundTenantId(grant: Grant | undefined): string | undefined {
  return grant?.adminScopes === undefined ? undefined : grant.tenantId
}

/** Returns an error if the grant is a scoped token's and does not meet the requirement. */
export function checkScopes(
  grant: Grant | undefined,
  { resource, confinedBy, access }: ScopeRequirement & { readonly access: 'read' | 'write' },
  tenants: TenantLookup,
): ApiError | undefined {
  if (grant?.adminScopes === undefined || resource === 'any') return undefined
  if (resource === 'unscoped') return unscopedTokenRequired('this request')
  if (!hasAdminScope(grant.adminScopes, resource, access))
    return new ApiError('insufficient-scope', `the token lacks the scope ${resource}:${access}`)
  const { tenantId } = grant
  if (tenantId === undefined) return undefined
  if (confinedBy === undefined) return outsideTenant(tenantId, 'this operation is cluster-wide')
  if (tenants.get(tenantId) === undefined) return outsideTenant(tenantId, 'it does not exist')
  return tenants.getNamespace(tenantId) === tenantId
    ? undefined
    : outsideTenant(tenantId, 'tenants share their endpoints (upstream.tenant_namespaces is off)')
}

/**
 * Returns a function that tells whether a scoped token has since expired or lost its tenant, even
 * to a new tenant with the same ID.
 */
export function watchScopedToken(grant: Grant | undefined, tenants: TenantLookup): () => boolean {
  if (grant?.adminScopes === undefined) return () => false
  const { expiresAtMs, tenantId = '' } = grant
  const incarnation = tenants.getIncarnation(tenantId)
  return () => Date.now() >= expiresAtMs || tenants.getIncarnation(tenantId) !== incarnation
}

/** The error for a request that no scope permits. `action` is the subject of the sentence. */
export function unscopedTokenRequired(action: string): ApiError {
  return new ApiError('insufficient-scope', `${action} needs an admin token without scopes`)
}

export function outsideTenant(tenantId: string, reason: string): ApiError {
  const prefix = `the token is limited to the tenant ${JSON.stringify(tenantId)}`
  return new ApiError('insufficient-scope', `${prefix}, but ${reason}`)
}

/**
 * Returns the tenant that a request applies to. A bound token's tenant is the default, and naming
 * another is an error.
 */
export function resolveTenant(
  { boundTenantId }: TenantBinding,
  requestedId = '',
): string | ApiError {
  if (boundTenantId === undefined) return requestedId
  if (requestedId === '' || requestedId === boundTenantId) return boundTenantId
  return outsideTenant(boundTenantId, 'the request names another tenant')
}

/** Whether the caller may see and change the objects of this tenant. '' stands for no tenant. */
export function canAccessTenant({ boundTenantId }: TenantBinding, tenantId: string): boolean {
  return (boundTenantId ?? tenantId) === tenantId
}

/** Removes the documents of tenants that the caller may not see. */
export function keepAccessible<Document extends { readonly tenant_id: string }>(
  caller: TenantBinding,
  documents: readonly Document[],
): readonly Document[] {
  return documents.filter(({ tenant_id: tenantId }) => canAccessTenant(caller, tenantId))
}

/**
 * How many objects a tenant may have before its bound tokens can create no more. The cluster's own
 * limits are shared, so one tenant could otherwise leave no room for others, or for a revocation.
 */
const TENANT_QUOTAS = {
  captures: 1,
  ports: 10,
  rules: 100,
  'join keys': 100,
  blocks: 1_000,
  revocations: 10_000,
  services: 1_000,
} as const

/** Returns an error if a bound token's tenant is full. `listOwners` gives each object's tenant. */
export function checkTenantQuota(
  { boundTenantId }: TenantBinding,
  kind: keyof typeof TENANT_QUOTAS,
  listOwners: () => readonly (string | undefined)[],
): ApiError | undefined {
  if (boundTenantId === undefined) return undefined
  const quota = TENANT_QUOTAS[kind]
  if (listOwners().filter((tenantId) => tenantId === boundTenantId).length < quota) return undefined
  const message = `the tenant has reached the limit on ${kind} for its own tokens (${quota})`
  return new ApiError('limit-reached', `${message}; some must be deleted first`)
}
