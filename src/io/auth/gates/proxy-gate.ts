import type { Credentials } from './credentials.ts'
import { ExpiringTokens } from '../tokens/expiring-tokens.ts'
import { UNVERIFIED_ISSUER_CLAIM } from '../tokens/issuer-verifiers.ts'
import type { TokenVerifier, Verdict } from '../tokens/jwt-verifier.ts'
import {
  type Identity,
  ANONYMOUS_IDENTITY,
  PortGate,
  type PortGateOptions,
  denyIfShareLink,
  whenResolved,
} from './port-gate.ts'
import { normalizeHost } from '#std/host-name.ts'
import { type Denied, denyWrongTenant, denyMisusedShareLink, type RefusalReason } from './denial.ts'
import { KEYLESS } from '../tokens/tenant-verifiers.ts'

export interface ProxyGateOptions extends PortGateOptions {
  /** Maps domains to tenant ids: `acme.example.com` → `acme`. */
  readonly tenantDomains: ReadonlyMap<string, string>
}

/** Reasons for which a token rejected by the tenant's keys is retried with the port's keys. */
const FALLBACK_REASONS: ReadonlySet<RefusalReason> = new Set([
  'invalid-token',
  'unmapped-token',
  'unknown-key',
  'unavailable',
])

const KEY_SELECTION_CLAIMS: ReadonlySet<string> = new Set(['kid', 'alg', UNVERIFIED_ISSUER_CLAIM])

/** The credentials of a request that specifies a tenant. */
interface TenantCredentials {
  readonly token: string
  readonly tenantId: string
  readonly tokenHeader: Credentials['tokenHeader']
  readonly address: string
}

/**
 * Authenticates requests to the proxy port and determines their tenant. The tenant comes from
 * `x-piko-tenant-id`, or else the host's domain, or else the token's tenant claim.
 *
 *     tenant specified    token signed with the tenant's keys, or with the port's keys and
 *                         carrying that tenant's claim
 *     no tenant           token signed with the port's keys; its claim, if any, sets the tenant
 */
export class ProxyGate {
  readonly expiringTokens = new ExpiringTokens()
  private readonly options: ProxyGateOptions
  private readonly gate: PortGate

  constructor(options: ProxyGateOptions) {
    this.options = options
    this.gate = new PortGate(options)
  }

  /** True if authentication is disabled. */
  get isAuthDisabled(): boolean {
    return this.gate.isAuthDisabled
  }

  /**
   * Authenticates a request. Returns synchronously if no verification is needed or the token is
   * cached, and never rejects. Denials are not counted until `refuse` is called, because an access
   * rule may still admit the request by another authentication method.
   */
  authenticate(
    credentials: Credentials,
    host: string,
  ): Identity | Denied | Promise<Identity | Denied> {
    return whenResolved(this.verifyCredentials(credentials, host), (verified) => {
      const outcome = this.gate.denyIfRevoked(denyIfShareLink(verified))
      if ('grant' in outcome) this.expiringTokens.record(outcome.grant, outcome.tenantId)
      return outcome
    })
  }

  /**
   * Authenticates a request with a share link token, which must be for this host and the host's
   * tenant. Otherwise behaves like `authenticate`.
   */
  authenticateShareLink(
    credentials: Credentials,
    host: string,
  ): ReturnType<ProxyGate['authenticate']> {
    return whenResolved(this.verifyCredentials(credentials, host), (outcome): Identity | Denied => {
      if ('refused' in outcome) return outcome
      const { grant, tenantId } = outcome
      if (grant === undefined) return { refused: 'invalid-token' }
      if (grant.link !== normalizeHost(host))
        return denyMisusedShareLink(grant, normalizeHost(host))
      // The link's tenant must be the host's tenant, or two tenants' pages would share an origin.
      const hostTenantId = credentials.tenantId || this.findTenantByHost(host)
      return tenantId === hostTenantId
        ? this.gate.denyIfRevoked(outcome)
        : denyWrongTenant(grant, hostTenantId)
    })
  }

  /** Returns when a share link expires, as Unix time in ms. */
  getShareLinkExpiryMs({ grant }: Identity): number {
    return grant?.expiresAtMs ?? 0
  }

  /** Returns the id of the tenant that owns the host's domain, or '' if there is none. */
  findTenantByHost(host: string): string {
    const { tenantDomains } = this.options
    return tenantDomains.size === 0 ? '' : (tenantDomains.get(getParentDomain(host)) ?? '')
  }

