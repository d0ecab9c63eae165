import type { Logger } from '../../log/logger.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Family } from '../../metrics/family.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import type { Credentials, TokenHeader } from './credentials.ts'
import type { Grant } from '../tokens/grant.ts'
import type { TokenVerifier, Verdict } from '../tokens/jwt-verifier.ts'
import { type Denied, type FailedClaim, denyWrongTenant, denyMisusedShareLink } from './denial.ts'
import type { RevokedTokens } from '../tokens/revoked-tokens.ts'
import { KEYLESS } from '../tokens/tenant-verifiers.ts'
import type { PostdatedTokens } from '../tokens/postdated-tokens.ts'
import { formatClaimTime } from '../../jwt/claims.ts'
import { readPikoToken } from '../../jwt/piko-token.ts'
import { isPostdated, POSTDATED_TOKEN_HINT } from '../../jwt/token-identity.ts'

/** The identity of an admitted request or listener. */
export interface Identity {
  /**
   * The token's permissions. Undefined on a port without authentication, where everything is
   * allowed.
   */
  readonly grant: Grant | undefined
  /** The caller's tenant id, or empty if it has no tenant. */
  readonly tenantId: string
  /** The header that carried the token. It must not be forwarded. */
  readonly tokenHeader: TokenHeader | undefined
}

/** Counts rejections by port and reason. */
export type RefusalCounts = Family<Counter>

export interface PortGateOptions {
  /** The value of the metric's `port` label, e.g. `upstream`. */
  readonly port: string
  /** Verifies tokens with the port's keys. Undefined if the port requires no token. */
  readonly verifier: TokenVerifier | undefined
  /** The verifiers by tenant id, which change at run time. Undefined if the port has no tenants. */
  readonly tenants?: ReadonlyMap<string, TokenVerifier>
  /** Whether tenants exist or have existed on this node. */
  readonly hasTenants?: () => boolean
  /** Whether tenants can be replicated to this node from its peers. */
  readonly replicatesTenants?: boolean
  /**
   * Whether every caller must belong to a tenant. If false, callers without a tenant are verified
   * with the port's keys.
   */
  readonly requiresTenant?: boolean
  /** Whether a scoped admin token's tenant claim selects the caller's tenant. */
  readonly isAdminPort?: boolean
  readonly refusals: RefusalCounts
  readonly logger: Logger
  readonly revokedTokens: RevokedTokens
  readonly postdatedTokens: PostdatedTokens
  /**
   * Ids of the tenants whose tunnels stay open after their token expires. '' stands for no tenant.
   */
  readonly expiryExemptTenants?: ReadonlySet<string>
}

/**
 * Minimum interval between log messages about the same invalid claim on one port, so that clients
 * cannot flood the log.
 */
const CLAIM_LOG_INTERVAL_MS = 10_000
const POSTDATED_LOG_INTERVAL_MS = 600_000
/** Claim values are truncated to this length in logs. */
const LOGGED_VALUE_LENGTH_MAX = 200

/**
 * Authenticates connections to the upstream and admin ports. A listener that specifies a tenant
 * needs a token signed with that tenant's keys. For a keyless tenant, the token must be signed with
 * the port's keys and name the tenant, and the listener need not specify the tenant.
 */
export class PortGate {
  /** Verifies tokens that nodes issue to enrolled agents. Returns undefined for any other token. */
  verifyEnrolledAgentToken: ((token: string) => Verdict | undefined) | undefined
  private readonly options: PortGateOptions
  private readonly loggedClaims = new RepeatFilter(CLAIM_LOG_INTERVAL_MS)
  private readonly loggedPostdated = new RepeatFilter(POSTDATED_LOG_INTERVAL_MS)

  constructor(options: PortGateOptions) {
    this.options = options
  }

  /** True if authentication is disabled. */
  get isAuthDisabled(): boolean {
    const { verifier, hasTenants } = this.options
    return verifier === undefined && hasTenants?.() !== true
  }

