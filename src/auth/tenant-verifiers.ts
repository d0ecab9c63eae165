import type { TokenVerifier } from './jwt-verifier.ts'
import { type AuthConfig, type TenantConfig, domainsOf } from './settings.ts'

export interface VerifierFactory {
  open(auth: AuthConfig): TokenVerifier
  /** The verifier of these settings is not used any more. */
  close(auth: AuthConfig): void
}

/**
 * The verifier and the domains of each tenant. Tenants can be made while the node runs, so the
 * gates of the ports read these maps at each request.
 */
export class TenantVerifiers {
  readonly verifiers = new Map<string, TokenVerifier>()
  /** Tenants by domain: `acme.example.com` → `acme`. */
  readonly domains = new Map<string, string>()
  /** Tenants whose tunnels may outlive their tokens. */
  readonly outliving = new Set<string>()
  private readonly factory: VerifierFactory
  private readonly ofFile: ReadonlySet<string>
  private readonly tenants = new Map<string, TenantConfig>()
  /** All tenants that list a domain. Tenants that were made in a partition may have the same. */
  private readonly claims = new Map<string, readonly string[]>()
  /** Whether there are tenants, or were some. */
  areInUse = false

  constructor(factory: VerifierFactory, ofFile: readonly TenantConfig[]) {
    this.factory = factory
    this.ofFile = new Set(ofFile.map(({ id }) => id))
    for (const tenant of ofFile) this.set(tenant.id, tenant)
  }

  all(): Iterable<TenantConfig> {
    return this.tenants.values()
  }

  /** The tenants that list the domain, which has the form of `domainsOf`. */
  claimantsOf(domain: string): readonly string[] {
    return this.claims.get(domain) ?? []
  }

  /** Adds or replaces one tenant; undefined deletes it. */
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

  /** Each node gives the domain to the same tenant: one of the file, else the lowest id. */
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
