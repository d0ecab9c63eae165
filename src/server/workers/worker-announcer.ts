import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { endpointKey, hostKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Announcer } from '../membership/membership.ts'
import type { KeyChange } from './worker-messages.ts'

/**
 * Sends a worker's gossip keys to the primary process, which is the cluster member. Changes made
 * synchronously are batched into one message.
 */
export class WorkerAnnouncer implements Announcer {
  private readonly table: ClusterTable
  private readonly tell: (changes: readonly KeyChange[]) => void
  private changes = new Map<string, KeyChange>()

  constructor(table: ClusterTable, tell: (changes: readonly KeyChange[]) => void) {
    this.table = table
    this.tell = tell
  }

  advertise(key: string, value: string): void {
    this.table.upserted(this.table.localNode.id, key, value, performance.now())
    this.change({ key, value })
  }

  withdraw(key: string): void {
    this.table.deleted(this.table.localNode.id, key, performance.now())
    this.change({ key })
  }

  advertiseEndpoint(routeKey: RouteKey, upstreamCount: number): void {
    const key = endpointKey(routeKey)
    if (upstreamCount === 0) this.withdraw(key)
    else this.advertise(key, String(upstreamCount))
  }

  advertiseHost(host: string, routeKey: RouteKey | undefined): void {
    if (routeKey === undefined) this.withdraw(hostKey(host))
    else this.advertise(hostKey(host), routeKey)
  }

  private change(change: KeyChange): void {
    if (this.changes.size === 0) queueMicrotask(() => this.flush())
    this.changes.set(change.key, change)
  }

  private flush(): void {
    const changes = [...this.changes.values()]
    this.changes = new Map()
    this.tell(changes)
  }
}
