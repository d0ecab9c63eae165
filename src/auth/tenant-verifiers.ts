import type { TokenVerifier } from './jwt-verifier.ts'
import { type AuthConfig, type TenantConfig, getTenantDomains } from './settings.ts'

export interface VerifierFactory {
  open(auth: AuthConfig): TokenVerifier
  /** Releases the verifier that was opened for these settings. */
  close(auth: AuthConfig): void
}

/**
 * Holds each tenant's verifier and domains. Tenants can be created at run time, so the gates read
 * these maps on every request.
 */
export class TenantVerifiers {
  readonly verifiers = new Map<string, TokenVerifier>()
  /** Maps domains to tenant ids: `acme.example.com` → `acme`. */
  readonly domains = new Map<string, string>()
  /** Ids of the tenants whose tunnels stay open after their token expires. */
  readonly expiryExemptTenants = new Set<string>()
  private readonly factory: VerifierFactory
  private readonly staticTenants: ReadonlySet<string>
  private readonly tenants = new Map<string, TenantConfig>()
  /**
   * All tenants that list each domain. Tenants created on different sides of a network partition
   * can have the same domain.
   */
  private readonly claimantsByDomain = new Map<string, readonly string[]>()
  /** Whether tenants exist or have ever existed. */
  hasHadTenants = false

  constructor(factory: VerifierFactory, staticTenants: readonly TenantConfig[]) {
    this.factory = factory
    this.staticTenants = new Set(staticTenants.map(({ id }) => id))
    for (const tenant of staticTenants) this.set(tenant.id, tenant)
  }

  all(): Iterable<TenantConfig> {
    return this.tenants.values()
  }

  /**
   * Returns the tenants that list the domain, which must be normalized as by `getTenantDomains`.
   */
  getDomainClaimants(domain: string): readonly string[] {
    return this.claimantsByDomain.get(domain) ?? []
  }

  /** Adds or replaces a tenant. Passing undefined deletes the tenant. */
  set(id: string, tenant: TenantConfig | undefined): void {
    this.hasHadTenants = true
    const previous = this.tenants.get(id)
    if (previous !== undefined) this.remove(previous)
    if (tenant !== undefined) this.add(tenant)
  }

  private add(tenant: TenantConfig): void {
    const { id, auth } = tenant
    this.tenants.set(id, tenant)
    this.verifiers.set(id, this.factory.open(auth))
    if (auth.disableDisconnectOnExpiry) this.expiryExemptTenants.add(id)
    for (const domain of getTenantDomains(tenant))
      this.setClaimants(domain, [...this.getDomainClaimants(domain), id])
  }

  private remove({ id, auth, domains }: TenantConfig): void {
    this.tenants.delete(id)
    this.factory.close(auth)
    this.verifiers.delete(id)
    this.expiryExemptTenants.delete(id)
    for (const domain of getTenantDomains({ domains })) {
      const others = this.getDomainClaimants(domain).filter((other) => other !== id)
      this.setClaimants(domain, others)
    }
  }

  /**
   * Assigns the domain deterministically, so that all nodes agree: a tenant from the configuration
   * file wins, otherwise the lowest id.
   */
  private setClaimants(name: string, ids: readonly string[]): void {
    const owner = ids.find((id) => this.staticTenants.has(id)) ?? ids.toSorted()[0]
    if (owner === undefined) {
      this.claimantsByDomain.delete(name)
      this.domains.delete(name)
    } else {
      this.claimantsByDomain.set(name, ids)
      this.domains.set(name, owner)
    }
  }
}
