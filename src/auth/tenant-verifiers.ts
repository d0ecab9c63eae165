import type { TokenVerifier } from './jwt-verifier.ts'
import { type AuthConfig, type TenantConfig, domainsOf } from './settings.ts'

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
  readonly outliving = new Set<string>()
  private readonly factory: VerifierFactory
  private readonly ofFile: ReadonlySet<string>
  private readonly tenants = new Map<string, TenantConfig>()
  /**
   * All tenants that list each domain. Tenants created on different sides of a network partition
   * can have the same domain.
   */
  private readonly claims = new Map<string, readonly string[]>()
  /** Whether tenants exist or have ever existed. */
  areInUse = false

  constructor(factory: VerifierFactory, ofFile: readonly TenantConfig[]) {
    this.factory = factory
    this.ofFile = new Set(ofFile.map(({ id }) => id))
    for (const tenant of ofFile) this.set(tenant.id, tenant)
  }

  all(): Iterable<TenantConfig> {
    return this.tenants.values()
  }

  /**
   * Returns the tenants that list the domain, which must be normalized as by `getTenantDomains`.
   */
  claimantsOf(domain: string): readonly string[] {
    return this.claims.get(domain) ?? []
  }

  /** Adds or replaces a tenant. Passing undefined deletes the tenant. */
  set(id: string, tenant: TenantConfig | undefined): void {
    this.areInUse = true
    const before = this.tenants.get(id)
    if (before !== undefined) this.remove(before)
    if (tenant !== undefined) this.add(tenant)
  }

  private add(tenant: TenantConfig): void {
    const { id, auth } = tenant
    this.tenants.set(id, tenant)
    this.verifiers.set(id, this.factory.open(auth))
    if (auth.disableDisconnectOnExpiry) this.outliving.add(id)
    for (const domain of domainsOf(tenant))
      this.setClaimants(domain, [...this.claimantsOf(domain), id])
  }

  private remove({ id, auth, domains }: TenantConfig): void {
    this.tenants.delete(id)
    this.factory.close(auth)
    this.verifiers.delete(id)
    this.outliving.delete(id)
    for (const domain of domainsOf({ domains })) {
      const others = this.claimantsOf(domain).filter((other) => other !== id)
      this.setClaimants(domain, others)
    }
  }

  /**
   * Assigns the domain deterministically, so that all nodes agree: a tenant from the configuration
   * file wins, otherwise the lowest id.
   */
  private setClaimants(name: string, ids: readonly string[]): void {
    const owner = ids.find((id) => this.ofFile.has(id)) ?? ids.toSorted()[0]
    if (owner === undefined) {
      this.claims.delete(name)
      this.domains.delete(name)
    } else {
      this.claims.set(name, ids)
      this.domains.set(name, owner)
    }
  }
}
