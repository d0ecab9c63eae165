import { isObject } from '../std/shape.ts'
import type { CallerSettings } from './caller-settings.ts'
import { aliasesOf, type Claims } from './claims.ts'
import { readHosts } from './host-grant.ts'
import { isLink, readLink } from './link-claim.ts'

/** The use of an endpoint: registering for it, or sending requests to it. */
export type Scope = 'listen' | 'connect'

/** The rights on the admin port that the claim `piko.admin` gives; `write` implies `read`. */
export type AdminScope = 'read' | 'write'

/** The permissions of a valid token. */
export interface Grant {
  /** Endpoint ids, or beginnings of them that end in `*`; undefined allows all. */
  readonly listen: readonly string[] | undefined
  readonly connect: readonly string[] | undefined
  /** Hosts that listeners may claim, for `covers`. */
  readonly hosts: readonly string[]
  /** Targets in networks that connections may ask for, as in an AllowList; undefined allows all. */
  readonly targets?: readonly string[] | undefined
  /** Undefined when the token has no such claim; AdminGate decides then. */
  readonly admin: AdminScope | undefined
  /** Set in the token of a link: its host. Only `ProxyGate.examineLink` accepts such a token. */
  readonly link?: string
  /** The permissions are those of a mapping of `auth.issuers`, and nothing is implied. */
  readonly isMapped?: true
  /** Set in the tokens that nodes give to an enrolled agent, whose name is `subject`. */
  readonly agentPublicKey?: string
  /** The id of its machine that this agent sent for the token; '' if it sent none. */
  readonly agentMachine?: string | undefined
  /** The claims `sub` and `jti`, by which logs name the caller. */
  readonly subject?: string | undefined
  readonly tokenId?: string | undefined
  /** See Revocable. */
  readonly aliases?: readonly string[] | undefined
  /** Those of its issuer; undefined for a token of a port's or a tenant's own keys. */
  readonly callerSettings?: CallerSettings
  /** The claim `iat`, in milliseconds since 1970; 0 without one. */
  readonly issuedAtMs?: number
  /** The only tenant that the token is valid for; undefined for any. */
  readonly tenantId: string | undefined
  /** `exp` and the leeway, in milliseconds since 1970; infinite for a token without `exp`. */
  readonly expiresAtMs: number
  /** The fingerprint of the key that verified the token. */
  readonly keyFingerprint: string
}

/** The settings and the key that a token's claims are read with. */
export interface GrantContext {
  readonly requireEndpoints: boolean
  readonly keyFingerprint: string
  readonly leewayMs?: number
}

/**
 * Reads the grant from a token's claims; undefined when they are malformed.
 *
 *     "piko": {
 *       "endpoints": ["orders", "team-a-*"],     both scopes; empty or absent: all of them
 *       "listen": [], "connect": ["orders"],     each takes the place of `endpoints`
 *       "hosts": ["app.customer.com"],           that listeners may claim; absent: none
 *       "targets": ["10.0.0.7:5432"],            that connections may ask for; absent: all
 *       "admin": "read",                         or "write": the admin port
 *       "tenant_id": "acme"
 *     }
 *
 * A token with `listen`, `connect` or `admin` is limited: a scope that it does not name takes
 * `endpoints`, or no endpoint without it. With `requireEndpoints`, empty or absent `endpoints` mean
 * no endpoint. Other values of `admin` are ignored, as in the Go Piko.
 */
export function readGrant(claims: Claims, context: GrantContext): Grant | undefined {
  if (isLink(claims)) return linkGrant(claims, context)
  const { piko = {} } = claims
  if (!isObject(piko)) return undefined
  const { endpoints, listen, connect, hosts, targets, admin, tenant_id: tenantId } = piko
  const lists = [endpoints, listen, connect, hosts, targets]
  if (!lists.every((list) => list === undefined || list === null || isTexts(list))) return undefined
  if (tenantId !== undefined && typeof tenantId !== 'string') return undefined
  const adminScope = admin === 'read' || admin === 'write' ? admin : undefined
  const isScoped = isTexts(listen) || isTexts(connect) || adminScope !== undefined
  const named = isTexts(endpoints) && endpoints.length > 0 ? endpoints : undefined
  const both = named ?? (context.requireEndpoints || isScoped ? [] : undefined)
  return {
    listen: isTexts(listen) ? listen : both,
    connect: isTexts(connect) ? connect : both,
    hosts: isTexts(hosts) ? readHosts(hosts) : [],
    targets: isTexts(targets) ? targets : undefined,
    admin: adminScope,
    tenantId: tenantId === '' ? undefined : tenantId,
    ...namesOf(claims, context),
  }
}

function linkGrant(claims: Claims, context: GrantContext): Grant | undefined {
  const read = readLink(claims)
  if (read === undefined) return undefined
  const { host, endpointId, tenantId } = read
  const nothingElse = { listen: [], hosts: [], targets: [], admin: undefined }
  const names = namesOf(claims, context)
  return { link: host, connect: [endpointId], tenantId, ...nothingElse, ...names }
}

/** The part of a grant that says whose token it is, and for how long. */
export function namesOf(
  claims: Claims,
  { keyFingerprint, leewayMs = 0 }: GrantContext,
  chosen?: CallerSettings,
) {
  const { exp, iat, sub, jti } = claims
  const aliases = aliasesOf(claims, chosen && [chosen.nameClaim, chosen.emailClaim])
  return {
    aliases: aliases.length === 0 ? undefined : aliases,
    subject: typeof sub === 'string' ? sub : undefined,
    tokenId: typeof jti === 'string' ? jti : undefined,
    issuedAtMs: typeof iat === 'number' ? iat * 1_000 : 0,
    keyFingerprint,
    expiresAtMs: typeof exp === 'number' ? exp * 1_000 + leewayMs : Number.POSITIVE_INFINITY,
  }
}

/** Whether the grant covers this use of the endpoint. */
export function allows(grant: Grant, scope: Scope, endpointId: string): boolean {
  const patterns = grant[scope]
  return patterns === undefined || patterns.some((pattern) => matches(pattern, endpointId))
}

/** Whether the id is the pattern, or begins with the part before its `*`. */
export function matches(pattern: string, endpointId: string): boolean {
  return pattern.endsWith('*')
    ? endpointId.startsWith(pattern.slice(0, -1))
    : endpointId === pattern
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string')
}
