import { isObject, isStringArray } from '#std/shape.ts'
import { isScopedAdminToken, readScopedAdminClaim } from './admin-scopes.ts'
import type { CallerSettings } from '../caller-settings.ts'
import { getAliases, getClaimValues, type Claims } from './claims.ts'
import { readHosts } from './host-grant.ts'
import type { KeyLease } from '../keys/key-trust.ts'
import { isShareLink, readLink } from './link-claim.ts'

/** How a token may use an endpoint: listen on it, or send requests to it. */
export type Scope = 'listen' | 'connect'

/** Admin port access granted by the `piko.admin` claim. `write` implies `read`. */
export type AdminScope = 'read' | 'write'

/** The permissions of a valid token. */
export interface Grant {
  /** Endpoint ids, or prefixes ending in `*`. Undefined allows all endpoints. */
  readonly listen: readonly string[] | undefined
  readonly connect: readonly string[] | undefined
  /** Host patterns that listeners may claim. See `coversHost`. */
  readonly hosts: readonly string[]
  /** Network targets that connections may request, in AllowList syntax. Undefined allows all. */
  readonly targets?: readonly string[] | undefined
  /**
   * The token's access to the admin port. Undefined if it has no `piko.admin` claim, in which case
   * AdminGate applies the default.
   */
  readonly admin: AdminScope | undefined
  /**
   * For a scoped admin token, the only admin operations that it permits, such as `device:read`.
   * `admin` is then undefined, and `tenantId` confines the token to that tenant's objects.
   */
  readonly adminScopes?: readonly string[]
  /**
   * For a share link token, the host that it gives access to. Only
   * `ProxyGate.authenticateShareLink` accepts these tokens.
   */
  readonly link?: string
  /**
   * True if the permissions come from a claim mapping in `auth.issuers`. Mapped tokens get no
   * default permissions.
   */
  readonly isMapped?: true
  /**
   * For a mapped token, the patterns in `listen` that the operator meant for an account. Others,
   * such as `{ns}--*`, can expand to an account's prefix by the choice of a claim.
   */
  readonly accountPatterns?: readonly string[]
  /** Set in tokens that nodes issue to an enrolled agent. `subject` is then the agent's name. */
  readonly agentPublicKey?: string
  /** The machine id that the agent sent when requesting the token. Empty if it sent none. */
  readonly agentMachine?: string | undefined
  /** The `sub` and `jti` claims, which identify the caller in logs. */
  readonly subject?: string | undefined
  readonly tokenId?: string | undefined
  /**
   * Other names of the subject, such as email addresses. Revoking any of them revokes the token.
   */
  readonly aliases?: readonly string[] | undefined
  /**
   * The issuer's settings for which claims describe the caller. Undefined if the token was verified
   * with keys configured directly on a port or tenant.
   */
  readonly callerSettings?: CallerSettings
  /** The `iat` claim as Unix time in ms, or 0 if missing. */
  readonly issuedAtMs?: number
  /** The tenant that the token is restricted to. Undefined means any tenant. */
  readonly tenantId: string | undefined
  /** `exp` plus the leeway, as Unix time in ms. Infinity if the token has no `exp`. */
  readonly expiresAtMs: number
  /** The fingerprint of the key that verified the token. */
  readonly keyFingerprint: string
  /** Says whether the operator has removed that key. Undefined for an enrolled agent's token. */
  readonly keyLease?: KeyLease | undefined
}

/** The settings and key information needed to turn a token's claims into a grant. */
export interface GrantContext {
  readonly requireEndpoints: boolean
  readonly keyFingerprint: string
  readonly keyLease?: KeyLease | undefined
  readonly leewayMs?: number
}

/**
 * Parses the grant from a token's claims. Returns undefined if they are malformed.
 *
 *     "piko": {
 *       "endpoints": ["orders", "team-a-*"],     both scopes; empty or absent: all endpoints
 *       "listen": [], "connect": ["orders"],     each overrides `endpoints`
 *       "hosts": ["app.customer.com"],           hosts that listeners may claim; absent: none
 *       "targets": ["10.0.0.7:5432"],            targets that connections may request; absent: all
 *       "admin": "read",                         or "write": access to the admin port
 *       "tenant_id": "acme"
 *     }
 *
 * A token with `listen`, `connect` or `admin` gets only the endpoints that it lists. A missing
 * `listen` or `connect` defaults to `endpoints`. If `endpoints` is missing too, that scope allows
 * no endpoints. With `requireEndpoints`, an empty or absent `endpoints` allows no endpoints. Values
 * of `admin` other than `read` and `write` are ignored, as in the Go Piko.
 */
