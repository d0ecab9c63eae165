import type { TenantUse } from '../tenants/quotas.ts'

/** What each worker has in use of the quotas of tenants. Workers tell and hear changes only. */
export class QuotaUse {
  /** By tenant, then by worker. A use of nothing has no entry. */
  private readonly uses = new Map<string, Map<string, TenantUse>>()

  /** The tenants of which any worker uses something. */
  get tenantIds(): string[] {
    return [...this.uses.keys()]
  }

  /** Takes over what a worker uses now. Returns the ids of these tenants. */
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

  /** A worker uses nothing any more. Returns the ids of the tenants that it used. */
  remove(workerId: string): string[] {
    const used = this.tenantIds.filter((id) => this.uses.get(id)?.has(workerId) === true)
    return this.change(
      workerId,
      used.map((tenantId) => ({ tenantId, endpoints: [], connections: 0, requests: 0 })),
    )
  }

  /** What all workers but one use of these tenants, added up. */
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