  /**
   * Authenticates the credentials. Returns synchronously if no verification is needed or the token
   * is cached. Never rejects.
   */
  admit(credentials: Credentials): Identity | Denied | Promise<Identity | Denied> {
    const { verifier, tenants, requiresTenant = false } = this.options
    const { token, tokenHeader, address } = credentials
    const enrolledVerdict =
      typeof token === 'string' ? this.verifyEnrolledAgentToken?.(token) : undefined
    if (enrolledVerdict !== undefined)
      return this.refuse(this.admitEnrolledAgent(enrolledVerdict, credentials))
    const tenantId = credentials.tenantId || this.findKeylessTenant(token)
    const isTenantless = tenantId === '' && !requiresTenant
    if (verifier === undefined && (isTenantless || tenants === undefined)) return ANONYMOUS_IDENTITY
    const selectedVerifier = isTenantless ? verifier : tenants?.get(tenantId)
    if (selectedVerifier === undefined) return this.refuse(this.denyUnknownTenant())
    if (typeof token !== 'string') return this.refuse(token)
    const isKeyless = selectedVerifier === KEYLESS
    const tokenVerifier = isKeyless ? (verifier ?? KEYLESS) : selectedVerifier
    return whenResolved(tokenVerifier.verify(token, address), (verdict) => {
      // The tenant may have been deleted or replaced while its token was verified.
      if (!isTenantless && tenants?.get(tenantId) !== selectedVerifier)
        return this.admit(credentials)
      if (isKeyless && !('refused' in verdict) && verdict.tenantId !== tenantId)
        return this.refuse(denyWrongTenant(verdict, tenantId))
      const isScopedAdmin = this.options.isAdminPort === true && 'adminScopes' in verdict
      const caller = { tokenHeader, tenantId: isScopedAdmin ? (verdict.tenantId ?? '') : tenantId }
      return this.refuse(this.denyIfRevoked(denyIfShareLink(toIdentity(verdict, caller))))
    })
  }

  /** Returns when a tunnel with this identity must be closed, as Unix time in ms. */
  getExpiryMs({ grant, tenantId }: Identity): number {
    const { tenants, expiryExemptTenants } = this.options
    const authOwner = tenants?.get(tenantId) === KEYLESS ? '' : tenantId
    const neverExpires = grant === undefined || expiryExemptTenants?.has(authOwner) === true
    return neverExpires ? Number.POSITIVE_INFINITY : grant.expiresAtMs
  }

  /** Returns a denial if the token has been revoked, otherwise the unchanged outcome. */
  denyIfRevoked(outcome: Identity | Denied): Identity | Denied {
    if ('refused' in outcome || outcome.grant === undefined) return outcome
    const nowMs = Date.now()
    this.reportIfPostdated(outcome.grant, outcome.tenantId, nowMs)
    const isRevoked = this.options.revokedTokens.has(outcome.grant, outcome.tenantId, nowMs)
    return isRevoked ? { refused: 'revoked-token' } : outcome
  }

  /** Counts and logs the outcome if it is a denial. Returns the outcome unchanged. */
  refuse<Outcome extends Identity | Denied>(outcome: Outcome): Outcome {
    const { port, refusals } = this.options
    if (!('refused' in outcome)) return outcome
    refusals.withLabels(port, outcome.refused).inc()
    if (outcome.failed !== undefined) this.log(outcome.failed)
    return outcome
  }

  /**
   * Admits an enrolled agent. Its token already contains the tenant, so the listener need not send
   * a tenant header.
   */
  private admitEnrolledAgent(
    verdict: Verdict,
    { tokenHeader, tenantId: requestedTenantId }: Credentials,
  ): Identity | Denied {
    if ('refused' in verdict) return verdict
    const { tenants, requiresTenant = false } = this.options
    const { tenantId = '' } = verdict
    if (requestedTenantId !== '' && requestedTenantId !== tenantId)
      return denyWrongTenant(verdict, requestedTenantId)
    const tenantExists = tenantId === '' ? !requiresTenant : tenants?.has(tenantId) === true
    return tenantExists
      ? this.denyIfRevoked({ grant: verdict, tokenHeader, tenantId })
      : this.denyUnknownTenant()
  }

