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
  /** Tenants by domain: `acme.example.com` → `acme`. */
  readonly tenantDomains: ReadonlyMap<string, string>
}

/** The tenant's keys have not accepted the token, and those of the port may. */
const UNVERIFIED: ReadonlySet<RefusalReason> = new Set([
  'invalid-token',
  'unmapped-token',
  'unknown-key',
  'unavailable',
])

const KEY_CLAIMS: ReadonlySet<string> = new Set(['kid', 'alg', UNKNOWN_ISSUER])

/** The token of a request that names a tenant. */
interface Presented {
  readonly token: string
  readonly tenantId: string
  readonly field: Credentials['field']
  readonly address: string
}

/**
 * Decides about requests to the proxy port, and determines their tenant: the one that
 * `x-piko-tenant-id` names, else the one of the host's domain, else the one of the token's claim.
 *
 *     tenant named        token of that tenant's keys, or of the port's keys with its claim
 *     no tenant named     token of the port's keys; its claim, if any, determines the tenant
 */
export class ProxyGate {
  private readonly options: ProxyGateOptions
  private readonly gate: PortGate

  constructor(options: ProxyGateOptions) {
    this.options = options
    this.gate = new PortGate(options)
  }

  /** Whether no token is required. */
  get isOpen(): boolean {
    return this.gate.isOpen
  }

  /**
   * Decides synchronously when no token has to be verified or the token is cached. Never rejects.
   * A refusal is not counted before `refuse`: a rule may admit the request in another way.
   */
  examine(credentials: Credentials, host: string): Identity | Denied | Promise<Identity | Denied> {
    return whenKnown(this.decide(credentials, host), (outcome) =>
      this.gate.unlessRevoked(unlessLink(outcome)),
    )
  }

  /** As `examine`, but it accepts only the token of a link for this host and the host's tenant. */
  examineLink(credentials: Credentials, host: string): ReturnType<ProxyGate['examine']> {
    return whenKnown(this.decide(credentials, host), (outcome): Identity | Denied => {
      if ('refused' in outcome) return outcome
      const { grant, tenantId } = outcome
      if (grant === undefined) return { refused: 'invalid-token' }
      if (grant.link !== hostNameOf(host)) return misplacedLink(grant, hostNameOf(host))
      // Otherwise the pages of two tenants would share an origin.
      const ofHost = credentials.tenantId || this.tenantOf(host)
      return tenantId === ofHost ? this.gate.unlessRevoked(outcome) : foreignTenant(grant, ofHost)
    })
  }

  /** When a link ends, in milliseconds since 1970; 0 once its key has been removed. */
  endOfLink({ grant, tenantId }: Identity): number {
    const { verifier, tenants } = this.options
    if (grant === undefined) return 0
    const hasKey = [verifier, tenants?.get(tenantId)].some((each) => each?.hasKey(grant))
    return hasKey ? grant.expiresAtMs : 0
  }

  /** The tenant of the host's domain; '' without one. */
  tenantOf(host: string): string {
    return this.options.tenantDomains.get(domainOf(host)) ?? ''
  }

  /** The outcome of `examine` as it is now: the token may be revoked, and a link may have ended. */
  recall(outcome: Identity | Denied): Identity | Denied {
    const isLink = 'grant' in outcome && outcome.grant?.link !== undefined
    if (isLink && this.endOfLink(outcome) <= Date.now()) return { refused: 'expired-token' }
    return this.gate.unlessRevoked(outcome)
  }

  /** Counts a refusal. */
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
    // A cached token of the port's keys is not tried with the tenant's keys at every request.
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

/** Whether the token is not signed with these keys: their refusal says nothing about it. */
function isForeignKey({ refused, failed }: Denied): boolean {
  return refused === 'invalid-token' && (failed === undefined || KEY_CLAIMS.has(failed.claim))
}

function asTenant(verdict: Verdict, { tenantId, field }: Presented): Identity | Denied {
  if ('refused' in verdict) return verdict
  const isItsTenant = verdict.tenantId === undefined || verdict.tenantId === tenantId
  return isItsTenant ? { grant: verdict, tenantId, field } : foreignTenant(verdict, tenantId)
}

/** The host name after its first label, in the form of hostNameOf. */
function domainOf(host: string): string {
  const name = hostNameOf(host)
  const dot = name.indexOf('.')
  return dot < 0 ? '' : name.slice(dot + 1)
}
