type Watcher = (tenantId: string, atMs: number) => void

/**
 * Remembers when each tenant ID was last deleted, and when a new tenant last reused it. Features
 * use these times to keep a deleted tenant's access and history from its successor. Times are Unix
 * time in ms, or 0 for never, and only move forward.
 */
export class DeletedTenants {
  private readonly deletionTimes = new Map<string, number>()
  private readonly reuseTimes = new Map<string, number>()
  private readonly deletionWatchers: Watcher[] = []
  private readonly reuseWatchers: Watcher[] = []

  getDeletedAtMs(tenantId: string): number {
    return this.deletionTimes.get(tenantId) ?? 0
  }

  /** Whatever was recorded under the ID before this time belongs to an earlier tenant. */
  getReusedAtMs(tenantId: string): number {
    return this.reuseTimes.get(tenantId) ?? 0
  }

  setDeletedAtMs(tenantId: string, atMs: number): void {
    if (atMs <= this.getDeletedAtMs(tenantId)) return
    this.deletionTimes.set(tenantId, atMs)
    for (const onDeleted of this.deletionWatchers) onDeleted(tenantId, atMs)
  }

  setReusedAtMs(tenantId: string, atMs: number): void {
    if (atMs <= this.getReusedAtMs(tenantId)) return
    this.reuseTimes.set(tenantId, atMs)
    for (const onReused of this.reuseWatchers) onReused(tenantId, atMs)
  }

  /** Registers a callback for each deletion, including the stored ones that load at startup. */
  watchDeletions(onDeleted: Watcher): void {
    this.deletionWatchers.push(onDeleted)
  }

  /** Registers a callback for each reuse of an ID, including those that load at startup. */
  watchReuse(onReused: Watcher): void {
    this.reuseWatchers.push(onReused)
  }
}