  /**
   * Returns the keyless tenant that the token claims to belong to, or '' if there is none. The
   * claim only selects the tenant, like the tenant header. It is verified afterwards.
   */
  private findKeylessTenant(token: Credentials['token']): string {
    const { tenants } = this.options
    if (typeof token !== 'string' || tenants === undefined || tenants.size === 0) return ''
    const { tenantId = '' } = readPikoToken(token).restrictions
    return tenants.get(tenantId) === KEYLESS ? tenantId : ''
  }

  private reportIfPostdated(grant: Grant, tenantId: string, nowMs: number): void {
    const { issuedAtMs = 0 } = grant
    if (issuedAtMs <= nowMs) return
    const { port, logger, postdatedTokens } = this.options
    postdatedTokens.record(grant, tenantId, nowMs)
    if (!isPostdated(issuedAtMs, nowMs) || !this.loggedPostdated.isNew(port, performance.now()))
      return
    logger.warn('token issued in the future', {
      port,
      subject: formatClaimValue(grant.subject ?? grant.aliases?.[0]),
      iat: formatClaimTime(issuedAtMs / 1_000),
      advice: POSTDATED_TOKEN_HINT,
    })
  }

  private log({ claim, found, expected, subject }: FailedClaim): void {
    const { port, logger } = this.options
    if (!this.loggedClaims.isNew(claim, performance.now())) return
    const logFields = { found: formatClaimValue(found), expected: formatClaimValue(expected) }
    const subjectField = subject !== undefined && { subject: formatClaimValue(subject) }
    logger.warn('token refused', { port, claim, ...logFields, ...subjectField })
  }

  /**
   * Builds the denial for an unknown tenant. A restarted node may accept listeners before it has
   * synced tenants from its peers. Those listeners get a retryable error, because a 401 would make
   * them give up.
   */
  private denyUnknownTenant(): Denied {
    const { hasTenants, replicatesTenants = false } = this.options
    const isAwaitingSync = replicatesTenants && hasTenants?.() !== true
    return { refused: isAwaitingSync ? 'no-tenants-yet' : 'unknown-tenant' }
  }
}

function formatClaimValue(value: unknown): string {
  if (value === undefined) return '(none)'
  try {
    return (typeof value === 'string' ? value : JSON.stringify(value)).slice(
      0,
      LOGGED_VALUE_LENGTH_MAX,
    )
  } catch {
    // Tenants sign their own tokens, and could nest lists deeply enough to overflow the stack.
    return '(nested too deeply)'
  }
}

/** The identity of every caller on a port without authentication. */
export const ANONYMOUS_IDENTITY: Identity = {
  grant: undefined,
  tenantId: '',
  tokenHeader: undefined,
}

/**
 * Builds the identity for a verdict. A token with a tenant claim is valid for that tenant only; a
 * token without one is valid for any tenant.
 */
function toIdentity(
  verdict: Verdict,
  { tokenHeader, tenantId }: Pick<Identity, 'tokenHeader' | 'tenantId'>,
): Identity | Denied {
  if ('refused' in verdict) return verdict
  const isWrongTenant = verdict.tenantId !== undefined && verdict.tenantId !== tenantId
  return isWrongTenant
    ? denyWrongTenant(verdict, tenantId)
    : { grant: verdict, tokenHeader, tenantId }
}

/**
 * Rejects share link tokens. They appear in URLs and chat messages, so they must not work as bearer
 * tokens.
 */
export function denyIfShareLink(outcome: Identity | Denied): Identity | Denied {
  if ('refused' in outcome || outcome.grant?.link === undefined) return outcome
  return denyMisusedShareLink(outcome.grant, 'no piko.link claim in a bearer token')
}

/** Calls `transform` with the value: synchronously, or once it resolves if it is a promise. */
export function whenResolved<Value, Result>(
  value: Value | Promise<Value>,
  transform: (value: Value) => Result,
): Result | Promise<Awaited<Result>> {
  return value instanceof Promise
    ? (value.then(transform) as Promise<Awaited<Result>>)
    : transform(value)
}
