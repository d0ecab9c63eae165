import type { ProcessUsage } from '../../base/tenants/quotas.ts'

/**
 * Tracks each worker's usage of tenant quotas. Only changed values are exchanged with the workers.
 */
export class QuotaUsage {
  /** Usage by tenant id, then by worker id. Zero usage has no entry. */
  private readonly usageByTenant = new Map<string, Map<string, ProcessUsage>>()

  /** The tenants with nonzero usage in any worker. */
  get tenantIds(): string[] {
    return [...this.usageByTenant.keys()]
  }

  /** Records a worker's current usage. Returns the ids of the updated tenants. */
  update(workerId: string, changedUsage: readonly ProcessUsage[]): string[] {
    for (const usage of changedUsage) {
      const usageByWorker =
        this.usageByTenant.get(usage.tenantId) ?? new Map<string, ProcessUsage>()
      if (usage.connections + usage.requests > 0) usageByWorker.set(workerId, usage)
      else usageByWorker.delete(workerId)
      if (usageByWorker.size > 0) this.usageByTenant.set(usage.tenantId, usageByWorker)
      else this.usageByTenant.delete(usage.tenantId)
    }
    return changedUsage.map(({ tenantId }) => tenantId)
  }

  /** Clears a worker's usage. Returns the ids of the affected tenants. */
  remove(workerId: string): string[] {
    const affectedTenantIds = this.tenantIds.filter(
      (id) => this.usageByTenant.get(id)?.has(workerId) === true,
    )
    return this.update(
      workerId,
      affectedTenantIds.map((tenantId) => ({
        tenantId,
        endpoints: [],
        connections: 0,
        requests: 0,
      })),
    )
  }

  /** Returns the usage of the given tenants, summed over all workers except `workerId`. */
  sumExcluding(workerId: string, tenantIds: readonly string[]): ProcessUsage[] {
    return tenantIds.map((tenantId) => {
      const otherUsage = [...(this.usageByTenant.get(tenantId) ?? [])]
        .filter(([id]) => id !== workerId)
        .map(([, usage]) => usage)
      return {
        tenantId,
        endpoints: otherUsage.flatMap(({ endpoints }) => endpoints),
        connections: otherUsage.reduce((sum, { connections }) => sum + connections, 0),
        requests: otherUsage.reduce((sum, { requests }) => sum + requests, 0),
      }
    })
  }
}
