import { isObject, isStringArray } from '#std/shape.ts'
import { isScopedAdminToken, readScopedAdminClaim } from './admin-scopes.ts'
import type { CallerSettings } from '../caller-settings.ts'
import type { PikoToken } from '../../jwt/piko-token.ts'
import type { TokenIdentity } from '../../jwt/token-identity.ts'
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
 * Derives the grant from a token. Returns undefined if its `piko` claim is malformed.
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
export function readGrant(token: PikoToken, context: GrantContext): Grant | undefined {
  const { exactClaims, restrictions } = token
  if (isShareLink(exactClaims)) return readShareLinkGrant(token, context)
  if (isScopedAdminToken(exactClaims)) return readScopedAdminGrant(token, context)
  const { hosts: hostsClaim, admin } = isObject(exactClaims['piko']) ? exactClaims['piko'] : {}
  const hosts = hostsClaim ?? []
  if (restrictions.isMalformed || !isStringArray(hosts)) return undefined
  const { endpoints = [], listen, connect, targets, tenantId, hasAdminClaim } = restrictions
  const isScoped = listen !== undefined || connect !== undefined || hasAdminClaim
  const allowsAll = endpoints.length === 0 && !isScoped && !context.requireEndpoints
  return {
    listen: allowsAll ? undefined : (listen ?? endpoints),
    connect: allowsAll ? undefined : (connect ?? endpoints),
    hosts: readHosts(hosts),
    targets,
    admin: admin === 'read' || admin === 'write' ? admin : undefined,
    tenantId,
    ...toVerifiedIdentity(token.identity, context),
  }
}

function readShareLinkGrant(token: PikoToken, context: GrantContext): Grant | undefined {
  const linkClaim = readLink(token.exactClaims)
  if (linkClaim === undefined || !Number.isFinite(token.identity.expiresAtMs)) return undefined
  const { host, endpointIds, tenantId } = linkClaim
  const noOtherPermissions = { listen: [], hosts: [], targets: [], admin: undefined }
  const identity = toVerifiedIdentity(token.identity, context)
  return { link: host, connect: endpointIds, tenantId, ...noOtherPermissions, ...identity }
}

function readScopedAdminGrant(token: PikoToken, context: GrantContext): Grant | undefined {
  const scopedClaim = readScopedAdminClaim(token.exactClaims)
  const noOtherPermissions = { listen: [], connect: [], hosts: [], targets: [], admin: undefined }
  const identity = toVerifiedIdentity(token.identity, context)
  return scopedClaim && { ...scopedClaim, ...noOtherPermissions, ...identity }
}

/** Adds the key that verified a token to its identity, and the leeway to its lifetime. */
export function toVerifiedIdentity(
  identity: TokenIdentity,
  { keyFingerprint, keyLease, leewayMs = 0 }: GrantContext,
): TokenIdentity & Pick<Grant, 'keyFingerprint' | 'keyLease'> {
  return { ...identity, keyFingerprint, keyLease, expiresAtMs: identity.expiresAtMs + leewayMs }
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
