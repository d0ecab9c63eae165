import { isObject, isStringArray } from '#std/shape.ts'
import type { Claims } from '../../jwt/claims.ts'

/** What a scoped admin token can be given access to. The names are the CLI's nouns. */
const WRITABLE_RESOURCES = [
  'ban',
  'capture',
  'certificate',
  'cluster',
  'device',
  'endpoint',
  'join-key',
  'listener',
  'node',
  'port',
  'release',
  'rollout',
  'rule',
  'service',
  'tenant',
  'token',
  'tunnel',
] as const
const READ_ONLY_RESOURCES = [
  'event',
  'key',
  'limit',
  'metrics',
  'problem',
  'request',
  'usage',
] as const

export type AdminResource =
  | (typeof WRITABLE_RESOURCES)[number]
  | (typeof READ_ONLY_RESOURCES)[number]

/** Every scope, such as `device:read`. There is no `ban:read`, because `limit:read` lists bans. */
export const ADMIN_SCOPES: readonly string[] = [
  ...WRITABLE_RESOURCES.flatMap((resource) => [`${resource}:read`, `${resource}:write`]),
  ...READ_ONLY_RESOURCES.map((resource) => `${resource}:read`),
]
  .filter((scope) => scope !== 'ban:read')
  .toSorted()

const CLUSTER_RESOURCES =
  /^(?:ban|certificate|cluster|key|limit|listener|metrics|node|problem|release|rollout):/

/** Whether the scope gives a token that is bound to a tenant nothing, or no write access. */
export function isClusterWideScope(scope: string): boolean {
  return CLUSTER_RESOURCES.test(scope) || scope === 'tenant:write'
}

/** Returns an error message unless `scope` is one of ADMIN_SCOPES. */
export function validateAdminScope(scope: string): string | undefined {
  if (ADMIN_SCOPES.includes(scope)) return undefined
  return `${JSON.stringify(scope)} is not an admin scope; the scopes are ${ADMIN_SCOPES.join(', ')}`
}

/** Whether the scopes permit the access. A `write` scope includes `read`. */
export function hasAdminScope(
  scopes: readonly string[],
  resource: AdminResource,
  access: 'read' | 'write',
): boolean {
  return scopes.includes(`${resource}:write`) || scopes.includes(`${resource}:${access}`)
}

/** The expected shape of a scoped token's claims, as reported when a token is rejected. */
export const SCOPED_TOKEN_FORMAT_HINT =
  'a list in piko.admin_scopes, "none" in piko.endpoints, and no other claim than piko.tenant_id'

/** The permissions of a scoped admin token. */
export interface ScopedAdminClaim {
  readonly adminScopes: readonly string[]
  readonly tenantId: string | undefined
}

/**
 * Builds the `piko` claim of a scoped admin token.
 *
 *     "piko": { "admin_scopes": ["device:read"], "endpoints": "none", "tenant_id": "acme" }
 *
 * `endpoints` is deliberately a string rather than a list. This makes the Go Piko reject
 * the token on every port. It would otherwise ignore `admin_scopes`, and accept
 * the token for all endpoints and for reading the admin port.
 */
export function buildScopedAdminClaim({ adminScopes, tenantId }: ScopedAdminClaim): object {
  return { admin_scopes: adminScopes, endpoints: 'none', ...(tenantId && { tenant_id: tenantId }) }
}

/** Whether the claims are marked as a scoped admin token, even if they are malformed. */
export function isScopedAdminToken({ piko: pikoClaim }: Claims): boolean {
  return isObject(pikoClaim) && pikoClaim['admin_scopes'] !== undefined
}

/**
 * Parses a scoped admin token's claims. Returns undefined if they are malformed. An unknown scope
 * grants nothing, but an unknown claim is an error, because it could be a newer restriction.
 */
export function readScopedAdminClaim({ piko: pikoClaim }: Claims): ScopedAdminClaim | undefined {
  if (!isObject(pikoClaim)) return undefined
  const { admin_scopes: adminScopes, endpoints, tenant_id: tenantId, ...extraClaims } = pikoClaim
  if (!isStringArray(adminScopes) || endpoints !== 'none') return undefined
  if (Object.keys(extraClaims).length > 0) return undefined
  // An empty tenant, as from an unset variable, must not turn into access to all tenants.
  if (tenantId !== undefined && (typeof tenantId !== 'string' || tenantId === '')) return undefined
  return { adminScopes, tenantId }
}