  /**
   * Rechecks an earlier authentication result, since the token may have been revoked, its key may
   * have been removed, or the share link may have expired.
   */
  recheck(outcome: Identity | Denied): Identity | Denied {
    const isShareLink = 'grant' in outcome && outcome.grant?.link !== undefined
    if (isShareLink && this.getShareLinkExpiryMs(outcome) <= Date.now())
      return { refused: 'expired-token' }
    return this.gate.denyIfRevoked(outcome)
  }

  /** Counts and logs a denial. */
  refuse(refusal: Denied): Denied {
    return this.gate.refuse(refusal)
  }

  private verifyCredentials(
    { token, tokenHeader, tenantId: requestedTenantId, address }: Credentials,
    host: string,
  ): Identity | Denied | Promise<Identity | Denied> {
    const { verifier, tenants } = this.options
    const tenantId = requestedTenantId || this.findTenantByHost(host)
    if (tenantId !== '' && tenants?.has(tenantId) !== true) return { refused: 'unknown-tenant' }
    if (verifier === undefined) return { ...ANONYMOUS_IDENTITY, tenantId }
    if (typeof token !== 'string') return token
    const tenantVerifier = tenants?.get(tenantId)
    if (tenantVerifier === undefined) {
      return whenResolved(verifier.verify(token, address), (verdict) =>
        this.admitByTenantClaim(verdict, tokenHeader),
      )
    }
    const tenantCredentials = { token, tenantId, tokenHeader, address }
    // If the token is already cached as verified with the port's keys, skip the tenant's keys. This
    // avoids a failed signature check on every request.
    if (tenantVerifier === KEYLESS || verifier.isCached(token))
      return this.verifyWithPortKeys(verifier, tenantCredentials)
    return whenResolved(tenantVerifier.verify(token, address), (verdict) => {
      // The tenant may have been deleted or given other keys while the token was verified.
      if (tenants?.get(tenantId) !== tenantVerifier)
        return this.verifyCredentials(tenantCredentials, host)
      const shouldTryPortKeys = 'refused' in verdict && FALLBACK_REASONS.has(verdict.refused)
      if (!shouldTryPortKeys) return admitAsTenant(verdict, tenantCredentials)
      return whenResolved(this.verifyWithPortKeys(verifier, tenantCredentials), (outcome) =>
        'refused' in outcome && isKeyMismatch(outcome) ? verdict : outcome,
      )
    })
  }

  private admitByTenantClaim(
    verdict: Verdict,
    tokenHeader: Credentials['tokenHeader'],
  ): Identity | Denied {
    if ('refused' in verdict) return verdict
    const { tenantId = '' } = verdict
    const isKnownTenant = tenantId === '' || this.options.tenants?.has(tenantId) === true
    return isKnownTenant
      ? { grant: verdict, tenantId, tokenHeader }
      : denyWrongTenant(verdict, 'a known tenant')
  }

  private verifyWithPortKeys(
    verifier: TokenVerifier,
    { token, tenantId, tokenHeader, address }: TenantCredentials,
  ): Identity | Denied | Promise<Identity | Denied> {
    return whenResolved(verifier.verify(token, address), (verdict) => {
      if ('refused' in verdict) return verdict
      const isSameTenant = verdict.tenantId === tenantId
      return isSameTenant
        ? { grant: verdict, tenantId, tokenHeader }
        : denyWrongTenant(verdict, tenantId)
    })
  }
}

/** Whether the denial only means that the token was not signed with these keys. */
function isKeyMismatch({ refused, failed: failedClaim }: Denied): boolean {
  return (
    refused === 'invalid-token' &&
    (failedClaim === undefined || KEY_SELECTION_CLAIMS.has(failedClaim.claim))
  )
}

function admitAsTenant(
  verdict: Verdict,
  { tenantId, tokenHeader }: TenantCredentials,
): Identity | Denied {
  if ('refused' in verdict) return verdict
  const isSameTenant = verdict.tenantId === undefined || verdict.tenantId === tenantId
  return isSameTenant
    ? { grant: verdict, tenantId, tokenHeader }
    : denyWrongTenant(verdict, tenantId)
}

/** Returns the host's parent domain: the normalized host name without its first label. */
function getParentDomain(host: string): string {
  const name = normalizeHost(host)
  const dotIndex = name.indexOf('.')
  return dotIndex < 0 ? '' : name.slice(dotIndex + 1)
}
