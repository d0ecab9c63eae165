import type { TenantUse } from '../tenants/quotas.ts'

/** Tracks each worker's usage of tenant quotas. Workers send and receive only changes. */
export class QuotaUse {
  /** Usage by tenant id, then by worker id. Zero usage has no entry. */
  private readonly uses = new Map<string, Map<string, TenantUse>>()

  /** The tenants with nonzero usage in any worker. */
  get tenantIds(): string[] {
    return [...this.uses.keys()]
  }

  /** Records a worker's current usage. Returns the ids of the updated tenants. */
  change(workerId: string, changed: readonly TenantUse[]): string[] {
    for (const use of changed) {
      const byWorker = this.uses.get(use.tenantId) ?? new Map<string, TenantUse>()
      if (use.connections + use.requests > 0) byWorker.set(workerId, use)
      else byWorker.delete(workerId)
      if (byWorker.size > 0) this.uses.set(use.tenantId, byWorker)
      else this.uses.delete(use.tenantId)
    }
    return changed.map(({ tenantId }) => tenantId)
  }

  /** Clears a worker's usage. Returns the ids of the affected tenants. */
  remove(workerId: string): string[] {
    const used = this.tenantIds.filter((id) => this.uses.get(id)?.has(workerId) === true)
    return this.change(
      workerId,
      used.map((tenantId) => ({ tenantId, endpoints: [], connections: 0, requests: 0 })),
    )
  }

  /** Returns the usage of the given tenants, summed over all workers except `workerId`. */
  without(workerId: string, tenantIds: readonly string[]): TenantUse[] {
    return tenantIds.map((tenantId) => {
      const uses = [...(this.uses.get(tenantId) ?? [])]
        .filter(([id]) => id !== workerId)
        .map(([, use]) => use)
      return {
        tenantId,
        endpoints: uses.flatMap(({ endpoints }) => endpoints),
        connections: uses.reduce((sum, { connections }) => sum + connections, 0),
        requests: uses.reduce((sum, { requests }) => sum + requests, 0),
      }
    })
  }
}
