import type { TenantConfig } from '#io/auth/settings.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { DeletedTenants } from './deleted-tenants.ts'
import { toRouteKey } from './route-key.ts'

/**
 * The tenants from the config file and those created at run time. The config file takes precedence.
 */
export class TenantDirectory {
  readonly deleted = new DeletedTenants()
  /** Whether each tenant has its own endpoint namespace, rather than all sharing one. */
  private readonly hasNamespaces: boolean
  private readonly fileTenants: ReadonlyMap<string, TenantConfig>
  private readonly runtimeTenants = new Map<string, TenantConfig>()
  private readonly incarnations = new Map<string, string>()
  private readonly watchers: (() => void)[] = []

  constructor(fileTenants: readonly TenantConfig[], hasNamespaces = true) {
    this.fileTenants = new Map(fileTenants.map((tenant) => [tenant.id, tenant]))
    this.hasNamespaces = hasNamespaces
  }

  /** Returns the namespace used in a tenant's route keys. */
  getNamespace(tenantId: string): string {
    return this.hasNamespaces ? tenantId : ''
  }

  toRouteKey(tenantId: string, endpointId: string): RouteKey {
    return toRouteKey(this.getNamespace(tenantId), endpointId)
  }

  get(id: string): TenantConfig | undefined {
    return this.fileTenants.get(id) ?? this.runtimeTenants.get(id)
  }

  isFromFile(id: string): boolean {
    return this.fileTenants.has(id)
  }

  /** Lists the config file tenants first, then the others sorted by id. */
  all(): readonly TenantConfig[] {
    const runtimeTenants = [...this.runtimeTenants.values()].toSorted((a, b) =>
      a.id < b.id ? -1 : 1,
    )
    return [...this.fileTenants.values(), ...runtimeTenants]
  }

  /** Whether any tenant was created at run time. */
  get hasRuntimeTenants(): boolean {
    return this.runtimeTenants.size > 0
  }

  /** Registers a callback that runs after each `setRuntimeTenant`. */
  watch(onChange: () => void): void {
    this.watchers.push(onChange)
  }

  /** Adds or replaces a tenant created at run time, or deletes it if `tenant` is undefined. */
  setRuntimeTenant(id: string, tenant: TenantConfig | undefined, incarnation = ''): void {
    if (tenant === undefined) {
      this.runtimeTenants.delete(id)
      this.incarnations.delete(id)
    } else {
      this.runtimeTenants.set(id, tenant)
      this.incarnations.set(id, incarnation)
    }
    for (const onChange of this.watchers) onChange()
  }

  /**
   * Returns the instance id of a tenant created at run time. It changes if the tenant is deleted
   * and recreated with the same id.
   */
  getIncarnation(id: string): string | undefined {
    return this.incarnations.get(id)
  }

  /** Whether the tenant has been deleted and recreated since `incarnation` was read. */
  isReplaced(id: string, incarnation: string | undefined): boolean {
    return incarnation !== undefined && (this.incarnations.get(id) ?? incarnation) !== incarnation
  }
}