export function readGrant(claims: Claims, context: GrantContext): Grant | undefined {
  if (isShareLink(claims)) return readShareLinkGrant(claims, context)
  if (isScopedAdminToken(claims)) return readScopedAdminGrant(claims, context)
  const { piko: pikoClaim = {} } = claims
  if (!isObject(pikoClaim)) return undefined
  const { endpoints, listen, connect, hosts, targets, admin, tenant_id: tenantId } = pikoClaim
  const lists = [endpoints, listen, connect, hosts, targets]
  if (!lists.every((list) => list === undefined || list === null || isStringArray(list)))
    return undefined
  if (tenantId !== undefined && typeof tenantId !== 'string') return undefined
  const adminScope = admin === 'read' || admin === 'write' ? admin : undefined
  const isScoped = isStringArray(listen) || isStringArray(connect) || adminScope !== undefined
  const listedEndpoints = isStringArray(endpoints) && endpoints.length > 0 ? endpoints : undefined
  const defaultEndpoints =
    listedEndpoints ?? (context.requireEndpoints || isScoped ? [] : undefined)
  return {
    listen: isStringArray(listen) ? listen : defaultEndpoints,
    connect: isStringArray(connect) ? connect : defaultEndpoints,
    hosts: isStringArray(hosts) ? readHosts(hosts) : [],
    targets: isStringArray(targets) ? targets : undefined,
    admin: adminScope,
    tenantId: tenantId === '' ? undefined : tenantId,
    ...readTokenIdentity(claims, context),
  }
}

function readShareLinkGrant(claims: Claims, context: GrantContext): Grant | undefined {
  const linkClaim = readLink(claims)
  if (linkClaim === undefined) return undefined
  const { host, endpointIds, tenantId } = linkClaim
  const noOtherPermissions = { listen: [], hosts: [], targets: [], admin: undefined }
  const identity = readTokenIdentity(claims, context)
  return { link: host, connect: endpointIds, tenantId, ...noOtherPermissions, ...identity }
}

function readScopedAdminGrant(claims: Claims, context: GrantContext): Grant | undefined {
  const scopedClaim = readScopedAdminClaim(claims)
  const noOtherPermissions = { listen: [], connect: [], hosts: [], targets: [], admin: undefined }
  return (
    scopedClaim && { ...scopedClaim, ...noOtherPermissions, ...readTokenIdentity(claims, context) }
  )
}

/** Extracts the part of a grant that identifies the token and its lifetime. */
export function readTokenIdentity(
  claims: Claims,
  { keyFingerprint, keyLease, leewayMs = 0 }: GrantContext,
  callerSettings?: CallerSettings,
) {
  const { exp, iat, sub } = claims
  const aliases = getAliases(
    claims,
    callerSettings && [callerSettings.nameClaim, callerSettings.emailClaim],
  )
  return {
    aliases: aliases.length === 0 ? undefined : aliases,
    subject: typeof sub === 'string' ? sub : undefined,
    tokenId: getClaimValues(claims, 'jti')[0],
    issuedAtMs: typeof iat === 'number' ? iat * 1_000 : 0,
    keyFingerprint,
    keyLease,
    expiresAtMs: typeof exp === 'number' ? exp * 1_000 + leewayMs : Number.POSITIVE_INFINITY,
  }
}

/** Returns the entry of `auth.issuers` that admitted the token, or '' if none did. */
export function getMappedIssuer({ callerSettings }: Grant): string {
  return isObject(callerSettings) && 'issuer' in callerSettings ? String(callerSettings.issuer) : ''
}

/** Whether the grant allows the given scope on the endpoint. */
export function allowsEndpoint(grant: Grant, scope: Scope, endpointId: string): boolean {
  const patterns = grant[scope]
  return (
    patterns === undefined ||
    patterns.some((pattern) => matchesEndpointPattern(pattern, endpointId))
  )
}

/**
 * Whether the endpoint id matches the pattern: an exact id, or a prefix followed by `*`.
 */
export function matchesEndpointPattern(pattern: string, endpointId: string): boolean {
  return pattern.endsWith('*')
    ? endpointId.startsWith(pattern.slice(0, -1))
    : endpointId === pattern
}
