import { endpointKey, parseCount, parseNodeKey, tcpKey } from '#core/routing-table/node.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import type { Announcer } from '../../cluster/membership/membership.ts'
import type { KeyChange, TableChange } from './worker-messages.ts'

/**
 * Merges the gossip keys advertised by a node's workers into the keys that the node advertises:
 *
 *     endpoint:shop    worker 1: 2, worker 2: 1    ──▶ 3       the sum
 *     host:a.example   worker 1: shop, worker 2: b ──▶ b       the first value in sort order
 *     tcp:shop         worker 1 only               ──▶ unset   needs all the endpoint's workers
 *     restart:shop     worker 1: 5, worker 2: 7    ──▶ 7       the latest
 *     listener:…       worker 2: x                 ──▶ x       any one of the values
 */
export class MergedKeys {
  private readonly announcer: Announcer
  /** Maps each key to its values by worker id. */
  private readonly keys = new Map<string, Map<string, string>>()
  /** The endpoints that the node currently advertises as TCP. */
  private readonly tcpEndpoints = new Set<RouteKey>()

  constructor(announcer: Announcer) {
    this.announcer = announcer
  }

  /** Applies a worker's key changes. */
  applyChanges(workerId: string, changes: readonly KeyChange[]): void {
    for (const { key, value } of changes) {
      const values = this.keys.get(key) ?? new Map<string, string>()
      if (value === undefined) values.delete(workerId)
      else values.set(workerId, value)
      if (values.size === 0) this.keys.delete(key)
      else this.keys.set(key, values)
      this.announce(key, [...values.values()].toSorted())
    }
  }

  /** Removes all keys of a worker that has exited. */
  remove(workerId: string): void {
    const keys = [...this.keys].filter(([, values]) => values.has(workerId))
    this.applyChanges(
      workerId,
      keys.map(([key]) => ({ key })),
    )
  }

  /** Yields the keys of all workers, to initialize a new worker's routing table. */
  *tableChanges(): Generator<TableChange> {
    for (const [key, values] of this.keys) {
      for (const [id, value] of values) yield { type: 'upserted', id, key, value }
    }
  }

  private announce(key: string, values: readonly string[]): void {
    const { announcer } = this
    const parsedKey = parseNodeKey(key)
    const [firstValue] = values
    if (parsedKey.kind === 'tcp') this.announceTcp(parsedKey.routeKey)
    else if (parsedKey.kind === 'endpoint') {
      this.announceTcp(parsedKey.routeKey)
      announcer.advertiseEndpoint(parsedKey.routeKey, sum(values))
    } else if (parsedKey.kind === 'host') {
      announcer.advertiseHost(
        parsedKey.host,
        firstValue === undefined ? undefined : asRouteKey(firstValue),
      )
    } else if (firstValue === undefined) announcer.withdraw(key)
    else if (parsedKey.kind === 'restart') announcer.advertise(key, values.at(-1) ?? firstValue)
    else announcer.advertise(key, firstValue)
  }

  private announceTcp(routeKey: RouteKey): void {
    const key = tcpKey(routeKey)
    const tcpWorkers = this.keys.get(key)
    const workers = [...(this.keys.get(endpointKey(routeKey))?.keys() ?? [])]
    if (tcpWorkers === undefined || !workers.every((id) => tcpWorkers.has(id))) {
      if (this.tcpEndpoints.delete(routeKey)) this.announcer.withdraw(key)
    } else if (!this.tcpEndpoints.has(routeKey)) {
      this.tcpEndpoints.add(routeKey)
      this.announcer.advertise(key, 'true')
    }
  }
}

function sum(counts: Iterable<string>): number {
  let total = 0
  for (const count of counts) total += parseCount(count)
  return total
}
