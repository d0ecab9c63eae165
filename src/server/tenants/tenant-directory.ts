import type { TenantConfig } from '../../auth/settings.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { routeKeyOf } from './route-key.ts'

/**
 * The tenants from the config file and those created at run time. The config file takes precedence.
 */
export class TenantDirectory {
  /** Whether each tenant has its own endpoint namespace, rather than all sharing one. */
  private readonly hasNamespaces: boolean
  private readonly ofFile: ReadonlyMap<string, TenantConfig>
  private readonly made = new Map<string, TenantConfig>()
  private readonly incarnations = new Map<string, string>()
  private readonly watchers: (() => void)[] = []

  constructor(ofFile: readonly TenantConfig[], hasNamespaces = true) {
    this.ofFile = new Map(ofFile.map((tenant) => [tenant.id, tenant]))
    this.hasNamespaces = hasNamespaces
  }

  /** Returns the namespace used in a tenant's route keys. */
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

  /** Lists the config file tenants first, then the others sorted by id. */
  all(): readonly TenantConfig[] {
    const made = [...this.made.values()].toSorted((a, b) => (a.id < b.id ? -1 : 1))
    return [...this.ofFile.values(), ...made]
  }

  /** Whether any tenant was created at run time. */
  get hasMade(): boolean {
    return this.made.size > 0
  }

  /** Registers a callback that runs after each `setRuntimeTenant`. */
  watch(changed: () => void): void {
    this.watchers.push(changed)
  }

  /** Adds or replaces a tenant created at run time, or deletes it if `tenant` is undefined. */
  setMade(id: string, tenant: TenantConfig | undefined, incarnation = ''): void {
    if (tenant === undefined) {
      this.made.delete(id)
      this.incarnations.delete(id)
    } else {
      this.made.set(id, tenant)
      this.incarnations.set(id, incarnation)
    }
    for (const changed of this.watchers) changed()
  }

  /**
   * Returns the value that distinguishes a run-time tenant from an earlier tenant with the same id.
   */
  incarnationOf(id: string): string | undefined {
    return this.incarnations.get(id)
  }

  /** Whether that incarnation of the tenant was deleted and its id has been reused. */
  isReplaced(id: string, incarnation: string | undefined): boolean {
    return incarnation !== undefined && (this.incarnations.get(id) ?? incarnation) !== incarnation
  }
}
