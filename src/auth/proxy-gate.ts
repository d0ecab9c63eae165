import type { Credentials } from './credentials.ts'
import { UNKNOWN_ISSUER } from './issuer-verifiers.ts'
import type { TokenVerifier, Verdict } from './jwt-verifier.ts'
import {
  type Identity,
  OPEN,
  PortGate,
  type PortGateOptions,
  unlessLink,
  whenKnown,
} from './port-gate.ts'
import { hostNameOf } from '../std/host-name.ts'
import { type Denied, foreignTenant, misplacedLink, type RefusalReason } from './denial.ts'

export interface ProxyGateOptions extends PortGateOptions {
  /** Maps domains to tenant ids: `acme.example.com` → `acme`. */
  readonly tenantDomains: ReadonlyMap<string, string>
}

/** Reasons for which a token rejected by the tenant's keys is retried with the port's keys. */
const UNVERIFIED: ReadonlySet<RefusalReason> = new Set([
  'invalid-token',
  'unmapped-token',
  'unknown-key',
  'unavailable',
])

const KEY_CLAIMS: ReadonlySet<string> = new Set(['kid', 'alg', UNKNOWN_ISSUER])

/** The credentials of a request that specifies a tenant. */
interface Presented {
  readonly token: string
  readonly tenantId: string
  readonly field: Credentials['field']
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
  private readonly options: ProxyGateOptions
  private readonly gate: PortGate

  constructor(options: ProxyGateOptions) {
    this.options = options
    this.gate = new PortGate(options)
  }

  /** True if authentication is disabled. */
  get isOpen(): boolean {
    return this.gate.isOpen
  }

  /**
   * Authenticates a request. Returns synchronously if no verification is needed or the token is
   * cached, and never rejects. A denial is only counted once `refuse` is called, because an access
   * rule may still admit the request by another method.
   */
  examine(credentials: Credentials, host: string): Identity | Denied | Promise<Identity | Denied> {
    return whenKnown(this.decide(credentials, host), (outcome) =>
      this.gate.unlessRevoked(unlessLink(outcome)),
    )
  }

  /** Like `examine`, but only accepts a share link token for this host and the host's tenant. */
  examineLink(credentials: Credentials, host: string): ReturnType<ProxyGate['examine']> {
    return whenKnown(this.decide(credentials, host), (outcome): Identity | Denied => {
      if ('refused' in outcome) return outcome
      const { grant, tenantId } = outcome
      if (grant === undefined) return { refused: 'invalid-token' }
      if (grant.link !== hostNameOf(host)) return misplacedLink(grant, hostNameOf(host))
      // The link's tenant must be the host's tenant, or two tenants' pages would share an origin.
      const ofHost = credentials.tenantId || this.tenantOf(host)
      return tenantId === ofHost ? this.gate.unlessRevoked(outcome) : foreignTenant(grant, ofHost)
    })
  }

  /** Returns when a share link expires, as Unix time in ms, or 0 if its signing key was removed. */
  endOfLink({ grant, tenantId }: Identity): number {
    const { verifier, tenants } = this.options
    if (grant === undefined) return 0
    const hasKey = [verifier, tenants?.get(tenantId)].some((each) => each?.hasKey(grant))
    return hasKey ? grant.expiresAtMs : 0
  }

  /** Returns the id of the tenant that owns the host's domain, or '' if there is none. */
  tenantOf(host: string): string {
    return this.options.tenantDomains.get(domainOf(host)) ?? ''
  }

  /**
   * Rechecks an earlier result of `examine`, since the token may have been revoked or the share
   * link may have expired.
   */
  recall(outcome: Identity | Denied): Identity | Denied {
    const isLink = 'grant' in outcome && outcome.grant?.link !== undefined
    if (isLink && this.endOfLink(outcome) <= Date.now()) return { refused: 'expired-token' }
    return this.gate.unlessRevoked(outcome)
  }

  /** Counts and logs a denial. */
  refuse(refusal: Denied): Denied {
    return this.gate.refuse(refusal)
  }

  private decide(
    { token, field, tenantId: named, address }: Credentials,
    host: string,
  ): Identity | Denied | Promise<Identity | Denied> {
    const { verifier, tenants } = this.options
    const tenantId = named || this.tenantOf(host)
    if (tenantId !== '' && tenants?.has(tenantId) !== true) return { refused: 'unknown-tenant' }
    if (verifier === undefined) return { ...OPEN, tenantId }
    if (typeof token !== 'string') return token
    const own = tenants?.get(tenantId)
    if (own === undefined) {
      return whenKnown(verifier.verify(token, address), (verdict) => this.byClaim(verdict, field))
    }
    const presented = { token, tenantId, field, address }
    // If the port's verifier has the token cached, skip trying the tenant's keys on every request.
    if (verifier.knows(token)) return this.asOperator(verifier, presented)
    return whenKnown(own.verify(token, address), (verdict) => {
      const mayBeOfPort = 'refused' in verdict && UNVERIFIED.has(verdict.refused)
      if (!mayBeOfPort) return asTenant(verdict, presented)
      return whenKnown(this.asOperator(verifier, presented), (outcome) =>
        'refused' in outcome && isForeignKey(outcome) ? verdict : outcome,
      )
    })
  }

  private byClaim(verdict: Verdict, field: Credentials['field']): Identity | Denied {
    if ('refused' in verdict) return verdict
    const { tenantId = '' } = verdict
    const isKnown = tenantId === '' || this.options.tenants?.has(tenantId) === true
    return isKnown ? { grant: verdict, tenantId, field } : foreignTenant(verdict, 'a known tenant')
  }

  private asOperator(
    verifier: TokenVerifier,
    { token, tenantId, field, address }: Presented,
  ): Identity | Denied | Promise<Identity | Denied> {
    return whenKnown(verifier.verify(token, address), (verdict) => {
      if ('refused' in verdict) return verdict
      const isItsTenant = verdict.tenantId === tenantId
      return isItsTenant ? { grant: verdict, tenantId, field } : foreignTenant(verdict, tenantId)
    })
  }
}

/** Whether the denial only means that the token was not signed with these keys. */
function isForeignKey({ refused, failed }: Denied): boolean {
  return refused === 'invalid-token' && (failed === undefined || KEY_CLAIMS.has(failed.claim))
}

function asTenant(verdict: Verdict, { tenantId, field }: Presented): Identity | Denied {
  if ('refused' in verdict) return verdict
  const isItsTenant = verdict.tenantId === undefined || verdict.tenantId === tenantId
  return isItsTenant ? { grant: verdict, tenantId, field } : foreignTenant(verdict, tenantId)
}

/** Returns the host's parent domain: the normalized host name without its first label. */
function domainOf(host: string): string {
  const name = hostNameOf(host)
  const dot = name.indexOf('.')
  return dot < 0 ? '' : name.slice(dot + 1)
}
