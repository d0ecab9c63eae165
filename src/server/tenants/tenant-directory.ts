import type { TenantConfig } from '../../auth/settings.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { routeKeyOf } from './route-key.ts'

/** The tenants of the configuration file, and those that were made at run time. The file wins. */
export class TenantDirectory {
  /** Whether tenants have endpoints of their own, or share them all. */
  readonly hasNamespaces: boolean
  private readonly ofFile: ReadonlyMap<string, TenantConfig>
  private made: ReadonlyMap<string, TenantConfig> = new Map()

  constructor(ofFile: readonly TenantConfig[], hasNamespaces = true) {
    this.ofFile = byId(ofFile)
    this.hasNamespaces = hasNamespaces
  }

  /** The tenant in the route keys of a tenant's endpoints. */
  namespaceOf(tenantId: string): string {
    return this.hasNamespaces ? tenantId : ''
  }

  routeKeyOf(tenantId: string, endpointId: string): RouteKey {
    return routeKeyOf(this.namespaceOf(tenantId), endpointId)
  }

  get(id: string): TenantConfig | undefined {
    return this.ofFile.get(id) ?? this.made.get(id)
  }

  isOfFile(id: string): boolean {
    return this.ofFile.has(id)
  }

  /** Those of the file first. */
  all(): readonly TenantConfig[] {
    return [...this.ofFile.values(), ...this.made.values()]
  }

  /** Replaces all tenants that were made at run time. */
  replaceMade(tenants: readonly TenantConfig[]): void {
    this.made = byId(tenants.filter(({ id }) => !this.ofFile.has(id)))
  }
}

function byId(tenants: readonly TenantConfig[]): ReadonlyMap<string, TenantConfig> {
  return new Map(tenants.map((tenant) => [tenant.id, tenant]))
}
