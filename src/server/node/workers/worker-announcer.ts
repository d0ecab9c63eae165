import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, hostKey } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Announcer } from '../../cluster/membership/membership.ts'
import type { KeyChange } from './worker-messages.ts'

/**
 * Sends a worker's gossip keys to the primary process, which gossips them on the worker's behalf.
 * Changes made in the same tick are batched into one message.
 */
export class WorkerAnnouncer implements Announcer {
  private readonly table: ClusterTable
  private readonly send: (pendingChanges: readonly KeyChange[]) => void
  private pendingChanges = new Map<string, KeyChange>()

  constructor(table: ClusterTable, send: (changes: readonly KeyChange[]) => void) {
    this.table = table
    this.send = send
  }

  advertise(key: string, value: string): void {
    this.table.upsertKey(this.table.localNode.id, key, value, performance.now())
    this.enqueue({ key, value })
  }

  withdraw(key: string): void {
    this.table.deleteKey(this.table.localNode.id, key, performance.now())
    this.enqueue({ key })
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

  private enqueue(change: KeyChange): void {
    if (this.pendingChanges.size === 0) queueMicrotask(() => this.flush())
    this.pendingChanges.set(change.key, change)
  }

  private flush(): void {
    const changes = [...this.pendingChanges.values()]
    this.pendingChanges = new Map()
    this.send(changes)
  }
}
